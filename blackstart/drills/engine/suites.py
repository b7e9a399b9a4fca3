"""Run testinfra suites as a drill's steady state and as its test of recovery."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from blackstart.drills.engine.clock import InterruptibleClock
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.reminder import MessageThrottle
from blackstart.drills.faults.base import Fault
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.model.faults.table import kind_of
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.durations import format_duration
from blackstart.observe.suites.judge import NAME, judge_recovery, steady_state_problems
from blackstart.observe.suites.model import (
    PytestSuite,
    PytestSuiteHosts,
    PytestSuiteResult,
    SuiteTestOutcome,
)
from blackstart.observe.suites.run import run_suite

RETRY_S = 3.0
LONGEST_RETRY_S = 15.0


@dataclass
class DrillTestSuiteRunner:
    """The suites of one drill. Tests that name no host run on the targets of ``faults``."""

    site: SiteDrivers
    log: DrillLogWriter
    clock: InterruptibleClock
    suites: Sequence[PytestSuite]
    faults: Sequence[Fault]
    judgements: tuple[Judgement, ...] = ()
    _before: dict[PytestSuite, PytestSuiteResult] = field(default_factory=dict)

    def require_steady_state(self) -> None:
        """Run each suite once. Raises ``Refusal`` unless all of them pass."""
        for suite in self.suites:
            if self.site.simulated:
                text = f"the testinfra suite {suite.name} does not run on a simulated site"
                self.log.note(ProgressMessage(text, ProgressMessageKind.NOTICE))
                continue
            with self.log.phase(NAME, suite.name):
                self.log.note(
                    ProgressMessage(
                        f"running the testinfra suite {suite.name}", ProgressMessageKind.WAITING
                    )
                )
                run = self._before[suite] = self._run(suite)
                self._report(run, "before")
                if problems := steady_state_problems(run):
                    raise Refusal([f"steady-state: {it}" for it in problems])

    def wait_until_passing(self, deadline: float) -> None:
        """Repeat each suite until it passes or the deadline is over, and set ``judgements``.

        Each suite runs at least once, and only its last run counts. Raises ``DrillAborted``.
        """
        for suite, before in self._before.items():
            after = self._run_until_passing(suite, before, deadline)
            self._report(after, "after")
            self.judgements += judge_recovery(before, after, suite.selected_by)

    def _run_until_passing(
        self, suite: PytestSuite, before: PytestSuiteResult, deadline: float
    ) -> PytestSuiteResult:
        remind, pause_s = MessageThrottle(self.clock, self.log.note), RETRY_S
        while True:
            run = self._run(suite)
            pending = [it for it in judge_recovery(before, run) if it.verdict is not Verdict.PASS]
            left_s = deadline - self.clock.monotonic()
            if not pending or left_s <= 0:
                return run
            text = f"waiting for {pending[0].target} to pass (at most {format_duration(left_s)})"
            (self.log.note if pause_s == RETRY_S else remind)(
                ProgressMessage(text, ProgressMessageKind.WAITING)
            )
            self.clock.sleep(min(pause_s, left_s))
            pause_s = min(pause_s * 1.5, LONGEST_RETRY_S)

    def _run(self, suite: PytestSuite) -> PytestSuiteResult:
        inventory = self.site.inventory
        is_whole_site = any(kind_of(it.name).takes_all_down for it in self.faults)
        targets = inventory.nodes if is_whole_site else [it.target for it in self.faults]
        hosts = PytestSuiteHosts.from_inventory(inventory, targets)
        return run_suite(self.site.runner, suite, hosts, poll=self.clock.raise_if_aborted)

    def _report(self, run: PytestSuiteResult, when: str) -> None:
        """Journal a run, and display each test's result and their totals."""
        results = [[it.test, it.outcome.value, it.message] for it in run.results]
        self.log.write("suite.ran", suite=run.suite, when=when, results=results, error=run.error)
        for it in run.results:
            text = f"{it.test} {when} the fault: {it.outcome}"
            self.log.note(ProgressMessage(text, outcome=it.outcome, message=it.message))
        totals = ", ".join(f"{run.count(it)} {it}" for it in SuiteTestOutcome if run.count(it))
        text = f"testinfra suite {run.suite} {when} the fault: {totals or 'no results'}"
        self.log.note(ProgressMessage(text, ProgressMessageKind.NOTICE))
