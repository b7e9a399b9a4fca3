"""Computes outages and recovery times, as lower and upper bounds, from probe samples."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.drills.safety.journal_steps import StoredPlan
from blackstart.model.outages.samples import (
    ProbeOutage,
    ProbeSeries,
    SamplingGap,
    coverage,
    gaps,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record

GUEST = "guest/"
REACHED_BY = ("icmp", "ssh")


class DurationBounds(Record):
    """The lower and upper bound of a duration in seconds; ``upper_s`` is ``None`` if unknown."""

    lower_s: float
    upper_s: float | None


class ProbeOutcome(Record):
    """The result of one probe. ``outage`` is the total of all outages after the injection.

    ``distrusted`` says why its samples are unreliable, ``gaps`` are periods without samples, and
    ``coverage`` is the fraction of the expected samples that it took.
    """

    probe: str
    kind: str
    subject: str
    period_s: float
    samples: int
    outage: DurationBounds | None
    recovered_at: float | None
    outages: tuple[ProbeOutage, ...]
    gaps: tuple[SamplingGap, ...]
    coverage: float
    distrusted: str | None


class GuestRecovery(Record):
    """A guest's recovery time after a fault, compared with its budget (RTO).

    ``within`` is whether it met the budget, or ``None`` if that is unproven. ``note`` says the same
    in words.
    """

    guest: str
    node: str | None
    recovery_s: DurationBounds | None
    budget_s: float
    within: bool | None
    note: str


@dataclass(frozen=True, slots=True)
class FaultHoldDuration:
    """The seconds for which a fault was deliberately held, which recovery times do not count.

    They are subtracted only within the fault's blast radius. The recovery time of any other guest
    is its longest outage.
    """

    seconds: float = 0.0
    blast_radius: Collection[str] = ()

    def excluded_seconds(self, subject: ProbeTargetTreeNode) -> float | None:
        """Return the seconds to exclude for a subject; ``None`` outside the blast radius."""
        names = [full_name.partition("/")[2] for full_name in (subject.name, subject.under or "")]
        beside = self.blast_radius and not any(name in self.blast_radius for name in names)
        return None if self.seconds and beside else self.seconds


def summarise_probes(
    found: Sequence[ProbeSeries], injected_at: float | None, seen_until: float
) -> tuple[ProbeOutcome, ...]:
    """Summarise each probe's samples, up to the time ``seen_until`` on the drill's clock."""
    return tuple(_summarise_probe(series, injected_at, seen_until) for series in found)


def unrecovered_subjects(probes: Iterable[ProbeOutcome]) -> frozenset[str]:
    """Return the probed subjects that went down and had not recovered when the drill ended."""
    return frozenset(
        probe.subject
        for probe in probes
        if probe.distrusted is None and probe.outage is not None and probe.recovered_at is None
    )


def _summarise_probe(
    series: ProbeSeries, injected_at: float | None, seen_until: float
) -> ProbeOutcome:
    began_at = series.samples[0].at if series.samples else seen_until
    if injected_at is not None:
        began_at = min(began_at, injected_at)
    every = outages(series.samples, longest_silence_s(series.period_s))
    caused = [
        item for item in every if injected_at is None or _lasts_past_injection(item, injected_at)
    ]
    return ProbeOutcome(
        probe=series.probe,
        kind=series.kind,
        subject=series.subject,
        period_s=series.period_s,
        samples=len(series.samples),
        outage=_total_outage_bounds(caused),
        recovered_at=caused[-1].ended_at if caused else None,
        outages=tuple(every),
        gaps=gaps(series, began_at, seen_until),
        coverage=round(coverage(series, began_at, seen_until), 3),
        distrusted=why_samples_are_unreliable(series, began_at, seen_until),
    )


def _lasts_past_injection(outage: ProbeOutage, injected_at: float) -> bool:
    return outage.ended_at is None or outage.ended_at > injected_at


def _total_outage_bounds(found: Sequence[ProbeOutage]) -> DurationBounds | None:
    if not found:
        return None
    uppers = [item.upper_s for item in found if item.upper_s is not None]
    return DurationBounds(
        lower_s=round(sum(item.lower_s for item in found), 3),
        upper_s=round(sum(uppers), 3) if len(uppers) == len(found) else None,
    )


def guest_recovery_times(
    found: Sequence[ProbeSeries],
    subjects: Sequence[ProbeTargetTreeNode],
    injected_at: float | None,
    seen_until: float,
    held: FaultHoldDuration | None = None,
) -> tuple[GuestRecovery, ...]:
    """Compute each guest's recovery time; return nothing if no fault was injected."""
    held = held or FaultHoldDuration()
    if injected_at is None:
        return ()
    reached = {series.subject: series for series in found if series.kind in REACHED_BY}
    return tuple(
        _compute_guest_recovery(
            subject,
            reached.get(subject.name),
            injected_at,
            seen_until,
            held.excluded_seconds(subject),
        )
        for subject in subjects
        if subject.name.startswith(GUEST)
    )


