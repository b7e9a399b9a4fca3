"""Parse the kernel's mount tables, and classify the types of file systems.

Each class includes the one before it: ``is_network``, ``is_remote``, ``may_hang``.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

NFS_TYPES = ("nfs", "nfs4")
SMB_TYPES = ("cifs", "smb3")
PROTOCOL_OF_TYPE = dict.fromkeys(NFS_TYPES, "nfs") | dict.fromkeys(SMB_TYPES, "smb")
_FUSE_CLIENTS = (
    *("blobfuse2", "ceph", "ceph-fuse", "davfs", "davfs2", "gcsfuse", "glusterfs", "goofys"),
    *("juicefs", "rclone", "s3fs", "sshfs"),
)
NETWORK_TYPES = frozenset(
    {
        *PROTOCOL_OF_TYPE,
        *("afs", "beegfs", "lustre", "pvfs2", "smbfs"),
        *_FUSE_CLIENTS,  # as fstab may name them
        *(f"fuse.{client}" for client in _FUSE_CLIENTS),
    }
)
_HYPERVISOR_TYPES = ("9p", "virtiofs")
_OCTAL = re.compile(r"\\([0-7]{3})")


def is_network(fstype: str) -> bool:
    """Return whether mounting a file system needs the network."""
    return fstype in NETWORK_TYPES


def is_remote(fstype: str) -> bool:
    """Return whether a server or the hypervisor holds a file system's data."""
    return is_network(fstype) or fstype in _HYPERVISOR_TYPES


def may_hang(fstype: str) -> bool:
    """Return whether an access can wait for another machine, a FUSE daemon or an automount."""
    return is_remote(fstype) or fstype == "autofs" or fstype.startswith("fuse")


def unescape(text: str) -> str:
    r"""Decode the octal escapes of mount tables: ``\040`` is a space (getmntent(3))."""
    return _OCTAL.sub(lambda match: chr(int(match[1], 8)), text)


@dataclass(frozen=True)
class MountEntry:
    """A line of ``/proc/self/mounts``, such as ``nas:/films /mnt nfs4 rw,vers=4.2 0 0``."""

    source: str
    path: str
    type: str
    options: tuple[str, ...]


def parse_mounts(lines: Iterable[str]) -> list[MountEntry]:
    """Parse ``/proc/self/mounts``, where later mounts hide earlier ones. Raises ``ValueError``."""
    entries = []
    for line in filter(None, lines):
        source, path, fstype, options, *_ = line.split(" ")
        if not path.startswith("/"):
            raise ValueError(repr(line))
        entries.append(MountEntry(unescape(source), unescape(path), fstype, (*options.split(","),)))
    return entries


def option_values(options: Iterable[str]) -> dict[str, str]:
    """Map mount options to their values. An option without one maps to an empty string."""
    return dict(option.partition("=")[::2] for option in options)


@dataclass(frozen=True)
class MountInfoEntry:
    """A line of mountinfo (proc_pid_mountinfo(5)); ``root`` is the mounted part of the source.

    A ``private`` mount receives no later mounts from another namespace. ``options`` are those of
    the file system, which can be read-only although this mount of it ``is_mounted_rw``.
    """

    id: str
    device: str
    root: str
    path: str
    type: str
    source: str
    writable: bool
    private: bool = False
    options: tuple[str, ...] = ()
    is_mounted_rw: bool = True

    @property
    def is_remote(self) -> bool:
        """Return whether another machine holds the data."""
        return is_remote(self.type)


def parse_mountinfo(lines: Iterable[str]) -> list[MountInfoEntry]:
    """Parse ``/proc/PID/mountinfo``. Raises ``ValueError``."""
    mounts = []
    for line in lines:
        own, _, rest = line.partition(" - ")
        number, _, device, root, path, options = own.split(" ")[:6]
        kind, source, shared = rest.split(" ")[:3]
        writable = options[:2] == shared[:2] == "rw"
        private = " shared:" not in own and " master:" not in own
        if "\\" in line:
            root, path, source = map(unescape, (root, path, source))
        flags = writable, private, tuple(shared.split(",")), options[:2] == "rw"
        mounts.append(MountInfoEntry(number, device, root, path, kind, source, *flags))
    return mounts
