"""Containers of a genuine libvirt (``lxc:///system``), each with a systemd of its own.

Their trees are directories with this computer's ``/usr``, so they boot in a second.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from blackstart.model.hypervisors.libvirt_guests import LXC
from tests.support.machines.libvirt_guests import IMAGES, card, uuid
from tests.support.machines.libvirtd import require_libvirt, start
from tests.support.machines.machine import Machine, controllers, machine

DRIVER = "/usr/lib/*/libvirt/connection-driver/libvirt_driver_lxc.so"
BOOT_S = 60.0
# What a container needs of its host: terminals, FUSE, and control groups with controllers.
PREPARE = """\
mkdir -p /dev/pts && mount -t devpts -o newinstance,ptmxmode=0666 devpts /dev/pts &&
    ln -s pts/ptmx /dev/ptmx && mknod /dev/fuse c 10 229 &&
    ip link add br0 type bridge && ip link set br0 up || exit 1
for controller in {controllers}; do
    mkdir -p "/run/controllers/$controller" &&
        mount -t cgroup -o "$controller" cgroup "/run/controllers/$controller" || exit 1
done"""
TREE = r"""
set -e
mkdir -p {path}/etc/systemd/system {path}/usr {path}/var/log {path}/run {path}/tmp {path}/root
cd {path}
mkdir proc sys dev
for directory in bin sbin lib lib64; do ln -s "usr/$directory" "$directory"; done
touch etc/machine-id
echo ID=test >etc/os-release
echo root:x:0:0::/root:/bin/sh >etc/passwd
echo root:x:0: >etc/group
printf '[Manager]\nDefaultTimeoutStopSec=5s\n' >etc/systemd/system.conf
cd etc/systemd/system
for target in sysinit basic timers sockets paths shutdown umount final; do
    printf '[Unit]\nDefaultDependencies=no\n' >"$target.target"
done
printf '[Unit]\nDefaultDependencies=no\nAllowIsolate=yes\n' >all.target
"""


def container(name: str, number: int, path: str, init: str = "/lib/systemd/systemd") -> str:
    """A definition whose root is a directory of the host."""
    return (
        f"<domain type='lxc'><name>{name}</name><uuid>{uuid(number)}</uuid>"
        f"<memory unit='MiB'>64</memory><os><type>exe</type><init>{init}</init>"
        "<initarg>--unit=all.target</initarg></os><devices>"
        "<emulator>/usr/lib/libvirt/libvirt_lxc</emulator>"
        f"<filesystem type='mount'><source dir='{path}'/><target dir='/'/></filesystem>"
        "<filesystem type='mount'><source dir='/usr'/><target dir='/usr'/><readonly/></filesystem>"
        f"{card(number, 'bridge', 'br0')}<console type='pty'/></devices></domain>"
    )


def tree(host: Machine, path: str) -> None:
    """Make the directory of one container."""
    made = host.run("any", TREE.format(path=path), timeout_s=30)
    assert made.ok, made.stderr


@contextmanager
def container_host(disk: Path) -> Iterator[Machine]:
    """A machine on which libvirt runs, able to start containers."""
    require_libvirt()
    if not any(Path("/").glob(DRIVER.lstrip("/"))):
        pytest.skip("no libvirt driver for containers (apt install libvirt-daemon-driver-lxc)")
    with machine(disk, controlled=True) as host:
        prepare(host)
        start(host)
        yield host


def prepare(host: Machine) -> None:
    """Give a machine that has just booted what its containers need."""
    answer = host.run("any", PREPARE.format(controllers=" ".join(controllers())), timeout_s=30)
    assert answer.ok, answer.stderr


def ask(host: Machine, line: str, stdin: str = "") -> str:
    """What virsh says to a question that it must not refuse."""
    answer = host.run("any", f"LC_ALL=C {LXC.virsh} {line}", stdin=stdin, timeout_s=60)
    assert answer.ok, f"{line}: {answer.stderr}"
    return answer.stdout


def set_scene(host: Machine) -> None:
    """``web`` runs with autostart, ``off`` is off, the tree of ``lost`` is gone."""
    for number, name in enumerate(("web", "off", "lost"), start=1):
        path = f"{IMAGES}/{name}"
        if name != "lost":
            tree(host, path)
        ask(host, "define /dev/stdin", container(name, number, path))
    ask(host, "autostart web")
    ask(host, "start web")
