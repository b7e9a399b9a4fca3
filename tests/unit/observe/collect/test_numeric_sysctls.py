"""Numbers in the real /proc/sys, which a shell cannot read byte by byte."""

import subprocess
from pathlib import Path

import pytest

from blackstart.drivers.sections import ShellScriptFile
from blackstart.observe.hoststate.subjects import ports
from tests.support.common.files import write
from tests.support.hosts.boot_script import asked

REAL = Path("/proc/sys/kernel/pid_max")


def unwritten_sysctls(top, text):
    """Return the findings for a host whose vm.max_map_count is a real numeric sysctl."""
    link = top / "proc/sys/vm/max_map_count"
    link.parent.mkdir(parents=True)
    link.symlink_to(REAL)
    write(top, "proc/cmdline", "quiet\n")
    write(top, "etc/sysctl.d/9.conf", text)
    names = ("proc", "sys/module", "etc", "usr", "run", "var", "root", "opt")
    places = {name: top / name for name in names}
    found = asked("unwritten", "hooks", **places).unsaved_settings
    assert found.error is None
    return [item.text for item in found.value if item.kind == "sysctl"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("text", "reported"),
    [
        ("", True),
        ("# vm.max_map_count = {}\n", True),
        ("; vm.max_map_count = {}\n", True),
        ("vm.max_map_count = 7\n", True),
        ("vm.max_map_count = {}\n", False),
        ("sysctl -w vm.max_map_count=$COUNT\n", False),
    ],
)
def test_a_numeric_sysctl_set_by_hand(tmp_path, text, reported):
    value = REAL.read_text().strip()
    expected = [f"vm.max_map_count={value}"] * reported
    assert unwritten_sysctls(tmp_path, text.format(value)) == expected


def test_the_ephemeral_port_range_is_read_whole():
    script = ShellScriptFile(ports.__file__)("ports")
    done = subprocess.run(["dash", "-c", script], capture_output=True, text=True, check=False)
    low = Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[0]
    assert done.stdout.splitlines()[0] == f"range {low}"
