"""The current state of one host's disks and file systems."""

from blackstart.model.values.observed import Record, stored_keys


class MountedFilesystem(Record):
    """A line of ``/proc/self/mounts``, with escapes decoded; later mounts hide earlier ones."""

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


class FreeSpace(Record):
    """The size and free space of a file system, in bytes and inodes (0 if those are unlimited)."""

    path: str
    size: int
    free: int
    inodes: int
    inodes_free: int


class RaidArray(Record):
    """An md RAID array from ``/proc/mdstat`` (md(4)).

    ``disks`` and ``present`` are ``None`` for an array without redundancy. ``failed`` is whether
    the kernel has removed a disk. ``level`` is ``raid1``, ``raid5`` ...; ``work`` is a running
    ``resync``, ``recovery``, ``check`` ...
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
        """Whether the array is active with all of its disks."""
        return self.state == "active" and not self.failed and self.present == self.disks

    @property
    def works(self) -> bool:
        """Whether the remaining disks hold all data, so that a boot can start the array."""
        if self.state != "active" or self.disks is None or self.present is None:
            return self.whole
        may_lack = {"raid1": self.disks - 1, "raid6": 2}.get(self.level, 1)
        return self.level in REDUNDANT and self.disks - self.present <= may_lack


REDUNDANT = ("raid1", "raid4", "raid5", "raid6", "raid10")
"""The md(4) RAID levels that survive the loss of at least one disk."""


class MultiDiskPool(Record):
    """A multi-disk storage pool: ZFS (by name), btrfs (by UUID) or LVM RAID (by mapper name).

    For ZFS, ``health`` is as in zpoolconcepts(7). For the others it is ``ONLINE``, ``DEGRADED`` (a
    disk is missing) or, for btrfs, ``UNKNOWN``.
    """

    kind: str
    name: str
    health: str


class EncryptedDataset(Record):
    """A ZFS dataset with its own encryption key (zfsprops(7), ``keylocation``).

    ``key_exists`` is whether the key file exists, so that the key need not be typed.
    ``uses_passphrase`` is whether the key is a passphrase rather than a raw or hex key.
    """

    model_config = stored_keys(key_exists="key_there", uses_passphrase="typed")  # noqa: S106

    name: str
    key: str
    key_exists: bool
    uses_passphrase: bool = True


class NfsExports(Record):
    """The directories that an NFS server exports now, and those listed in ``/etc/exports``."""

    now: tuple[str, ...]
    written: tuple[str, ...]


class ZfsImportSettings(Record):
    """Settings, other than the cache file's content, that keep ZFS pools from being imported.

    - ``scan_skipped``: ``zfs-import-scan.service`` does not run, because the cache is not empty.
    - ``not_in_proxmox``: the pools that Proxmox VE will not import, because no storage uses them.
    """

    scan_skipped: bool = False
    not_in_proxmox: tuple[str, ...] = ()


class RejectedMountOption(Record):
    """An option in ``line`` of fstab that the kernel rejects, or that could not be validated."""

    line: int
    name: str
    rejected: bool
