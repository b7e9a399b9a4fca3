"""Separate the outages that follow-up faults have caused from those of a drill's first fault."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.drills.safety.journal_steps import FaultInjecting, FaultPlanned
from blackstart.model.outages.samples import ProbeOutage
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.recovery_times import ProbeOutcome, affected_subjects


class FollowUp(NamedTuple):
    """A fault that was injected after the recovery from the first, and the subjects it affects."""

    title: str
    injected_at: float
    subjects: frozenset[str]

    def has_caused(self, probe: ProbeOutcome, outage: ProbeOutage) -> bool:
        """Return whether an outage began after the injection; its start is the last good sample."""
        is_later = outage.began_at + probe.period_s >= self.injected_at
        return probe.subject in self.subjects and is_later


def read_follow_ups(journal: ParsedDrillJournal) -> list[FollowUp]:
    """Return the follow-up faults that waited for a recovery. The others overlap the first."""
    injections = {step.target: step.at for step in journal.all(FaultInjecting)}
    plans = (step.plan for step in journal.all(FaultPlanned)[1:])
    return [
        FollowUp(
            f"{plan.fault} {plan.target}",
            injections[plan.target],
            frozenset(subject.name for subject in affected_subjects(journal, [plan])),
        )
        for plan in plans
        if plan.needs and plan.target in injections
    ]


def first_fault_outages(probe: ProbeOutcome, follow_ups: Sequence[FollowUp]) -> list[ProbeOutage]:
    """Return a probe's outages without those of the follow-up faults."""
    return [
        outage
        for outage in probe.outages
        if not any(fault.has_caused(probe, outage) for fault in follow_ups)
    ]


def recovered_from_first_fault_at(
    probe: ProbeOutcome, follow_ups: Sequence[FollowUp], injected_at: float
) -> float | None:
    """Return when a recovered probe's last outage ended, without those of the follow-up faults."""
    if not follow_ups:
        return probe.recovered_at
    ends = (outage.ended_at for outage in first_fault_outages(probe, follow_ups))
    return max((at for at in ends if at is not None and at > injected_at), default=None)


def describe_follow_ups(
    follow_ups: Sequence[FollowUp], probes: Sequence[ProbeOutcome]
) -> Iterator[str]:
    """Yield the recovery time of each follow-up fault that caused an outage."""
    for fault in follow_ups:
        ends = [
            probe.recovered_at
            for probe in probes
            if probe.distrusted is None and probe.recovered_at is not None
            if any(fault.has_caused(probe, outage) for outage in probe.outages)
        ]
        if ends:
            took = format_duration(max(max(ends) - fault.injected_at, 0.0))
            yield f"{fault.title}: back after {took}, which the recovery time does not count"
