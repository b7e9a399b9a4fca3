"""Report the file systems that the kernel has stopped, and the NFS locks that were lost."""

from collections.abc import Mapping, Sequence

from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.storage.health import READ_ONLY
lazy from blackstart.model.hosts.units import mount_unit
lazy from blackstart.observe.hoststate.storage.repair import repair_advice
lazy from blackstart.observe.hoststate.storage.users import users_of

DAMAGED = "damaged"
"""The ``StateRegression.kind`` of a file system that the kernel has stopped."""


def add_failures(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, MountedFilesystemState],
    new: Mapping[str, MountedFilesystemState],
) -> set[str]:
    """Record each file system that has failed since the earlier state; return its mount points."""
    failed: set[str] = set()
    for point, now in new.items():
        was = old.get(point)
        if was is None or point in failed:
            continue
        if now.unchecked:
            comparison.add_gap("", f"the health of {point}", now.unchecked)
        elif has_failed(was) and (now.failure or not comparison.rebooted):
            if was.writable:
                comparison.add_gap("", f"the health of {point}", "it had failed before")
        elif reason := _failure(comparison, was, now):
            points = [path for path, mount in new.items() if mount.device == now.device]
            failed |= {*points}
            _add_failure(comparison, points, was, now, reason)
        elif was.errors and now.errors and now.errors.count > was.errors.count:
            text = f"{point} still accepts writes, but ext4 has recorded new errors on it"
            fix = "read the kernel's log, and run fsck while it is unmounted"
            comparison.add_doubt("mounts", text, f"{point}#errors", fix=fix)
        elif now.lost_lock_at > was.lost_lock_at and not comparison.rebooted:
            _add_lost_locks(comparison, point)
    return failed


def has_failed(mount: MountedFilesystemState) -> bool:
    """Return whether the kernel refuses writes to a file system."""
    errors = mount.errors
    return bool(mount.failure or (errors and errors.stop_writes and errors.since_mount))


def _failure(
    comparison: HostStateChangesBuilder, was: MountedFilesystemState, now: MountedFilesystemState
) -> str:
    """Return why a file system has failed. ext4's counter decides if the kernel log does not."""
    if now.failure and (was.writable or now.failure != READ_ONLY):
        return now.failure
    old, new = was.errors, now.errors
    if not (was.writable and new and new.stop_writes) or (old and new.count <= old.count):
        return ""
    if new.since_mount is None:  # the count is stored on disk, and outlives a mount
        return READ_ONLY if old and not comparison.rebooted else ""
    return READ_ONLY if new.since_mount else ""


def _add_failure(
    comparison: HostStateChangesBuilder,
    points: Sequence[str],
    was: MountedFilesystemState,
    now: MountedFilesystemState,
    reason: str,
) -> None:
    first, users = points[0], users_of(points, comparison.before)
    text = f"{first} ({now.type} on {now.backing_file or now.source}) cannot be written: {reason}"
    if users:
        text += f"; it is used by {join_first_names(map(display_name, users))}"
    failed_at = now.failed_at
    if failed_at is None and was.errors and now.errors and not was.errors.count:
        failed_at = now.errors.first_at or None
    fix = repair_advice(comparison.before, points, now)
    for point in points:
        comparison.add_loss(
            "mounts",
            text if point == first else f"{point} cannot be written",
            fix,
            point,
            owner=mount_unit(point) if comparison.before.runs_systemd else "",
            before="writable",
            after="read-only",
            needs=() if point == first else (f"mounts/{first}".rstrip("/"),),
            explains=tuple(f"behaviour/of/{owner}" for owner in users),
            kind=DAMAGED,
            final=True,
            began_at=failed_at,
        )


def _add_lost_locks(comparison: HostStateChangesBuilder, point: str) -> None:
    """Doubt each service with a lock on a share; the kernel does not name the lost one."""
    old, new = comparison.before.behaviour.value, comparison.after.behaviour.value
    for owner in users_of([point], comparison.before) if old and new else ():
        was, now = (state.services.get(owner) if state else None for state in (old, new))
        if was is None or now is None or not now.is_same_run(was):
            continue
        if paths := [path for path, file in now.files.items() if file.is_locked and file.is_remote]:
            text = (
                f"the kernel has lost NFS locks, and {display_name(owner)} still relies on its "
                f"lock of {paths[0]}"
            )
            fix = f"restart {display_name(owner)}"
            comparison.add_doubt("mounts", text, f"{point}#locks of {owner}", fix=fix, owner=owner)
