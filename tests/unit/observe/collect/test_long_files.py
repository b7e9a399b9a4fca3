"""awk and the shell print the same lines of a long file, which affects no other file."""

import shutil
import subprocess
from pathlib import Path

import pytest

from blackstart.drivers.sections import build_script, run
from blackstart.observe.collect.host.files import MOST_ROWS, SHELL_ROWS, files_section
from blackstart.observe.collect.host.subject import (
    FactParser,
    HostFactTopic,
    IncompleteFileTransferError,
    read_files,
)
from tests.support.hosts.local_runner import LocalRunner, tool

KEPT = (
    *(b"listen 80;", b"\t Listen\t443\r", b"bind", b"bind_address=::1", b"  interface: 0.0.0.0"),
    *(b'server.bind = "\xff\xfe"', b"listener 1883 \\", b"bind-interfaces", b"ListenStream=%s\\n"),
)
DROPPED = (
    *(b"", b" ", b"# listen 80", b"requirepass bind secret", b"listen_backlog = 5", b"bind\r"),
    *(b"serverXbind 1", b"LISTEN 80", b"=listen", b"\\"),
)


def printed(path, shell="sh", awk=None):
    """Return the section's output on a host whose only program is this awk, if any."""
    tools = path.with_name(f"tools-{awk}")
    if not tools.exists():
        tools.mkdir()
        if awk:
            # A fetched BusyBox has a launcher, so a link's name would not select the applet.
            applet = "awk" if awk == "busybox" else ""
            tool(tools, "awk", f'exec "{shutil.which(awk)}" {applet} "$@"')
    section = files_section([HostFactTopic(lambda _: {}, files={str(path): "bound"})])
    script = f"{build_script((), 'T')}PATH={tools}\n{section.line}"
    return subprocess.run([shell, "-c", script], capture_output=True, check=True).stdout


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("awk", ["awk", "mawk", "gawk", "busybox"])
@pytest.mark.parametrize("length", [SHELL_ROWS, SHELL_ROWS + 1, 300, MOST_ROWS])
def test_awk_prints_what_the_shell_prints(tmp_path, shell, awk, length):
    awk = awk if shutil.which(awk) else "awk"
    lines = [*(*DROPPED, *KEPT) * MOST_ROWS][-length:]
    path = tmp_path / "server.conf"
    path.write_bytes(b"\n".join(lines))
    output = printed(path, shell, awk)
    assert output == printed(path, shell)
    assert b"secret" not in output
    assert output.endswith(b"%d:%s|\n" % (length, KEPT[-1]))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("awk", ["awk", "mawk", "gawk", "busybox"])
def test_a_listen_address_is_found_after_a_blocklist(tmp_path, awk):
    path = tmp_path / "server.conf"
    path.write_text('local-zone: "ads.test" static\n' * 20_000 + "interface: 192.0.2.1\n#\n")
    output = printed(path, awk=awk if shutil.which(awk) else "awk")
    rows = read_files(output.decode().splitlines())[str(path)]
    assert [row for row in rows if row[1]] == [(20_001, "interface: 192.0.2.1")]
    assert len(rows) == MOST_ROWS + 1


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("kept", ["all", "bound"])
def test_a_file_that_is_too_long_makes_only_its_own_facts_unknown(tmp_path, kept):
    paths = before, long, after = [str(tmp_path / name) for name in ("before", "long", "after")]
    for path in paths:
        Path(path).write_text("listen 80\n" * (3 * MOST_ROWS if path == long else 1))
    section = files_section([HostFactTopic(lambda _: {}, files=dict.fromkeys(paths, kept))])
    parser = FactParser("a1", [section], run(LocalRunner(), "a1", [section], timeout_s=60))
    assert [parser.fact_from_file(path, len).value for path in (before, after)] == [1, 1]
    assert parser.fact_from_file(long, len).error.endswith(f"{long}: too long")


def test_a_failure_of_awk_is_not_taken_for_the_end_of_the_file(tmp_path):
    path = tmp_path / "server.conf"
    path.write_text("\n" * SHELL_ROWS + "listen 192.0.2.1\n")
    with pytest.raises(IncompleteFileTransferError, match="awk failed"):
        read_files(printed(path, awk="false").decode().splitlines())
