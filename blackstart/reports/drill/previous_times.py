"""Outages, recovery times and stop times measured in earlier drills."""

import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from blackstart.drills.safety import journal
from blackstart.drills.safety.drill_cache import PerDrillResultCache
from blackstart.drills.safety.journal_steps import (
    FaultHeld,
    FaultPlanned,
    ForecastMade,
    JudgementMeasured,
    RecoveryAwaited,
)
from blackstart.errors import JournalError
from blackstart.model.outages.operation import COLD_START
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.workloads import SUBJECT as WORKLOAD
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.observed import Observed, Record
from blackstart.predict.forecast.model import (
    SETTINGS,
    ForecastOperation,
    MeasuredOutage,
    MeasuredOutages,
    PastDrill,
)
from blackstart.reports.drill.follow_ups import (
    FollowUp,
    first_fault_outages,
    read_follow_ups,
    recovered_from_first_fault_at,
)
from blackstart.reports.drill.recovery_times import ProbeOutcome
from blackstart.reports.drill.summary import FILE_NAME, DrillSummary
lazy from blackstart.reports.drill.directory import FACTS_BEFORE

BOOTS = (COLD_START, "power-cut", "hard-reset", "reboot")
LAST_STOPS = 3
"""How many of a node's latest shutdowns count for its stop time."""
LAST_DRILLS, LAST_OF_A_KIND = 100, 20
"""The maximum number of drills behind a forecast: in total, and per scenario, target and
strength."""
_RELEASED_COPY_TIME = re.compile(r"serving after at most (?:(\d+)h)?(?:(\d+)m)?(?:([\d.]+)s)?")
"""Matches a restored copy's recovery time in the journals of version 0.4 and earlier."""


class RecoveryTimes(Record):
    """The recovery time of each subject that went down in one drill.

    Times are seconds since power returned, or since the injection for a fault without a power cut.
    The subject ``services/HOST`` is the last compared service of that host.
    """

    drill: str
    back_s: dict[str, float]


class _DrillMeasurements(Record):
    """What the functions below need of every real drill; ``series`` identifies its repetitions."""

    site: str
    fault: str
    series: tuple[str, tuple[str, ...], str]
    is_effective: bool
    recovery: RecoveryTimes | None
    stops: dict[str, Observed[float]]


def _read_measurements(directory: Path) -> _DrillMeasurements:
    summary = DrillSummary.model_validate_json((directory / FILE_NAME).read_bytes())
    hung = next(
        (item.reason for item in summary.invariants if item.name == EngineVerdictReason.NOT_OFF),
        None,
    )
    stops = {}
    if summary.kind is SiteKind.REAL and (summary.stop_s is not None or hung is not None):
        source = f"drill {summary.id}"
        stops[summary.targets[0]] = Observed[float](value=summary.stop_s, source=source, error=hung)
    return _DrillMeasurements(
        site=summary.site,
        fault=summary.fault,
        series=(summary.scenario, summary.targets, summary.strength.describe()),
        is_effective=is_effective_real_drill(summary),
        recovery=recovery_times_of(summary, directory),
        stops=stops,
    )


_MEASUREMENTS = PerDrillResultCache("measurements", _DrillMeasurements, _read_measurements)


def _newest_first(site: str, drills: Path) -> dict[Path, _DrillMeasurements]:
    """Return a site's readable real drills by directory; none if they cannot be listed."""
    with suppress(JournalError):
        stored = _MEASUREMENTS.readable(file.parent for file in journal.journals(drills))
        return {path: drill for path, drill in reversed(stored.items()) if drill.site == site}
    return {}


def boot_recovery_history(site: str, drills: Path) -> tuple[RecoveryTimes, ...]:
    """Return the recovery times from every complete drill that booted machines of this site.

    Cold starts come first, then power cuts, then reboots, each newest first. Unreadable drills are
    skipped.
    """
    boots = [drill for drill in _newest_first(site, drills).values() if drill.fault in BOOTS]
    boots.sort(key=lambda drill: BOOTS.index(drill.fault))
    return tuple(drill.recovery for drill in boots if drill.recovery is not None)


def recovery_times_of(summary: DrillSummary, directory: Path) -> RecoveryTimes | None:
    """Return one drill's recovery times; ``None`` if nothing went down or nothing was measured."""
    injected_at, entries = (
        summary.marks.injected_at,
        _read_journal_if_fault_held(summary, directory),
    )
    if entries is None or injected_at is None:
        return None
    held, plan = entries.all(FaultHeld)[0], entries.all(FaultPlanned)[0].plan
    back_s: dict[str, float] = {}
    follow_ups = read_follow_ups(entries)
    for probe in summary.probes:
        if probe.distrusted is not None or probe.outage is None or probe.recovered_at is None:
            continue
        if (back_at := recovered_from_first_fault_at(probe, follow_ups, injected_at)) is not None:
            later_s = plan.later_s.get(probe.subject, 0.0)
            counted_from = injected_at + held.withheld_s + later_s
            since_s = round(max(0.0, back_at - counted_from), 3)
            back_s[probe.subject] = max(since_s, back_s.get(probe.subject, 0.0))
    back_s |= {it.subject: it.recovery_s for it in summary.services if it.recovery_s is not None}
    return RecoveryTimes(drill=summary.id, back_s=back_s) if back_s else None


