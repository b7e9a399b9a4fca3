"""A real QEMU that boots a guest's images: what it reads, can reach, and leaves behind."""

import os
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from blackstart.copies.twin import judge, screen
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.guests import images, sibling
from blackstart.copies.twin.guests.answers import LiveVmProbeResults
from blackstart.copies.twin.guests.appliance import ApplianceBootWatcher
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.errors import Unproven
from tests.support.common.processes import is_running
from tests.support.copies import twin_host
from tests.support.copies.twin_host import boot_sector, wait_until
from tests.support.hosts.local_runner import LocalRunner
from tests.support.paths import ROOT
from tests.unit.copies.twin.guests.definitions import BRIDGE, disk, libvirt_vm, proxmox_vm

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(not shutil.which("qemu-img"), reason="needs qemu-img"),
]
PROMPT = "web login: "


def qemu_img(*arguments):
    subprocess.run(["qemu-img", *map(str, arguments)], check=True, capture_output=True, timeout=60)


@pytest.fixture
def overlay(tmp_path):
    """A qcow2 image whose boot sector is in its backing file."""
    base, top = boot_sector(tmp_path / "base.raw", PROMPT), tmp_path / "top.qcow2"
    qemu_img("create", "-f", "qcow2", "-b", base.name, "-F", "raw", top)
    return top


def found(vm):
    return sibling.VmWithDisks(vm, images.resolve(LocalRunner(), "hv", vm))


@contextmanager
def cache_for(guest):
    reader = RemoteDiskReader(twin_host.LocalStreams(), guest.paths)
    with closing(DiskBlockCache(reader, guest.files, 1 << 30)) as cache:
        yield cache


@contextmanager
def booted(qemu, vm):
    guest = found(vm)
    plan = guest.plan(sibling.as_host(vm, LiveVmProbeResults(), twin_host.host()), qemu, 64, 1)
    with cache_for(guest) as cache, TwinVm(plan, cache) as machine:
        yield machine


def wait_for_prompt(machine):
    wait_until(lambda: PROMPT.strip() in screen.screen_lines(machine.screen()))


def follow(qemu, vm):
    with booted(qemu, vm) as machine:
        return ApplianceBootWatcher(machine, vm, LiveVmProbeResults(), (), lambda _: None).follow(
            0, 120
        )


def test_guest_twin_reports_no_failure_when_it_shows_a_login_prompt(qemu, overlay):
    assert follow(qemu, libvirt_vm(disk(overlay, "qcow2") + BRIDGE)).losses == ()


def test_guest_twin_fails_the_boot_check_when_its_boot_code_is_zeroed(qemu, tmp_path, monkeypatch):
    monkeypatch.setattr(judge, "DEAD_END_S", 1.0)
    image = boot_sector(tmp_path / "web.raw", PROMPT)
    image.write_bytes(bytes(446) + image.read_bytes()[446:])
    (loss,) = follow(qemu, libvirt_vm(disk(image))).losses
    assert (loss.check, loss.lack) == ("twin_boots", None)


def test_guest_twin_writes_change_neither_the_disk_image_nor_its_backing_file(qemu, overlay):
    before = {it: it.read_bytes() for it in overlay.parent.iterdir()}
    sector = before[overlay.with_name("base.raw")][:512]
    with booted(qemu, libvirt_vm(disk(overlay, "qcow2"))) as machine:
        wait_until(lambda: sector * 2 in os.pread(machine.overlays[0].fileno(), 4 << 20, 0))
    assert {it: it.read_bytes() for it in overlay.parent.iterdir()} == before


def test_qemu_of_a_guest_twin_has_only_socket_pairs_and_unlinked_files_open(qemu, overlay):
    with booted(qemu, libvirt_vm(disk(overlay, "qcow2") + BRIDGE)) as machine:
        wait_for_prompt(machine)
        machine.execute("announce-self", initial=10, max=10, rounds=1, step=10)
        wait_until(lambda: machine.network.frames)
        held = [str(it.readlink()) for it in Path(f"/proc/{machine.process.pid}/fd").iterdir()]
        rows = (line.split() for line in Path("/proc/net/unix").read_text().splitlines()[1:])
        pairs = {f"socket:[{row[6]}]" for row in rows if len(row) == 7 and row[5] == "03"}
    assert {it for it in held if it.startswith("socket:")} <= pairs
    named = {it for it in held if it[0] == "/" and "(deleted)" not in it}
    assert named <= {"/dev/null", "/dev/urandom"}


