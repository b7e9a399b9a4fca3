"""A genuine libvirt daemon on a test machine.

Its guests have no disk to boot from and stay in their firmware: enough for state, autostart and
what a start is refused for.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.model.hypervisors.libvirt_guests import QEMU
from tests.support.machines.machine import Machine, machine

DAEMON, EMULATOR = "/usr/sbin/libvirtd", "/usr/bin/qemu-system-x86_64"
PROGRAMS = ("virsh", "virtlogd", "qemu-img", "dbus-daemon", DAEMON, EMULATOR)
DRIVERS = "/usr/lib/*/libvirt/connection-driver/libvirt_driver_qemu.so"
PACKAGES = "libvirt-clients libvirt-daemon libvirt-daemon-driver-qemu qemu-system-x86 qemu-utils"
QEMU_CONF = """\
user = "root"
group = "root"
security_driver = "none"
namespaces = []
cgroup_controllers = []
stdio_handler = "file"
"""
# Reads the configuration of QEMU. The machine's /etc is read-only, and a daemon without the user
# that Debian's package makes does not start.
PREPARE = """\
set -e
mkdir -p /var/libvirt/etc /var/log /var/lib/libvirt/images
ln -sfn /run /var/run
# libvirt would call systemd-machined if this computer has it, but the machine cannot start it.
mount -t tmpfs none /usr/share/dbus-1/system-services
cat >/var/libvirt/etc/qemu.conf
mount --bind /var/libvirt/etc /etc/libvirt
for file in passwd group; do
    grep -v '^libvirt-qemu:' "/etc/$file" >"/var/libvirt/$file"
done
echo libvirt-qemu:x:64055:64055::/:/usr/sbin/nologin >>/var/libvirt/passwd
echo libvirt-qemu:x:64055: >>/var/libvirt/group
for file in passwd group; do
    mount --bind "/var/libvirt/$file" "/etc/$file"
done
"""
# As Debian has them, without what no test machine needs.
UNITS = {
    "dbus.socket": ("[Socket]", "ListenStream=/run/dbus/system_bus_socket"),
    "dbus.service": (
        *("[Unit]", "Requires=dbus.socket", "[Service]", "Type=notify"),
        "ExecStart=/usr/bin/dbus-daemon --system --address=systemd: --nofork --nopidfile",
    ),
    "systemd-journald.socket": (
        *("[Socket]", "ListenStream=/run/systemd/journal/stdout"),
        "ListenDatagram=/run/systemd/journal/socket",
    ),
    "systemd-journald.service": (
        *("[Unit]", "Requires=systemd-journald.socket", "[Service]", "Type=notify"),
        *("ExecStart=/lib/systemd/systemd-journald", "StandardOutput=null"),
    ),
    "libvirtd.socket": (
        *("[Socket]", "ListenStream=/run/libvirt/libvirt-sock", "RemoveOnStop=yes"),
    ),
    "libvirtd.service": (
        *("[Unit]", "Requires=libvirtd.socket", "After=libvirtd.socket"),
        *("[Service]", "Type=notify", "KillMode=process"),
        f"ExecStart={DAEMON} --timeout 120",
    ),
}


def require_libvirt() -> None:
    """Skip the test where there is no such daemon, and say what is missing."""
    missing = [name for name in PROGRAMS if shutil.which(name, path=_path()) is None]
    if not any(Path("/").glob(DRIVERS.lstrip("/"))):
        missing.append("libvirt's driver for QEMU")
    if missing:
        pytest.skip(f"no libvirt daemon here: {', '.join(missing)} (apt install {PACKAGES})")


def _path() -> str:
    return f"{os.environ.get('PATH', '')}:/usr/sbin"


def virsh(host: Machine, line: str, stdin: str = "") -> CommandResult:
    """Run one command of virsh; ``/dev/stdin`` is ``stdin``."""
    return host.run("any", f"LC_ALL=C {QEMU.virsh} {line}", stdin=stdin, timeout_s=60)


def start(host: Machine, daemon: str = "libvirtd.service") -> None:
    """Start libvirt, or only its socket, on a machine that has just booted."""
    prepared = host.run("any", PREPARE, stdin=QEMU_CONF, timeout_s=30)
    assert prepared.ok, prepared.stderr
    for name, lines in UNITS.items():
        host.unit(name, *lines)
    started = host.run("any", f"systemctl start dbus systemd-journald {daemon}", timeout_s=60)
    assert started.ok, started.stderr


@contextmanager
def libvirt_host(disk: Path) -> Iterator[Machine]:
    """A machine on which libvirt runs, without any guest."""
    require_libvirt()
    with machine(disk) as host:
        start(host)
        yield host
