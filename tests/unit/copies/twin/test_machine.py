"""A real QEMU that boots a boot sector: what it can reach, and what it leaves behind."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from blackstart.copies.twin import screen
from blackstart.copies.twin.console import TwinConsole
from blackstart.copies.twin.host import HostDisk, HostNic
from blackstart.copies.twin.machine import TwinVm
from blackstart.errors import Unproven
from tests.support.common.processes import is_running
from tests.support.copies import twin_host
from tests.support.copies.twin_host import boot_sector, cache_of, wait_until
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

PROMPT = "grub rescue> "


def lines_of(machine):
    return screen.screen_lines(machine.screen())


def wait_for_prompt(machine):
    wait_until(lambda: PROMPT.strip() in lines_of(machine))


@pytest.fixture(scope="module")
def image(tmp_path_factory):
    return boot_sector(tmp_path_factory.mktemp("twin") / "disk", PROMPT)


@pytest.fixture(scope="module")
def booted(qemu, image):
    with (
        cache_of(image) as cache,
        TwinVm(twin_host.plan(qemu, twin_host.host()), cache) as machine,
    ):
        wait_for_prompt(machine)
        yield machine


def test_twin_disk_write_goes_to_the_overlay_and_leaves_the_hosts_disk_unchanged(booted, image):
    sector = image.read_bytes()[:512]
    wait_until(lambda: sector * 2 in os.pread(booted.overlays[0].fileno(), 4 << 20, 0))
    assert image.read_bytes()[512:] == bytes((1 << 20) - 512)
    assert booted.cache.read(0, 512, 512) == bytes(512)
    nodes = {it["drv"]: it["ro"] for it in booted.execute("query-named-block-nodes")}
    assert nodes["nbd"] is True


def test_read_from_the_overlay_counts_as_boot_progress(qemu, image):
    """After an upgrade, the kernel and the initrd are in the overlay and not on the host."""

    def has_read_again():
        assert not machine.has_stopped()  # although SeaBIOS resets once more after a reset
        return machine.bytes_read() > before

    with (
        cache_of(image) as cache,
        TwinVm(twin_host.plan(qemu, twin_host.host()), cache) as machine,
    ):
        wait_for_prompt(machine)
        before, from_host = machine.bytes_read(), cache.served
        machine.restart()
        wait_until(has_read_again)
        assert cache.served == from_host


def test_grub_rescue_prompt_on_the_screen_is_detected(booted):
    console = TwinConsole(booted)
    console.read()
    assert console.dead_end().text == "GRUB stops in its rescue shell"
    assert screen.to_png(console.screenshot).startswith(b"\x89PNG")


def test_twins_qemu_has_only_socket_pairs_and_unlinked_files_open(booted):
    booted.execute("announce-self", initial=10, max=10, rounds=1, step=10)
    wait_until(lambda: booted.network.frames)
    process = Path(f"/proc/{booted.process.pid}")
    held = [str(it.readlink()) for it in (process / "fd").iterdir()]
    sockets = {name[8:-1] for name in held if name.startswith("socket:")}
    rows = (line.split() for line in Path("/proc/net/unix").read_text().splitlines()[1:])
    pairs = {row[6] for row in rows if len(row) == 7 and row[5] == "03"}  # unnamed, connected
    assert len(sockets) == 4  # monitor, serial port, disk, NIC
    assert sockets <= pairs
    assert {name for name in held if name[0] == "/" and "(deleted)" not in name} <= {
        "/dev/null",
        "/dev/urandom",
    }
    assert "Seccomp:\t2" in (process / "status").read_text()


def test_qemu_accepts_every_kind_of_disk_and_nic(qemu, image):
    names = ("enp3s0", "enp4s0f1", "enp0s31f6", "enp9s18", "eno1", "ens18", "enx0050b6000001")
    nics = [HostNic(name, f"52:54:00:00:00:0{n}", "igb") for n, name in enumerate(names)]
    drivers = ("virtio_blk", "virtio_scsi", "ahci", "nvme", "uas", "megaraid_sas")
    identity = {
        "serial": "a,file=/etc/passwd,0123456789abcdef",
        "model": "WDC WD40,x",
        "wwn": "0x50014ee2b5e6f1a0",
    }
    disks = [HostDisk(f"sd{n}", 1 << 20, driver, **identity) for n, driver in enumerate(drivers)]
    host = twin_host.host(nics=nics, disks=disks, segments=(), dmi={"product_name": "a,uuid=b"})
    with cache_of(image) as cache:
        cache.disks = disks
        cache.request = lambda _disk, *place, request=cache.request: request(0, *place)
        cache.read = lambda _disk, *place, read=cache.read: read(0, *place)
        with TwinVm(twin_host.plan(qemu, host), cache) as machine:
            wait_for_prompt(machine)
            places = dict(pci_places(machine.execute("query-pci")[0]["devices"]))
    assert [places[f"nic{n}"] for n in range(4)] == [(3, 0, 0), (4, 0, 1), (0, 31, 6), (9, 18, 0)]
    assert [disk.driver for disk in machine.plan.devices.other_controllers] == ["megaraid_sas"]


def pci_places(devices):
    for device in devices:
        yield device["qdev_id"], (device["bus"], device["slot"], device["function"])
        yield from pci_places(device.get("pci_bridge", {}).get("devices", ()))


def writes(machine):
    return machine.execute("query-blockstats")[0]["stats"]["wr_operations"]


def test_twin_vm_stops_when_its_os_reboots_and_can_then_be_restarted(qemu, image):
    with (
        cache_of(image) as cache,
        TwinVm(twin_host.plan(qemu, twin_host.host()), cache) as machine,
    ):
        for _ in range(2):
            wait_for_prompt(machine)
            keys = [{"type": "qcode", "data": key} for key in ("ctrl", "alt", "delete")]
            machine.execute("send-key", keys=keys)
            wait_until(machine.has_stopped)
            written = writes(machine)
            machine.restart()
            wait_until(lambda written=written: writes(machine) > written)


def test_polling_a_twin_raises_unproven_when_its_qemu_has_died(qemu, image):
    with (
        cache_of(image) as cache,
        TwinVm(twin_host.plan(qemu, twin_host.host()), cache) as machine,
    ):
        machine.process.kill()
        with pytest.raises(Unproven, match="QEMU has ended"):
            machine.has_stopped()


KILLED = """
import sys, time
from pathlib import Path
from blackstart.copies.twin.emulator import QemuInstallation
from blackstart.copies.twin.machine import TwinVm
from tests.support.copies import twin_host
from tests.unit.copies.twin import test_machine

