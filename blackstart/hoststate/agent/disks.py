"""Name file systems independently of device numbers, and find the disks that are asleep."""

from __future__ import annotations

import fcntl
import glob
import os
import re
from contextlib import suppress
from dataclasses import dataclass

from blackstart.hoststate.agent.jobs import Json, read_text
from blackstart.hoststate.agent.mounts import Mount

HDIO_DRIVE_CMD = 0x031F
CHECK_POWER_MODE = 0xE5
_STANDBY = (0x00, 0x01, 0x40)
_POOLED = re.compile(r"zfs|btrfs|bcachefs|fuse\.(mergerfs|shfs|unionfs)")


@dataclass(frozen=True)
class Disks:
    """The ``uuids`` of file systems by device, and the devices that lie on a sleeping disk."""

    uuids: dict[str, str]
    asleep: list[str]

    def identity(self, mount: Mount) -> str:
        """Return a name for a mount's file system that stays the same across boots."""
        if mount.is_remote or mount.type == "zfs":
            return f"{mount.type.rstrip('4')} {mount.source}"
        uuid = self.uuids.get(mount.device) or self.uuids.get(mount.source)
        return f"{mount.type} {uuid}" if uuid else mount.type

    def reason_to_spare(self, mount: Mount | None) -> str:
        """Return why a read of a mount would wake something, or nothing if it would not."""
        if mount is None:
            return ""
        if mount.type == "autofs":
            return "its automount is idle"
        # The disks of a pool are not known, so any that sleeps may be one of them.
        pooled = _POOLED.fullmatch(mount.type) is not None
        is_asleep = mount.device in self.asleep or (pooled and self.asleep)
        return "its disk may be asleep" if is_asleep and mount.path != "/" else ""


def read_disks() -> Json:
    """Return the fields of ``Disks``."""
    uuids = {}
    for link in glob.glob("/dev/disk/by-uuid/*"):
        with suppress(OSError):
            number, device = os.stat(link).st_rdev, os.path.realpath(link)
            name = read_text(f"/sys/class/block/{os.path.basename(device)}/dm/name").strip()
            for key in (f"{os.major(number)}:{os.minor(number)}", device, f"/dev/mapper/{name}"):
                uuids[key] = os.path.basename(link)
    sleeping = [disk for disk in glob.glob("/sys/block/sd*") if is_asleep(disk)]
    return {"uuids": uuids, "asleep": [it for disk in sleeping for it in devices_on(disk)]}


def is_asleep(disk: str) -> bool:
    """Return whether a spinning disk, given by its directory in sysfs, is or may be in standby."""
    if read_text(f"{disk}/queue/rotational").strip() != "1":
        return False
    if read_text(f"{disk}/device/power/runtime_status").strip() == "suspended":
        return True
    if "/usb" in os.path.realpath(disk):  # some bridges wake the disk for any command
        return True
    command = bytearray([CHECK_POWER_MODE, 0, 0, 0])
    with suppress(OSError):
        descriptor = os.open(f"/dev/{os.path.basename(disk)}", os.O_RDONLY | os.O_NONBLOCK)
        try:
            fcntl.ioctl(descriptor, HDIO_DRIVE_CMD, command)
        finally:
            os.close(descriptor)
        return command[2] in _STANDBY
    return False


def devices_on(device: str) -> list[str]:
    """Return the numbers of a block device, its partitions, and the volumes built on them."""
    partitions = [os.path.dirname(it) for it in glob.glob(f"{device}/*/partition")]
    above = [*partitions, *glob.glob(f"{device}/holders/*")]
    return [read_text(f"{device}/dev").strip(), *(it for up in above for it in devices_on(up))]
