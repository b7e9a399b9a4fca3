"""Each host's services for the status page, with the strongest proof that each comes back."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from blackstart.model.results.finding import (
    LOSS_CHECKS,
    SERVICE_ANSWERS,
    Finding,
    FindingOrigin,
    Severity,
)
from blackstart.model.results.host_comparison import MAY_BE_BROKEN
from blackstart.model.results.verdict import Verdict
from blackstart.reports.history.hosts import WORST_FIRST, VerificationMethod
from blackstart.reports.history.proofs import max_age
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.reports.survival.model import (
    FailureState,
    ServiceDrillResult,
    ServiceOutcome,
    ServiceSurvivalRow,
    ServiceSurvivalTable,
)
from blackstart.reports.titles import fault_title

FAILURES = {
    FailureState.OPEN: (Verdict.FAIL, "failed a drill"),
    FailureState.ACCEPTED: (Verdict.UNPROVEN, "has an accepted finding"),
    FailureState.REPAIRED: (Verdict.UNPROVEN, "repaired, awaits its retest"),
}
_DECIDED = {
    ServiceOutcome.RECOVERED: (Verdict.PASS, "came back in a drill"),
    ServiceOutcome.SURVIVED: (Verdict.PASS, "came back in a drill"),
    ServiceOutcome.FAILED: (Verdict.UNPROVEN, "failed a drill, and was not retested"),
}
"""What the latest reboot drill shows about a service that has no open finding."""
_ROUNDING = timedelta(seconds=1)
"""The time of a twin's run is stored in whole seconds."""


@dataclass(frozen=True, slots=True)
class ServiceStatusRow:
    """A service with its proof or problem, and when that was established."""

    name: str
    verdict: Verdict
    text: str
    at: datetime | None


def service_rows(
    site: StoredSiteStatus, host: str, survival: ServiceSurvivalTable
) -> list[ServiceStatusRow]:
    """Return a host's services, the worst first. Their results in drills come from ``survival``."""
    critical = [
        finding
        for finding in site.findings
        if finding.target == host and finding.severity is Severity.CRITICAL
        if finding.verdict is not Verdict.PASS
        if finding.origin is not FindingOrigin.DRILL or finding.services
    ]
    at = site.book.verified
    drilled = {
        row.local_name: row for row in (*survival.unlisted, *survival.rows) if row.host == host
    }
    rows = {}
    for name in site.services.get(host, {}):
        problems = _finding_row(site, host, name, critical), _drill_problem_row(drilled.get(name))
        problem = min(filter(None, problems), key=_worst_first, default=None)
        rows[name] = problem or _proof_row(site, host, name, drilled.get(name))
    for row in survival.rows:
        if row.host == host and (problem := _drill_problem_row(row)):
            rows.setdefault(problem.name, problem)
    vanished = {
        it.key[1:] for it in site.book.open_findings if it.details.vanished and it.details.running
    }
    for it in site.blockers:
        if it.target == host and (it.check in LOSS_CHECKS or it.key in vanished):
            # A port or an answer needs no row of its own beside that of its service.
            has_row = any(name in it.affected for name in site.services.get(host, {}))
            rows |= {
                name: ServiceStatusRow(name, Verdict.FAIL, "missing or broken now", at)
                for name in it.items
                if name in rows or name.endswith(".service") or not has_row
            }
    oldest = site.now - max_age(site.intervals.values())
    current = (
        replace(row, verdict=Verdict.UNPROVEN, text=f"expired: {row.text}")
        if row.verdict is Verdict.PASS and row.at and row.at < oldest
        else row
        for row in (*_declared_rows(site, host), *rows.values())
    )
    return sorted(current, key=_worst_first)


def _worst_first(row: ServiceStatusRow) -> int:
    return WORST_FIRST.index(row.verdict)


