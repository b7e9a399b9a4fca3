"""The result of a test, which its drills' journals get only after its teardown.

When a ``drill.fault`` block ends, its fault is undone, its times are measured and the site is
unlocked. Its journal then ends with ``drill.judged``. Every view takes the verdict from
``drill.end``, which is written here, so a test that never ends never passes.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from blackstart.drills.engine.block_tracking import DrillFailed
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.scenario_errors import judge_error
from blackstart.drills.safety.journal_append import reopen_journal
from blackstart.drills.safety.journal_steps import DrillEnd, DrillsCombined, JudgementMade
from blackstart.drivers.base import Clock
from blackstart.errors import BlackstartError, Unproven
from blackstart.model.results.multi_drill import DrillOfTest, MultiDrillResult
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst


@dataclass
class PendingDrill:
    """A drill whose test has not ended. ``added`` are the judgements from outside its block."""

    log: DrillLogWriter
    fault: str
    targets: tuple[str, ...]
    clock: Clock
    leases: Path
    added: list[Judgement] = field(default_factory=list)
    _saved: int = 0

    @property
    def judgements(self) -> list[Judgement]:
        """All judgements so far."""
        return [*self.log.verdicts, *self.added]

    @property
    def verdict(self) -> Verdict:
        """The verdict, without that of the test's other drills."""
        same_test = EngineVerdictReason.SAME_TEST
        return worst(
            judgement.verdict for judgement in self.judgements if judgement.name != same_test
        )

    def add(self, judgement: Judgement) -> None:
        """Add a judgement, unless one has given the same reason."""
        if all(judgement.reason != earlier.reason for earlier in self.judgements):
            self.added.append(judgement)

    def save(self, verdict: Verdict, several: MultiDrillResult | None) -> None:
        """Append the test's result to the journal. An error counts as lost output."""
        try:
            with reopen_journal(self.log.directory, self.clock, self.leases) as journal:
                (self.log.directory / "summary.json").unlink(missing_ok=True)
                for judgement in self.added[self._saved :]:
                    JudgementMade(judgement=judgement).write_to(journal)
                    self._saved += 1
                if several is not None:
                    DrillsCombined(result=several).write_to(journal)
                if self.log.is_judged:
                    DrillEnd(verdict=verdict).write_to(journal)
        except (BlackstartError, OSError) as error:
            self.log.record_lost_output(error)


@dataclass
class ScenarioResult:
    """Collects the drills and the errors of one test, and gives all of its drills one verdict.

    Attributes:
        recovery_s: Returns the recovery time of the drill in a directory.
        on_block_end: Receives a drill's directory when its block has ended.
        errors: Each error of the test, with the number of drills that had begun by then.
    """

    recovery_s: Callable[[Path], float | None]
    on_block_end: Callable[[Path], None]
    drills: list[PendingDrill] = field(default_factory=list)
    errors: list[tuple[BaseException, int]] = field(default_factory=list)
    is_closed: bool = False

    @property
    def judged(self) -> list[PendingDrill]:
        """The drills that were not refused."""
        return [drill for drill in self.drills if drill.log.is_judged]

    @property
    def verdict(self) -> Verdict:
        """The test's verdict; without a drill that ran, it is unproven."""
        return worst(drill.verdict for drill in self.judged)

    @property
    def deciding_drill(self) -> PendingDrill:
        """The last drill that has the test's verdict for a reason of its own."""
        return [drill for drill in self.judged or self.drills if drill.verdict is self.verdict][-1]

    @property
    def reason(self) -> str:
        """The first cause of the verdict."""
        if not self.judged:
            return "; ".join(judge_error(error, "").reason for error, _ in self.errors)
        judgements = self.deciding_drill.judgements
        causes = (
            judgement.problem for judgement in judgements if judgement.verdict is self.verdict
        )
        return next(causes, "no invariant was evaluated")

    def record_error(self, error: BaseException) -> None:
        """Record an error that pytest has caught, in any phase or subtest."""
        self.errors.append((error, len(self.drills)))

    def close(self) -> None:
        """Store the verdict in each drill's journal, and then notify the observers."""
        self.is_closed = True
        for error, begun in self.errors if self.judged else ():
            self._judge_error(error, begun)
        self._judge_lost_output()
        self._save()
        for drill in self.drills:
            drill.log.notify_end()
        if self._judge_lost_output():
            self._save()

    def _judge_error(self, error: BaseException, begun: int) -> None:
        """Add an error to the drill in or after which it occurred, or else to the first."""
        earlier = [drill for drill in self.drills[:begun] if drill.log.is_judged]
        drill = earlier[-1] if earlier else self.judged[0]
        judgement = judge_error(error, drill.targets[0])
        is_outcome_of_block = isinstance(error, DrillFailed | Unproven) and any(
            other.verdict is judgement.verdict for other in self.judged
        )
        if not is_outcome_of_block:
            drill.add(judgement)

    def _judge_lost_output(self) -> bool:
        """Make the drills unproven whose output is incomplete, and return whether there are any."""
        losses = [(drill, loss) for drill in self.judged if (loss := drill.log.take_lost_output())]
        for drill, loss in losses:
            drill.add(loss)
        return bool(losses)

    def _save(self) -> None:
        verdict = self.verdict
        several = self._describe_drills() if len(self.drills) > 1 else None
        for drill in self.judged:
            if drill.verdict is not verdict:
                drill.add(self._refer_to_deciding_drill(drill))
        for drill in self.drills if several else self.judged:
            drill.save(verdict, several)

    def _refer_to_deciding_drill(self, drill: PendingDrill) -> Judgement:
        deciding = self.deciding_drill
        return Judgement(
            name=EngineVerdictReason.SAME_TEST,
            target=drill.targets[0],
            verdict=self.verdict,
            reason=f"the test did not pass with {deciding.fault} {', '.join(deciding.targets)}: "
            + self.reason,
        )

    def _describe_drills(self) -> MultiDrillResult:
        drills = (
            DrillOfTest(
                drill=drill.log.directory.name,
                fault=drill.fault,
                targets=drill.targets,
                verdict=drill.verdict if drill.log.is_judged else None,
                recovery_s=self.recovery_s(drill.log.directory),
            )
            for drill in self.drills
        )
        decided_in = self.deciding_drill.log.directory.name
        return MultiDrillResult(verdict=self.verdict, decided_in=decided_in, drills=tuple(drills))
