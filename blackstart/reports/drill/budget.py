"""Find the budget that limited a drill's recovery: the scenario's, or one from the inventory."""

from typing import NamedTuple

from blackstart.drills.safety.journal import ParsedDrillJournal
from blackstart.drills.safety.journal_steps import FaultPlanned
from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.pace import VARIABLE
from blackstart.reports.drill.recovery_times import affected_subjects
from blackstart.reports.drill.summary import DrillSummary


class TimeBudget(NamedTuple):
    """A time limit, which is ``slowness`` times what the user wrote.

    ``key`` names its place in the inventory, unless it is the scenario's.
    """

    seconds: float
    key: str = ""
    slowness: float = 1.0

    def __str__(self) -> str:
        return ", the ".join(filter(None, (self.brief, self.key)))

    @property
    def brief(self) -> str:
        """The budget without its source, such as "budget 16m00s: 8m00s x 2 for slow machines"."""
        return ": ".join(filter(None, (f"budget {format_duration(self.seconds)}", self.scaling)))

    @property
    def scaling(self) -> str:
        """The calculation of a scaled budget, or ``""`` if it is what the user wrote."""
        if self.slowness == 1:
            return ""
        declared = format_duration(round(self.seconds / self.slowness, 3))
        return f"{declared} x {self.slowness:.3g} for slow machines"

    def explain(self) -> str:
        """Return a sentence on the budget's source and scaling, or ``""`` if it needs none."""
        if not self.scaling:
            return self.key and f"The budget is the {self.key}."
        source = f"the {self.key}" if self.key else "the scenario's"
        return f"The budget is {source}, {self.scaling} ({VARIABLE})."


def applied_budget(
    summary: DrillSummary, journal: ParsedDrillJournal, took_s: float | None
) -> TimeBudget:
    """Return the longest budget of the subjects that the drill's faults were planned to affect.

    The scenario's applies instead if it is shorter, or if the drill passed although its recovery
    time ``took_s`` was longer.
    """
    plans = (step.plan for step in journal.all(FaultPlanned))
    subjects = affected_subjects(journal, plans)
    if subjects and not summary.twin:
        longest = _budget_of(max(subjects, key=lambda subject: subject.budget_s))
        was_waived = summary.verdict is Verdict.PASS and (took_s or 0.0) > longest.seconds
        if longest.seconds < summary.budget_s and not was_waived:
            return longest._replace(slowness=summary.slowness if summary.scaled_inventory else 1.0)
    return TimeBudget(summary.budget_s, slowness=summary.slowness)


def _budget_of(subject: ProbeTargetTreeNode) -> TimeBudget:
    kind, _, name = subject.name.partition("/")
    key = f"boot_budget of {name}" if kind == "node" else f"limit for {subject.name}"
    return TimeBudget(subject.budget_s, key)
