"""The rack's guests: a port gets its name once systemd-nspawn is done with it, in a real kernel."""

import re
import subprocess

import pytest

from blackstart.practice.rack.seed.files import TREES
from tests.support.common.privileges import need_namespaces

pytestmark = pytest.mark.integration

PROGRAM = TREES / "hypervisor/usr/lib/blackstart-rack/guest"
SCENE = """\
mount -t sysfs sysfs /sys
ports() { ls /sys/class/net | grep -e vb- -e i0 | tr '\\n' ' '; }
ip link add vmbr0 type bridge && ip link add vmbr1 type bridge || exit 77
PORT_LIMIT_S=60 vmid=102 kind=qemu bridge=vmbr0
name_port &
ip link add vb-guest-102 type veth peer name host0
sleep 1; ports
ip link set vb-guest-102 master vmbr1 up
sleep 1; ports
ip link set vb-guest-102 master vmbr0 || exit
wait
ports
"""


def test_guest_interface_is_renamed_only_after_joining_the_bridge() -> None:
    need_namespaces("net", "mount")
    (function,) = re.findall(r"(?ms)^name_port\(\) \{.*?^\}", PROGRAM.read_text())
    done = subprocess.run(
        ["unshare", "--net", "--mount", "sh", "-c", f"{function}\n{SCENE}"],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    if done.returncode == 77:
        pytest.skip(f"no bridge on this computer: {done.stderr}")
    assert done.stdout.split() == ["vb-guest-102", "vb-guest-102", "tap102i0"], done.stderr
