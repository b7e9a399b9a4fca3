"""Derive the facts in a drill's headline once, for every view and for ``summary.json``."""

from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from blackstart.drills.safety.journal import FILE_NAME, ParsedDrillJournal, read
from blackstart.drills.safety.journal_steps import FaultPlanned, UndoRestarted
from blackstart.errors import JournalError
from blackstart.model.results.verdict import Verdict
from blackstart.predict.forecast.model import ForecastScore
from blackstart.reports.drill.budget import TimeBudget, applied_budget
from blackstart.reports.drill.follow_ups import describe_follow_ups, read_follow_ups
from blackstart.reports.drill.previous_times import fault_took_effect, recovery_times_of
from blackstart.reports.drill.summary import DrillSummary, summarise, write_summary
lazy from blackstart.predict.forecast.report import measured_score
lazy from blackstart.reports.drill.missing_time import explain_missing_time


class TargetedFault(NamedTuple):
    """A fault and its target; ``fault`` is empty if the drill ended before recording its name."""

    fault: str
    target: str

    def __str__(self) -> str:
        return f"{self.fault or 'a fault on'} {self.target}".rstrip()


@dataclass(frozen=True, slots=True)
class DrillFacts:
    """What a drill broke, and how the site recovered.

    Attributes:
        elapsed_s: The time until everything was back, even on twins or with the undo's help.
        restarted: What the undo had to start, because it had not returned by itself.
    """

    summary: DrillSummary
    faults: tuple[TargetedFault, ...]
    budget: TimeBudget
    elapsed_s: float | None
    restarted: tuple[str, ...]

    @property
    def is_repaired_by_undo(self) -> bool:
        """Whether the drill did not pass, and its times show the undo's work, not a recovery."""
        return bool(self.restarted) and self.summary.verdict is not Verdict.PASS

    @property
    def recovery_s(self) -> float | None:
        """The recovery time; ``no_time_reason`` explains a missing one."""
        return None if self.summary.twin or self.is_repaired_by_undo else self.elapsed_s

    @property
    def no_time_reason(self) -> str:
        """The reason for a missing recovery time, such as "the undo had to restart nginx"."""
        if self.is_repaired_by_undo and self.elapsed_s is not None:
            return f"the undo had to restart {', '.join(self.restarted)}"
        return explain_missing_time(self.summary)

    @property
    def score(self) -> ForecastScore | None:
        """The accuracy of the forecast, if there is a recovery time to compare it with."""
        return None if self.recovery_s is None else measured_score(self.summary.score)

    def describe_faults(self) -> str:
        """Return a text such as "service-restart maas, then lease-renewal docker1"."""
        return ", then ".join(map(str, self.faults))

    def describe_restarts(self) -> str:
        """Return a text such as "restarted nginx.service", or ``""`` if the undo did not."""
        return f"restarted {', '.join(self.restarted)}" if self.restarted else ""

    def stored_summary(self) -> DrillSummary:
        """Return the summary with these facts as its ``headline``."""
        headline = {
            "faults": [fault._asdict() for fault in self.faults],
            "recovery_s": self.recovery_s,
            "budget_s": self.budget.seconds,
            "restarted_by_undo": [*self.restarted],
        }
        return self.summary.model_copy(update={"headline": headline})


def facts_of(summary: DrillSummary, directory: Path) -> DrillFacts:
    """Return a drill's facts; only those of its summary if its journal cannot be read."""
    journal, budget = ParsedDrillJournal((), torn=False), TimeBudget(summary.budget_s)
    with suppress(JournalError):
        journal = read(directory / FILE_NAME)
    elapsed_s = _elapsed_s(summary, directory, journal)
    with suppress(IndexError, ValueError):
        budget = applied_budget(summary, journal, elapsed_s)
    plans = (step.plan for step in journal.all(FaultPlanned))
    faults = [TargetedFault(plan.fault, plan.target) for plan in plans]
    if not faults:  # the first entry has all targets, but only the first fault's name
        first, *others = summary.targets or ("",)
        faults = [
            TargetedFault(summary.fault, first),
            *(TargetedFault("", name) for name in others),
        ]
    restarted = (name for step in journal.all(UndoRestarted) for name in step.services)
    return DrillFacts(summary, tuple(faults), budget, elapsed_s, tuple(dict.fromkeys(restarted)))


def _elapsed_s(summary: DrillSummary, directory: Path, journal: ParsedDrillJournal) -> float | None:
    marks = summary.marks
    if marks.recovered_at is None or marks.injected_at is None or not fault_took_effect(summary):
        return None
    if times := recovery_times_of(summary, directory):
        return max(times.back_s.values())
    if not journal.entries or any(describe_follow_ups(read_follow_ups(journal), summary.probes)):
        return None  # the first fault caused no outage, or its length is unknown
    is_measured = any(host.services for host in summary.services) or any(
        probe.outage is not None and probe.distrusted is None for probe in summary.probes
    )
    return round(marks.recovered_at - marks.injected_at, 3) if is_measured else None


def save_summary(directory: Path, summary: DrillSummary | None = None) -> None:
    """Write a drill's ``summary.json`` with the facts of its headline."""
    write_summary(directory, facts_of(summary or summarise(directory), directory).stored_summary())
