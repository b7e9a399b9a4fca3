"""The overview's tables of drills: the latest result of each scenario, and lists of runs."""

from collections.abc import Iterable, Sequence
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.contents import ReportContents
from blackstart.reports.drill.drill_pages import ALL_DRILLS
from blackstart.reports.drill.latest import LatestDrillResult, latest_results
from blackstart.reports.drill.trend import describe_trend
from blackstart.reports.history.links import page_url
from blackstart.reports.history.record import DrillHistoryEntry, ScenarioHistory
from blackstart.reports.reasons import shorten_reason, without_log_metadata
from blackstart.reports.titles import drill_title
from blackstart.ui.web import TableLinkCell, collapsed, format_minute, table
lazy from blackstart.reports.history.table import FLAKY

MAX_ROWS = 30
"""How many drills a table lists; the page of all drills has the rest."""


def add_latest_results(
    body: Element, title: str, contents: ReportContents, results: Iterable[LatestDrillResult]
) -> None:
    """Add a row for each scenario and target, linked to its card."""
    verdicts = {drill.directory.name: drill.verdict for drill in contents.drills}
    rows = (
        (
            verdicts.get(latest.result.drill, latest.result.verdict).value,
            TableLinkCell(
                drill_title(latest.line.scenario, latest.line.targets), f"#{latest.result.drill}"
            ),
            format_minute(latest.result.started),
            _format_recovery(latest.result),
            _count_runs(latest),
            describe_trend(latest.line),
        )
        for latest in results
    )
    table(body, title, ("", "scenario", "started", "recovery", "all runs", "trend"), rows)


def add_runs(parent: Element, line: ScenarioHistory) -> None:
    """Add a folded table of the latest runs of a scenario, the newest first."""
    rows = (
        (
            _result_word(attempt),
            TableLinkCell(format_minute(attempt.started), page_url(attempt.drill)),
            _format_recovery(attempt),
            without_log_metadata(attempt.qualified_reason),
        )
        for attempt in reversed(line.attempts[-MAX_ROWS:])
    )
    folded = collapsed(parent, f"{len(line.attempts)} runs, with their reasons and timelines")
    table(folded, "", ("", "started", "recovery", "reason"), rows)
    _link_earlier(folded, len(line.attempts))


def _link_earlier(parent: Element, total: int) -> None:
    if total > MAX_ROWS:
        link = SubElement(SubElement(parent, "p"), "a", href=page_url(ALL_DRILLS))
        link.text = f"{total - MAX_ROWS} earlier ones are among all drills"


def add_twin_results(body: Element, lines: Sequence[ScenarioHistory]) -> None:
    """Add the latest results on twins, whose pages are in a report of their own."""
    rows = (
        (
            _result_word(result),
            drill_title(line.scenario, line.targets),
            format_minute(result.started),
            shorten_reason(result.qualified_reason),
        )
        for line, result in latest_results(lines)
    )
    table(body, "On twins, not on the real site", ("", "scenario", "started", "reason"), rows)


def add_other_drills(body: Element, contents: ReportContents) -> None:
    """Add the drills that are in no scenario's table, such as plans and those of other sites."""
    lines = (line for site in contents.sites for line in site.lines)
    listed = {attempt.drill for line in lines for attempt in line.attempts}
    others = [drill for drill in contents.earlier if drill.directory.name not in listed]
    rows = (
        (
            TableLinkCell(drill.directory.name, page_url(drill.directory.name)),
            drill.verdict.value,
            shorten_reason(drill.reason),
        )
        for drill in reversed(others[-MAX_ROWS:])
    )
    if others:
        folded = collapsed(body, f"Other stored drills ({len(others)})")
        table(folded, "", (), rows)
        _link_earlier(folded, len(others))


def _result_word(attempt: DrillHistoryEntry) -> str:
    return "refused" if attempt.refused else attempt.verdict.value


def _format_recovery(attempt: DrillHistoryEntry) -> str:
    if attempt.recovery_s is None:
        return ": ".join(filter(None, ("not measured", attempt.no_time_reason)))
    budget = format_duration(attempt.applied_budget_s)
    return f"{format_duration(attempt.recovery_s)}, budget {budget}"


def _count_runs(latest: LatestDrillResult) -> str:
    words = [_result_word(attempt) for attempt in latest.line.attempts]
    labels = {"pass": "passed", "fail": "failed", "unproven": "unproven", "refused": "refused"}
    text = ", ".join(f"{words.count(word)} {labels[word]}" for word in labels if word in words)
    if latest.later is not None:
        is_weaker = latest.later.verdict is Verdict.PASS
        text += f"; the newest was {'a weaker drill' if is_weaker else _result_word(latest.later)}"
    return f"{text}; {FLAKY}" if latest.line.flaky else text
