"""Replace the root directory with a copy-on-write mirror in which no socket or device works.

A Unix socket or a FIFO is identified by its inode, and an overlay file system has inodes of its
own. So nothing can connect through the mirror, wherever the socket is and whenever it was created.
Writes stay in memory, so they do not reach a network file system either.

The caller must be in new user, mount and PID namespaces.
"""

import ctypes
import os
import platform
import stat
import struct
import tempfile
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from blackstart.copies.twin.site.sandbox_launcher import (
    MS_BIND,
    MS_PRIVATE,
    MS_REC,
    check,
    libc,
    mount,
)
from blackstart.linux.mounts import parse_mounts

PRIVATE = Path("/dev/shm")  # noqa: S108 - a new tmpfs, both before and after the root is replaced
_ROOT = PRIVATE / "root"
_NOT_MIRRORED = (Path("/dev"), Path("/proc"), Path("/sys"))
_DEVICES = ("null", "zero", "full", "random", "urandom", "tty")
_LINKS = {
    "fd": "/proc/self/fd",
    "ptmx": "pts/ptmx",
    **{name: f"/proc/self/fd/{it}" for it, name in enumerate(("stdin", "stdout", "stderr"))},
}
_MS_NOSUID_NODEV_NOEXEC, _MNT_DETACH = 0xE, 2
_SYS_MOUNT_SETATTR, _AT_FDCWD, _AT_RECURSIVE, _READ_ONLY = 442, -100, 0x8000, 1
_SYS_PIVOT_ROOT = {"x86_64": 155, "aarch64": 41}


def enter() -> None:
    """Make the mirror the root directory, and keep the working directory. Raises ``OSError``."""
    working, root = Path.cwd(), Path("/")
    temporary = ("/tmp", "/var/tmp", tempfile.gettempdir())  # noqa: S108
    writable = {Path(it).resolve() for it in (*temporary, Path.home(), working)} - {root}
    mount("none", root, None, MS_REC | MS_PRIVATE)
    mirror = _DirectoryMirror(needed=(working, Path("/etc"), Path("/usr")))
    mount("tmpfs", PRIVATE, b"tmpfs", 0)
    _ROOT.mkdir()
    mirror.rebuild(root)
    # An ordinary user cannot copy up a parent that belongs to root, so each gets its own overlay.
    for directory in sorted(writable):
        if os.path.isdir(_inside(directory)):  # noqa: PTH112 - it never raises
            mirror.add(directory)
    _add_kernel_directories()
    os.chdir(_ROOT)
    check(libc.syscall(_SYS_PIVOT_ROOT[platform.machine()], b".", b"."), "pivot_root")
    check(libc.umount2(b".", _MNT_DETACH), "umount")
    os.chdir(working)


def cover(path: str, source: Path) -> None:
    """Show ``source`` at a path of the mirror, which need not exist. Raises ``OSError``."""
    target = Path(path).resolve()
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        target.touch()
    mount(str(source), target, None, MS_BIND)


def _inside(path: Path) -> Path:
    return _ROOT / path.relative_to("/")


class _DirectoryMirror:
    """Builds the mirror. A directory that cannot be mirrored stays empty, unless it is needed."""

    def __init__(self, needed: Collection[Path]) -> None:
        self._needed = needed
        table = os.fsdecode(Path("/proc/self/mounts").read_bytes())
        types = {Path(entry.path): entry.type for entry in parse_mounts(table.split("\n"))}
        self._parents = {parent for point in types for parent in point.parents}
        self._skipped = {*_NOT_MIRRORED, *(it for it in types if types[it] == "autofs")}

    def add(self, directory: Path) -> None:
        """Mirror a directory. In a user namespace, an overlay cannot span a mount point."""
        try:
            if directory in self._parents:
                self.rebuild(directory)
            else:
                _mount_overlay(directory)
        except OSError:
            if any(it.is_relative_to(directory) for it in self._needed):
                raise

    def rebuild(self, directory: Path) -> None:
        """Mirror each directory, link and regular file of a directory separately."""
        mode = stat.S_IMODE(directory.stat().st_mode) | stat.S_IRWXU
        mount("tmpfs", _inside(directory), b"tmpfs", 0, f"mode={mode:o}")
        with os.scandir(directory) as found:
            entries = list(found)
        for entry in entries:
            source, target = Path(entry.path), _inside(Path(entry.path))
            if entry.is_dir(follow_symlinks=False):
                target.mkdir()
                if source not in self._skipped:
                    self.add(source)
                continue
            with suppress(FileNotFoundError, PermissionError):
                # Not the entry's type: a socket may be mounted on a regular file.
                mode = source.lstat().st_mode
                if stat.S_ISLNK(mode):
                    target.symlink_to(source.readlink())
                elif stat.S_ISREG(mode):
                    _bind(source, target)
                    _make_read_only(target)


def _mount_overlay(directory: Path) -> None:
    layer = Path(tempfile.mkdtemp(dir=PRIVATE))
    for name in ("upper", "work"):
        (layer / name).mkdir()
    (layer / "upper").chmod(stat.S_IMODE(directory.stat().st_mode))
    lower = os.open(directory, os.O_PATH)  # its name may have a comma or a colon
    try:
        options = f"lowerdir=/proc/self/fd/{lower},upperdir={layer}/upper,workdir={layer}/work"
        mount("overlay", _inside(directory), b"overlay", 0, f"{options},userxattr")
    finally:
        os.close(lower)


def _bind(source: Path, target: Path) -> None:
    target.touch()
    mount(str(source), target, None, MS_BIND)


def _make_read_only(target: Path) -> None:
    attributes = struct.pack("4Q", _READ_ONLY, 0, 0, 0)
    arguments = os.fsencode(target), _AT_RECURSIVE, attributes, ctypes.c_size_t(len(attributes))
    check(libc.syscall(_SYS_MOUNT_SETATTR, _AT_FDCWD, *arguments), "mount_setattr")


def _add_kernel_directories() -> None:
    """Add /dev without serial ports, disks or a BMC, and read-only /proc and /sys."""
    devices, processes, system = map(_inside, _NOT_MIRRORED)
    for name in _DEVICES:
        _bind(Path("/dev", name), devices / name)
    for name, target in _LINKS.items():
        (devices / name).symlink_to(target)
    for name in ("shm", "pts"):
        (devices / name).mkdir()
    mount("tmpfs", devices / "shm", b"tmpfs", 0)
    mount("devpts", devices / "pts", b"devpts", 0, "newinstance,ptmxmode=0666")
    try:
        mount("proc", processes, b"proc", _MS_NOSUID_NODEV_NOEXEC)
    except PermissionError:
        # A container masks parts of /proc, which forbids a new one. The user namespace still
        # denies access to the files and descriptors of the processes outside.
        mount("/proc", processes, None, MS_BIND | MS_REC)
    mount("/sys", system, None, MS_BIND | MS_REC)
    _make_read_only(processes)
    _make_read_only(system)
