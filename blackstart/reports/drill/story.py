"""A drill as a tree of steps for a report: its phases, then its invariants.

Independent of the output: used for the running test through Allure's calls, and for a generated
result when the process died.
"""

from __future__ import annotations

import csv
import io
from base64 import b64encode
from dataclasses import dataclass, field
from html import escape
from pathlib import Path

from blackstart.forecast.report import result
from blackstart.model.verdict import Judgement, Verdict, worst
from blackstart.reports.drill.directory import RECOVERY, TIMELINE, Recorded, read_directory
from blackstart.reports.drill.earlier import hold_note
from blackstart.reports.drill.gist import gist_of
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.drill.summary import Summary
from blackstart.safety.journal import FILE_NAME as JOURNAL
from blackstart.safety.journal import Entry

EPIC = "blackstart"
NOT_REAL = "SIMULATED, the real site was not tested"
DIFFERENCES = "Differences after the drill"
WORLD = "world"
"""The parameter of a simulated drill. It comes after those of pytest, as Allure sorts them."""
DRILL_LABEL = "drill"
"""The Allure label with the name of the drill's directory."""
QUIET = {"phase.begin", "phase.end", "judgement", "differences", "drill.begin", "drill.end"}


@dataclass
class Step:
    """One node of the tree. Times in seconds since the epoch; ``message`` explains a failure."""

    title: str
    verdict: Verdict
    message: str = ""
    began: float | None = None
    ended: float | None = None
    steps: list[Step] = field(default_factory=list)


@dataclass(frozen=True, slots=True)
class Exhibit:
    """A file to attach. ``mime`` is its media type."""

    name: str
    path: Path
    mime: str


def title(summary: Summary) -> str:
    """What a result is called; a simulated drill is called so wherever it is listed."""
    return f"SIMULATED {summary.scenario}" if summary.simulated else summary.scenario


def promises(summary: Summary) -> list[Step]:
    """One step for each invariant, with one step for each target."""
    by_name: dict[str, list[Judgement]] = {}
    for item in summary.invariants:
        by_name.setdefault(item.name, []).append(item)
    return [_promise(name, found) for name, found in by_name.items()]


def _promise(name: str, found: list[Judgement]) -> Step:
    verdict = worst(item.verdict for item in found)
    wrong = [item.target for item in found if item.verdict is not Verdict.PASS]
    return Step(
        title=f"{name}: {len(found) - len(wrong)} of {len(found)} passed",
        verdict=verdict,
        message=f"did not pass: {', '.join(wrong)}",
        steps=[_judged(item) for item in found],
    )


def _judged(item: Judgement) -> Step:
    held = item.verdict is Verdict.PASS
    return Step(
        title=f"{item.target}: {item.reason}" if held else item.target,
        verdict=item.verdict,
        message=item.reason,
        steps=[Step(line, Verdict.PASS) for line in item.evidence],
    )


def phases(recorded: Recorded) -> list[Step]:
    """One step for each phase, with its journal entries; a phase without an end is unproven."""
    found: list[Step] = []
    for entry in recorded.own:
        if entry.step == "phase.begin":
            found.append(Step(entry.data["phase"], Verdict.UNPROVEN, began=entry.wall))
            found[-1].message = "the journal does not record the end of this phase"
        elif entry.step == "phase.end" and found:
            found[-1].ended = entry.wall
            done = entry.data.get("ended", "done") == "done"
            found[-1].verdict = Verdict.PASS if done else Verdict.UNPROVEN
            found[-1].message = "" if done else entry.data["ended"]
        elif entry.step not in QUIET and found:
            line = Step(_line(entry), Verdict.PASS, began=entry.wall, ended=entry.wall)
            found[-1].steps.append(line)
    for step in found:
        step.ended = step.ended or recorded.last.wall
    return [*found, *_roll_back(recorded.roll_back)]


def _roll_back(entries: tuple[Entry, ...]) -> list[Step]:
    """The later rollback by another process."""
    if not entries:
        return []
    held = all(entry.data["holds"] for entry in entries if entry.step == "recover.ended")
    return [
        Step(
            "reverted later by blackstart recover",
            Verdict.PASS if held and entries[-1].step == "recover.ended" else Verdict.UNPROVEN,
            began=entries[0].wall,
            ended=entries[-1].wall,
            steps=[Step(_line(item), Verdict.PASS, began=item.wall) for item in entries],
        )
    ]


def _line(entry: Entry) -> str:
    shown = {key: value for key, value in entry.data.items() if isinstance(value, str | bool)}
    words = [f"{key} {value}" for key, value in shown.items() if value != ""]
    return f"{entry.step}: {', '.join(words)}" if words else entry.step


def exhibits(directory: Path) -> list[Exhibit]:
    """The files to attach, the most useful first."""
    candidates = (
        ("Timeline of outages", f"{TIMELINE}.png", "image/png"),
        ("Recovery time against budget", f"{RECOVERY}.png", "image/png"),
        ("Timeline (SVG)", f"{TIMELINE}.svg", "image/svg+xml"),
        ("Recovery time (SVG)", f"{RECOVERY}.svg", "image/svg+xml"),
        ("Summary", SUMMARY, "application/json"),
        ("Journal", JOURNAL, "text/plain"),
        *(
            (f"Serial console of {path.stem.removeprefix('console-')}", path.name, "text/plain")
            for path in sorted(directory.glob("console-*.log"))
        ),
    )
    return [
        Exhibit(name, directory / file, mime)
        for name, file, mime in candidates
        if (directory / file).exists()
    ]


def differences(summary: Summary) -> str | None:
    """The differences after the drill, as CSV; ``None`` when they were not compared."""
    if not summary.compared:
        return None
    text = io.StringIO()
    rows = csv.writer(text, lineterminator="\n")
    rows.writerow(("path", "before", "after", "class", "tolerated because"))
    for item in summary.differences:
        rows.writerow((item.path, item.before, item.after, item.klass, item.tolerated or ""))
    return text.getvalue()


def description(summary: Summary, directory: Path) -> str:
    """The drill on one page, as HTML with embedded pictures."""
    recorded = read_directory(directory)
    gist = gist_of(recorded, summary)
    held = f"; {summary.reason}" if summary.verdict is Verdict.PASS else ""
    simulated = f" {NOT_REAL}" if summary.simulated else ""
    text = [
        f"<p><b>{summary.verdict.upper()}{simulated}</b>: {escape(gist.cause + held)}</p>",
        f"<p><b>Recovery (RTO)</b>: {escape(gist.recovery)}</p>",
    ]
    if note := hold_note(recorded, summary):
        text.append(f"<p>{note}</p>")
    if gist.to_do:
        items = "".join(f"<li>{escape(item)}</li>" for item in gist.to_do)
        text.append(f"<p><b>What to do</b></p><ul>{items}</ul>")
    if summary.score is not None and summary.score.returns:
        text.append(f"<p><b>Forecast</b>: {escape(result(summary.score))}</p>")
    if summary.proof:
        text.append(f"<p><b>Effect of the fault</b>: {escape(summary.proof)}</p>")
    for name in (TIMELINE, RECOVERY):
        picture = directory / f"{name}.png"
        if picture.exists():
            data = b64encode(picture.read_bytes()).decode()
            source = f"data:image/png;base64,{data}"
            text.append(f'<p><img alt="{name}" src="{source}" style="max-width:100%"></p>')
    for title, parts in (("Real", summary.parts.real), ("Stand-ins", summary.parts.stand_in)):
        if parts:
            text.append(f"<p><b>{title}</b>: {escape('; '.join(parts))}</p>")
    return "\n".join(text)
