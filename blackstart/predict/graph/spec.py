"""Helpers for mounts in the boot graph; ``model.hosts.fstab`` interprets the entries of fstab."""

from posixpath import normpath

from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import FstabLine


def mount_server(spec: str, fstype: str) -> str | None:
    """Return the address or name of a mount's first server; ``None`` if it names none."""
    return fstab.server_in(spec, fstype) or None


def is_mounted_at_boot(line: FstabLine) -> bool:
    """Return whether an fstab entry is a file system mounted at boot or on first access."""
    return (
        fstab.is_mounted_automatically(line)
        and not fstab.is_swap(line)
        and line.path.startswith("/")
    )


def is_at_or_below(path: str, top: str) -> bool:
    """Return whether a path is ``top`` or is below it."""
    path, top = normpath(path), normpath(top)
    return path == top or path.startswith(top.rstrip("/") + "/")


def mount_point_holding(path: str, tops: list[str]) -> str | None:
    """Return the deepest mount point in ``tops`` that holds a path, ignoring ``/``."""
    found = [top for top in tops if normpath(top) != "/" and is_at_or_below(path, top)]
    return max(found, key=lambda top: len(normpath(top)), default=None)


def format_fstab_entry(host: str, line: FstabLine) -> str:
    """Format an fstab entry as evidence: host, file, line and text."""
    options = ",".join(line.options)
    return f"{host}:{line.where}: {line.spec} {line.path} {line.fstype} {options}"
