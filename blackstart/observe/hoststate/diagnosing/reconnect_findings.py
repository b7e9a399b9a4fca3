"""Report the services that have not reconnected to a database or broker, for ``verify``."""

from collections.abc import Iterator

from blackstart.model.results.finding import RECONNECTS, Finding, FindingImpact, Severity
from blackstart.model.results.host_comparison import NOT_RECONNECTED
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.comparing.tolerances import path_of
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, services_of


def reconnect_findings(result: RecoveryAssessment) -> Iterator[Finding]:
    """Yield a warning for each such connection."""
    for problem in result.warnings:
        if problem.after == NOT_RECONNECTED:
            yield Finding(
                check=RECONNECTS,
                target=result.host,
                verdict=Verdict.FAIL,
                severity=Severity.WARNING,
                breaks=FindingImpact.BOOT,
                claim="Every service has reconnected to its databases and brokers.",
                problem=problem.text,
                fix=problem.fix,
                evidence=(f"path for `tolerate:`: '{path_of(result.host, problem)}'",),
                items=(problem.subject,),
                services=services_of([problem], result.before),
            )
