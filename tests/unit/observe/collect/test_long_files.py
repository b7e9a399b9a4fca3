"""awk and the shell print the same lines of a server's long configuration file."""

from __future__ import annotations

import shutil
import subprocess

import pytest

from blackstart.drivers.sections import build_script
from blackstart.observe.collect.host.files import MOST_ROWS, SHELL_ROWS, files_section
from blackstart.observe.collect.host.subject import (
    HostFactTopic,
    IncompleteFileTransferError,
    read_files,
)
from tests.support.hosts.local_runner import tool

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


@pytest.mark.parametrize("shell", ["sh", "bash"])
@pytest.mark.parametrize("awk", ["awk", "mawk", "gawk", "busybox"])
@pytest.mark.parametrize("length", [SHELL_ROWS, SHELL_ROWS + 1, 300, MOST_ROWS, MOST_ROWS + 1])
def test_awk_prints_what_the_shell_prints(tmp_path, shell, awk, length):
    awk = awk if shutil.which(awk) else "awk"
    lines = [*(*DROPPED, *KEPT) * MOST_ROWS][-length:]
    path = tmp_path / "server.conf"
    path.write_bytes(b"\n".join(lines))
    output = printed(path, shell, awk)
    assert output == printed(path, shell)
    assert b"secret" not in output
    end = b"cut: too long\n" if length > MOST_ROWS else b"%d:%s|\n" % (length, KEPT[-1])
    assert output.endswith(end)


def test_a_failure_of_awk_is_not_taken_for_the_end_of_the_file(tmp_path):
    path = tmp_path / "server.conf"
    path.write_text("\n" * SHELL_ROWS + "listen 192.0.2.1\n")
    with pytest.raises(IncompleteFileTransferError, match="awk failed"):
        read_files(printed(path, awk="false").decode().splitlines())
