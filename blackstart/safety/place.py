"""The directory of this machine in which all users share locks, halts and the list of open drills.

It survives a reboot, and every local user may write there. So no file in it is opened through a
link or a pipe, and no user can remove another's files (the sticky bit of the directory). Each file
has a sticky bit as well, so that systemd-tmpfiles(8) does not delete it.
"""

from __future__ import annotations

import errno
import getpass
import os
import socket
import stat
import tempfile
from contextlib import suppress
from pathlib import Path

from blackstart.errors import UsageError
from blackstart.safety.private import as_caller, caller, sync_directory

VARIABLE = "BLACKSTART_STATE"
DEFAULT = Path("/var/tmp/blackstart")  # noqa: S108 - made and opened with care for that
MOST_BYTES = 1 << 16
_CAREFULLY = os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
_SHARED = 0o1777


def machine_directory() -> Path:
    """The directory named by ``BLACKSTART_STATE``, or ``/var/tmp/blackstart``.

    Raises ``UsageError`` for a relative path: it would depend on the current directory.
    """
    given = os.environ.get(VARIABLE)
    if not given:
        return DEFAULT
    if not Path(given).is_absolute():
        raise UsageError(f"{VARIABLE}={given} is not an absolute path; it must start with /")
    return Path(given).resolve()


def earlier_directories(directory: Path) -> tuple[Path, ...]:
    """Where earlier versions kept these files, for this user and the one who called sudo.

    Only for the machine's own directory, without directories that this user may not search: those
    belong to another one (su(1) keeps HOME).
    """
    if directory != machine_directory():
        return ()
    states = [os.environ.get("XDG_STATE_HOME") or "~/.local/state"]
    who = caller()
    if who is not None:
        states.append(f"~{who.name}/.local/state")
    found: list[Path] = []
    for state in dict.fromkeys(states):
        with suppress(RuntimeError):  # a user without a home
            found.append(Path(state).expanduser() / "blackstart" / "leases")
    return tuple(path for path in found if os.access(path, os.R_OK | os.X_OK))


def prepare(directory: Path) -> None:
    """Create it for all users, with its parents, where it is missing.

    Raises ``OSError``, also for a link.
    """
    if not directory.parent.exists():
        prepare(directory.parent)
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
    """A descriptor of a file that all users may write; creates it where it is missing.

    Read-only where it cannot be written. Raises ``OSError``.
    """
    while True:
        with suppress(FileNotFoundError):
            return _open_existing(path)
        with suppress(FileExistsError):  # another process was faster
            made = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | _CAREFULLY, 0o666)
            _spare(made, 0o666)
            return made


def _open_existing(path: Path) -> int:
    """Without ``O_CREAT``, which Linux refuses for another user's file (fs.protected_regular)."""
    try:
        found = os.open(path, os.O_RDWR | _CAREFULLY)
    except FileNotFoundError:
        raise
    except OSError:
        found = os.open(path, os.O_RDONLY | _CAREFULLY)
    if not stat.S_ISREG(os.fstat(found).st_mode):
        os.close(found)
        raise OSError(errno.EINVAL, "is not a regular file", str(path))
    return found


def read_shared(path: Path) -> str:
    """The text of a regular file. Raises ``OSError`` or ``ValueError``."""
    with os.fdopen(os.open(path, os.O_RDONLY | _CAREFULLY), "rb") as file:
        if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
            raise OSError(errno.EINVAL, "is not a regular file", str(path))
        return file.read(MOST_BYTES).decode()


def write_shared(path: Path, text: str) -> None:
    """Write a file that all users may read, completely or not at all. Raises ``OSError``."""
    prepare(path.parent)
    made, name = tempfile.mkstemp(dir=path.parent, prefix=".")
    try:
        with os.fdopen(made, "w") as file:
            file.write(text)
            file.flush()
            _spare(made, 0o644)
            as_caller(made)
            os.fsync(made)
        Path(name).replace(path)
    except BaseException:
        Path(name).unlink(missing_ok=True)
        raise
    sync_directory(path.parent)


def _spare(file: int, mode: int) -> None:
    """Set the mode, with the sticky bit where users may set it (not on BSD)."""
    os.fchmod(file, mode)
    with suppress(OSError):
        os.fchmod(file, mode | stat.S_ISVTX)


def who() -> str:
    """User and host of this process; in a container a user id may have no name."""
    try:
        user = getpass.getuser()
    except (KeyError, OSError):
        user = f"user {os.getuid()}"
    return f"{user}@{socket.gethostname()}"


def no_place(path: Path, error: OSError) -> str:
    """The message for a shared file that cannot be written."""
    return (
        f"cannot write {path}: {error.strerror}; fix that, or set {VARIABLE} to a directory that "
        "all users of this machine can write to"
    )
