"""Remove the canaries' directories that killed drills have left, for ``blackstart recover``."""

from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from blackstart.drills.safety.drill_cache import PerDrillResultCache
from blackstart.drills.safety.journal import FILE_NAME, DrillJournal, journals, read
from blackstart.drills.safety.journal_steps import CanaryRecovered
from blackstart.drills.safety.lost_journals import is_trusted_user
from blackstart.drills.safety.open_canaries import open_canaries_in
from blackstart.drills.safety.open_drills import read_open_drills
from blackstart.drills.workloads.canary import CanaryClient
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError, JournalError
from blackstart.model.site.canaries import CanaryLocation


class LeftoverCanary(NamedTuple):
    """A directory that may still exist, and the directory of the drill that created it."""

    drill: Path
    location: CanaryLocation


class _OpenCanaries(NamedTuple):
    site: str
    began_at: float
    locations: list[CanaryLocation]


def _read_open_canaries(directory: Path) -> _OpenCanaries:
    reading = read(directory / FILE_NAME)
    return _OpenCanaries(reading.begin.site, reading.begin.wall, open_canaries_in(reading))


_OPEN = PerDrillResultCache("canaries", _OpenCanaries, _read_open_canaries)


def find_leftover_canaries(
    drills: Path, site: str, leases: Path, *, since: float = 0.0, owner: int | None = None
) -> Iterator[LeftoverCanary]:
    """Search the same journals as ``find_open_faults``, which reports the unreadable ones."""
    stored: dict[Path, _OpenCanaries] = {}
    with suppress(JournalError):
        stored = _OPEN.readable(journal.parent for journal in journals(drills))
    for entry in read_open_drills(leases, site, since)[0]:
        if is_trusted_user(entry.owner, owner):
            stored |= _OPEN.readable([entry.journal.parent])
    for directory, drill in {path.resolve(): drill for path, drill in stored.items()}.items():
        if drill.site == site and drill.began_at >= since:
            yield from (LeftoverCanary(directory, location) for location in drill.locations)


def remove_leftover_canary(site: SiteDrivers, leftover: LeftoverCanary) -> str:
    """Remove a directory, record that, and return a message. The caller holds the site lock.

    A directory that cannot be removed stays open for as long as the inventory has its canary.
    """
    location = leftover.location
    message = f"removed the canary's directory {location}"
    try:
        with closing(CanaryClient(site, location)) as client:
            client.remove()
    except DriverError as error:
        canary = site.inventory.canaries.get(location.name)
        message = f"cannot remove {location}: {error}"
        if canary is not None and (canary.host, canary.path) == (location.host, location.path):
            return (
                f"{message}; repair that, or delete {location.name} from `canaries:` if its "
                "storage is gone, and run recover again"
            )
        message += "; the inventory does not have this canary, so delete its directory yourself"
    try:
        with closing(DrillJournal(leftover.drill, site.clock)) as journal:
            CanaryRecovered(name=location.name, detail=message).write_to(journal)
    except JournalError as error:
        return f"{message}, but {error}"
    return message
