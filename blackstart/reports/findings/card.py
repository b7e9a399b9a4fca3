"""Show a finding on a page: its state, its cause, what to do next, and what became of it."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.repairs.display import UNDO, Step, fix_steps
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings.commands import next_commands
from blackstart.reports.findings.strengths import describe_settings
from blackstart.reports.findings.tracked_finding import ON_TWINS, OWNER, VERIFY, TrackedFinding
from blackstart.reports.reasons import without_log_metadata
from blackstart.reports.titles import drill_title
from blackstart.runtime.directories import DRILLS
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.web import add_steps, collapsed, format_minute, paragraph

STYLE = """
.finding { background: var(--paper); border: 1px solid var(--line); border-radius: .75rem;
  padding: .625rem 1rem; margin: .5rem 0 }
.finding h3 { margin: 0 0 .25rem } .finding p { margin: .25rem 0; font-size: .9375rem }
.finding p.faint { font-size: .8125rem }
.tag { font-size: .6875rem; font-weight: 700; letter-spacing: .03em; white-space: nowrap;
  border: 1px solid; border-radius: 1em; padding: .1em .55em; vertical-align: .1em }
"""


@dataclass(frozen=True, slots=True)
class FindingCards:
    """Adds the findings of one site to a page.

    Attributes:
        inventory: Without it, a card has no blackstart commands.
        inventory_file: The inventory for those commands, if it is not that of this run.
        drills: The directory of drills for those commands, likewise.
        drill_url: Returns the address of a drill's page, or ``""`` if the page cannot link to it.
    """

    today: date
    inventory: Inventory | None
    inventory_file: str | None
    drills: Path | None
    drill_url: Callable[[str], str]

    def add(self, parent: Element, finding: TrackedFinding, default_fix: str = "") -> None:
        """Add a finding's card."""
        accepted = finding.acceptance_reason(self.inventory, self.today) if self.inventory else ""
        card = SubElement(parent, "section", {"class": "finding"})
        if finding.closed is None:
            card.set("id", f"finding-{finding.id}")
        self._add_heading(SubElement(card, "h3"), finding, is_accepted=bool(accepted))
        add_steps(card, [Step("Why", without_log_metadata(finding.problem))])
        if finding.closed is None:
            steps = [*self._next_steps(finding, default_fix)]
            add_steps(card, (step for step in steps if step.label != UNDO))
            if undo := [step._replace(label="") for step in steps if step.label == UNDO]:
                add_steps(collapsed(card, "How to undo the fix"), undo)
        for text, drill in list_events(finding):
            line = SubElement(card, "p", {"class": "faint"})
            url = self.drill_url(drill) if drill and finding.source != VERIFY else ""
            (SubElement(line, "a", href=url) if url else line).text = text
        facts = (
            f"id {finding.id}",
            finding.claim if finding.source == VERIFY else "",
            f"last read {format_minute(finding.checked or finding.seen)}",
            accepted,
            finding.owner and f"owner {finding.owner}",
            f"due {finding.due}" if finding.due else "",
            self._describe_evidence(finding),
        )
        if finding.closed is None:
            paragraph(card, " · ".join(filter(None, facts)), "faint")

    def _describe_evidence(self, finding: TrackedFinding) -> str:
        """Name the directory of a finding's drill, unless the card links to that drill's page."""
        if finding.source == VERIFY or not self.drills or self.drill_url(finding.found_by):
            return ""
        return f"evidence in {drill_directory(self.drills, finding.found_by)}"

    def _add_heading(self, heading: Element, finding: TrackedFinding, *, is_accepted: bool) -> None:
        heading.text = " on ".join(dict.fromkeys((finding.subject, finding.target))) + ": "
        colour = Verdict.FAIL if finding.blocks and not is_accepted else Verdict.UNPROVEN
        label = SubElement(
            heading, "span", {"class": Verdict.PASS if finding.is_retested else colour}
        )
        label.text = finding.state.label
        tags = {
            finding.severity.upper(): colour if finding.closed is None else None,
            "TWIN": finding.is_of_twins and Verdict.UNPROVEN,
            "OVERDUE": self.inventory
            and finding.is_overdue(self.inventory, self.today)
            and Verdict.FAIL,
        }
        for word, kind in tags.items():
            if kind:
                heading[-1].tail = " "
                SubElement(heading, "span", {"class": f"tag {kind}"}).text = word

    def _next_steps(self, finding: TrackedFinding, default_fix: str) -> Iterator[Step]:
        if finding.present_state:
            yield Step("Now", finding.present_state)
        yield from fix_steps(finding.present_fix or default_fix)
        if self.inventory is None:
            return
        file = self.inventory_file
        is_implied = file and self.drills == Path(file).absolute().parent / DRILLS
        drills = None if is_implied else self.drills
        for label, arguments in next_commands(finding, self.inventory):
            yield Step(label, command=blackstart_command(arguments, inventory=file, drills=drills))


def list_events(finding: TrackedFinding) -> Iterator[tuple[str, str]]:
    """Yield a finding's failure, repair and retest, each with its drill if it has one."""
    where = "found by verify"
    if finding.source != VERIFY:
        title = drill_title(finding.source.removesuffix(ON_TWINS), ())
        where = f'in the drill "{title}"{ON_TWINS * finding.is_of_twins}'
    if settings := describe_settings(finding):
        where += f", with {settings}"
    if len(finding.failed_in) > 1:
        where += f", and in {len(finding.failed_in) - 1} more since"
    yield f"Failed {format_minute(finding.since)}, {where}", finding.found_by
    if finding.repaired is not None:
        how = "it worked again and its cause was gone"
        how = "the owner marked it as repaired" if finding.repaired_by == OWNER else how
        yield f"Repaired by {format_minute(finding.repaired)}, when {how}", ""
    if finding.closed is not None and finding.is_retested:
        yield f"Retested {format_minute(finding.closed)}: it passed", finding.closed_by
    elif finding.closed is not None:
        when = format_minute(finding.closed)
        yield f"Closed {when}, by {finding.closed_by}, without a retest", ""
