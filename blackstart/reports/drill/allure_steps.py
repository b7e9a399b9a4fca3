"""Describes a drill for Allure as a tree of steps: the owner's questions, phases and invariants.

The tree is used both for the running test, and for a result that is generated after its process
died.
"""

from __future__ import annotations

import csv
import io
from base64 import b64encode
from dataclasses import dataclass, field
from html import escape
from pathlib import Path

from blackstart.drills.invariants.addresses_return import NAME as ADDRESSES_RETURN
from blackstart.drills.safety.journal import FILE_NAME as JOURNAL
from blackstart.drills.safety.journal import JUDGED, DrillJournalEntry
from blackstart.model.results.host_comparison import COLUMNS, STEP
from blackstart.model.results.verdict import Judgement, Verdict, worst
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
from blackstart.reports.drill.questions import rows_of_drill
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.drill.summary import DrillSummary

EPIC = "blackstart"
DIFFERENCES = "Differences after the drill"
WORLD = "world"
"""The Allure parameter that marks a twin or simulated drill; it sorts after pytest's own."""
DRILL_LABEL = "drill"
"""The Allure label with the name of the drill's directory."""
QUIET = {
    "phase.begin",
    "phase.end",
    "judgement",
    "differences",
    STEP,
    "drill.begin",
    "drill.end",
    JUDGED,
}


@dataclass
class AllureStep:
    """A step in a drill's Allure result. Times are Unix times; ``message`` explains a failure."""

    title: str
    verdict: Verdict
    message: str = ""
    began: float | None = None
    ended: float | None = None
    steps: list[AllureStep] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Attachment:
    """A file to attach to an Allure result, with its title and media type."""

    name: str
    path: Path
    mime: str


def title(summary: DrillSummary) -> str:
    """Return the title of a drill's Allure result, marked unless the drill was real."""
    return summary.kind.prefix + summary.scenario


def question_steps(recorded: RecordedDrill, summary: DrillSummary) -> list[AllureStep]:
    """Return an Allure step for each of the owner's questions."""
    return [
        AllureStep(str(row), row.verdict, row.details) for row in rows_of_drill(recorded, summary)
    ]


def invariant_steps(summary: DrillSummary) -> list[AllureStep]:
    """Return an Allure step for each invariant, with a substep for each target."""
    by_name: dict[str, list[Judgement]] = {}
    for item in summary.invariants:
        by_name.setdefault(item.name, []).append(item)
    return [_invariant_step(name, found) for name, found in by_name.items()]


def _invariant_step(name: str, found: list[Judgement]) -> AllureStep:
    verdict = worst(item.verdict for item in found)
    wrong = [item.target for item in found if item.verdict is not Verdict.PASS]
    return AllureStep(
        title=f"{name}: {len(found) - len(wrong)} of {len(found)} passed",
        verdict=verdict,
        message=f"did not pass: {', '.join(wrong)}",
        steps=[_judgement_step(item) for item in found],
    )


def _judgement_step(item: Judgement) -> AllureStep:
    held = item.verdict is Verdict.PASS
    return AllureStep(
        title=f"{item.target}: {item.reason}" if held else item.target,
        verdict=item.verdict,
        message=item.reason,
        steps=[AllureStep(line, Verdict.PASS) for line in item.evidence],
    )


def allure_phase_steps(recorded: RecordedDrill) -> list[AllureStep]:
    """Return an Allure step for each phase and its journal entries; unfinished is unproven."""
    found: list[AllureStep] = []
    for entry in recorded.drill_entries:
        if entry.step == "phase.begin":
            found.append(AllureStep(entry.data["phase"], Verdict.UNPROVEN, began=entry.wall))
            found[-1].message = "the journal does not record the end of this phase"
        elif entry.step == "phase.end" and found:
            found[-1].ended = entry.wall
            done = entry.data.get("ended", "done") == "done"
            found[-1].verdict = Verdict.PASS if done else Verdict.UNPROVEN
            found[-1].message = "" if done else entry.data["ended"]
        elif entry.step not in QUIET and found:
            line = AllureStep(
                _format_journal_entry(entry), Verdict.PASS, began=entry.wall, ended=entry.wall
            )
            found[-1].steps.append(line)
    for step in found:
        step.ended = step.ended or recorded.last_drill_entry.wall
    return [*found, *_recover_steps(recorded.recover_entries)]


def _recover_steps(entries: tuple[DrillJournalEntry, ...]) -> list[AllureStep]:
    """Return the step for a later ``blackstart recover``, if there was one."""
    if not entries:
        return []
    held = all(entry.data["holds"] for entry in entries if entry.step == "recover.ended")
    return [
        AllureStep(
            "reverted later by blackstart recover",
            Verdict.PASS if held and entries[-1].step == "recover.ended" else Verdict.UNPROVEN,
            began=entries[0].wall,
            ended=entries[-1].wall,
            steps=[
                AllureStep(_format_journal_entry(item), Verdict.PASS, began=item.wall)
                for item in entries
            ],
        )
    ]


def _format_journal_entry(entry: DrillJournalEntry) -> str:
    shown = {key: value for key, value in entry.data.items() if isinstance(value, str | bool)}
    words = [f"{key} {value}" for key, value in shown.items() if value != ""]
    return f"{entry.step}: {', '.join(words)}" if words else entry.step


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
    text = io.StringIO()
    rows = csv.writer(text, lineterminator="\n")
    rows.writerow(("path", "before", "after", "class", "tolerated because"))
    for item in summary.differences:
        rows.writerow((item.path, item.before, item.after, item.klass, item.tolerated or ""))
    return text.getvalue()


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
    if summary.strength.values:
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
    for name in (TIMELINE, RECOVERY):
        picture = directory / f"{name}.png"
        if picture.exists():
            data = b64encode(picture.read_bytes()).decode()
            source = f"data:image/png;base64,{data}"
            text.append(f'<p><img alt="{name}" src="{source}" style="max-width:100%"></p>')
    if rows := service_times.table_rows(summary):
        text += [f"<p><b>{service_times.TITLE}</b></p>", _html_table(service_times.COLUMNS, *rows)]
    for title, parts in (("Real", summary.parts.real), ("Stand-ins", summary.parts.stand_in)):
        if parts:
            text.append(f"<p><b>{title}</b>: {escape('; '.join(parts))}</p>")
    return "\n".join(text)
