"""Keep a page for every stored drill beside the overview, and rewrite only those that changed."""

import json
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from hashlib import sha256
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement

from blackstart.drills.safety.drill_cache import READ_ERRORS, code_stamp, drill_stamp
from blackstart.model.repairs.display import fix_steps
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.contents import ReportContents
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import key_points_of
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.evidence.page import TO_DO, build_page
from blackstart.reports.findings import card
from blackstart.reports.findings.tracked_finding import TrackedFinding
from blackstart.reports.history.links import DRILLS, INDEX, drill_file
from blackstart.reports.reasons import shorten_reason
from blackstart.ui.web import (
    TableLinkCell,
    add_steps,
    headline,
    navigation,
    new_page,
    paragraph,
    serialise_page,
    table,
)

ALL_DRILLS = "all-drills"
"""The name of the page that lists the others."""
_STAMPS = ".sources.json"
"""The file that records from which state of its drill each page was made."""
_LINKS = (
    TableLinkCell("Overview", f"../{INDEX}"),
    TableLinkCell("All drills", drill_file(ALL_DRILLS)),
)
type _Findings = tuple[card.FindingCards, Sequence[TrackedFinding]]


def update_drill_pages(contents: ReportContents, out: Path) -> None:
    """Write the pages that are missing or out of date, and remove those of deleted drills."""
    folder = out / DRILLS
    folder.mkdir(exist_ok=True)
    written: dict[str, str] = {}
    with suppress(OSError, ValueError, TypeError):
        written = dict(json.loads((folder / _STAMPS).read_bytes()))
    existing, stamps = {file.name for file in folder.glob("*.html")}, {}
    version = code_stamp(build_page), code_stamp(_render)
    for drill, source, render in _list_pages(contents):
        name = f"{drill}.html"
        stamps[name] = sha256(repr((version, source)).encode()).hexdigest()[:16]
        if name not in existing or written.get(name) != stamps[name]:
            root = render()
            root[1].insert(0, navigation(_LINKS))
            (folder / name).write_text(serialise_page(root))
    for name in (existing & written.keys()) - stamps.keys():
        (folder / name).unlink(missing_ok=True)
    (folder / _STAMPS).write_text(json.dumps(stamps))


def _list_pages(contents: ReportContents) -> Iterator[tuple[str, object, Callable[[], Element]]]:
    """Yield each page's name, a value that changes with its content, and its renderer."""
    today, drills = datetime.now(UTC).date(), contents.all_drills
    tracked: dict[str, tuple[card.FindingCards, list[TrackedFinding]]] = {}
    for site in contents.sites:
        if site.status is not None:
            cards, book = site.finding_cards(today, drill_file), site.status.book
            for finding in (*book.past, *book.findings):
                for name in {*finding.failed_in, finding.closed_by}:
                    tracked.setdefault(name, (cards, []))[1].append(finding)
    for drill in drills:
        directory, findings = drill.directory, tracked.get(drill.directory.name)
        # The commands on a page name the folder, which may have moved.
        source = [drill_stamp(directory), str(directory.absolute())]
        for finding in findings[1] if findings else ():
            source += (finding.model_dump_json(), "" if finding.closed else str(today))
        yield directory.name, source, partial(_render, directory, findings)
    rows = [(drill.directory.name, drill.verdict.value, drill.reason) for drill in reversed(drills)]
    yield ALL_DRILLS, rows, partial(_render_list, rows)


def _render(directory: Path, findings: _Findings | None) -> Element:
    """Build a drill's page, with its findings or else its next steps directly below the verdict."""
    try:
        recorded = read_directory(directory)
        summary = summary_of(recorded)
        root, to_do = build_page(recorded, summary), key_points_of(recorded, summary).to_do
    except READ_ERRORS as error:
        root, body = new_page(directory.name)
        headline(body, "h1", Verdict.UNPROVEN, directory.name)
        paragraph(body, f"The drill's files cannot be read: {error}")
        return root
    if findings is None and summary.verdict is Verdict.PASS:
        return root
    head, body = root
    section = body.find(f"*[@id='{TO_DO}']")
    if section is not None:
        body.remove(section)
    if findings is not None:
        SubElement(head, "style").text = card.STYLE
        cards, related = findings
        if section is None or any(directory.name in finding.failed_in for finding in related):
            section = Element("section")  # the cards know which steps are still needed
            is_current = any(finding.blocks for finding in related) or summary.open_faults
            on_cards = {step for finding in related for step in fix_steps(finding.present_fix)}
            add_steps(section, (step for step in to_do if is_current and step not in on_cards))
        for finding in sorted(related, key=lambda finding: not finding.blocks):
            cards.add(section, finding)
    if section is not None:
        body.insert(1, section)
    return root


def _render_list(drills: Iterable[tuple[str, str, str]]) -> Element:
    root, body = new_page("All drills")
    SubElement(body, "h1").text = "All drills"
    rows = (
        (TableLinkCell(name, drill_file(name)), verdict, shorten_reason(reason))
        for name, verdict, reason in drills
    )
    table(body, "", (), rows)
    return root
