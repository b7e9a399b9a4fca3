"""Find the budget that limited a drill's recovery: the scenario's, or one from the inventory."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.summary import DrillSummary


class TimeBudget(NamedTuple):
    """A time limit. ``key`` names its place in the inventory, unless it is the scenario's."""

    seconds: float
    key: str = ""

    def __str__(self) -> str:
        text = f"budget {format_duration(self.seconds)}"
        return f"{text}, the {self.key}" if self.key else text


def applied_budget(
    summary: DrillSummary, subjects: Iterable[ProbeTargetTreeNode], took_s: float | None
) -> TimeBudget:
    """Return the budget after which the drill stopped waiting, or would have stopped.

    That is the longest budget of what stayed down, or else of what went down, unless the
    scenario's is shorter, or the drill passed although its recovery time ``took_s`` was longer.
    """
    declared = {subject.name: _budget_of(subject) for subject in subjects}
    outages = [
        (probe.recovered_at is None, declared[probe.subject])
        for probe in summary.probes
        if probe.outage is not None and probe.distrusted is None and probe.subject in declared
    ]
    outages += [
        (host.recovery_s is None, declared[name])
        for host in summary.services
        for name in (f"node/{host.host}", f"guest/{host.host}")
        if host.services and name in declared
    ]
    if outages and not summary.twin:
        _, longest = max(outages)
        was_waived = summary.verdict is Verdict.PASS and (took_s or 0.0) > longest.seconds
        if longest.seconds < summary.budget_s and not was_waived:
            return longest
    return TimeBudget(summary.budget_s)


def _budget_of(subject: ProbeTargetTreeNode) -> TimeBudget:
    kind, _, name = subject.name.partition("/")
    key = f"boot_budget of {name}" if kind == "node" else f"limit for {subject.name}"
    return TimeBudget(subject.budget_s, key)
