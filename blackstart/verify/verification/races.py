"""Report the result of ``--races``, and decide which recorded races it closes."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial

from blackstart.model.hosts.races import CHANGE_RACES, RACES, RaceTestResult
from blackstart.model.outages.operation import COLD_START
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.model import HostState
from blackstart.reports.findings.tracked_finding import (
    CheckResultInRun,
    TrackedFinding,
    run_of_verify,
)

CLAIM = "Each service recovers if something that it uses, and does not wait for, starts late."


def race_findings(test: RaceTestResult, state: HostState | None = None) -> Iterator[Finding]:
    """Yield a test's findings as they are stored: the host's races block only a cold start."""
    finding = partial(
        Finding,
        check=CHANGE_RACES if test.is_of_change else RACES,
        origin=FindingOrigin.MODIFIED_TWIN if test.is_of_change else FindingOrigin.TWIN,
        target=test.host,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim=CLAIM,
        evidence=test.evidence,
    )
    for entry in test.confirmed:
        yield finding(
            verdict=Verdict.FAIL,
            problem="; ".join(filter(None, (entry.race.describe(), entry.outcome))),
            fix=entry.fix,
            evidence=(*entry.evidence, *test.evidence),
            harms=() if test.is_of_change else (COLD_START,),
            items=(entry.race.item,),
            services=(_service_name(entry.race.consumer, state),),
        )
    for reason in test.unproven:
        yield finding(verdict=Verdict.UNPROVEN, problem=reason)
    if not (test.confirmed or test.unproven):
        yield finding(verdict=Verdict.PASS)


def _service_name(owner: str, state: HostState | None) -> str:
    key = owner.removeprefix("container ")
    container = (state.engines.value or {}).get(key) if state else None
    return container.name if container else key


def with_blocking_races(
    findings: Iterable[Finding], tests: Iterable[RaceTestResult]
) -> list[Finding]:
    """Make the races that this run has confirmed block its operation, whichever that is."""
    confirmed = {
        (RACES, test.host, entry.race.item)
        for test in tests
        if not test.is_of_change
        for entry in test.confirmed
    }
    return [
        finding.model_copy(update={"harms": ()})
        if (*finding.key, *finding.items) in confirmed
        else finding
        for finding in findings
    ]


def as_stored(finding: Finding) -> Finding:
    """Undo ``with_blocking_races`` for the readers of a run's result."""
    is_race = finding.check == RACES and finding.verdict is Verdict.FAIL
    return finding.model_copy(update={"harms": (COLD_START,)}) if is_race else finding


def result_for_record(
    test: RaceTestResult, failed: Sequence[Finding], earlier: TrackedFinding | None, at: datetime
) -> CheckResultInRun:
    """Combine a test's failures with the host's open races that it has not shown to be fixed."""
    known = earlier.details.races if earlier else ()
    confirmed = {entry.race.item: entry.race for entry in test.confirmed}
    untested = {
        race.item: race
        for race in known
        if race.item not in confirmed and not test.clears(race.consumer, race.provider)
    }
    if not failed and (confirmed or len(untested) == len(known)):
        return CheckResultInRun(Verdict.UNPROVEN)
    kept = [old for old in earlier.results if untested.keys() & old.items] if earlier else []
    if not (failed or kept):
        return CheckResultInRun(Verdict.PASS)
    result = run_of_verify([*failed, *kept], at).said[RACES, test.host]
    races = (*confirmed.values(), *untested.values())
    return replace(result, details=result.details.model_copy(update={"races": races}))
