"""Describe a drill for Allure: its description, parameters and attachments."""

import csv
import io
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree.ElementTree import Element, SubElement, tostring

from blackstart.drills.safety.journal import FILE_NAME as JOURNAL
from blackstart.model.results.host_comparison import COLUMNS
from blackstart.model.results.invariant_names import ADDRESSES_RETURN
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import TWIN_LIMITS, SiteKind
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast.report import format_score
from blackstart.reports.drill import memory_curve, service_times
from blackstart.reports.drill.directory import (
    RECOVERY,
    TIMELINE,
    RecordedDrill,
    read_directory,
    service_logs,
)
from blackstart.reports.drill.facts import facts_of
from blackstart.reports.drill.key_points import (
    describe_updates,
    hold_note,
    key_points_of,
    remarks_on_test,
)
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.drill.summary import DrillSummary
from blackstart.runtime.redaction import mask
from blackstart.ui.web import add_steps, paragraph, table

EPIC = "blackstart"
DIFFERENCES = "Differences after the drill"
WORLD = "world"
"""The Allure parameter that marks a twin or simulated drill; it sorts after pytest's own."""
DRILL_LABEL = "drill"
"""The Allure label with the name of the drill's directory."""


@dataclass(frozen=True, slots=True)
class Attachment:
    """A file to attach to an Allure result, with its title and media type."""

    name: str
    path: Path
    mime: str


def list_attachments(directory: Path) -> list[Attachment]:
    """Return the drill's files to attach to its Allure result, the most useful first."""
    candidates = (
        *((name, file.name, "text/plain") for name, file in service_logs(directory).items()),
        ("Timeline of outages", f"{TIMELINE}.png", "image/png"),
        ("Recovery time against budget", f"{RECOVERY}.png", "image/png"),
        ("Timeline (SVG)", f"{TIMELINE}.svg", "image/svg+xml"),
        ("Recovery time (SVG)", f"{RECOVERY}.svg", "image/svg+xml"),
        (memory_curve.TITLE, memory_curve.FILE_NAME, "image/svg+xml"),
        ("Summary", SUMMARY, "application/json"),
        ("Journal", JOURNAL, "text/plain"),
        *(
            (f"Serial console of {path.stem.removeprefix('console-')}", path.name, "text/plain")
            for path in sorted(directory.glob("console-*.log"))
        ),
    )
    return [
        Attachment(name, directory / file, mime)
        for name, file, mime in candidates
        if (directory / file).exists()
    ]


def differences_as_csv(summary: DrillSummary) -> str | None:
    """Return the differences after a drill as CSV; ``None`` if the site was not compared."""
    if not summary.compared:
        return None
    rows = (
        (change.path, change.before, change.after, change.result, change.tolerated or "")
        for change in summary.differences
    )
    return _as_csv(("path", "before", "after", "result", "tolerated because"), *rows)


def list_tables(summary: DrillSummary) -> Iterator[tuple[str, str]]:
    """Yield the title and the CSV of each table to attach to a drill's Allure result."""
    if differences := differences_as_csv(summary):
        yield DIFFERENCES, differences
    if rows := service_times.table_rows(summary):
        yield service_times.TITLE, _as_csv(service_times.COLUMNS, *rows)


def _as_csv(*rows: tuple[str, ...]) -> str:
    text = io.StringIO()
    csv.writer(text, lineterminator="\n").writerows(map(_as_text_cell, row) for row in rows)
    return text.getvalue()


def _as_text_cell(cell: str) -> str:
    """Mask a cell, and put an apostrophe before what a spreadsheet would read as a formula."""
    return re.sub(r"^(?=\s*[=+@-].)", "'", mask(cell), flags=re.DOTALL)


def measured_parameters(recorded: RecordedDrill, summary: DrillSummary) -> dict[str, str]:
    """Return the fault's strength and the recovery time, for Allure's list of parameters."""
    parameters = summary.strength.formatted()
    if (took_s := facts_of(summary, recorded.directory).recovery_s) is not None:
        parameters["recovery time"] = format_duration(took_s)
    for number, drill in enumerate(summary.several.drills if summary.several else (), start=1):
        parameters[f"drill {number}"] = str(drill)
    if summary.fault_duration_s is not None:
        parameters["measured duration"] = format_duration(summary.fault_duration_s)
    return parameters


def html_description(summary: DrillSummary, directory: Path) -> str:
    """Return a drill's description for Allure, as HTML with embedded charts."""
    recorded = read_directory(directory)
    body = Element("div")
    _add_result(body, recorded, summary)
    if (score := facts_of(summary, directory).score) is not None:
        _add_labelled(body, "Forecast", format_score(score))
    if summary.proof:
        _add_labelled(body, "Effect of the fault", summary.proof)
    if (curve := memory_curve.memory_curve_of(recorded)) is not None:
        _add_labelled(body, "Memory", curve.impact().describe())
        _add_image(body, "memory", "svg+xml", memory_curve.as_document(curve).encode())
    if (picture := directory / f"{TIMELINE}.png").exists():
        _add_image(body, TIMELINE, "png", picture.read_bytes())
    for title, parts in (("Real", summary.parts.real), ("Stand-ins", summary.parts.stand_in)):
        if parts:
            _add_labelled(body, title, "; ".join(parts))
    return _serialise_children(body)


def html_paragraphs(texts: Iterable[str]) -> str:
    """Return plain texts as HTML paragraphs."""
    body = Element("div")
    for text in texts:
        paragraph(body, text)
    return _serialise_children(body)


def _serialise_children(body: Element) -> str:
    return "\n".join(tostring(child, encoding="unicode", method="html") for child in body)


def _add_result(body: Element, recorded: RecordedDrill, summary: DrillSummary) -> None:
    key_points = key_points_of(recorded, summary)
    reason = f"; {summary.reason}" if summary.verdict is Verdict.PASS else ""
    is_real = summary.kind is SiteKind.REAL
    mark = "" if is_real else f" {summary.kind.upper()}, the real site was not tested"
    _add_labelled(body, summary.verdict.upper() + mark, key_points.cause + reason)
    _add_labelled(body, "Recovery (RTO)", key_points.recovery)
    if restarts := key_points.facts.describe_restarts():
        _add_labelled(body, "Undo", restarts)
    for remark in remarks_on_test(summary):
        paragraph(body, remark)
    if summary.strength.qualifies_result:
        _add_labelled(body, "Strength", summary.formatted_strength)
    for text in describe_updates(summary):
        _add_labelled(body, "Update", text)
    for aspect in summary.strength.untested:
        _add_labelled(body, "Untested", aspect)
    for invariant in summary.invariants:
        if invariant.name == ADDRESSES_RETURN:
            _add_labelled(body, "Addresses", invariant.reason)
    if summary.twin:
        paragraph(body, TWIN_LIMITS)
    if note := hold_note(recorded, key_points.facts):
        paragraph(body, note)
    if key_points.to_do or key_points.repairs:
        SubElement(SubElement(body, "p"), "b").text = "What to do"
        add_steps(body, (*key_points.to_do, *key_points.repairs))
    table(body, "", COLUMNS, (row for host in summary.hosts for row in host.table))


def _add_labelled(body: Element, label: str, text: str) -> None:
    bold = SubElement(SubElement(body, "p"), "b")
    bold.text = label
    bold.tail = f": {text}"


def _add_image(body: Element, name: str, subtype: str, content: bytes) -> None:
    source = f"data:image/{subtype};base64,{b64encode(content).decode()}"
    SubElement(SubElement(body, "p"), "img", alt=name, src=source, style="max-width:100%")
