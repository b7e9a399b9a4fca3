"""Outages, recovery times and stop times measured in earlier drills."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from pydantic import ValidationError

from blackstart.errors import JournalError
from blackstart.model.act import COLD_START, Act
from blackstart.model.observed import Observed, Record
from blackstart.model.reasons import Reason
from blackstart.reports.drill.summary import FILE_NAME, Summary
from blackstart.safety import journal

REBOOTS = ("reboot", "power-cut")
BOOTS = (COLD_START, "power-cut", "reboot")
LAST_STOPS = 3
"""How many of a node's latest shutdowns count for its stop time."""


class Outage(Record):
    """One subject that was down in a drill, for at most ``upper_s`` seconds."""

    name: str
    upper_s: float
    drill: str


class Comeback(Record):
    """When each subject that went down in a drill was back for good: in seconds since power
    returned, or since the injection for a fault without a power cut."""

    drill: str
    back_s: dict[str, float]


def outages_of(act: Act | None, site: str, drills: Path) -> tuple[Outage, ...]:
    """The outages of the newest complete drill of this act on this site; empty without one.

    A reboot's come from a graceful reboot or a power cut of that node, a cold start's from a cold
    start. There are none for an upgrade.
    """
    if act is None:
        return ()
    for file in _newest_first(drills):
        summary = _read(file)
        if summary is not None and summary.site == site and _is_of(summary, act):
            return _longest(summary)
    return ()


def comebacks_of(site: str, drills: Path) -> tuple[Comeback, ...]:
    """The recoveries of every complete drill that booted machines of this site: cold starts first,
    then power cuts, then reboots, each with the newest first. Unreadable drills are left out.
    """
    found: list[tuple[int, Comeback]] = []
    for file in _newest_first(drills):
        summary = _read(file)
        if summary is not None and summary.site == site and summary.fault in BOOTS:
            comeback = comeback_of(summary, file.parent)
            if comeback is not None:
                found.append((BOOTS.index(summary.fault), comeback))
    return tuple(item for _, item in sorted(found, key=lambda item: item[0]))


def comeback_of(summary: Summary, directory: Path) -> Comeback | None:
    """The recovery of one drill; ``None`` when nothing went down, or it was not measured."""
    injected_at = summary.marks.injected_at
    if not _took_effect(summary) or injected_at is None:
        return None
    try:
        entries = journal.read(directory / journal.FILE_NAME)
    except JournalError:
        return None
    held = [entry.data for entry in entries.of("fault.held")]
    planned = [entry.data["plan"] for entry in entries.of("fault.planned")]
    if not held or not planned:
        return None
    back_s: dict[str, float] = {}
    for probe in summary.probes:
        if probe.distrusted is None and probe.outage is not None and probe.recovered_at is not None:
            later_s = planned[0].get("later_s", {}).get(probe.subject, 0.0)
            counted_from = injected_at + held[0].get("withheld_s", 0.0) + later_s
            since_s = round(max(0.0, probe.recovered_at - counted_from), 3)
            back_s[probe.subject] = max(since_s, back_s.get(probe.subject, 0.0))
    return Comeback(drill=summary.id, back_s=back_s) if back_s else None


def measured_stops(site_name: str, drills_dir: Path) -> Mapping[str, Observed[float]]:
    """Each drilled node's stop time in seconds: the longest of its last three real shutdowns.

    It is not known if one of them did not end: an earlier, shorter time would be a false promise.
    """
    stops: dict[str, list[Observed[float]]] = {}
    for file in _newest_first(drills_dir):
        summary = _read(file)
        if summary is None or summary.site != site_name or summary.simulated:
            continue
        hung = next((it.reason for it in summary.invariants if it.name == Reason.NOT_OFF), None)
        if summary.stop_s is not None or hung is not None:
            stop = Observed[float](value=summary.stop_s, source=f"drill {summary.id}", error=hung)
            stops.setdefault(summary.targets[0], []).append(stop)
    return {
        node: max(newest[:LAST_STOPS], key=lambda stop: (not stop.known, stop.value or 0.0))
        for node, newest in stops.items()
    }


def _newest_first(drills: Path) -> list[Path]:
    """The summaries of real drills; none where the directory cannot be read."""
    with suppress(JournalError):
        found = [path.with_name(FILE_NAME) for path in journal.journals(drills)]
        return [file for file in reversed(found) if file.exists()]
    return []


def _longest(summary: Summary) -> tuple[Outage, ...]:
    """Each subject with its longest outage in any probe."""
    longest: dict[str, float] = {}
    for probe in summary.probes:
        if probe.outage is not None and probe.outage.upper_s is not None:
            upper_s = max(probe.outage.upper_s, longest.get(probe.subject, 0.0))
            longest[probe.subject] = upper_s
    return tuple(
        Outage(name=name, upper_s=upper_s, drill=summary.id) for name, upper_s in longest.items()
    )


def _is_of(summary: Summary, act: Act) -> bool:
    if not was_real(summary):
        return False
    if act.node is not None:
        return summary.fault in REBOOTS and summary.targets == (act.node,)
    return act.kind == COLD_START == summary.fault


def was_real(summary: Summary) -> bool:
    """Whether it was completed on a site that exists, and its fault had an effect."""
    return _took_effect(summary) and not summary.simulated


def _took_effect(summary: Summary) -> bool:
    return summary.complete and not summary.plan_only and summary.marks.active_at is not None


def _read(file: Path) -> Summary | None:
    """A summary; ``None`` for an unreadable one."""
    try:
        return Summary.model_validate_json(file.read_bytes())
    except (OSError, ValidationError):
        return None
