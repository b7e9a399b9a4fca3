"""Distinguish a service's data from its scratch files, in directories that a boot empties."""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence

from blackstart.checking import value_of
from blackstart.checking.state_gaps import unavailable_part_error
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES, LoadedSystemdUnit
from blackstart.model.hosts.unsaved import VolatileDirectory
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.model import (
    HostState,
    ServiceDirectoryState,
    StateReadErrorKind,
    error_kind,
)
from blackstart.observe.hoststate.subjects.directories import LEAST_FILES

REWRITTEN_S = 600.0
"""Files that are all younger than this, in a service that is far older, are rewritten regularly."""
STARTING_S = 30.0
"""How long a service may take to write the files that it starts with."""
CLOCK_ERROR_S = 0.02
_PRIVATE_TMP = re.compile(r"^/tmp/systemd-private-[^/]+")
_WRITES_BACK = re.compile(r"log2ram|folder2ram|zram-config|^asd\.")
"""Matches the units that copy a tmpfs to a disk at shutdown, and back at boot."""


def directories_lost_at_boot(
    directories: Iterable[ServiceDirectoryState], facts: HostBootFacts
) -> Iterator[ServiceDirectoryState]:
    """Yield the directories whose files a boot deletes, and their service's start did not write."""
    units = {it.name: it for it in value_of(facts.units)}
    is_synced = any(_WRITES_BACK.search(name) and it.wanted_by for name, it in units.items())
    for directory in directories:
        path = re.sub("^/var/run/", "/run/", directory.source or directory.path)
        if not (directory.sqlite or directory.files - directory.empty >= LEAST_FILES):
            continue
        if directory.owner.startswith("container ") and not directory.source:
            continue  # the path is inside its image
        if is_synced and not path.startswith(("/tmp/", "/run/", "/dev/")):  # noqa: S108
            continue
        unit = units.get(directory.owner)
        if (
            path.startswith("/run/")
            and unit is not None
            and not unit.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        ):
            continue  # a packaged daemon's runtime state
        top = path.rpartition("/")[0] if directory.kind == "file" else path
        written = [
            it
            for it in value_of(facts.directories_wiped_at_boot)
            if is_below(_PRIVATE_TMP.sub("", it.path), top)
        ]
        if written and not _is_regenerated(directory, written, units):
            yield directory


def databases_lost_at_boot(host: str, state: HostState, facts: HostBootFacts) -> dict[str, str]:
    """Map each directory in which a boot deletes a database with data to the database's owner."""
    if error_kind(state.directories) not in (None, StateReadErrorKind.FAILED):
        raise unavailable_part_error(host, state.directories.error)
    saved = [
        path
        for use in value_of(facts.volatile_path_uses)
        if use.key.startswith("ExecStop")
        for path in use.paths
    ]
    candidates = [
        directory
        for directory in _database_directories(state)
        if not any(is_below(directory.path, path) for path in saved)
        if directory.path not in map(posixpath.dirname, saved)
        if any(
            _PRIVATE_TMP.sub("", wiped.path) == directory.path
            for wiped in value_of(facts.directories_wiped_at_boot)
            if directory.owner in wiped.path or not _PRIVATE_TMP.match(wiped.path)
        )
    ]
    return {lost.path: lost.owner for lost in directories_lost_at_boot(candidates, facts)}


def _database_directories(state: HostState) -> Iterator[ServiceDirectoryState]:
    """Yield the host's directory of each database with data. Redis may be a cache."""
    paths = [
        (directory, posixpath.dirname(f"{directory.source or directory.path}/{name}".rstrip("/")))
        for directory in value_of(state.directories).values()
        for name, filled in directory.sqlite_filled.items()
        if filled
    ]
    paths += (
        (ServiceDirectoryState(owner=server.owner, role="", path=server.path), server.path)
        for server in (state.databases.value or {}).values()
        if not server.read_only and any(database.filled for database in server.databases.values())
    )
    for directory, path in paths:
        path = re.sub("^/var/run/", "/run/", path)  # noqa: PLW2901
        location = {"kind": "directory", "path": path, "source": directory.source and path}
        yield directory.model_copy(update={**location, "sqlite": {"": 1}})


def _is_regenerated(
    directory: ServiceDirectoryState,
    written: Sequence[VolatileDirectory],
    units: Mapping[str, LoadedSystemdUnit],
) -> bool:
    first_s, last_s = min(it.first_s for it in written), max(it.last_s for it in written)
    unit, target = units.get(directory.owner), units.get("multi-user.target")
    started_s, booted_s = (it.since_s if it else 0.0 for it in (unit, target))
    if last_s <= booted_s + STARTING_S and started_s <= booted_s:
        return True
    if started_s - STARTING_S <= first_s and last_s <= started_s + CLOCK_ERROR_S:
        return True
    is_fresh = written[0].uptime_s - first_s < REWRITTEN_S < first_s - max(started_s, booted_s)
    return is_fresh and not directory.sqlite
