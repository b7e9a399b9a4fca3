"""Storage settings under which a successful fsync does not make a write durable."""

from typing import Literal

from blackstart.model.values.observed import Record


class UnsafeStorageSetting(Record):
    """A setting that discards flushes, at one path or guest that it affects.

    A setting that affects several paths or guests has a record for each, with the same ``name`` and
    ``description``.

    - ``path``: the export's directory, or the mount point of the dataset or file system, if any.
    - ``guest``: the hypervisor's ID of the guest that owns the disk or ZFS volume, if any.
    - ``description``: a phrase without the host, such as "the export /srv is async".
    - ``name``: the export, dataset, mount point or ``GUEST/DISK`` that has the setting.
    """

    kind: Literal["async-export", "zfs-sync", "unsafe-cache", "no-barriers"]
    path: str = ""
    guest: str = ""
    description: str
    advice: str
    name: str = ""
