"""Decide whether a suite shows a steady state, and whether it shows a recovery."""

from collections.abc import Iterator

from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.observe.suites.model import PytestSuiteResult, SuiteTestOutcome, SuiteTestResult

NAME = "testinfra"


def steady_state_problems(run: PytestSuiteResult) -> list[str]:
    """Return why a run cannot serve as a baseline; an empty list if it can."""
    problems = [
        f"{it.test} does not pass: {it.message}"
        for it in run.results
        if it.outcome in (SuiteTestOutcome.FAILED, SuiteTestOutcome.UNPROVEN)
    ]
    if run.error:
        return [f"{run.suite}: {run.error}", *problems]
    if not problems and not run.count(SuiteTestOutcome.PASSED):
        reason = "every test was skipped" if run.results else "no test was collected"
        return [f"{run.suite}: {reason}, so the suite proves nothing"]
    return problems


def judge_recovery(
    before: PytestSuiteResult, after: PytestSuiteResult, selected_by: tuple[str, ...] = ()
) -> tuple[Judgement, ...]:
    """Return a judgement for each test, with its ID as the target.

    A test that passed before and is now skipped or missing is unproven. One that did not pass
    before and is skipped now gets no judgement. A failure has ``selected_by`` as its evidence.
    """
    return tuple(
        Judgement(
            name=NAME,
            target=target,
            verdict=verdict,
            reason=reason,
            evidence=selected_by if verdict is Verdict.FAIL else (),
        )
        for target, verdict, reason in _compare(before, after)
    )


def _compare(
    before: PytestSuiteResult, after: PytestSuiteResult
) -> Iterator[tuple[str, Verdict, str]]:
    if after.error:
        yield after.suite, Verdict.UNPROVEN, after.error
    passed = {it.test for it in before.results if it.outcome is SuiteTestOutcome.PASSED}
    missing = {
        test: SuiteTestResult(test, SuiteTestOutcome.UNPROVEN, "it was not collected")
        for test in passed
    }
    for test, now in sorted((missing | {it.test: it for it in after.results}).items()):
        if now.outcome is SuiteTestOutcome.PASSED:
            yield test, Verdict.PASS, "passes after the fault"
        elif now.outcome is SuiteTestOutcome.FAILED:
            start = "no longer passes" if test in passed else "fails after the fault"
            yield test, Verdict.FAIL, f"{start}: {now.message}"
        elif now.outcome is SuiteTestOutcome.UNPROVEN:
            yield test, Verdict.UNPROVEN, f"has no result after the fault: {now.message}"
        elif test in passed:
            yield test, Verdict.UNPROVEN, f"passed before the fault, but is skipped: {now.message}"
