"""Each host's services for the status page, with the strongest proof that each comes back."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta

from blackstart.model.results.finding import CAME_BACK, SERVICE_ANSWERS, Finding, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.reports.history.hosts import WORST_FIRST, VerificationMethod
from blackstart.reports.history.status import StoredSiteStatus

PROOFS = {
    VerificationMethod.DRILL: "came back in a drill",
    VerificationMethod.REBOOT: "came back from a reboot",
    VerificationMethod.TWIN: "ran in a twin",
}
_ROUNDING = timedelta(seconds=1)
"""The time of a twin's run is stored in whole seconds."""


@dataclass(frozen=True, slots=True)
class ServiceStatusRow:
    """A service with its proof or problem, and when that was established."""

    name: str
    verdict: Verdict
    text: str
    at: datetime | None


def service_rows(site: StoredSiteStatus, host: str) -> list[ServiceStatusRow]:
    """Return a host's services, the worst first."""
    wrong = [
        it
        for it in site.findings
        if it.target == host and it.verdict is not Verdict.PASS and it.severity is Severity.CRITICAL
    ]
    at = site.book.verified
    rows = {
        name: _running_row(site, host, name, since, wrong)
        for name, since in site.services.get(host, {}).items()
    }
    vanished = {
        it.key[1:] for it in site.book.open_findings if it.details.vanished and it.details.running
    }
    for it in site.blockers:
        if it.target == host and (it.check == CAME_BACK or it.key in vanished):
            # A port or an answer needs no row of its own beside that of its service.
            has_row = any(name in it.affected for name in site.services.get(host, {}))
            rows |= {
                name: ServiceStatusRow(name, Verdict.FAIL, "missing or broken now", at)
                for name in it.items
                if name in rows or name.endswith(".service") or not has_row
            }
    return sorted(
        [*_declared_rows(site, host), *rows.values()], key=lambda it: WORST_FIRST.index(it.verdict)
    )


def _running_row(
    site: StoredSiteStatus, host: str, name: str, since: datetime, wrong: list[Finding]
) -> ServiceStatusRow:
    """Return a service's problem, or the strongest test that it was already running for."""
    at, own = site.book.verified, [it for it in wrong if name in it.affected]
    if blockers := [it for it in own if it in site.blockers]:
        is_now = any(it.check == CAME_BACK for it in blockers)
        return ServiceStatusRow(
            name, Verdict.FAIL, "broken now" if is_now else "may not come back", at
        )
    if any(it.verdict is Verdict.FAIL for it in own):
        return ServiceStatusRow(name, Verdict.UNPROVEN, "has an accepted finding", at)
    if own or any(it.because and it.because.name == host for it in wrong):
        return ServiceStatusRow(name, Verdict.UNPROVEN, "could not be checked", at)
    results = next((it.results for it in site.hosts if it.name == host), {})
    passed = {method: it.at for method, it in results.items() if it.verdict is Verdict.PASS}
    passed.pop(VerificationMethod.REBOOT, None)
    clean = (it for it in site.book.boots if (it.host, it.verdict) == (host, Verdict.PASS))
    if boots := [it.at for it in clean if name not in it.started_later]:
        passed[VerificationMethod.REBOOT] = max(boots)
    for method, text in PROOFS.items():
        if method in passed and since <= passed[method] + _ROUNDING * (
            method is VerificationMethod.TWIN
        ):
            return ServiceStatusRow(name, Verdict.PASS, text, passed[method])
    return ServiceStatusRow(name, Verdict.PASS, "running; checks only", at)


def _declared_rows(site: StoredSiteStatus, host: str) -> Iterator[ServiceStatusRow]:
    texts = dict(zip(WORST_FIRST, ("down", "could not be asked", "answers"), strict=True))
    for it in site.findings:
        if it.check == SERVICE_ANSWERS and host in it.touches and not it.not_applicable:
            yield ServiceStatusRow(
                f"{it.target} (declared)", it.verdict, texts[it.verdict], site.book.verified
            )
