"""Name file systems independently of device numbers, and find the disks that are asleep."""

from __future__ import annotations

import fcntl
import glob
import os
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent.jobs import Json, read_text
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of
from blackstart.observe.hoststate.agent.pools import POOLED

HDIO_DRIVE_CMD = 0x031F
CHECK_POWER_MODE = 0xE5
_STANDBY = (0x00, 0x01, 0x40)


@dataclass(frozen=True)
class FilesystemDeviceIndex:
    """The ``uuids`` of file systems by device, and the devices that lie on a sleeping disk.

    ``pools`` has the members of each file system that spans several devices, if they are known.
    ``root`` is the device of the root file system, which a login has woken anyway.
    """

    uuids: dict[str, str]
    asleep: list[str]
    pools: dict[str, list[str]] = field(default_factory=dict)
    root: str = ""

    def identity(self, mount: MountInfoEntry) -> str:
        """Return a name for a mount's file system that stays the same across boots."""
        if mount.is_remote or mount.type == "zfs":
            return f"{mount.type.rstrip('4')} {mount.source}"
        uuid = self.uuids.get(mount.device) or self.uuids.get(mount.source)
        return f"{mount.type} {uuid}" if uuid else mount.type

    def reason_to_spare(self, mount: MountInfoEntry | None) -> str:
        """Return why a read of a mount would wake something, or nothing if it would not."""
        if mount is None:
            return ""
        if mount.type == "autofs":
            return "its automount is idle"
        if not self.asleep or mount.path == "/" or mount.device == self.root:
            return ""
        # If the members of a pool are not known, any disk that sleeps may be one of them.
        presumed = self.asleep if POOLED.fullmatch(mount.type) else [mount.device]
        devices = {*self.pools.get(mount.device, presumed)} - {*self.pools.get(self.root, ())}
        return "" if devices.isdisjoint(self.asleep) else "its disk may be asleep"


def read_disks() -> Json:
    """Return the fields of ``FilesystemDeviceIndex``."""
    uuids = {}
    for link in glob.glob("/dev/disk/by-uuid/*"):
        with suppress(OSError):
            number, device = os.stat(link).st_rdev, os.path.realpath(link)
            name = read_text(f"/sys/class/block/{os.path.basename(device)}/dm/name").strip()
            for key in (f"{os.major(number)}:{os.minor(number)}", device, f"/dev/mapper/{name}"):
                uuids[key] = os.path.basename(link)
    sleeping = [disk for disk in glob.glob("/sys/block/sd*") if is_asleep(disk)]
    root = mount_at("/", mounts_of("self"))
    return {
        "uuids": uuids,
        "asleep": [device for disk in sleeping for device in devices_on(disk)],
        "root": root.device if root else "",
    }


def is_asleep(disk: str) -> bool:
    """Return whether a spinning disk, given by its directory in sysfs, is or may be in standby."""
    if read_text(f"{disk}/queue/rotational").strip() != "1":
        return False
    # Many flash drives claim to rotate. Unlike hard disks, they report a removable medium.
    if read_text(f"{disk}/removable").strip() == "1" and "/usb" in os.path.realpath(disk):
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
