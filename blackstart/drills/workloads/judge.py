"""Evaluate what workloads have recorded. As in Jepsen, only an acknowledged write can be lost."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from blackstart.drills.invariants.recovering import measure_recovery
from blackstart.drills.workloads.definitions import RequestWorkload, WriteWorkload
from blackstart.model.outages.samples import (
    ProbeSample,
    ProbeSeries,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)
from blackstart.model.outages.service_outages import format_range
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.workloads import DataLoss
from blackstart.model.values.durations import format_duration, format_duration_compact
from blackstart.pace import paced

JUST_BEFORE_S = paced(5.0)
"""How old the last acknowledged write may be at the fault, beyond the workload's interval."""


class Acknowledgement(NamedTuple):
    """A write that has returned in time; ``at`` is the time of its return on the drill's clock."""

    key: str
    at: float


@dataclass(frozen=True, slots=True)
class FaultWindow:
    """The times of a drill's fault on the drill's clock, and the limits of its recovery.

    Attributes:
        ended_at: When the undo was confirmed.
        counted_from: When the budget began.
        is_timed: Whether time limits apply, which they do not on twins.
    """

    began_at: float
    ended_at: float
    counted_from: float
    budget_s: float
    hold_s: float
    is_timed: bool = True

    @property
    def deadline(self) -> float:
        """The end of the budget."""
        return self.counted_from + self.budget_s


class Outcome(NamedTuple):
    """A verdict with its reason, as a phrase without the workload's name."""

    verdict: Verdict
    text: str


def judge_data(
    workload: WriteWorkload,
    acknowledged: Sequence[Acknowledgement],
    missing: Collection[str],
    samples: Sequence[ProbeSample],
    window: FaultWindow,
) -> tuple[Outcome, DataLoss | None]:
    """Judge the keys that a read has missed. ``acknowledged`` is in the order of time."""
    earlier = [write.at for write in acknowledged if write.at <= window.began_at]
    lost = [write.at for write in acknowledged if write.key in missing]
    loss = DataLoss(acknowledged=len(acknowledged))
    text = f"{len(lost)} of {len(acknowledged)} writes lost"
    if lost:
        seconds = round(max(window.began_at, lost[-1]) - lost[0], 3)
        span = (lost[0], lost[-1])
        loss = DataLoss(acknowledged=len(acknowledged), lost=len(lost), seconds=seconds, span=span)
        interrupted_at = _interruption_time(samples, window)
        late = sum(at > interrupted_at for at in lost)
        if late:
            return Outcome(Verdict.FAIL, f"{text}, {late} of them after the fault"), loss
        length = format_duration(max(seconds, 0.1))
        if earlier and lost[-1] < earlier[-1]:
            text += f", the oldest {length} before the fault"
        else:
            at_least = "at least " if lost[0] == acknowledged[0].at else ""
            text += f", {at_least}the last {length} before the fault"
        limit = format_duration_compact(workload.max_data_loss_s)
        if not workload.max_data_loss_s:
            return Outcome(Verdict.FAIL, text), loss
        if seconds > workload.max_data_loss_s:
            return Outcome(Verdict.FAIL, f"{text} (limit {limit})"), loss
        text += f" (within {limit})"
    max_age_s = workload.schedule.interval_s + JUST_BEFORE_S
    if not earlier or window.began_at - earlier[-1] > max_age_s:
        text = f"no write was acknowledged within {format_duration(max_age_s)} before the fault"
        return Outcome(Verdict.UNPROVEN, text), loss if lost else None
    return Outcome(Verdict.PASS, text), loss


def _interruption_time(samples: Sequence[ProbeSample], window: FaultWindow) -> float:
    """Return when the fault had certainly reached a workload, which is after its injection."""
    failures = (sample.at + sample.latency_s for sample in samples if not sample.ok)
    return next((at for at in failures if window.began_at < at < window.ended_at), window.ended_at)


def outage_bounds(series: ProbeSeries, began_at: float) -> tuple[float, float | None]:
    """Return the bounds of all outages since a time; the upper is ``None`` if one has no end."""
    periods = [
        outage
        for outage in outages(series.samples, longest_silence_s(series.period_s))
        if outage.ended_at is None or outage.ended_at > began_at
    ]
    uppers = [outage.upper_s for outage in periods if outage.upper_s is not None]
    upper_s = round(sum(uppers), 3) if len(uppers) == len(periods) else None
    return round(sum(outage.lower_s for outage in periods), 3), upper_s


def judge_recovery(series: ProbeSeries, window: FaultWindow, ended_at: float) -> Outcome:
    """Judge whether the calls succeeded again within the budget, and for the hold time."""
    if doubt := why_samples_are_unreliable(series, window.began_at, series.samples[-1].at):
        return Outcome(Verdict.UNPROVEN, doubt)
    last, budget = series.samples[-1], format_duration(window.budget_s)
    if not last.ok:
        is_late = ended_at >= window.deadline
        when = f"after the budget of {budget}" if is_late else "when the drill ended"
        verdict = Verdict.FAIL if is_late else Verdict.UNPROVEN
        return Outcome(verdict, f"still failing {when}: {last.detail}")
    excluded_s = window.counted_from - window.began_at
    recovery = measure_recovery(series, window.began_at, last.at, window.hold_s, excluded_s)
    if window.is_timed and recovery.lower_s > window.budget_s:
        lower = format_duration(recovery.lower_s)
        return Outcome(Verdict.FAIL, f"still failing after {lower}, over the budget of {budget}")
    if recovery.upper_s is None or last.at < window.ended_at:
        hold = format_duration(window.hold_s)
        return Outcome(Verdict.UNPROVEN, f"not seen to work for the hold time of {hold}")
    if window.is_timed and recovery.upper_s > window.budget_s:
        when = format_range(recovery.lower_s, recovery.upper_s)
        return Outcome(Verdict.UNPROVEN, f"back after {when}, too close to the budget of {budget}")
    return Outcome(Verdict.PASS, "")


def judge_outage(workload: RequestWorkload, series: ProbeSeries, window: FaultWindow) -> Outcome:
    """Compare the total outage of a request workload with its ``max_outage``."""
    lower_s, upper_s = outage_bounds(series, window.began_at)
    if upper_s == 0:
        return Outcome(Verdict.PASS, "no outage")
    length = (
        f"over {format_duration(lower_s)}" if upper_s is None else format_range(lower_s, upper_s)
    )
    text, limit_s = f"away for {length}", workload.max_outage_s
    if limit_s is None or (limit_s and not window.is_timed):
        return Outcome(Verdict.PASS, text)
    limit = format_duration_compact(limit_s)
    if lower_s > limit_s or not limit_s:
        return Outcome(Verdict.FAIL, f"{text} (limit {limit})")
    if upper_s is not None and upper_s > limit_s:
        return Outcome(Verdict.UNPROVEN, f"{text}, too close to the limit of {limit}")
    return Outcome(Verdict.PASS, f"{text} (limit {limit})")
