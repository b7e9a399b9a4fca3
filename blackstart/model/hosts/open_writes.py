"""Records of the files that are open for writing on NFS and SMB shares."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Literal

from blackstart.model.values.observed import Record

ShareProtocol = Literal["nfs", "smb"]
Content = Literal["guest disk", "disk image", "swap file", "database", "unidentified file"]
"""What a file holds, if a failed write can corrupt it. An unidentified file may be any of these."""


class ShareMount(Record):
    """An NFS or SMB mount in any mount namespace of a host.

    ``address`` is the server's, and ``mode`` is ``hard``, ``soft``, ``softerr`` or ``SMB``.
    """

    path: str
    source: str
    protocol: ShareProtocol
    address: str
    mode: str

    @property
    def export(self) -> str:
        """The directory that an NFS client has mounted, without the server's name."""
        return "/" + self.source.partition(":/")[2]


class FileOpenForWriting(Record):
    """A file that ``holder``, a process or device, has open for writing.

    ``content`` is ``None`` for an ordinary file, such as a log.
    """

    path: str
    mount: ShareMount
    holder: str
    content: Content | None = None
    inode: int | None = None


class NasClientOpenFile(Record):
    """A file that a client has open or locked for writing, according to the server.

    ``client`` is an address, or empty if the server does not report it. ``path`` is absolute if it
    is known, and otherwise ends with the file's name. ``device`` is ``MAJOR:MINOR`` in decimal.
    """

    protocol: ShareProtocol
    client: str
    path: str
    content: Content | None = None
    device: str = ""
    inode: int | None = None


class NasClientTraffic(Record):
    """The bytes that a server received from one client, and sent to it, during a sample."""

    protocol: ShareProtocol
    client: str
    received: int
    sent: int


class NfsExport(Record):
    """An exported directory, with the devices of the file systems at and below it.

    ``is_root`` marks the NFSv4 root (``fsid=0``). ``written`` is the number of bytes written during
    the sample, if the kernel counts them for each export.
    """

    path: str
    is_root: bool = False
    devices: frozenset[str] = frozenset()
    written: int | None = None


class NasWriteActivity(Record):
    """What a file server knows about its clients' writes.

    ``locks`` are the NFSv3 write locks that lasted for the whole sample. ``nfs_written`` is the
    number of bytes that the kernel's NFS server wrote during it, if that server is running.
    ``unlisted`` has the protocol and address of each client whose open files it may not know.
    ``nfs4_clients`` has the addresses of the clients that use NFSv4, perhaps beside NFSv3.
    """

    files: tuple[NasClientOpenFile, ...] = ()
    locks: tuple[NasClientOpenFile, ...] = ()
    traffic: tuple[NasClientTraffic, ...] = ()
    exports: tuple[NfsExport, ...] = ()
    nfs_written: int | None = None
    unlisted: tuple[tuple[ShareProtocol, str], ...] = ()
    nfs4_clients: frozenset[str] = frozenset()


class HostShareWrites(Record):
    """A host's addresses, its mounted shares and the files that it has open for writing on them."""

    addresses: frozenset[str] = frozenset()
    mounts: tuple[ShareMount, ...] = ()
    files: tuple[FileOpenForWriting, ...] = ()
    served: NasWriteActivity = NasWriteActivity()


@dataclass(frozen=True, slots=True)
class FileServerQuery:
    """The file servers to query, and their protocols. ``needs_paths`` searches for open files."""

    hosts: Collection[str]
    protocols: frozenset[ShareProtocol]
    needs_paths: bool = False
