"""The directories, volumes and SQLite files that each service and container sees."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.kubernetes.model import ENGINE
from blackstart.observe.hoststate.model import ServiceDirectoryState
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicGroup,
)
from blackstart.observe.hoststate.subjects.databases import (
    describe_bytes,
    missing_volume,
    volume_advice,
)
lazy from blackstart.linux.mounts import is_remote
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.agent.walk import MOST_DATABASES
lazy from blackstart.observe.hoststate.service_fixes import restart_fix
lazy from blackstart.observe.hoststate.storage.repair import rebind_advice, remount_advice

LATE_MOUNT = "late mount"
"""The kind of a loss whose owner started before a mount that is now present."""
LEAST_FILES = 3
"""Fewer files may be a lock and a socket."""
LEAST_BYTES = 1 << 20
LEAST_EMPTIED = 5
_VOLATILE = re.compile(r"/(tmp|var/tmp|run|var/run|dev/shm)(?=/)")
_INFERRED = ("open files", "state in", "link ", "mount ")
"""The roles of directories that no setting names."""
_RESTORE = "restore the files from a backup"


@dataclass(frozen=True, slots=True)
class _DirectoryRegression:
    before: str
    after: str
    reason: str = ""
    fix: str = _RESTORE
    kind: str = ""


def _parse_directories(output: HostScriptOutput) -> dict[str, ServiceDirectoryState]:
    found = {key: ServiceDirectoryState(**it) for key, it in output.agent("directories").items()}
    return {key: it for key, it in found.items() if it.kind != "device"}


def _is_compared(directory: ServiceDirectoryState) -> bool:
    exists = directory.kind in ("directory", "socket") or (
        directory.kind == "file" and _is_volume(directory)
    )
    return (exists or bool(directory.sqlite)) and not (directory.unused or directory.error)


def _is_volume(directory: ServiceDirectoryState) -> bool:
    return directory.role.startswith("volume ")


def _describe(directory: ServiceDirectoryState) -> str:
    if directory.kind != "directory" or directory.uncounted:
        return directory.error or (
            "nothing" if directory.kind == "missing" else f"a {directory.kind}"
        )
    files = f"{directory.files} file" + "s" * (directory.files != 1)
    if directory.is_remote or not directory.files:
        return files if directory.files else "no files"
    return f"{'' if directory.complete else 'at least '}{files} ({describe_bytes(directory.bytes)})"


def _compare_directories(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, ServiceDirectoryState],
    new: Mapping[str, ServiceDirectoryState],
) -> None:
    reported, lost = set(), {it.subject for it in comparison.lost}
    for key, was in old.items():
        now = new.get(key)
        if reason := was.skipped or was.error or (now.skipped if now and _is_compared(was) else ""):
            comparison.add_gap(was.owner, was.path, reason)
        elif now is None and _is_compared(was) and was.owner.removeprefix("container ") not in lost:
            comparison.add_gap(was.owner, was.path, "it has no process now")
        elif now is not None and _is_compared(was) and (was.owner, was.path) not in reported:
            reported.add((was.owner, was.path))
            _compare_directory(comparison, was, _replacement(was, now, old, new))


def _replacement(
    was: ServiceDirectoryState,
    now: ServiceDirectoryState,
    old: Mapping[str, ServiceDirectoryState],
    new: Mapping[str, ServiceDirectoryState],
) -> ServiceDirectoryState:
    """Return the directory that an owner uses in place of one that it has left, or else ``now``."""
    is_argument = was.role.startswith("option /")
    known = {it.path for it in old.values() if it.owner == was.owner}
    for other in new.values() if now.unused else ():
        if other.owner == was.owner and other.path not in known and other.kind == was.kind:
            same_files = was.sqlite.keys() & other.sqlite.keys()
            same_use = other.role.removesuffix(other.path) == was.role.removesuffix(was.path)
            if same_files or (same_use and (is_argument or other.files >= was.files > 0)):
                return other
    return now


def _compare_directory(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> None:
    subject = f"{was.owner}{was.path}"
    where = (
        f"{was.path} (the host's {was.source})" if was.source not in ("", was.path) else was.path
    )
    start = f"{display_name(was.owner)}: {where}"
    if was.is_remote and comparison.rules.isolated:
        comparison.add_gap(was.owner, where, "it is on a file server")
        return
    if was.uncounted == "scratch" and now.unused:
        return
    if was.uncounted == "denied":
        comparison.add_gap(was.owner, where, "its files cannot be listed (permission denied)")
    loss = _lost_view(comparison, was, now)
    if loss is None and now.is_remote and not was.is_remote and not _is_other_file_system(was, now):
        comparison.add_gap(was.owner, where, "an earlier version counted its files differently")
    elif loss is None and not (was.uncounted or now.uncounted):
        loss = _lost_files(comparison, was, now)
    if loss is not None:
        text = f"{start} had {loss.before}, and now {loss.after}" + f": {loss.reason}" * bool(
            loss.reason
        )
        comparison.add_missing(
            "directories",
            text,
            loss.fix,
            subject,
            owner=was.owner,
            before=loss.before,
            after=loss.after.removeprefix("has "),
            needs=(f"path {was.source or was.path}",),
            external=was.is_remote,
            kind=loss.kind,
        )
    elif now.kind == "directory" and now.empty > was.empty and now.files <= was.files:
        text = f"{start} has {now.empty - was.empty} more empty files"
        fix = "check whether they should have content, and restore them if so"
        comparison.add_warning("directories", text, f"{subject}#empty", fix=fix, owner=was.owner)


def _lost_view(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> _DirectoryRegression | None:
    """Return a loss if the owner cannot use the path, or sees something else than the host does."""
    on_host, restart = (
        was.source or was.path,
        restart_fix(was.owner, comparison.before, comparison.after),
    )
    if now.error or (now.uncounted == "denied" and not was.uncounted):
        return _lost_access(comparison, was, now)
    before = _describe(was)
    detached = now.detached and not was.detached
    if was.kind == "socket" and (now.kind != "socket" or detached):
        return _lost_socket(was, now, restart)
    moved = was.path != now.path or was.source != now.source
    # A volume that was added in the meantime is another file system.
    moved = moved or bool(missing_volume(comparison, was.owner, was.path))
    # The service now sees the host's mount, which it had missed. Its file count shows any loss.
    is_repaired = was.detached and not (now.detached or was.uncounted or now.uncounted)
    if _is_other_file_system(was, now) and not (moved or is_repaired or comparison.rules.older):
        return _other_file_system(comparison, was, now)
    if detached and was.kind == "directory":
        reason = f"the host has replaced {on_host}, or mounted something there, since it started"
        return _DirectoryRegression(before, "has an outdated view", reason, restart)
    return _lost_permission(comparison, was, now)


def _lost_permission(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> _DirectoryRegression | None:
    """Return a loss if the owner may not write to the path any more, or read its files."""
    on_host = shlex.quote(now.source or now.path)
    if was.writable and not now.writable:
        return _DirectoryRegression(
            "write access", "it is read-only", fix=Fix.advice("", f"findmnt -T {on_host}")
        )
    if _has_become_unreadable(was, now) and not comparison.rules.older:
        after = f"the service may not read {now.unreadable} of {now.files}"
        return _DirectoryRegression(_describe(was), after, fix=Fix.advice("", f"ls -la {on_host}"))
    return None


def _has_become_unreadable(was: ServiceDirectoryState, now: ServiceDirectoryState) -> bool:
    """Return whether permissions deny an owner most of the files that it could read."""
    if was.unreadable is None or now.unreadable is None or now.unused:
        return False
    denied = now.unreadable - was.unreadable
    return (
        denied > 0 and 2 * (now.files - now.unreadable) < was.files - was.unreadable <= 2 * denied
    )


def _is_other_file_system(was: ServiceDirectoryState, now: ServiceDirectoryState) -> bool:
    """Compare the types of two file systems, and their UUIDs or sources if both are known."""
    old, new = (it.file_system.split(" ", 1) for it in (was, now))
    return bool(now.file_system) and any(a != b for a, b in zip(old, new, strict=False))


def _lost_socket(
    was: ServiceDirectoryState, now: ServiceDirectoryState, restart: str
) -> _DirectoryRegression:
    if now.kind == "socket":
        reason = "the host has replaced the socket; mount its directory instead"
        return _DirectoryRegression(
            "a working socket", "has one that nothing listens on", reason, restart
        )
    # Docker creates a directory in place of a source that does not exist yet.
    reason = "it started before the socket existed" * (now.kind == "directory")
    inspect = Fix.advice("", f"ls -ld {shlex.quote(was.source or was.path)}")
    return _DirectoryRegression("a working socket", "has none", reason, inspect)


def _lost_access(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> _DirectoryRegression:
    """Describe a path that gives an error. A restart helps only if the host can read it."""
    error, restart = (
        now.error or "permission denied",
        restart_fix(was.owner, comparison.before, comparison.after),
    )
    is_stale, point = "stale" in error, _mount_point(comparison, was)
    after = "has a stale file handle" if is_stale else f"cannot be read ({error})"
    on_host = (comparison.after.network_mounts.value or {}).get(point)
    is_host_healthy = on_host is not None and not on_host.error and not was.source
    if now.detached or (is_stale and (is_host_healthy or not point)):
        reason = "it still uses the mount from before the outage"
        if point and was.source and not _is_of_pod(comparison, was):
            restart = restart.with_note(rebind_advice(point))
        return _DirectoryRegression(_describe(was), after, reason, restart)
    if is_stale:
        fix = remount_advice(comparison.before, point, [was.owner])
        return _DirectoryRegression(_describe(was), after, "the host cannot read it either", fix)
    reason = f"check the server and its share ({was.file_system})" * was.is_remote
    return _DirectoryRegression(_describe(was), after, reason, "dmesg | tail -n 20")


def _other_file_system(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> _DirectoryRegression:
    """Describe why an owner sees another file system at a path."""
    point, path = _mount_point(comparison, was), was.source or was.path
    old, new = ((it.mounts.value or {}).get(point) for it in (comparison.before, comparison.after))
    change = _describe(was), f"has {_describe(now)}"
    fix = Fix.advice("", f"findmnt -T {shlex.quote(path)}")
    if now.file_system == "autofs" or (old and not new):
        fix = fix.with_note(f"once {point or path} is mounted, restart {was.owner}")
    is_mounted = now.detached or bool(
        old and new and old.identity == new.identity and old.type == new.type
    )
    if not is_mounted and now.file_system != "autofs":
        reason = f"it sees {now.file_system} instead of {was.file_system}"
        return _DirectoryRegression(*change, reason, fix)
    unit = "its container engine" if was.owner.startswith("container ") else was.owner
    reason = (
        f"it started before {point or path} was mounted, and sees the folder beneath; "
        f"order {unit} after the mount (Wants= and After=)"
    )
    if not is_mounted:
        return _DirectoryRegression(*change, reason, fix)
    restart = restart_fix(was.owner, comparison.before, comparison.after)
    return _DirectoryRegression(*change, reason, restart, kind=LATE_MOUNT)


def _mount_point(comparison: HostStateChangesBuilder, directory: ServiceDirectoryState) -> str:
    """Return the host's mount that held a directory; nothing for the root or a Docker volume's."""
    holding = (
        path
        for path, mount in (comparison.before.mounts.value or {}).items()
        if path != "/" and is_below(directory.source or directory.path, path)
        if is_remote(mount.type) == directory.is_remote
    )
    return max(holding, key=len, default="")


def _lost_files(
    comparison: HostStateChangesBuilder, was: ServiceDirectoryState, now: ServiceDirectoryState
) -> _DirectoryRegression | None:
    """Return a loss if most files or bytes are gone, or many files have become empty."""
    older, reason, fix = comparison.rules.older, "", _RESTORE
    moved = was.path != now.path or was.source != now.source
    if moved and all(_VOLATILE.match(it.source or it.path) for it in (was, now)):
        return None  # a temporary directory with a new name at each start
    if moved:
        reason = f"it now uses {now.source or now.path}"
        fix = f"its data may still be in {was.source or was.path}"
    elif volatile := _VOLATILE.match(was.source or was.path) or was.file_system == "tmpfs":
        place = volatile[0] if isinstance(volatile, re.Match) else "a tmpfs"
        reason, fix = f"a boot empties {place}", f"{_RESTORE}, to a directory that a boot keeps"
    is_discarded = _is_of_pod(comparison, was) and not _is_volume(was)
    if is_discarded:
        reason = "it is on no volume, so each start of the container discards it"
        fix = f"give it a volume at {was.path}, and {_RESTORE}"
    elif directory := missing_volume(comparison, was.owner, was.path):
        reason, fix = volume_advice(directory)
    if found := _lost_sqlite(was, now, older=older, moved=moved):
        return _DirectoryRegression(*found, reason, fix, kind="database")
    is_minor = is_discarded and was.files < LEAST_FILES and was.bytes < LEAST_BYTES
    if not (is_minor or _is_database_directory(comparison, was)):
        found = _lost_contents(was, now, older=older)
    return _DirectoryRegression(*found, reason, fix) if found else None


def _is_of_pod(comparison: HostStateChangesBuilder, directory: ServiceDirectoryState) -> bool:
    container = (comparison.before.engines.value or {}).get(directory.owner.partition(" ")[2])
    return container is not None and container.engine == ENGINE


def _lost_sqlite(
    was: ServiceDirectoryState, now: ServiceDirectoryState, *, older: bool, moved: bool
) -> tuple[str, str] | None:
    """Describe, before and after, an SQLite database that has lost most of its pages."""
    for name, size in was.sqlite.items():
        left = now.sqlite.get(name, 0)
        had, has = was.sqlite_filled.get(name), now.sqlite_filled.get(name)
        if had and has is not None:
            # A backup has fewer rows, but a new installation fills only a few of the tables.
            if not has or (2 * has < had and 4 * left <= size):
                database = f"the SQLite database {name}".strip()
                after = f"has rows in {has}" if has else "it is empty"
                return f"{database} with rows in {had} of its tables", after
            if older:
                continue
        if older:
            is_lost = had != 0 and 10 * left <= size and left <= 64 << 10
        else:
            is_lost = 2 * left <= size or (moved and left < size)
        is_known = left or (now.complete and len(now.sqlite) < MOST_DATABASES)
        if size and is_lost and is_known:
            database = f"the SQLite database {name}".strip()
            after = f"it has {describe_bytes(left)}" if left else "it is missing or empty"
            return f"{database} of {describe_bytes(size)}", after
    return None


def _lost_contents(
    was: ServiceDirectoryState, now: ServiceDirectoryState, *, older: bool
) -> tuple[str, str] | None:
    """Describe, before and after, a path whose files are mostly gone or have become empty."""
    if was.kind == "file" and (now.kind != "file" or now.empty > was.empty):
        return "a file", "it is empty" if now.kind == "file" else f"has {_describe(now)}"
    inferred = was.role.startswith(_INFERRED) or was.file_system == "tmpfs"
    least = LEAST_FILES if inferred or _VOLATILE.match(was.source or was.path) else 1
    filled, still = was.files - was.empty, now.files - now.empty
    emptied = min(now.empty - was.empty, filled - still)
    # Two walks that stopped at their limit may not have seen the same files.
    run = min(LEAST_EMPTIED, filled / 2) if was.complete and now.complete else filled / 10
    if emptied >= max(run, 1) and not older:
        return _describe(was), f"{emptied} of them are empty"
    gone = filled >= least and not still
    fewer = filled >= 2 * LEAST_FILES and 2 * still < filled
    smaller = was.bytes >= LEAST_BYTES and 2 * now.bytes < was.bytes
    if now.complete and (gone or (not older and (fewer or smaller))):
        return _describe(was), f"has {_describe(now)}"
    return None


def _is_database_directory(
    comparison: HostStateChangesBuilder, directory: ServiceDirectoryState
) -> bool:
    """Return whether a directory's files belong to a database server that is compared itself."""
    return any(
        server.owner == directory.owner
        and server.path != "/"
        and not (server.skipped or server.failed)
        and (is_below(directory.path, server.path) or is_below(server.path, directory.path))
        for server in (comparison.before.databases.value or {}).values()
    )


def _count(directories: Mapping[str, ServiceDirectoryState]) -> int:
    return len({(it.owner, it.path) for it in directories.values() if _is_compared(it)})


DIRECTORIES = HostStateTopic(
    "directories",
    "directories",
    _compare_directories,
    _parse_directories,
    counts=("directory", _count),
    category=HostStateTopicGroup.DIRECTORIES,
)
