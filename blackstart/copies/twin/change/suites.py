"""Judge an owner's testinfra suites by their last run in a twin (``--testinfra``)."""

from collections.abc import Iterator

from blackstart.copies.twin.findings import TwinFindingFactory
from blackstart.copies.twin.upgrade.modifying import ModifyingTwinTrial
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Verdict
from blackstart.observe.suites.model import PytestSuiteResult, SuiteTestOutcome
from blackstart.predict.upgrades.job_log import NO_NETWORK

CHECK = "twin_tests_pass"
CLAIM = "The tests of --testinfra pass in the twin after its last boot."


def findings(
    trial: ModifyingTwinTrial, command: str, harms: tuple[str, ...] = ()
) -> Iterator[Finding]:
    """Yield a finding for each test that does not pass, or else one pass."""

    report = TwinFindingFactory(trial, {CHECK: CLAIM}, harms=harms)

    def finding(verdict: Verdict, problem: str = "", evidence: tuple[str, ...] = ()) -> Finding:
        fix = f"examine the twin: {command} --shell" if verdict is Verdict.FAIL else ""
        return report.finding(CHECK, verdict, problem=problem, evidence=evidence, fix=fix)

    if not trial.suites:
        return
    runs = trial.suite_runs
    if not runs:
        yield finding(Verdict.UNPROVEN, "the tests were not run, because the twin was not ready")
    elif problems := [it for pair in runs for it in _problems(*pair, trial.BOOT_KIND)]:
        yield from (finding(*it) for it in problems)
    else:
        totals = (f"{it.suite}: {it.count(SuiteTestOutcome.PASSED)} passed" for _, it in runs)
        yield finding(Verdict.PASS, evidence=tuple(totals))


def _problems(
    first: PytestSuiteResult, last: PytestSuiteResult, kind: str
) -> Iterator[tuple[Verdict, str]]:
    """Compare a suite's runs before and after the modification; without one they are the same."""
    passed = {it.test for it in first.results if it.outcome is SuiteTestOutcome.PASSED}
    failed = {it.test for it in first.results if it.outcome is SuiteTestOutcome.FAILED}
    if last.error:
        yield Verdict.UNPROVEN, f"{last.suite}: {last.error}"
    elif all(it.outcome is SuiteTestOutcome.SKIPPED for it in last.results):
        yield Verdict.UNPROVEN, f"{last.suite} has no test that was run"
    for it in last.results:
        if it.outcome is SuiteTestOutcome.FAILED:
            when = "in the twin" if first is last else f"after the {kind}"
            when += ", as it did before" * (first is not last and it.test in failed)
            text = f"{it.test} fails {when}: {it.message}"
            if NO_NETWORK.search(it.message):
                yield Verdict.UNPROVEN, f"{text}; unproven, because the twin has no network"
            else:
                yield Verdict.FAIL, text
        elif it.outcome is SuiteTestOutcome.UNPROVEN:
            yield Verdict.UNPROVEN, f"{it.test} has no result: {it.message}"
        elif it.outcome is SuiteTestOutcome.SKIPPED and it.test in passed:
            yield Verdict.UNPROVEN, f"{it.test} passed before the {kind}, and is now skipped"
