"""Check how the agent names file systems and finds the disks that are asleep."""

import errno
import fcntl

import pytest

from blackstart.linux.mounts import parse_mountinfo
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex, is_asleep, read_disks

DISK = "/sys/block/sdb"


def mount(kind, source, device="8:17"):
    return parse_mountinfo([f"30 20 {device} / /mnt/data rw - {kind} {source} rw"])[0]


@pytest.fixture
def hard_disk(host):
    host.write(f"{DISK}/dev", "8:16\n")
    host.write(f"{DISK}/queue/rotational", "1\n")
    host.write("/dev/sdb")


def report_power_mode(monkeypatch, mode):
    """Answer the ATA command CHECK POWER MODE, and reject every other request."""

    def ioctl(_descriptor, request, command):
        if mode is None or (request, bytes(command)) != (0x031F, b"\xe5\0\0\0"):
            raise OSError(errno.EINVAL, "Invalid argument")
        command[2] = mode

    monkeypatch.setattr(fcntl, "ioctl", ioctl)


@pytest.mark.parametrize(
    ("entry", "identity"),
    [
        (mount("ext4", "/dev/root"), "ext4 by-number"),
        (mount("btrfs", "/dev/sdc1", "0:40"), "btrfs by-source"),
        (mount("tmpfs", "tmpfs", "0:41"), "tmpfs"),
        (mount("zfs", "tank/data", "0:42"), "zfs tank/data"),
        (mount("nfs", "nas:/data", "0:43"), "nfs nas:/data"),
        (mount("nfs4", "nas:/data", "0:44"), "nfs nas:/data"),
    ],
)
def test_identity_of_a_file_system_has_no_device_number(entry, identity):
    disks = FilesystemDeviceIndex({"8:17": "by-number", "/dev/sdc1": "by-source"}, [])
    assert disks.identity(entry) == identity


def test_path_without_a_known_mount_is_not_spared():
    assert FilesystemDeviceIndex({}, ["8:17"]).reason_to_spare(None) == ""


@pytest.mark.parametrize("source", ["/dev/dm-0", "/dev/mapper/vg-data"])
def test_logical_volume_is_identified_under_both_its_names(host, source):
    host.write("/dev/dm-0")
    host.write("/sys/class/block/dm-0/dm/name", "vg-data\n")
    host.link("/dev/disk/by-uuid/1234", "../../dm-0")
    host.link("/dev/disk/by-uuid/unplugged", "../../sdz1")
    assert host.services().disks.identity(mount("ext4", source)) == "ext4 1234"


def test_host_without_disks_reports_only_its_root_device(host):
    assert read_disks() == {"uuids": {}, "asleep": [], "root": "8:1"}


@pytest.mark.usefixtures("hard_disk")
def test_partitions_and_volumes_of_a_suspended_disk_are_asleep(host):
    host.write(f"{DISK}/device/power/runtime_status", "suspended\n")
    host.write(f"{DISK}/sdb1/partition", "1\n")
    host.write(f"{DISK}/sdb1/dev", "8:17\n")
    host.write("/sys/block/dm-0/dev", "253:0\n")
    host.link(f"{DISK}/sdb1/holders/dm-0", "/sys/block/dm-0")
    host.write("/sys/block/sdc/dev", "8:32\n")
    assert host.services().disks.asleep == ["8:16", "8:17", "253:0"]


@pytest.mark.usefixtures("hard_disk")
@pytest.mark.parametrize(
    ("mode", "sleeps"),
    [(0x00, True), (0x01, True), (0x40, True), (0x80, False), (0xFF, False), (None, False)],
)
def test_hard_disk_is_asleep_only_if_it_reports_standby(monkeypatch, mode, sleeps):
    report_power_mode(monkeypatch, mode)
    assert is_asleep(DISK) is sleeps


@pytest.mark.usefixtures("hard_disk")
def test_hot_pluggable_sata_disk_is_not_mistaken_for_a_flash_drive(host, monkeypatch):
    host.write(f"{DISK}/removable", "1\n")
    report_power_mode(monkeypatch, 0x00)
    assert is_asleep(DISK) is True


@pytest.mark.usefixtures("hard_disk")
def test_suspended_ssd_is_not_asleep(host):
    host.write(f"{DISK}/queue/rotational", "0\n")
    host.write(f"{DISK}/device/power/runtime_status", "suspended\n")
    assert is_asleep(DISK) is False
