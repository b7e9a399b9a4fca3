"""The present status of a site, from its record. Every view of the site starts here."""

from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path

from blackstart.errors import BlackstartError
from blackstart.model.results.finding import (
    OPEN_FAULT,
    Finding,
    FindingOrigin,
    GoNoGoDecision,
    decide,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import FindingStore, load_current_findings
from blackstart.reports.history.verifications import read_result
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.verify.verification import open_failures
lazy from blackstart.model.outages.operation import PlannedOperation

ONLY_OWN, OF_CHANGE = "own", "change"
"""The subdirectories for results of ``--only-own`` and of a change, which are not the site's."""


@dataclass(frozen=True, slots=True)
class SiteStatus:
    """What is known about a site now, without contacting it.

    Attributes:
        last: The latest run of ``verify``.
        findings: Its results, updated with later drills, closed findings and open faults.
        errors: The stored files that cannot be read; each is also an unproven finding.
        today: The day on which acceptances must be valid, if it is not the present one.
    """

    inventory: Inventory
    book: FindingStore
    last: VerifyResult | None
    findings: tuple[Finding, ...]
    errors: tuple[str, ...]
    now: datetime
    today: date | None = None

    def decide(self, act: PlannedOperation | None = None) -> GoNoGoDecision:
        """Return today's decision for an operation, or for any."""
        return decide(self.findings, act, self.inventory, self.today or self.now.date())


def result_file(site: str, *, only_own: bool = False, of_change: bool = False) -> Path:
    """Return the file that stores the latest result for a site."""
    folder = ONLY_OWN if only_own else OF_CHANGE if of_change else ""
    return site_path(VERIFIED) / folder / f"{site}.json"


def read_site_status(inventory: Inventory, drills: Path, running: str = "") -> SiteStatus:
    """Read a site's record. A damaged file is reported in the status, not raised.

    The fault of the ``running`` drill does not count as open.
    """
    site, now, file = inventory.site, datetime.now(UTC), result_file(inventory.site)
    book, last, errors = FindingStore(site=site), None, []
    try:
        last = read_result(file)
    except BlackstartError as error:
        errors.append(str(error))
    try:
        book = load_current_findings(drills, site, inventory)
    except (BlackstartError, OSError) as error:
        errors.append(str(error))
    findings = _not_superseded(last, book) if last else []
    findings = open_failures.with_open_failures(findings, book.open_findings, inventory, now)
    if inventory.rack is None:
        findings += open_failures.open_fault_findings(inventory, drills, running)
    findings += (open_failures.unreadable_record_finding(site, it) for it in errors)
    return SiteStatus(inventory, book, last, tuple(findings), tuple(errors), now)


def _not_superseded(last: VerifyResult, book: FindingStore) -> list[Finding]:
    """Return a run's findings, without its preconditions and the failures that the record has."""
    began = last.began_at or last.taken_at
    closed = {it.results[0].key for it in book.findings if it.closed and it.closed >= began}
    still_open = {it.results[0].key for it in book.open_findings}

    def is_superseded(it: Finding) -> bool:
        return it.key in closed or it.check == OPEN_FAULT or bool(it.notes and it.key in still_open)

    lasting = (
        finding for finding in last.findings if finding.origin is not FindingOrigin.PRECONDITION
    )
    return [it for it in lasting if it.verdict is not Verdict.FAIL or not is_superseded(it)]
