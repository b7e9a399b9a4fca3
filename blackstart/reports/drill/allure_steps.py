"""Describe a drill for Allure: its description, parameters and attachments."""

import csv
import io
import re
from base64 import b64encode
from collections.abc import Iterator
from dataclasses import dataclass
from html import escape
from pathlib import Path

from blackstart.drills.safety.journal import FILE_NAME as JOURNAL
from blackstart.model.results.host_comparison import COLUMNS
from blackstart.model.results.invariant_names import ADDRESSES_RETURN
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import TWIN_LIMITS, SiteKind
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast.report import format_score, measured_score
from blackstart.reports.drill import memory_curve, service_times
from blackstart.reports.drill.directory import (
    RECOVERY,
    TIMELINE,
    RecordedDrill,
    read_directory,
    service_logs,
)
from blackstart.reports.drill.key_points import key_points_of, recovery_s, remarks_on_test
from blackstart.reports.drill.previous_times import hold_note
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.drill.summary import DrillSummary
from blackstart.runtime.redaction import mask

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
        (change.path, change.before, change.after, change.klass, change.tolerated or "")
        for change in summary.differences
    )
    return _as_csv(("path", "before", "after", "class", "tolerated because"), *rows)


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


def _html_table(*rows: tuple[str, ...]) -> str:
    lines = ("".join(f"<td>{escape(cell)}</td>" for cell in row) for row in rows)
    return f"<table>{''.join(f'<tr>{line}</tr>' for line in lines)}</table>"


def measured_parameters(recorded: RecordedDrill, summary: DrillSummary) -> dict[str, str]:
    """Return the fault's strength and the recovery time, for Allure's list of parameters."""
    parameters = summary.strength.formatted()
    if not summary.twin and (took_s := recovery_s(recorded, summary)) is not None:
        parameters["recovery time"] = format_duration(took_s)
    for number, drill in enumerate(summary.several.drills if summary.several else (), start=1):
        parameters[f"drill {number}"] = str(drill)
    if summary.fault_duration_s is not None:
        parameters["measured duration"] = format_duration(summary.fault_duration_s)
    return parameters


def _memory_paragraphs(recorded: RecordedDrill) -> list[str]:
    curve = memory_curve.memory_curve_of(recorded)
    if curve is None:
        return []
    data = b64encode(memory_curve.as_document(curve).encode()).decode()
    return [
        f"<p><b>Memory</b>: {escape(curve.impact().describe())}</p>",
        f'<p><img alt="memory" src="data:image/svg+xml;base64,{data}" style="max-width:100%"></p>',
    ]


def html_description(summary: DrillSummary, directory: Path) -> str:
    """Return a drill's description for Allure, as HTML with embedded charts."""
    recorded = read_directory(directory)
    gist = key_points_of(recorded, summary)
    held = f"; {summary.reason}" if summary.verdict is Verdict.PASS else ""
    is_real = summary.kind is SiteKind.REAL
    mark = "" if is_real else f" {summary.kind.upper()}, the real site was not tested"
    text = [
        f"<p><b>{summary.verdict.upper()}{mark}</b>: {escape(gist.cause + held)}</p>",
        f"<p><b>Recovery (RTO)</b>: {escape(gist.recovery)}</p>",
    ]
    text += [f"<p>{escape(remark)}</p>" for remark in remarks_on_test(summary)]
    if summary.strength.qualifies_result:
        text.append(f"<p><b>Strength</b>: {escape(summary.formatted_strength)}</p>")
    text += [f"<p><b>Untested</b>: {escape(aspect)}</p>" for aspect in summary.strength.untested]
    addresses = (item.reason for item in summary.invariants if item.name == ADDRESSES_RETURN)
    text += [f"<p><b>Addresses</b>: {escape(reason)}</p>" for reason in addresses]
    if summary.twin:
        text.append(f"<p>{TWIN_LIMITS}</p>")
    if note := hold_note(recorded, summary):
        text.append(f"<p>{note}</p>")
    if gist.to_do:
        items = "".join(f"<li>{escape(item)}</li>" for item in gist.to_do)
        text.append(f"<p><b>What to do</b></p><ul>{items}</ul>")
    if rows := [row for host in summary.hosts for row in host.table]:
        text.append(_html_table(COLUMNS, *rows))
    if (score := measured_score(summary.score)) is not None:
        text.append(f"<p><b>Forecast</b>: {escape(format_score(score))}</p>")
    if summary.proof:
        text.append(f"<p><b>Effect of the fault</b>: {escape(summary.proof)}</p>")
    text += _memory_paragraphs(recorded)
    if (picture := directory / f"{TIMELINE}.png").exists():
        source = f"data:image/png;base64,{b64encode(picture.read_bytes()).decode()}"
        text.append(f'<p><img alt="{TIMELINE}" src="{source}" style="max-width:100%"></p>')
    for title, parts in (("Real", summary.parts.real), ("Stand-ins", summary.parts.stand_in)):
        if parts:
            text.append(f"<p><b>{title}</b>: {escape('; '.join(parts))}</p>")
    return "\n".join(text)
