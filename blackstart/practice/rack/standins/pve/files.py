"""File writes that survive a power cut: the old content or the new one, never a part."""

from __future__ import annotations

import os
from pathlib import Path

from .errors import PveCommandError


def write_atomically(path: Path, content: bytes, mode: int = 0o640) -> None:
    """Replace a file through a temporary one beside it, with fsync.

    Raises ``PveCommandError`` with Proxmox VE's text when the directory is not writable, such as
    ``/etc/pve`` without quorum.
    """
    temporary = _temporary_path(path)
    try:
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
    except OSError as error:
        # For a read-only bind mount the error is EROFS; the vendor's FUSE has EACCES.
        raise may_not_write(path) from error
    with os.fdopen(descriptor, "wb") as stream:
        os.fchmod(stream.fileno(), mode)
        stream.write(content)
        stream.flush()
        os.fsync(stream.fileno())
    temporary.replace(path)
    sync_directory(path.parent)


def may_not_write(path: Path) -> PveCommandError:
    """Return Proxmox VE's error for a file below ``/etc/pve`` that is read-only now."""
    return PveCommandError(f"unable to open file '{_temporary_path(path)}' - Permission denied")


def sync_directory(directory: Path) -> None:
    """Make a rename or an unlink in ``directory`` survive a power cut."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _temporary_path(path: Path) -> Path:
    return path.with_name(f"{path.name}.tmp.{os.getpid()}")
