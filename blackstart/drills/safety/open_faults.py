"""Find the faults that journals show as open.

A fault is open from the moment its plan is on disk until it is closed, which means reverted or
certainly never injected, with no dead-man timer left. An open fault blocks the next drill, whether
its journal is in the drills directory or on this machine's list of open drills.
"""

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from pydantic import ValidationError

from blackstart.drills.safety.drill_cache import PerDrillResultCache
from blackstart.drills.safety.journal import (
    BY_HAND,
    FILE_NAME,
    ParsedDrillJournal,
    journals,
    read,
)
from blackstart.drills.safety.journal_steps import (
    DrillBegin,
    FaultClosed,
    FaultPlanned,
    FaultReopened,
    StoredPlan,
)
from blackstart.drills.safety.open_drills import (
    read_open_drills,
    sites_with_open_drills,
    unregister_open_drill,
)
from blackstart.errors import JournalError
from blackstart.model.faults.table import faults
lazy from blackstart.drills.faults.base import FaultPlan
lazy from blackstart.drills.safety.open_canaries import open_canaries_in

# A dataclass evaluates its annotations. This alias keeps the import lazy.
type _Plan = FaultPlan


@dataclass(frozen=True, slots=True)
class UnrevertedFault:
    """A fault that was planned but never closed; ``plan`` says how to undo it.

    ``listed_by`` is the uid that put its journal on the list of open drills, or ``None`` if the
    journal is in the drills directory. ``inventory`` is the drill's inventory file, if the journal
    names it.
    """

    journal: Path
    site: str
    plan: _Plan
    listed_by: int | None = None
    inventory: str | None = None

    def __str__(self) -> str:
        return f"{self.plan.fault} on {self.plan.target} ({self.journal})"


def open_plans_in(reading: ParsedDrillJournal) -> tuple[StoredPlan, ...]:
    """Return the plans of the faults that one journal leaves open, newest first."""
    waiting: list[StoredPlan] = []
    for step in reading.steps:
        if isinstance(step, FaultClosed | FaultReopened):
            named = step.plan if isinstance(step, FaultReopened) else step
            key = (named.fault, named.target)
            waiting = [plan for plan in waiting if (plan.fault, plan.target) != key]
        if isinstance(step, FaultPlanned | FaultReopened):
            waiting.append(step.plan)
    return tuple(reversed(waiting))


@dataclass(frozen=True, slots=True)
class UnrevertedFaultScan:
    """A site's open faults, newest first, and the errors of journals that could not be read."""

    open: tuple[UnrevertedFault, ...]
    unread: tuple[JournalError, ...]


def find_open_faults(
    drills: Path, site: str, leases: Path | None = None, *, since: float = 0.0
) -> UnrevertedFaultScan:
    """Find every open fault of a site; an unreadable journal does not hide the others.

    This searches the drills directory and, if ``leases`` is given, the list of open drills. Drills
    that began before ``since`` are ignored (see ``SiteDrivers.made_at``).
    """
    found: list[UnrevertedFault] = []
    entries, unread = read_open_drills(leases, site, since) if leases is not None else ([], [])
    on_list = {os.path.realpath(entry.journal): entry for entry in entries}
    looked: dict[Path, int | None] = {}
    try:
        closed = _CLOSED.read(journal.parent for journal in journals(drills))
        looked = {path / FILE_NAME: None for path in closed if closed[path] is not True}
    except JournalError as error:
        unread.append(error)
    for whole in on_list.keys() - set(map(os.path.realpath, looked)):
        entry = on_list[whole]
        if entry.journal_error is None:
            looked[entry.journal] = entry.owner
        else:
            unread.append(entry.journal_error)
    for path in sorted(looked, key=lambda path: path.parent.name, reverse=True):
        try:
            begun = os.path.realpath(path) in on_list
            waiting = _open_faults_in_journal(path, site, begun=begun, since=since)
            found.extend(replace(fault, listed_by=looked[path]) for fault in waiting)
        except JournalError as error:
            unread.append(error)
    return UnrevertedFaultScan(tuple(found), tuple(unread))


def _has_no_open_fault(directory: Path) -> bool:
    reading = read(directory / FILE_NAME)
    with suppress(TypeError, ValueError):  # written by another version
        return bool(reading.all(DrillBegin)[0].site) and not open_plans_in(reading)
    return False


_CLOSED = PerDrillResultCache("closed", bool, _has_no_open_fault)


def open_faults_of_other_sites(
    drills: Path, site: str, leases: Path
) -> dict[str, UnrevertedFaultScan]:
    """Return the open faults of every other site on this machine's list of open drills."""
    return {
        name: find_open_faults(drills, name, leases)
        for name in sites_with_open_drills(leases)
        if name != site
    }


def open_faults(drills: Path, site: str, leases: Path | None = None) -> tuple[UnrevertedFault, ...]:
    """Return every open fault of a site, newest first.

    Raises ``JournalError`` if a journal is damaged, since it may hide an open fault.
    """
    found = find_open_faults(drills, site, leases)
    if found.unread:
        raise found.unread[0]
    return found.open


def unregister_closed_drills(leases: Path, site: str, since: float = 0.0) -> None:
    """Remove the drills with no open fault, or older than ``since``, from the list of open drills.

    A drill stays on the list if its journal is missing or unreadable, or if it has left a canary's
    directory. Nothing is raised.
    """
    for entry in read_open_drills(leases, site)[0]:
        with suppress(JournalError, ValueError, LookupError):
            if entry.made_at < since or (
                entry.journal_error is None
                and not tuple(_open_faults_in_journal(entry.journal, site, begun=True))
                and not open_canaries_in(read(entry.journal))
            ):
                unregister_open_drill(entry)


def _open_faults_in_journal(
    path: Path, site: str, *, begun: bool, since: float = 0.0
) -> Iterator[UnrevertedFault]:
    """Yield the faults of a site that one journal leaves open.

    ``begun`` means that the drill is known to have started; an empty journal is then an error.
    """
    reading = read(path)
    begin = reading.first(DrillBegin)
    if begin is None and (reading.entries or begun):
        raise JournalError(
            f"{path}: the journal does not start with a drill.begin entry; {BY_HAND}"
        )
    try:
        if begin is not None and not begin.site:
            raise KeyError("site")
        if begin is None or begin.site != site or begin.wall < since:
            return
        waiting, inventory = open_plans_in(reading), begin.inventory
    except (KeyError, TypeError, ValueError) as error:  # complete, but written by another version
        raise JournalError(
            f"{path}: this version cannot parse an entry ({error!r}); {BY_HAND}"
        ) from error
    for plan in waiting:
        yield UnrevertedFault(path, site, _parse_plan(path, plan), inventory=inventory)


def _parse_plan(path: Path, stored: StoredPlan) -> FaultPlan:
    try:
        plan = stored.parse()
    except ValidationError as error:
        wrong = error.errors()[0]
        raise JournalError(
            f"{path}: the fault's plan cannot be read ({wrong['loc']}: {wrong['msg']}); {BY_HAND}"
        ) from error
    if plan.fault not in faults() and not plan.undo:
        raise JournalError(f"{path}: this version does not know the fault {plan.fault}; {BY_HAND}")
    return plan
