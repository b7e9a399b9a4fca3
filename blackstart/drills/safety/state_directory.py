"""The machine-wide state directory, where all users share locks, halts and open drills.

It survives a reboot, and every local user may write to it. So files in it are never opened through
a symlink or a pipe, and the directory's sticky bit stops users from removing each other's files.
Each file has a sticky bit too, so that systemd-tmpfiles(8) does not delete it.
"""

import errno
import os
import socket
import stat
from contextlib import suppress
from functools import lru_cache
from pathlib import Path

from blackstart.errors import UsageError
lazy from blackstart.runtime.files import replacing
lazy from blackstart.runtime.permissions import (
    chown_to_sudo_caller,
    sync_directory,
    user_name,
)

VARIABLE = "BLACKSTART_STATE"
DEFAULT = Path("/var/tmp/blackstart")  # noqa: S108 - symlinks and pipes are refused
MOST_BYTES = 1 << 16
_SAFE_FLAGS = os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_SHARED = 0o1777


def machine_directory() -> Path:
    """Return the state directory: ``BLACKSTART_STATE``, or else ``/var/tmp/blackstart``.

    Raises ``UsageError`` for a relative path, which would depend on the current directory.
    """
    given = os.environ.get(VARIABLE)
    return _resolve_directory(given) if given else DEFAULT


@lru_cache(maxsize=1)  # a drill checks for a halt every second
def _resolve_directory(given: str) -> Path:
    if not Path(given).is_absolute():
        raise UsageError(f"{VARIABLE}={given} is not an absolute path; it must start with /")
    return Path(given).resolve()


def create_shared_directory(directory: Path) -> None:
    """Create a world-writable sticky directory and its parents, if they are missing.

    Raises ``OSError``, also if the path is a symlink.
    """
    if not directory.parent.exists():
        create_shared_directory(directory.parent)
    try:
        directory.mkdir()
    except FileExistsError:
        if not stat.S_ISDIR(directory.lstat().st_mode):
            raise
    else:
        directory.chmod(_SHARED)
    found = directory.lstat()
    if os.geteuid() == 0 and found.st_uid != 0 and stat.S_IMODE(found.st_mode) == _SHARED:
        os.chown(directory, 0, 0, follow_symlinks=False)  # another owner could empty it


def open_shared(path: Path) -> int:
    """Open or create a world-writable file and return its descriptor.

    The file is opened read-only if it cannot be written. Raises ``OSError``.
    """
    while True:
        with suppress(FileNotFoundError):
            return _open_existing(path)
        with suppress(FileExistsError):  # another process was faster
            made = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | _SAFE_FLAGS, 0o666)
            _set_sticky_mode(made, 0o666)
            return made


def _open_existing(path: Path) -> int:
    """Open a shared file without ``O_CREAT``, which fs.protected_regular refuses across users."""
    try:
        found = os.open(path, os.O_RDWR | _SAFE_FLAGS)
    except FileNotFoundError:
        raise
    except OSError:
        found = os.open(path, os.O_RDONLY | _SAFE_FLAGS)
    if not stat.S_ISREG(os.fstat(found).st_mode):
        os.close(found)
        raise OSError(errno.EINVAL, "is not a regular file", str(path))
    return found


def read_shared(path: Path) -> str:
    """Read a shared regular file without following symlinks. Raises ``OSError``, ``ValueError``."""
    with os.fdopen(os.open(path, os.O_RDONLY | _SAFE_FLAGS), "rb") as file:
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            raise OSError(errno.EINVAL, "is not a regular file", str(path))
        return file.read(MOST_BYTES).decode()


def write_shared(path: Path, text: str) -> None:
    """Write a world-readable file atomically. Raises ``OSError``."""
    create_shared_directory(path.parent)
    with replacing(path, 0o600) as file:
        file.write(text.encode())
        _set_sticky_mode(file.fileno(), 0o644)
        chown_to_sudo_caller(file.fileno())
    sync_directory(path.parent)


def _set_sticky_mode(file: int, mode: int) -> None:
    """Set a file's mode, adding the sticky bit if the system allows it (BSD does not)."""
    os.fchmod(file, mode)
    with suppress(OSError):
        os.fchmod(file, mode | stat.S_ISVTX)


def user_at_host() -> str:
    """Return ``user@host`` for this process, using the uid if the user has no name."""
    return f"{user_name()}@{socket.gethostname()}"


def unwritable_state_message(path: Path, error: OSError) -> str:
    """Return the error message for a file in the state directory that cannot be written."""
    return (
        f"cannot write {path}: {error.strerror}; fix that, or set {VARIABLE} to a directory that "
        "all users of this machine can write to"
    )