KILLED = """
import sys, time
from blackstart.copies.twin.emulator import QemuInstallation
from tests.unit.copies.twin.guests import definitions, test_sibling

vm = definitions.libvirt_vm(definitions.disk(sys.argv[1], "qcow2"))
with test_sibling.booted(QemuInstallation((sys.argv[2],), (0, 0)), vm) as machine:
    test_sibling.wait_for_prompt(machine)
    print(machine.process.pid, flush=True)
    time.sleep(600)
"""


def test_guests_twin_leaves_no_process_or_file_after_sigkill(qemu, overlay, tmp_path_factory):
    scratch = tmp_path_factory.mktemp("scratch")
    with subprocess.Popen(
        [sys.executable, "-c", KILLED, str(overlay), *qemu.command],
        stdout=subprocess.PIPE,
        cwd=ROOT,
        env={**os.environ, "TMPDIR": str(scratch), "HOME": str(scratch)},
    ) as process:
        try:
            child = int(process.stdout.readline())
            assert is_running(child)
        finally:
            process.kill()
    wait_until(lambda: not is_running(child))
    assert list(scratch.iterdir()) == []


@pytest.mark.parametrize("machine", ["pc", "q35"])
@pytest.mark.parametrize(
    ("key", "controller"),
    [
        ("scsi0", "virtio-scsi-single"),
        ("scsi1", "virtio-scsi-pci"),
        ("scsi0", "lsi"),
        ("virtio0", None),
        ("sata0", None),
        ("ide0", None),
    ],
)
def test_proxmox_guest_boots_from_each_kind_of_disk(qemu, overlay, machine, key, controller):
    drives = {"scsi0": None, key: str(overlay)}
    vm = proxmox_vm(machine=machine, scsihw=controller, boot=f"order={key}", **drives)
    with booted(qemu, vm) as running:
        wait_for_prompt(running)


@pytest.mark.parametrize(
    ("machine", "bus", "target"),
    [("pc", "ide", "hda"), ("q35", "sata", "sda"), ("pc", "sata", "sda"), ("pc", "scsi", "sda")],
)
def test_libvirt_guest_boots_from_each_kind_of_disk(qemu, overlay, machine, bus, target):
    with booted(qemu, libvirt_vm(disk(overlay, "qcow2", target, bus), machine)) as running:
        wait_for_prompt(running)


def test_guest_image_reader_returns_data_appended_after_the_image_was_opened(overlay):
    with cache_for(found(libvirt_vm(disk(overlay, "qcow2")))) as cache:
        twin_host.read(cache, 0, 512)
        with overlay.open("r+b") as file:
            file.seek(8 << 20)
            file.write(b"new")
        assert twin_host.read(cache, 8 << 20, 512) == b"new".ljust(512, b"\0")


def test_backing_file_in_a_qcow2_header_is_ignored_when_the_disk_is_declared_as_raw(overlay):
    (image,) = found(libvirt_vm(disk(overlay, "raw"))).images.values()
    assert [it.path for it in image] == [str(overlay)]


def test_qcow2_image_with_an_external_data_file_is_rejected(tmp_path):
    image = tmp_path / "web.qcow2"
    qemu_img("create", "-f", "qcow2", "-o", f"data_file={tmp_path}/data", image, "1M")
    with pytest.raises(Unproven, match="not a raw image or a plain qcow2 image"):
        found(libvirt_vm(disk(image, "qcow2")))


def test_missing_guest_disk_raises_unproven_with_its_path():
    with pytest.raises(Unproven, match=r"/gone/\$\(id\)\.raw does not exist"):
        found(libvirt_vm(disk("/gone/$(id).raw")))