def reach(stage, *pids):
    if stage == sys.argv[1]:
        print(streams.processes[0].pid, *pids, flush=True)
        time.sleep(600)

streams = twin_host.LocalStreams()
with twin_host.cache_of(Path(sys.argv[2]), streams) as cache:
    twin_host.read(cache, 0, 512)
    reach("reading")
    qemu = QemuInstallation((sys.argv[3],), (0, 0))
    machine = TwinVm(twin_host.plan(qemu, twin_host.host()), cache)
    execute = machine.execute
    machine.execute = lambda *a, **k: reach("starting", machine.process.pid) or execute(*a, **k)
    with machine:
        reach("booting", machine.process.pid)
        test_machine.wait_for_prompt(machine)
        reach("written", machine.process.pid)
"""


@pytest.mark.parametrize("stage", ["reading", "starting", "booting", "written"])
def test_twin_leaves_no_process_or_file_after_sigkill(qemu, image, tmp_path, stage):
    environment = {**os.environ, "TMPDIR": str(tmp_path), "HOME": str(tmp_path)}
    with subprocess.Popen(
        [sys.executable, "-c", KILLED, stage, str(image), *qemu.command],
        stdout=subprocess.PIPE,
        cwd=ROOT,
        env=environment,
    ) as process:
        try:
            children = [int(pid) for pid in process.stdout.readline().split()]
            assert children
            assert all(map(is_running, children))
            held = Path(f"/proc/{process.pid}/fd").iterdir()
            files = [it.stat() for it in held if str(it.readlink()).startswith(str(tmp_path))]
            assert {(it.st_nlink, it.st_mode & 0o077) for it in files} == {(0, 0)}
        finally:
            process.send_signal(signal.SIGKILL)
    wait_until(lambda: not any(map(is_running, children)))
    assert list(tmp_path.iterdir()) == []
