"""Run testinfra suites as a drill's steady state and as its test of recovery."""

from dataclasses import dataclass, field

from blackstart.drills.engine.measurements.base import Measurement, Recovery
from blackstart.drills.faults.reminder import MessageThrottle
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import SuiteRan
from blackstart.drills.safety.options import ProgressMessage
from blackstart.errors import Refusal
from blackstart.model.faults.table import kind_of
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.durations import format_duration
from blackstart.observe.suites.model import (
    PytestSuite,
    PytestSuiteHosts,
    PytestSuiteResult,
    SuiteTestOutcome,
)
lazy from blackstart.observe.suites.judge import NAME, judge_recovery, steady_state_problems
lazy from blackstart.observe.suites.run import run_suite

RETRY_S = 3.0
LONGEST_RETRY_S = 15.0


@dataclass
class DrillTestSuiteRunner(Measurement):
    """The suites of one drill. Tests that name no host run on the targets of its faults."""

    baselines: dict[PytestSuite, PytestSuiteResult] = field(default_factory=dict)
    _judgements: list[Judgement] = field(default_factory=list)

    def on_approved(self) -> None:
        """Say that a plan runs no suite."""
        for suite in self.drill.suites if self.drill.options.plan_only else ():
            text = f"the testinfra suite {suite.name} must pass before and after the fault"
            self.log.notice(f"{text}; a plan does not run it")

    def after_baselines(self) -> None:
        """Run each suite once. Raises ``Refusal`` unless all of them pass."""
        for suite in self.drill.suites:
            if self.site.simulated:
                text = f"the testinfra suite {suite.name} does not run on a simulated site"
                self.log.notice(text)
                continue
            with self.log.phase(NAME, suite.name):
                self.log.waiting(f"running the testinfra suite {suite.name}")
                run = self.baselines[suite] = self._run(suite)
                self._report(run, "before")
                if problems := steady_state_problems(run):
                    raise Refusal([f"steady-state: {problem}" for problem in problems])

    def wait(self, recovery: Recovery) -> None:
        """Repeat each suite until it passes or the drill's budget has ended.

        Each suite runs at least once, and only its last run counts. Raises ``DrillAborted``.
        """
        for suite, before in self.baselines.items():
            after = self._run_until_passing(suite, before, recovery.deadline)
            self._report(after, "after")
            self._judgements += judge_recovery(before, after, suite.selected_by)

    def judge(self, evidence: DrillEvidence) -> list[Judgement]:
        """Return the results of each suite's last run."""
        return self._judgements

    def _run_until_passing(
        self, suite: PytestSuite, before: PytestSuiteResult, deadline: float
    ) -> PytestSuiteResult:
        remind = MessageThrottle(self.drill.clock, self.log.waiting)
        pause_s = RETRY_S
        while True:
            run = self._run(suite)
            pending = [
                test for test in judge_recovery(before, run) if test.verdict is not Verdict.PASS
            ]
            left_s = deadline - self.drill.clock.monotonic()
            if not pending or left_s <= 0:
                return run
            text = f"waiting for {pending[0].target} to pass (at most {format_duration(left_s)})"
            (self.log.waiting if pause_s == RETRY_S else remind)(text)
            self.drill.clock.sleep(min(pause_s, left_s))
            pause_s = min(pause_s * 1.5, LONGEST_RETRY_S)

    def _run(self, suite: PytestSuite) -> PytestSuiteResult:
        inventory = self.site.inventory
        is_whole_site = any(kind_of(plan.fault).takes_all_down for plan in self.drill.plans)
        targets = (
            inventory.nodes if is_whole_site else [fault.target for fault in self.drill.faults]
        )
        hosts = PytestSuiteHosts.from_inventory(inventory, targets)
        return run_suite(self.site.runner, suite, hosts, poll=self.drill.clock.raise_if_aborted)

    def _report(self, run: PytestSuiteResult, when: str) -> None:
        """Journal a run, and display each test's result and their totals."""
        results = [(result.test, result.outcome, result.message) for result in run.results]
        SuiteRan(suite=run.suite, when=when, results=results, error=run.error).write_to(self.log)
        for result in run.results:
            text = f"{result.test} {when} the fault: {result.outcome}"
            self.log.note(ProgressMessage(text, outcome=result.outcome, message=result.message))
        totals = ", ".join(
            f"{run.count(outcome)} {outcome}" for outcome in SuiteTestOutcome if run.count(outcome)
        )
        text = f"testinfra suite {run.suite} {when} the fault: {totals or 'no results'}"
        self.log.notice(text)