def _compute_guest_recovery(
    subject: ProbeTargetTreeNode,
    series: ProbeSeries | None,
    injected_at: float,
    seen_until: float,
    withheld_s: float | None,
) -> GuestRecovery:
    recovery, within, note = None, None, "not probed"
    if series is not None:
        if withheld_s is None:
            recovery = _longest_outage_bounds(series, injected_at)
        else:
            recovery = _recovery_time_bounds(series, injected_at, withheld_s)
        note = why_samples_are_unreliable(series, injected_at, seen_until) or ""
        silent_s = max(
            (gap.ended_at - gap.began_at for gap in gaps(series, injected_at, seen_until)),
            default=0.0,
        )
        if not note and recovery is None and silent_s > subject.budget_s:
            note = f"not probed for {format_duration(silent_s)}"
        if not note:
            within, note = _compare_with_budget(recovery, subject.budget_s)
    return GuestRecovery(
        guest=subject.name.removeprefix(GUEST),
        node=subject.under.partition("/")[2] if subject.under else None,
        recovery_s=recovery,
        budget_s=subject.budget_s,
        within=within,
        note=note,
    )


def _longest_outage_bounds(series: ProbeSeries, injected_at: float) -> DurationBounds | None:
    every = outages(series.samples, longest_silence_s(series.period_s))
    found = [item for item in every if _lasts_past_injection(item, injected_at)]
    if not found:
        return None
    longest = max(found, key=lambda item: item.lower_s)
    upper_s = None if longest.upper_s is None else round(longest.upper_s, 3)
    return DurationBounds(lower_s=round(longest.lower_s, 3), upper_s=upper_s)


def _recovery_time_bounds(
    series: ProbeSeries, injected_at: float, withheld_s: float
) -> DurationBounds | None:
    """Return the time from the injection to the last failed sample and to the next good one.

    The time for which the fault was deliberately held is subtracted.
    """
    counted_from = injected_at + withheld_s
    after = [sample for sample in series.samples if sample.at >= injected_at]
    failed = [index for index, sample in enumerate(after) if not sample.ok]
    if not failed:
        return None
    last = failed[-1]
    good = after[last + 1] if last + 1 < len(after) else None
    return DurationBounds(
        lower_s=max(0.0, round(after[last].at - counted_from, 3)),
        upper_s=None
        if good is None
        else max(0.0, round(good.at + good.latency_s - counted_from, 3)),
    )


def _compare_with_budget(
    recovery: DurationBounds | None, budget_s: float
) -> tuple[bool | None, str]:
    if recovery is None:
        return True, "stayed up"
    if recovery.lower_s > budget_s:
        return False, "over budget" if recovery.upper_s is not None else "did not recover"
    if recovery.upper_s is None:
        return None, "had not recovered when the probes stopped"
    if recovery.upper_s > budget_s:
        return None, "the recovery time is too close to the budget for a verdict"
    return True, "recovered in time"


def affected_subjects(
    journal: ParsedDrillJournal, plans: Iterable[StoredPlan]
) -> list[ProbeTargetTreeNode]:
    """Return the subjects in the blast radius of journalled plans, and those that run on them."""
    subjects = journal.begin.subjects
    radius = {name for plan in plans for name in (plan.target, *plan.blast_radius)}
    names = radius | {f"{kind}/{name}" for kind in ("node", "guest") for name in radius}
    # A node's guests are in the radius if the fault affects them.
    return [
        subject
        for subject in subjects
        if subject.name in names
        or (subject.under in names and not subject.name.startswith("guest/"))
    ]
