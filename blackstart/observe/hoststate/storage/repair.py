"""Explain how to mount a broken file system again."""

import posixpath
from collections.abc import Iterable, Sequence

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.model import HostState, MountedFilesystemState
from blackstart.observe.hoststate.storage.users import users_of

_SYSTEM_MOUNTS = frozenset({"/", "/usr", "/var", "/var/lib", "/var/log", "/etc"})
"""The mount points that cannot be unmounted while the system runs."""


def remount_advice(state: HostState, point: str, owners: Iterable[str] = ()) -> Fix:
    """Return the advice for a stale share, which ``owners`` and its other users hold open."""
    users = sorted({*owners, *users_of([point], state)})
    return _while_stopped(users, f"unmount {point} (lazily, if it is busy) and mount it again")


def rebind_advice(point: str) -> str:
    """Return how a container can follow a mount that the host replaces while it runs."""
    restart = f"restart the container whenever {point} is mounted again"
    parent = posixpath.dirname(point)
    if parent == "/":
        return f"to prevent this, {restart}"
    return f"to prevent this, bind the parent directory {parent} with rslave, or {restart}"


def repair_advice(state: HostState, points: Sequence[str], mount: MountedFilesystemState) -> Fix:
    """Return the advice for a failed file system. XFS and Btrfs recover when they are mounted."""
    if _SYSTEM_MOUNTS.intersection(points):
        return Fix.advice("check the disk, then restart the host while you can reach its console")
    steps = f"unmount {', '.join(points)}"
    if mount.type.startswith("ext"):
        offset = f" at offset {mount.backing_offset}" if mount.backing_offset else ""
        steps += f", check {mount.backing_file or mount.source}{offset} with e2fsck(8),"
    return _while_stopped(users_of(points, state), f"{steps} and mount it again")


def _while_stopped(services: Sequence[str], steps: str) -> Fix:
    return Fix.advice(f"with {', '.join(services)} stopped, {steps}" if services else steps)
