"""The overview's list of findings: what failed, why, and when it was repaired and retested."""

from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.finding import CAME_BACK
from blackstart.reports.drill.sites import ReportedSite
from blackstart.reports.findings.card import FindingCards
from blackstart.reports.findings.tracked_finding import VERIFY
from blackstart.ui.web import bullet_list, collapsed, paragraph

MAX_UNFOLDED = 5
MAX_CLOSED = 50
"""How many closed findings the overview shows; each drill's page has its own."""


def add_findings(
    body: Element, site: ReportedSite, cards: FindingCards, *, with_site: bool
) -> None:
    """Add the failures of real drills and reboots, and whatever else blocks; open ones first."""
    every = (*site.book.past, *site.book.findings) if site.book else ()
    findings = [
        finding
        for finding in every
        if not finding.is_of_twins
        and (
            finding.source != VERIFY or finding.claim == CAME_BACK or finding.blocks or finding.due
        )
    ]
    if not findings:
        return
    findings.sort(key=lambda own: (own.blocks, own.closed is None, own.since), reverse=True)
    closed = sum(finding.closed is not None for finding in findings)
    title = f"Failures and repairs on {site.name}" if with_site else "Failures and repairs"
    SubElement(body, "h2").text = f"{title}: {len(findings) - closed} open, {closed} closed"
    omitted = max(closed - MAX_CLOSED, 0)
    for number, finding in enumerate(findings[: len(findings) - omitted]):
        if number == MAX_UNFOLDED:
            body = collapsed(body, f"{len(findings) - number} more")
        cards.add(body, finding)
    if omitted:
        paragraph(body, f"{omitted} earlier ones are on the pages of their drills.", "faint")


def add_warnings(body: Element, site: ReportedSite) -> None:
    """Add the open warnings of ``verify``, which the site's headline counts."""
    warnings = [
        f"{finding.target}: {finding.problem}"
        for finding in (site.book.open_findings if site.book else ())
        if finding.source == VERIFY and not (finding.blocks or finding.due)
    ]
    if warnings:
        bullet_list(collapsed(body, f"Warnings of verify ({len(warnings)})"), warnings)