def past_drills(site: str, drills: Path, *, before: str | None = None) -> tuple[PastDrill, ...]:
    """Return a site's latest complete, real drills, oldest first, skipping unreadable ones.

    ``before`` limits them to those whose id sorts before it, for replaying past forecasts.
    """
    found: list[PastDrill] = []
    counts: Counter[object] = Counter()
    for directory, stored in _newest_first(site, drills).items():
        is_in_range = before is None or directory.name < before
        if not (is_in_range and stored.is_effective) or counts[stored.series] == LAST_OF_A_KIND:
            continue
        summary = _read_summary(directory / FILE_NAME)
        if summary is not None and (drill := past_drill(summary, directory)):
            counts[stored.series] += 1
            found.append(drill)
            if len(found) == LAST_DRILLS:
                break
    return tuple(reversed(found))


def past_drill(summary: DrillSummary, directory: Path) -> PastDrill | None:
    """Return a drill's fault, measurements and forecast; ``None`` if it was not fully measured."""
    injected_at, entries = (
        summary.marks.injected_at,
        _read_journal_if_fault_held(summary, directory),
    )
    if entries is None or injected_at is None:
        return None
    held, plan = entries.all(FaultHeld)[0], entries.all(FaultPlanned)[0].plan
    awaited = entries.last(RecoveryAwaited)
    missing = awaited.missing if awaited else ()
    copies = _restored_copy_times(summary, entries)
    seen, stayed_up = _outages_by_subject(
        summary, injected_at, frozenset(missing), read_follow_ups(entries)
    )
    seen |= _last_service_outages(summary)
    forecast = None
    with suppress(ValidationError):  # missing, or written by another version
        forecast = entries.first_or_default(ForecastMade).forecast
    placed, settings = _read_guest_configuration(directory)
    return PastDrill(
        id=summary.id,
        occasion=ForecastOperation(
            fault=summary.fault,
            target=plan.target,
            scenario=summary.scenario,
            blast_radius=tuple(plan.blast_radius),
            nodes_down=tuple(plan.nodes_down),
            off_s=plan.off_s,
            later_s=dict(plan.later_s),
            held=plan.reversibility == "reversible",
            followed=any(it.phase == "follow" for it in summary.phases),
            copies=tuple(name.partition("/")[2] for name in copies),
            options=tuple(summary.strength.options()),
        ),
        measured=MeasuredOutages(held_s=held.withheld_s, seen=seen | copies, stayed_up=stayed_up),
        placed=placed,
        settings=settings,
        forecast=forecast,
    )


def _outages_by_subject(
    summary: DrillSummary,
    injected_at: float,
    missing: frozenset[str],
    follow_ups: Sequence[FollowUp],
) -> tuple[dict[str, MeasuredOutage], tuple[str, ...]]:
    """Return each subject's outage across all of its probes, and the subjects that stayed up.

    A subject with an unreliable probe is in neither, nor is a workload, which no forecast has.
    """
    judged = (it.began_at for it in summary.phases if it.phase == "judge")
    until = next(judged, summary.began_at + summary.duration_s)
    distrusted = {probe.subject for probe in summary.probes if probe.distrusted is not None}
    trusted = [
        probe
        for probe in summary.probes
        if probe.subject not in distrusted and not probe.subject.startswith(WORKLOAD)
    ]
    seen: dict[str, MeasuredOutage] = {}
    for probe in trusted:
        if one := _probe_outage(probe, follow_ups, injected_at, until):
            other = seen.get(probe.subject, one)
            last = max(one, other, key=lambda it: (it.upper_s is None, it.recovery_midpoint_s))
            seen[probe.subject] = MeasuredOutage(
                gone_s=min(one.gone_s, other.gone_s),
                lower_s=last.lower_s,
                upper_s=None if probe.subject in missing else last.upper_s,
            )
    return seen, tuple(dict.fromkeys(it.subject for it in trusted if it.subject not in seen))


def _last_service_outages(summary: DrillSummary) -> Iterator[tuple[str, MeasuredOutage]]:
    """Yield for each host the time from its first service's loss to its last one's return."""
    for host in summary.services:
        if host.services:
            outage = MeasuredOutage(
                gone_s=min(it.down_s for it in host.services),
                lower_s=max(it.lower_s for it in host.services),
                upper_s=host.services[0].upper_s,
            )
            yield host.subject, outage


