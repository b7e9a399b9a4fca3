"""The databases of PostgreSQL, MySQL, MariaDB and Redis, with their approximate sizes."""

from collections.abc import Mapping

from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.model import DatabaseContents, DatabaseServer
from blackstart.observe.hoststate.subject_base import HostStateTopic, HostStateTopicGroup
lazy from blackstart.observe.hoststate.agent.mounts import is_below
lazy from blackstart.observe.hoststate.subjects.owners import may_be_stopped

LEAST_KEYS = 5
"""Fewer keys may be locks or queue entries."""
LEAST_BYTES = 256 << 10
"""A smaller database can lose half of its size in an ordinary vacuum."""


def describe_bytes(size: int) -> str:
    """Return a size in the largest unit that leaves at least one."""
    for unit, shift in (("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if size >> shift:
            return f"{size / (1 << shift):.0f} {unit}"
    return f"{size} bytes"


def missing_volume(comparison: HostStateChangesBuilder, owner: str, path: str) -> str:
    """Return the directory at or below a path whose database was lost with its container."""
    key = owner.removeprefix("container ")
    states = comparison.before, comparison.after
    was, now = ((state.engines.value or {}).get(key) for state in states)
    directories = was.ephemeral_databases if was and now and was.id != now.id else None
    return next((lost for lost in directories or () if is_below(lost, path)), "")


def volume_advice(directory: str) -> tuple[str, Fix]:
    """Return the cause and the advice for data that was lost for lack of a volume."""
    return f"the container was recreated, and had no persistent volume at {directory}", Fix.advice(
        f"first mount a named volume or a host directory at {directory}, then restore a backup "
        "into it; without the volume, the next start deletes the data again"
    )


def _describe(database: DatabaseContents) -> str:
    if not database.tables:
        return f"{database.keys} keys that never expire" if database.keys else "no data"
    size = describe_bytes(database.size)
    if database.rows:
        return f"about {database.rows} rows ({size})"
    return f"data in {database.filled} of {database.tables} tables ({size})"


def _has_data(database: DatabaseContents) -> bool:
    return database.tables > 0 or database.keys >= LEAST_KEYS


def _has_lost_data(was: DatabaseContents, now: DatabaseContents, *, older: bool) -> bool:
    if not was.tables:
        return was.keys >= LEAST_KEYS and now.keys < (1 if older or was.keys < 50 else was.keys / 2)
    if not now.tables or (was.filled and not now.filled):
        return True
    if older:  # a backup has only what existed then, but hardly this little
        return was.size >= LEAST_BYTES and 10 * now.filled <= was.filled
    shrunk = was.size >= LEAST_BYTES and 2 * now.size < was.size
    return shrunk or 2 * now.tables <= was.tables or 2 * now.filled <= was.filled > 0


def _is_smaller(now: DatabaseContents | None, was: DatabaseContents) -> bool:
    """Return whether a database in another data directory is an outdated copy."""
    if now is None or (was.rows and now.rows is not None and 2 * now.rows < was.rows):
        return True
    return now.filled < was.filled or now.size < was.size or now.keys < was.keys


def _reason_to_omit(server: DatabaseServer) -> str:
    if server.skipped and server.refused:
        return "it requires a password"
    return "it is a cache and saves nothing" if server.cache else server.skipped or server.failed


def _compare_servers(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, DatabaseServer],
    new: Mapping[str, DatabaseServer],
) -> None:
    for key, was in old.items():
        now, title = new.get(key), f"{was.engine} of {display_name(was.owner)}"
        if (
            now
            and was.engine == "Redis"
            and was.refused != now.refused
            and not (was.failed or now.failed)
        ):
            first, second = ("refused", "accepts") if was.refused else ("accepted", "refuses")
            text = f"{title} {first} clients without a password, and now {second} them"
            fix = comparison.log_command(was.owner)
            comparison.add_missing("databases", text, fix, key, owner=was.owner, final=True)
        elif reason := _reason_to_omit(was):
            comparison.add_gap(was.owner, f"the data of {was.engine}", reason)
        elif now is None and may_be_stopped(comparison.before, was.owner):
            comparison.add_gap(was.owner, f"the data of {was.engine}", "it runs only on demand")
        elif now is None or now.failed:
            text = (
                f"{title} does not run" if now is None else f"{title} cannot be read: {now.failed}"
            )
            fix = comparison.log_command(was.owner)
            comparison.add_missing("databases", text, fix, key, owner=was.owner)
        elif now.skipped or (now.engine == "PostgreSQL" and now.refused != was.refused):
            reason = now.skipped or "its login rules have changed"
            text = f"the data of {title} was not compared: {reason}"
            comparison.unread.append(
                StateRegression(part="databases", text=text, subject=key, final=True)
            )
        else:
            _compare_server(comparison, key, was, now)


def _compare_server(
    comparison: HostStateChangesBuilder, key: str, was: DatabaseServer, now: DatabaseServer
) -> None:
    older = comparison.rules.older
    moved = f": its data directory was {was.path}, and is now {now.path}" * (was.path != now.path)
    title = f"{was.engine} of {display_name(was.owner)}"
    if was.read_only is False and now.read_only and not older:
        text, fix = (
            f"{title} accepted writes, and is now read-only",
            comparison.log_command(was.owner),
        )
        change = {"kind": "read-only", "before": "writable", "after": "read-only"}
        comparison.add_missing("databases", text, fix, key, owner=was.owner, **change)
    if now.cache and any(it.keys for it in was.databases.values()) and not older:
        text = f"{title} saved its data, and now has neither snapshots nor an append-only file"
        fix = Fix.advice("set `save` or `appendonly yes` in its configuration")
        comparison.add_missing("databases", text, fix, f"{key}#saves", owner=was.owner, final=True)
    if moved:
        fix = Fix.advice("check that the new directory has the current data")
        comparison.add_warning(
            "databases", title + moved, f"{key}#path", fix=fix, before=was.path, after=now.path
        )
    for name, had in was.databases.items():
        has = now.databases.get(name)
        subject = f"{key}/{name}"
        start = f"{display_name(was.owner)}: the {was.engine} database {name}"
        about = {
            "owner": was.owner,
            "before": _describe(had),
            "after": _describe(has) if has else "",
        }
        text = f"{start} had {_describe(had)}, and "
        text += f"now has {_describe(has)}{moved}" if has else f"is now missing{moved}"
        is_newer = has is None and older and any(it.filled for it in now.databases.values())
        is_lost = _has_data(had) and _has_lost_data(had, has or DatabaseContents(), older=older)
        if (is_lost and not is_newer) or (moved and not older and _is_smaller(has, had)):
            fix = Fix.advice(
                "stop the services that write to it, then restore its data directory or a backup"
            )
            if directory := missing_volume(comparison, was.owner, was.path):
                cause, fix = volume_advice(directory)
                text += f": {cause}"
            comparison.add_missing("databases", text, fix, subject, **about)
        elif has is None and not had.keys:
            fix = Fix.advice("if an application needs it, create it again or restore it")
            comparison.add_doubt("databases", text, subject, fix=fix, **about)


def _count(servers: Mapping[str, DatabaseServer]) -> int:
    return sum(len(it.databases) for it in servers.values() if not it.cache)


DATABASES = HostStateTopic(
    "databases",
    "databases",
    _compare_servers,
    lambda output: {key: DatabaseServer(**it) for key, it in output.agent("databases").items()},
    counts=("database", _count),
    category=HostStateTopicGroup.DATABASES,
)
