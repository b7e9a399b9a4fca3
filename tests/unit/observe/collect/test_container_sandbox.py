"""The sandbox confines a program like the daemon of an imitated Podman container."""

import json
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host import container_sandbox, syscall_supervisor
from blackstart.observe.collect.host.config_tests import CHECKERS
from blackstart.observe.collect.host.container_config_tests import (
    CONTAINER_CONFIG_TESTS,
    with_name_lookups,
)

Sandbox = Callable[..., subprocess.CompletedProcess[str]]
DENY_UNAME = {
    "defaultAction": "SCMP_ACT_ALLOW",
    "syscalls": [{"names": ["uname"], "action": "SCMP_ACT_ERRNO"}],
}
MONITOR = """\
unshare --mount --net sh -c '
    mount --bind "$0/site.conf" "$0/mounted.conf"
    exec setpriv --groups 7 --bounding-set -all,+chown,+sys_admin ./nginx -c "echo \\$\\$; read _"
' "$PWD"; :"""


@pytest.fixture
def sandbox(tmp_path: Path) -> Iterator[Sandbox]:
    """Start a shell named nginx below one named conmon, and return a function that tests it."""
    if (
        os.geteuid()
        or subprocess.run(["unshare", "--mount", "--net", "true"], check=False).returncode
    ):
        pytest.skip("needs root and namespaces")
    for name in ("conmon", "nginx"):
        shutil.copy("/bin/sh", tmp_path / name)
    for name in ("site.conf", "mounted.conf"):
        (tmp_path / name).write_text("old\n")
    mount = {"source": f"{tmp_path}/site.conf", "destination": f"{tmp_path}/mounted.conf"}
    spec = {
        "annotations": {"io.container.manager": "libpod"},
        "process": {"env": ["PATH=/usr/bin:/bin"], "cwd": str(tmp_path)},
        "mounts": [{"type": "bind", **mount}],
    }
    options = ["-b", tmp_path, "-n", "web", "-p", tmp_path / "pid"]
    with subprocess.Popen(
        ["./conmon", "-c", MONITOR, "conmon", *options],
        cwd=tmp_path,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as monitor:
        assert monitor.stdout is not None
        pid = monitor.stdout.readline().strip()
        (tmp_path / "pid").write_text(pid)

        def run(
            *command: str, seccomp: object = None, network: str = "none", setup: str = ":"
        ) -> subprocess.CompletedProcess[str]:
            (tmp_path / "config.json").write_text(
                json.dumps(spec | {"linux": {"seccomp": seccomp}})
            )
            cgroups = f'mount -t cgroup2 cgroup2 /sys/fs/cgroup; {setup}; exec "$@"'
            python = [sys.executable, "-IS", syscall_supervisor.__file__, network]
            python += [sys.executable, "-IS", container_sandbox.__file__, "run", pid, network]
            words = ["unshare", "--mount", "sh", "-c", cgroups, "sh", *python, *command]
            return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)

        yield run


def test_a_program_has_at_most_the_privileges_of_the_daemon(sandbox: Sandbox) -> None:
    lines = sandbox("cat", "/proc/self/status").stderr.splitlines()
    status = {key: value.strip() for key, _, value in (line.partition(":") for line in lines)}
    assert (status["Pid"], status["Groups"], status["NoNewPrivs"]) == ("1", "7", "1")
    assert {int(status[key], 16) for key in ("CapEff", "CapPrm", "CapBnd")} == {1}


def test_a_program_cannot_write(sandbox: Sandbox, tmp_path: Path) -> None:
    result = sandbox("sh", "-c", "echo new >mounted.conf; echo new >other; chmod 666 /dev/stdin")
    assert result.stderr.count("Read-only file system") == 3
    assert (tmp_path / "site.conf").read_text() == "old\n"


@pytest.mark.extended
def test_the_seccomp_profile_applies(sandbox: Sandbox) -> None:
    assert sandbox("uname").returncode == 0
    assert "not permitted" in sandbox("uname", seccomp=DENY_UNAME).stderr


@pytest.mark.extended
def test_nothing_runs_without_the_seccomp_profile(sandbox: Sandbox) -> None:
    result = sandbox("echo", "ran", seccomp={"defaultAction": "SCMP_ACT_NOTIFY"})
    assert (result.returncode, result.stderr) == (125, "its seccomp profile uses SCMP_ACT_NOTIFY")


@pytest.mark.extended
def test_a_program_sees_the_file_that_the_next_start_mounts(
    sandbox: Sandbox, tmp_path: Path
) -> None:
    (tmp_path / "edited").write_text("new\n")
    (tmp_path / "edited").replace(tmp_path / "site.conf")
    assert sandbox("cat", "mounted.conf").stderr == "new\n"
    pid = (tmp_path / "pid").read_text()
    assert Path(f"/proc/{pid}/root{tmp_path}/mounted.conf").read_text() == "old\n"


@pytest.mark.extended
def test_a_paused_container_is_not_entered(sandbox: Sandbox, tmp_path: Path) -> None:
    pid = (tmp_path / "pid").read_text()
    original = Path(f"/proc/{pid}/cgroup").read_text().rpartition("0::")[2].strip()
    paused = f"/sys/fs/cgroup{original}/paused-{pid}"
    freeze = (
        f"mkdir {paused}; echo {pid} >{paused}/cgroup.procs; echo 1 >{paused}/cgroup.freeze; "
        f"until grep -q 'frozen 1' {paused}/cgroup.events; do sleep 0.01; done"
    )
    try:
        result = sandbox("echo", "ran", setup=freeze)
    finally:
        sandbox("true", setup=f"echo {pid} >{paused}/../cgroup.procs; rmdir {paused}")
    assert (result.returncode, result.stderr) == (container_sandbox.NOT_RUN, "it is paused")


@pytest.mark.extended
def test_an_image_cannot_start_the_python_of_the_host(sandbox: Sandbox, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/proc/self/exe")
    assert sandbox("link", "-V").returncode == container_sandbox.NOT_RUN


@pytest.mark.extended
@pytest.mark.parametrize("network", ["dns", "none"])
def test_the_network_is_joined_on_request(sandbox: Sandbox, tmp_path: Path, network: str) -> None:
    namespace = Path(f"/proc/{(tmp_path / 'pid').read_text()}/ns/net").readlink()
    joined = sandbox("readlink", "/proc/self/ns/net", network=network).stderr.strip()
    assert joined.startswith("net:")
    assert (joined == str(namespace)) == (network == "dns")


@pytest.mark.parametrize(
    ("compare", "network"),
    [({}, "dns"), ({"requests": False}, "none"), ({"exclude_ports": [53]}, "none")],
)
def test_the_inventory_decides_on_lookups(compare: dict[str, object], network: str) -> None:
    nodes = {"host1": {"address": "192.0.2.10", "role": "host"}}
    inventory = Inventory.model_validate(
        {"site": "lab", "domain": "lab.test", "nodes": nodes, "compare": compare}
    )
    sections = with_name_lookups((*CONTAINER_CONFIG_TESTS.sections, *CHECKERS.sections), inventory)
    assert [f" network={network}\n" in section.line for section in sections] == [True, True]