def _probe_outage(
    probe: ProbeOutcome, follow_ups: Sequence[FollowUp], injected_at: float, until: float
) -> MeasuredOutage | None:
    caused = [
        outage
        for outage in first_fault_outages(probe, follow_ups)
        if outage.ended_at is None or outage.ended_at > injected_at
    ]
    if not caused:
        return None
    last = caused[-1]
    failed_at = (until if last.ended_at is None else last.ended_at) - probe.period_s
    # The subject may already have recovered while it was not being probed.
    failed_at = min(
        [failed_at, *(it.began_at for it in probe.gaps if it.began_at < failed_at <= it.ended_at)]
    )
    return MeasuredOutage(
        gone_s=round(max(0.0, caused[0].began_at - injected_at), 3),
        lower_s=round(max(0.0, max(failed_at, last.began_at) - injected_at), 3),
        upper_s=None if last.ended_at is None else round(last.ended_at - injected_at, 3),
    )


def _restored_copy_times(
    summary: DrillSummary, entries: journal.ParsedDrillJournal
) -> dict[str, MeasuredOutage]:
    """Return the time until each restored copy of a rehearsal was serving, as ``copy/GUEST``."""
    measured = entries.all(JudgementMeasured)
    times = {step.target: step.seconds for step in measured if step.name == "copies-well"}
    return {
        f"copy/{guest}": MeasuredOutage(gone_s=0.0, lower_s=took_s, upper_s=took_s)
        for guest, took_s in (times or dict(_released_copy_times(summary))).items()
    }


def _released_copy_times(summary: DrillSummary) -> Iterator[tuple[str, float]]:
    """Parse the copies' times from their judgements: version 0.4 stored them only as text."""
    for judgement in summary.invariants:
        texts = " ".join((judgement.reason, *judgement.evidence))
        if judgement.name == "copies-well" and (took := _RELEASED_COPY_TIME.search(texts)):
            hours, minutes, seconds = (float(number or 0) for number in took.groups())
            yield judgement.target, 3600 * hours + 60 * minutes + seconds


def _read_guest_configuration(directory: Path) -> tuple[dict[str, str], dict[str, dict[str, str]]]:
    """Read each guest's node and settings before a drill, without validating all facts."""
    try:
        guests: dict[str, Any] = json.loads((directory / FACTS_BEFORE).read_bytes())["guests"]
        nodes = {name: it["node"]["value"] for name, it in guests.items()}
        configs = {name: it["config"]["value"] for name, it in guests.items()}
        settings = {
            name: {key: str(config[key]) for key in sorted(SETTINGS & config.keys())}
            for name, config in configs.items()
            if config is not None
        }
    except OSError, ValueError, LookupError, TypeError, AttributeError:
        return {}, {}
    return {name: str(node) for name, node in nodes.items() if node}, settings


def measured_stops(site_name: str, drills_dir: Path) -> Mapping[str, Observed[float]]:
    """Return each node's shutdown time: the longest in its last three real shutdown drills.

    If one of those shutdowns did not finish, the time is unknown: reporting a shorter one from
    another drill would be misleading.
    """
    stops: dict[str, list[Observed[float]]] = {}
    for drill in _newest_first(site_name, drills_dir).values():
        for node, stop in drill.stops.items():
            stops.setdefault(node, []).append(stop)
    return {
        node: max(newest[:LAST_STOPS], key=lambda stop: (not stop.known, stop.value or 0.0))
        for node, newest in stops.items()
    }


def is_effective_real_drill(summary: DrillSummary) -> bool:
    """Return whether a drill ran to its end on a real site, and its fault took effect."""
    return fault_took_effect(summary) and summary.kind is SiteKind.REAL


def _read_journal_if_fault_held(
    summary: DrillSummary, directory: Path
) -> journal.ParsedDrillJournal | None:
    """Return the journal of a complete drill whose fault was planned and held, or ``None``."""
    if not fault_took_effect(summary):
        return None
    try:
        entries = journal.read(directory / journal.FILE_NAME)
    except JournalError:
        return None
    return entries if entries.first(FaultHeld) and entries.first(FaultPlanned) else None


def fault_took_effect(summary: DrillSummary) -> bool:
    """Return whether a drill's block ran to its end, and its fault took effect."""
    has_ended = summary.complete or summary.awaits_test
    return has_ended and not summary.plan_only and summary.marks.active_at is not None


def _read_summary(file: Path) -> DrillSummary | None:
    """Read a ``summary.json``; return ``None`` if it is unreadable."""
    try:
        return DrillSummary.model_validate_json(file.read_bytes())
    except OSError, ValidationError:
        return None
