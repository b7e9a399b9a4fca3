"""A guest of the rack's libvirt topology, started by a genuine libvirt with the rack's own hook.

The machine's image is this computer's root file system here.
"""

import shutil
import time
from collections.abc import Iterator

import pytest

from blackstart.practice.rack import pki
from blackstart.practice.rack.seed import base, files, guests, libvirt
from blackstart.practice.rack.topology import LIBVIRT
from tests.support.machines.machine import Machine

from .containers import ask, container_host

pytestmark = pytest.mark.integration

BOOT_S = 60.0
GUEST = next(guest for guest in LIBVIRT.guests if guest.name == "app1")
PROGRAM = "/usr/lib/blackstart-rack/guest"
# A disk is an image that is mounted through a loop device.
PREPARE = """\
mknod /dev/loop-control c 10 237
for number in $(seq 0 63); do mknod "/dev/loop$number" b 7 "$number"; done
mkdir -p /run/blackstart-rack/base /mnt/nas
mount --bind / /run/blackstart-rack/base
mkdir -p /etc/libvirt/hooks
cp /var/hook /etc/libvirt/hooks/lxc
systemctl restart libvirtd"""


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    if shutil.which("mkfs.ext4") is None:
        pytest.skip("a guest's disk needs mkfs.ext4")
    directory = tmp_path_factory.mktemp("domain")
    pki.generate_secrets(directory / "secrets", LIBVIRT)
    with container_host(directory / "disk") as host:
        images = host.disk / "var/lib/libvirt/images"
        guests.create_guest_disks(LIBVIRT, GUEST, directory / "secrets", images)
        for source, target in (("etc/libvirt/hooks/lxc", "hook"), (PROGRAM[1:], "guest")):
            files.copy(files.TREES / "libvirt" / source, host.disk / "var" / target)
        prepared = host.run("any", PREPARE, timeout_s=60)
        assert prepared.ok, prepared.stderr
        yield host


def test_rack_guest_boots_from_its_disk_and_leaves_no_mounts_after_stopping(host: Machine) -> None:
    text = libvirt.render_domain_xml(LIBVIRT, GUEST)
    ask(host, "define /dev/stdin", text.replace(libvirt.ON_NAS, base.DATA_MOUNT["libvirt"]))
    ask(host, f"start {GUEST.name}")
    deadline = time.monotonic() + BOOT_S
    while not host.run("any", f"/var/guest agent {GUEST.name}", timeout_s=20).ok:
        assert time.monotonic() < deadline, "it has not booted"
        time.sleep(0.2)
    told = host.run("any", f"/var/guest interfaces {GUEST.name}", timeout_s=20)
    assert f'"local":"{GUEST.address}"' in told.stdout
    assert GUEST.mac in told.stdout
    ask(host, f"destroy {GUEST.name}")
    assert "/run/blackstart-rack/guests" not in host.run("any", "mount", timeout_s=20).stdout


def test_rack_guest_fails_to_start_when_the_disk_is_missing(host: Machine) -> None:
    ask(host, "define /dev/stdin", libvirt.render_domain_xml(LIBVIRT, GUEST))
    began = host.run("any", f"virsh --connect lxc:///system start {GUEST.name}", timeout_s=60)
    assert not began.ok
    assert f"the disk of {GUEST.name} is not there: {libvirt.ON_NAS}" in began.stderr