def _finding_row(
    site: StoredSiteStatus, host: str, name: str, problems: list[Finding]
) -> ServiceStatusRow | None:
    """Return the problem of a service that the host's findings name, if there is one."""
    at = site.book.verified
    findings = [finding for finding in problems if name in finding.affected]
    if blockers := [finding for finding in findings if finding in site.blockers]:
        is_now = any(finding.check in LOSS_CHECKS for finding in blockers)
        return ServiceStatusRow(
            name, Verdict.FAIL, "broken now" if is_now else "may not come back", at
        )
    if any(finding.verdict is Verdict.FAIL for finding in findings):
        return ServiceStatusRow(name, Verdict.UNPROVEN, "has an accepted finding", at)
    if findings or any(finding.because and finding.because.name == host for finding in problems):
        return ServiceStatusRow(name, Verdict.UNPROVEN, "could not be checked", at)
    return None


def _drill_problem_row(row: ServiceSurvivalRow | None) -> ServiceStatusRow | None:
    """Return a service's worst failure that is not closed, or an unproven drill of the service."""
    if row is None:
        return None
    problems = []
    for fault, results in row.results.items():
        for result in results:
            if result.finding in FAILURES:
                verdict, text = FAILURES[result.finding]
            elif result.cause == MAY_BE_BROKEN:
                verdict, text = Verdict.UNPROVEN, f"{MAY_BE_BROKEN} in a drill"
            elif result is results[0] and result.is_target and _is_unproven(result):
                verdict, text = Verdict.UNPROVEN, "unproven in a drill"
            else:
                continue
            text = f"{text} ({fault_title(fault)})"
            problems.append(ServiceStatusRow(row.local_name, verdict, text, result.started))
    return min(problems, key=_worst_first, default=None)


def _is_unproven(result: ServiceDrillResult) -> bool:
    return result.outcome is ServiceOutcome.UNPROVEN


def _proof_row(
    site: StoredSiteStatus, host: str, name: str, drilled: ServiceSurvivalRow | None
) -> ServiceStatusRow:
    """Return the strongest evidence that a running service comes back from a boot."""
    reboots = drilled.reboots if drilled else ()
    decided = (result for result in reboots if result.outcome in _DECIDED)
    if latest := max(decided, key=lambda result: result.started, default=None):
        return ServiceStatusRow(name, *_DECIDED[latest.outcome], latest.started)
    since = site.services[host][name]
    clean = (boot for boot in site.book.boots if (boot.host, boot.verdict) == (host, Verdict.PASS))
    if boots := [boot.at for boot in clean if name not in boot.started_later and since <= boot.at]:
        return ServiceStatusRow(name, Verdict.PASS, "came back from a reboot", max(boots))
    results = next((node.results for node in site.hosts if node.name == host), {})
    twin = results.get(VerificationMethod.TWIN)
    if twin and twin.verdict is Verdict.PASS and since <= twin.at + _ROUNDING:
        return ServiceStatusRow(name, Verdict.PASS, "ran in a twin", twin.at)
    if unproven := next(filter(_is_unproven, reboots), None):
        return ServiceStatusRow(name, Verdict.UNPROVEN, unproven.cause, unproven.started)
    is_checked = host in site.verified.checks or (
        host not in site.inventory.nodes and site.verified.runs
    )
    if not is_checked:
        return ServiceStatusRow(name, Verdict.UNPROVEN, "running; not verified yet", None)
    return ServiceStatusRow(name, Verdict.PASS, "running; checks only", site.book.verified)


def _declared_rows(site: StoredSiteStatus, host: str) -> Iterator[ServiceStatusRow]:
    texts = dict(zip(WORST_FIRST, ("down", "could not be asked", "answers"), strict=True))
    for it in site.findings:
        if it.check == SERVICE_ANSWERS and host in it.touches and not it.not_applicable:
            yield ServiceStatusRow(
                f"{it.target} (declared)", it.verdict, texts[it.verdict], site.book.verified
            )
