"""Finds the faults that journals show as open.

A fault is open from the moment its plan is on disk until it is closed: reverted, or certainly not
injected, and without a dead-man. Open faults block the next drill: those below the drills
directory, and those of every drill on this machine's list.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from blackstart.errors import JournalError
from blackstart.faults.base import PLAN, Plan
from blackstart.model.fault_table import faults
from blackstart.safety.journal import BY_HAND, Reading, journals, read
from blackstart.safety.open_drills import listed, sites_listed, unregister

PLANNED = "fault.planned"
CLOSED = "fault.closed"
PUT_BACK = "recover.begin"
"""The step with which ``blackstart recover`` continues another process's journal."""


@dataclass(frozen=True, slots=True)
class OpenFault:
    """A fault that is not closed; ``plan`` is its undo record.

    ``listed_by`` is the user (a number) whose entry on the machine's list led to its journal;
    ``None`` for a journal below the drills directory. ``inventory`` is the file with which its
    drill was started, where the journal names it.
    """

    journal: Path
    site: str
    plan: Plan
    listed_by: int | None = None
    inventory: str | None = None

    def __str__(self) -> str:
        return f"{self.plan.fault} on {self.plan.target} ({self.journal})"


def open_in(reading: Reading) -> tuple[dict[str, Any], ...]:
    """Plans that one journal leaves open, newest first."""
    waiting: list[dict[str, Any]] = []
    for entry in reading.entries:
        if entry.step == PLANNED:
            waiting.append(entry.data["plan"])
        elif entry.step == CLOSED:
            key = (entry.data["fault"], entry.data["target"])
            waiting = [plan for plan in waiting if (plan["fault"], plan["target"]) != key]
    return tuple(reversed(waiting))


@dataclass(frozen=True, slots=True)
class Survey:
    """The open faults in all journals, the newest first; ``unread`` journals may hide more."""

    open: tuple[OpenFault, ...]
    unread: tuple[JournalError, ...]


def survey(drills: Path, site: str, leases: Path | None = None, *, since: float = 0.0) -> Survey:
    """Every open fault of a site; an unreadable journal does not hide another.

    Searches below the drills directory and, with ``leases``, on the machine's list. Drills that
    began before ``since`` do not count: see ``Site.made_at``.
    """
    found: list[OpenFault] = []
    entries, unread = listed(leases, site, since) if leases is not None else ([], [])
    on_list = {os.path.realpath(entry.journal): entry for entry in entries}
    looked: dict[Path, int | None] = {}
    try:
        looked.update(dict.fromkeys(journals(drills)))
    except JournalError as error:
        unread.append(error)
    for whole in on_list.keys() - set(map(os.path.realpath, looked)):
        entry = on_list[whole]
        if entry.trouble is None:
            looked[entry.journal] = entry.owner
        else:
            unread.append(entry.trouble)
    for path in sorted(looked, key=lambda path: path.parent.name, reverse=True):
        try:
            begun = os.path.realpath(path) in on_list
            waiting = _open_at(path, site, begun=begun, since=since)
            found.extend(replace(fault, listed_by=looked[path]) for fault in waiting)
        except JournalError as error:
            unread.append(error)
    return Survey(tuple(found), tuple(unread))


def of_other_sites(drills: Path, site: str, leases: Path) -> dict[str, Survey]:
    """The survey of every other site that has a drill on this machine's list."""
    return {name: survey(drills, name, leases) for name in sites_listed(leases) if name != site}


def open_faults(drills: Path, site: str, leases: Path | None = None) -> tuple[OpenFault, ...]:
    """Every open fault of a site, the newest first, found as by ``survey``.

    Raises ``JournalError`` when a journal is damaged: it may hide an open fault.
    """
    found = survey(drills, site, leases)
    if found.unread:
        raise found.unread[0]
    return found.open


def forget_closed(leases: Path, site: str, since: float = 0.0) -> None:
    """Remove the drills from the machine's list whose journals show nothing open since then.

    An unreadable or missing journal stays on it; nothing is raised.
    """
    for entry in listed(leases, site)[0]:
        with suppress(JournalError):
            if entry.made_at < since or (
                entry.trouble is None and not tuple(_open_at(entry.journal, site, begun=True))
            ):
                unregister(entry)


def _open_at(path: Path, site: str, *, begun: bool, since: float = 0.0) -> Iterator[OpenFault]:
    """``begun``: the journal must not be empty, as for every drill on the list: an empty one has
    lost its content."""
    reading = read(path)
    begins = reading.of("drill.begin")
    if not begins and (reading.entries or begun):
        raise JournalError(
            f"{path}: the journal does not start with a drill.begin entry; {BY_HAND}"
        )
    try:
        ours = bool(begins) and begins[0].data["site"] == site
        waiting = open_in(reading) if ours and begins[0].wall >= since else ()
    except (KeyError, TypeError) as error:  # complete, but written by another version
        raise JournalError(
            f"{path}: this version cannot parse an entry ({error!r}); {BY_HAND}"
        ) from error
    for plan in waiting:
        yield OpenFault(path, site, _plan(path, plan), inventory=begins[0].data.get("inventory"))


def _plan(path: Path, data: dict[str, Any]) -> Plan:
    try:
        plan = PLAN.validate_python(data)
    except ValidationError as error:
        wrong = error.errors()[0]
        raise JournalError(
            f"{path}: the fault's plan cannot be read ({wrong['loc']}: {wrong['msg']}); {BY_HAND}"
        ) from error
    if plan.fault not in faults() and not plan.undo:
        raise JournalError(f"{path}: this version does not know the fault {plan.fault}; {BY_HAND}")
    return plan
