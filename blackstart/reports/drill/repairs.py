"""The overview's list of findings: what failed, why, and when it was repaired and retested."""

from collections.abc import Collection, Iterator
from datetime import datetime
from functools import partial
from typing import NamedTuple
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.finding import CAME_BACK
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.drill_pages import page_url
from blackstart.reports.drill.sites import ReportedSite
from blackstart.reports.findings.tracked_finding import (
    OWNER,
    UNDECLARED,
    VERIFY,
    FindingState,
    TrackedFinding,
)
from blackstart.reports.reasons import without_log_metadata
from blackstart.reports.titles import drill_title
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.web import bullet_list, collapsed, format_minute
lazy from blackstart.model.repairs.display import fix_fields
lazy from blackstart.reports.findings.table import describe_closing

MAX_UNFOLDED = 5
STYLE = """
.finding { background: var(--paper); border: 1px solid var(--line); border-radius: .75rem;
  padding: .625rem 1rem; margin: .5rem 0 }
.finding h3 { margin: 0 0 .25rem }
.finding dl { display: grid; grid-template-columns: 4.75rem minmax(0, 1fr); gap: .125rem .5rem;
  margin: 0; font-size: .9375rem }
.finding dt { color: var(--faint) } .finding dd { margin: 0 }
@media (max-width: 40rem) { .finding dl { display: block } }
"""


class _RepairEvent(NamedTuple):
    label: str
    text: str
    drill: str = ""


def add_findings(body: Element, site: ReportedSite, now: datetime, *, with_site: bool) -> None:
    """Add the failures of real drills and reboots, and whatever else blocks; open ones first."""
    every = (*site.book.past, *site.book.findings) if site.book else ()
    findings = [
        finding
        for finding in every
        if not finding.is_of_twins
        and (finding.source != VERIFY or finding.claim == CAME_BACK or finding.blocks)
    ]
    if not findings:
        return
    findings.sort(key=lambda own: (own.blocks, own.closed is None, own.since), reverse=True)
    closed = sum(finding.closed is not None for finding in findings)
    title = f"Failures and repairs on {site.name}" if with_site else "Failures and repairs"
    SubElement(body, "h2").text = f"{title}: {len(findings) - closed} open, {closed} closed"
    drills = {attempt.drill for line in site.lines for attempt in line.attempts}
    for number, finding in enumerate(findings):
        if number == MAX_UNFOLDED:
            body = collapsed(body, f"{len(findings) - number} more")
        _add_finding(body, finding, site, drills, now)


def add_warnings(body: Element, site: ReportedSite) -> None:
    """Add the open warnings of ``verify``, which the site's headline counts."""
    warnings = [
        f"{finding.target}: {finding.problem}"
        for finding in (site.book.open_findings if site.book else ())
        if finding.source == VERIFY and not finding.blocks
    ]
    if warnings:
        bullet_list(collapsed(body, f"Warnings of verify ({len(warnings)})"), warnings)


def _add_finding(
    body: Element,
    finding: TrackedFinding,
    site: ReportedSite,
    drills: Collection[str],
    now: datetime,
) -> None:
    events = [*_failure_events(finding), *_repair_events(finding)]
    if finding.closed is None:
        events += _next_steps(finding, site, now)
    colour = Verdict.FAIL if finding.blocks else Verdict.UNPROVEN
    card = SubElement(body, "section", {"class": "finding"})
    heading = SubElement(card, "h3")
    heading.text = " on ".join(dict.fromkeys((finding.subject, finding.target))) + ": "
    state = SubElement(heading, "span", {"class": Verdict.PASS if finding.closed else colour})
    state.text = finding.state.label
    rows = SubElement(card, "dl")
    for event in events:
        SubElement(rows, "dt").text = event.label
        cell = SubElement(rows, "dd")
        if event.drill in drills:
            cell = SubElement(cell, "a", href=page_url(event.drill))
        cell.text = event.text


def _failure_events(finding: TrackedFinding) -> Iterator[_RepairEvent]:
    where = "found by verify"
    if finding.source != VERIFY:
        where = f'at the end of the drill "{drill_title(finding.source, ())}"'
    if len(finding.failed_in) > 1:
        where += f", and in {len(finding.failed_in) - 1} more since"
    yield _RepairEvent("Failed", f"{format_minute(finding.since)}, {where}", finding.found_by)
    yield _RepairEvent("Why", without_log_metadata(finding.problem))


def _repair_events(finding: TrackedFinding) -> Iterator[_RepairEvent]:
    is_retested = finding.closed_by not in ("", OWNER, UNDECLARED)
    if finding.repaired is not None:
        when = format_minute(finding.repaired)
        if finding.repaired_by == OWNER:
            yield _RepairEvent("Repaired", f"by {when}, when the owner marked it as repaired")
        else:
            yield _RepairEvent(
                "Repaired", f"by {when}, when it worked again and its cause was gone"
            )
    elif is_retested:
        yield _RepairEvent(
            "Repaired", "between the failure and the retest; the time was not recorded"
        )
    if finding.closed is not None:
        when = format_minute(finding.closed)
        if is_retested:
            yield _RepairEvent("Retested", f"{when}: it passed", finding.closed_by)
        else:
            yield _RepairEvent("Closed", f"{when}, by {finding.closed_by}, without a retest")


def _next_steps(
    finding: TrackedFinding, site: ReportedSite, now: datetime
) -> Iterator[_RepairEvent]:
    if finding.state is FindingState.REPAIRED:
        drill = "scenario" if finding.needs_its_scenario else "fault and target"
        yield _RepairEvent("Retested", f"not yet; the next drill of this {drill} does that")
    elif fix := finding.present_fix:
        for label, text in fix_fields(fix, detailed=True):
            yield _RepairEvent(label.capitalize(), text)
    if (status := site.status) is not None:
        command = partial(blackstart_command, inventory=status.inventory_file, drills=status.drills)
        if finding.state is FindingState.RUNNING:
            yield _RepairEvent("Then", command(f"findings repaired {finding.id}"))
        if finding.custom_test:
            close = command(f"findings close {finding.id}")
            yield _RepairEvent("To close", describe_closing(finding, close))
    facts = (
        finding.id,
        f"last read {format_minute(finding.checked or finding.seen)}",
        finding.acceptance_reason(site.inventory, now.date()) if site.inventory else "",
        f"owner {finding.owner}" if finding.owner else "",
        f"due {finding.due}" if finding.due else "",
    )
    yield _RepairEvent("Finding", " · ".join(filter(None, facts)))
