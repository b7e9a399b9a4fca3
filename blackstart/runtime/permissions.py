"""Keep reports private to their owner, with mode 0600 for files and 0700 for directories.

A file that root writes gets the owner of its directory or, if that is root, the user who ran sudo.
"""

import getpass
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from blackstart.runtime.files import replacing
from blackstart.runtime.redaction import mask_record

FILE, DIRECTORY = 0o600, 0o700


class SudoUser(NamedTuple):
    """The user who ran sudo."""

    name: str
    uid: int
    gid: int


def user_name() -> str:
    """Return the name of this process's user, or its uid if it has none."""
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return f"user {os.getuid()}"


def sudo_caller() -> SudoUser | None:
    """Return the user who ran sudo, or ``None`` if this process is not root through sudo."""
    given = os.environ.get("SUDO_UID", ""), os.environ.get("SUDO_GID", "")
    if os.geteuid() != 0 or not all(part.isdecimal() for part in given):
        return None
    return SudoUser(os.environ.get("SUDO_USER", ""), int(given[0]), int(given[1]))


def chown_to_sudo_caller(file: int) -> None:
    """Give an open file to the user who ran sudo, if there is one."""
    who = sudo_caller()
    if who is not None:
        os.fchown(file, who.uid, who.gid)


@contextmanager
def private_umask() -> Iterator[None]:
    """Set the umask during the block, so that libraries and child processes write private files."""
    before = os.umask(0o077)
    try:
        yield
    finally:
        os.umask(before)


def private_directory(path: Path) -> None:
    """Create a directory for its owner only; missing parents get the usual mode."""
    missing = [it for it in (path, *path.parents) if not it.exists()]
    for made in reversed(missing):
        made.mkdir(DIRECTORY if made == path else 0o777, exist_ok=True)
        heir = _owner_for_new_file(made.parent)
        if heir is not None:
            os.chown(made, *heir, follow_symlinks=False)


def private_file(file: int, directory: Path) -> None:
    """Make an open file in ``directory`` private, unless it belongs to another user."""
    is_directory = stat.S_ISDIR(os.fstat(file).st_mode)
    heir = _owner_for_new_file(directory)
    with suppress(PermissionError):
        os.fchmod(file, DIRECTORY if is_directory else FILE)
        if heir is not None:
            os.fchown(file, *heir)


def write_private(path: Path, content: str | bytes, *, verbatim: bool = False) -> None:
    """Write a file atomically, readable only by its owner. Raises ``OSError``.

    Secrets in a text are masked, unless it is ``verbatim``. Bytes are written as they are.
    """
    if isinstance(content, str) and not verbatim:
        content = mask_record(content)
    with replacing(path, FILE) as file:
        private_file(file.fileno(), path.parent)
        file.write(content.encode() if isinstance(content, str) else content)
    sync_directory(path.parent)


def sync_directory(path: Path) -> None:
    """Flush a directory's entries to disk (fsync(2))."""
    handle = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(handle)
    finally:
        os.close(handle)


def make_tree_private(directory: Path) -> None:
    """Make everything below a directory private, after other programs have written there.

    Raises ``OSError``.
    """
    for path in (directory, *directory.rglob("*")):
        if path.is_symlink() or not (path.is_dir() or path.is_file()):
            continue
        found = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            private_file(found, path.parent)
        finally:
            os.close(found)


def _owner_for_new_file(directory: Path) -> tuple[int, int] | None:
    """Return the uid and gid for a file that root creates in a directory, or ``None`` to keep."""
    if os.geteuid() != 0:
        return None
    found = directory.stat()
    if found.st_uid != 0:
        return found.st_uid, found.st_gid
    who = sudo_caller()
    return (who.uid, who.gid) if who is not None else None
