"""Disks and file systems of one host, as its kernel shows them now."""

from __future__ import annotations

import re

from blackstart.model.observed import Record

_OCTAL = re.compile(r"\\([0-7]{3})")


def unescape(text: str) -> str:
    """Undo the octal escapes of mount tables: ``\\040`` is a blank (getmntent(3))."""
    return _OCTAL.sub(lambda match: chr(int(match[1], 8)), text)


class Mounted(Record):
    """One line of ``/proc/self/mounts``, its octal escapes undone; the last one is on top."""

    source: str
    target: str
    fstype: str
    options: tuple[str, ...]


class BlockDevice(Record):
    """One line of lsblk(8); unknown fields are empty.

    ``kind`` is ``disk``, ``part``, ``lvm``, ``crypt`` ...; ``transport`` of a disk is for example
    ``sata``, ``nvme`` or ``virtio``.
    """

    path: str
    kind: str
    fstype: str
    uuid: str
    label: str
    partuuid: str
    partlabel: str
    transport: str


class Room(Record):
    """Free space of a file system: bytes, and inodes (0 where it has no fixed number)."""

    path: str
    size: int
    free: int
    inodes: int
    inodes_free: int


class Array(Record):
    """One array of ``/proc/mdstat`` (md(4)): ``active`` or not, and its disks where it has spare.

    ``failed``: the kernel has removed a disk. Without counts the array has no redundancy. ``level``
    is ``raid1``, ``raid5`` ...; ``work`` is a running ``resync``, ``recovery``, ``check`` ...
    """

    name: str
    state: str
    failed: bool
    disks: int | None = None
    present: int | None = None
    level: str = ""
    work: str = ""

    @property
    def whole(self) -> bool:
        """Whether it runs with all of its disks."""
        return self.state == "active" and not self.failed and self.present == self.disks

    @property
    def works(self) -> bool:
        """Whether the disks that are left hold all data, so that a boot starts it with them."""
        if self.state != "active" or self.disks is None or self.present is None:
            return self.whole
        may_lack = {"raid1": self.disks - 1, "raid6": 2}.get(self.level, 1)
        return self.level in REDUNDANT and self.disks - self.present <= may_lack


REDUNDANT = ("raid1", "raid4", "raid5", "raid6", "raid10")
"""Levels of md(4) that run without one of their disks, at least."""


class Pool(Record):
    """Storage on several disks: ``zfs`` by its name, ``btrfs`` by its UUID, ``lvm`` for a RAID
    volume of LVM by its name for the device mapper.

    ``health`` is that of zpoolconcepts(7); of the others ``ONLINE``, ``DEGRADED`` (a disk is
    missing) or, of btrfs, ``UNKNOWN``.
    """

    kind: str
    name: str
    health: str


class Dataset(Record):
    """A ZFS dataset with its own key (zfsprops(7), ``keylocation``).

    ``key_there``: the key file exists, so that no passphrase is typed. ``typed``: the key is a
    passphrase, and no number that only a program would give.
    """

    name: str
    key: str
    key_there: bool
    typed: bool = True


class Exports(Record):
    """Directories that an NFS server exports now, and those that ``/etc/exports`` names."""

    now: tuple[str, ...]
    written: tuple[str, ...]


class PoolImport(Record):
    """What limits the import of ZFS pools at boot, apart from the contents of the cache.

    ``scan_skipped``: ``zfs-import-scan.service`` does not run, because the cache is not empty.
    ``not_in_proxmox``: pools that no Proxmox VE storage names, so that it does not import them.
    """

    scan_skipped: bool = False
    not_in_proxmox: tuple[str, ...] = ()


class MountOption(Record):
    """An option in ``line`` of fstab that the kernel rejects, or that could not be validated."""

    line: int
    name: str
    rejected: bool
