"""The history for the terminal and as JSON: the verdict, a row for each scenario, the problems.

Each problem is one labelled line, so the output works with ``grep`` and without colour.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any

from rich.console import Console
from rich.text import Text
lazy from rich.table import Table

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.predict.forecast.model import COVERAGE, ForecastCalibration
from blackstart.reports.colours import COLOURS
from blackstart.reports.history.hosts import WORST_FIRST
from blackstart.reports.history.record import (
    RECENT,
    DrillHistory,
    ForecastAccuracyPeriod,
    ForecastedDrill,
    ScenarioHistory,
    split_into_periods,
)
from blackstart.reports.history.status import StoredSiteStatus
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.terminal import print_text
lazy from blackstart.predict.forecast.report import measured_score

COLUMNS = ("drill", "last", "result", "recovery", "earlier", "runs", "last passed")
MOST = 5
"""The number of lines that are shown for each label; the rest are counted."""
FLAKY = f"failed, passed and failed again within {RECENT} drills"


def history_as_json(history: DrillHistory) -> Mapping[str, Any]:
    """Return the history as plain data; times are ISO 8601 in UTC, durations seconds."""
    return {
        "site": history.site,
        "verdict": history.verdict.value,
        "drills": [_line_as_json(line) for line in history.lines],
        "never_drilled": [item.model_dump() for item in history.undrilled],
        "unreadable": list(history.unreadable),
        "missed": [item.model_dump(mode="json") for item in history.missed],
        **({"forecasts": _forecast_accuracy_as_json(history)} if history.forecasts else {}),
        **({"twin_drills": [*map(_line_as_json, history.twins)]} if history.twins else {}),
    }


def _forecast_accuracy_as_json(history: DrillHistory) -> Mapping[str, Any]:
    def calibration_as_dict(result: ForecastCalibration) -> dict[str, Any]:
        return {**result.model_dump(mode="json"), "coverage": result.coverage}

    return {
        **calibration_as_dict(ForecastAccuracyPeriod.from_drills(history.forecasts).result),
        "periods": [
            {
                "first": it.first.isoformat(),
                "last": it.last.isoformat(),
                **calibration_as_dict(it.result),
            }
            for it in split_into_periods(history.forecasts)
        ],
        "each": [
            {"drill": it.drill, "started": it.started.isoformat()}
            | {
                "hits": it.score.hit_count,
                "counted": it.score.scored_count,
                "width": it.score.median_interval_width,
            }
            for it in history.forecasts
        ],
    }


def _line_as_json(line: ScenarioHistory) -> Mapping[str, Any]:
    given = line.model_dump(mode="json", exclude={"attempts"})
    attempts = [item.model_dump(mode="json") for item in line.attempts]
    proven = line.last_passed_at.isoformat() if line.last_passed_at else None
    return {**given, "verdict": line.verdict.value, "proven": proven, "attempts": attempts}


def show_status(console: Console, status: StoredSiteStatus) -> None:
    """Print the site's worst problem, unless the verdict of the drills already reflects it."""
    drills = WORST_FIRST.index(status.history.verdict)
    for problem in status.problems:
        failed_elsewhere = problem.verdict is Verdict.FAIL and not problem.of_drills
        if not failed_elsewhere and WORST_FIRST.index(problem.verdict) >= drills:
            continue
        text = ": ".join(filter(None, (status.inventory.site, problem.text, problem.detail)))
        word = Text(problem.word, style=COLOURS[problem.verdict])
        console.print(Text.assemble(word, f"  {text}"), soft_wrap=True)
        return


def print_history(
    console: Console, history: DrillHistory, now: datetime, *, everything: bool
) -> None:
    """Print the drills. Without ``everything``, each label gets at most five lines."""
    verdict = history.verdict
    headline = Text(verdict.upper(), style=COLOURS[verdict])
    console.print(
        Text.assemble(
            headline, f"  past drills of {history.site}: {_summarise_latest_results(history)}"
        )
    )
    if history.lines:
        console.print(_build_history_table(history, now))
    for label, items in _remarks_by_label(history).items():
        shown = items if everything else items[:MOST]
        for item in shown:
            print_text(console, f"{label}: {item}")
        if len(items) > len(shown):
            more = len(items) - len(shown)
            print_text(console, f"{label}: {more} more; --all shows them")
    for when, how in forecast_accuracy(history, each=everything):
        print_text(console, f"forecast: {when}: {how}")
    for warning in forecast_warnings(history):
        print_text(console, f"warning: {warning}", COLOURS[Verdict.UNPROVEN])


def forecast_accuracy(history: DrillHistory, *, each: bool = False) -> Iterator[tuple[str, str]]:
    """Yield coverage and width for each period, or for ``each`` drill, and then overall."""
    drills = _printed_forecasts(history)
    if each:
        yield from (
            (it.drill, _format_forecast_coverage(ForecastAccuracyPeriod.from_drills([it]).result))
            for it in drills
        )
    elif len(parts := split_into_periods(drills)) > 1:
        for part in parts:
            days = " to ".join(dict.fromkeys(f"{it:%Y-%m-%d}" for it in (part.first, part.last)))
            yield f"{days}, {part.result.drills} drills", _format_forecast_coverage(part.result)
    if drills:
        yield (
            "1 drill" if len(drills) == 1 else f"all {len(drills)} drills",
            _format_forecast_coverage(ForecastAccuracyPeriod.from_drills(drills).result),
        )


def _printed_forecasts(history: DrillHistory) -> list[ForecastedDrill]:
    return [
        drill.model_copy(update={"score": score})
        for drill in history.forecasts
        if (score := measured_score(drill.score))
    ]


def _format_forecast_coverage(result: ForecastCalibration) -> str:
    width = "" if result.width is None else f", median width {result.width:.0%} of the outage"
    hits = f"{result.hits} of {result.counted} recovery times as forecast"
    return f"{hits} ({result.coverage:.0%}){width}"


def forecast_warnings(history: DrillHistory) -> Iterator[str]:
    """Yield a warning if the forecast intervals have been too narrow."""
    drills = _printed_forecasts(history)
    if drills and ForecastAccuracyPeriod.from_drills(drills).result.too_narrow:
        yield (
            f"blackstart's forecasts should hold in {COVERAGE:.0%} of cases, but on {history.site} "
            "they have recently missed more often than chance explains. This is a finding against "
            "blackstart, not the site: allow more time than forecast"
        )


def _summarise_latest_results(history: DrillHistory) -> str:
    if history.running and not history.lines:
        return "the first one is running"
    if not history.lines:
        return f"there are none yet; plan one with: {blackstart_command('drill --plan')}"
    wrong = sum(line.verdict is not Verdict.PASS for line in history.lines)
    if not wrong:
        return "the latest run of each scenario passed"
    total = len(history.lines)
    return f"{wrong} of {total} scenario{'s' * (total > 1)} need{'s' * (wrong == 1)} attention"


def _build_history_table(history: DrillHistory, now: datetime) -> Table:
    table = Table(box=None, pad_edge=False)
    for name in COLUMNS:
        table.add_column(name, overflow="fold")
    rows = Counter(line.scenario for line in history.lines)
    for line in history.lines:
        drill, name = line.reported_drill, line.scenario
        if rows[name] > 1:
            name += f" ({line.fault} {', '.join(line.targets)})"
        shown = Text(latest_result_word(line), style=COLOURS[line.verdict])
        table.add_row(
            Text(f"{name} {drill.strength.describe()}".rstrip()),
            f"{drill.started:%Y-%m-%d}",
            shown,
            _format_optional_duration(drill.recovery_s),
            _format_earlier_time_range(line),
            str(len(line.attempts)),
            _format_days_ago(line.last_passed_at, now),
        )
    return table


def latest_result_word(line: ScenarioHistory) -> str:
    """Return the result of the reported drill, in one word."""
    if line.reported_drill.verdict is Verdict.PASS and line.slower:
        return "slower"
    if line.reported_drill.not_run and not line.flaky:
        return "not run"
    return "flaky" if line.flaky else line.reported_drill.verdict.value


def _format_optional_duration(seconds: float | None) -> str:
    return "-" if seconds is None else format_duration(seconds)


def _format_earlier_time_range(line: ScenarioHistory) -> str:
    """Return the range of the comparable recovery times of the other drills."""
    drill = line.reported_drill
    earlier = (
        item
        for item in line.comparable_attempts
        if item is not drill and item.strength.matches(drill.strength)
    )
    before = [item.recovery_s for item in earlier if item.recovery_s is not None]
    if not before:
        return "-"
    return " to ".join(dict.fromkeys(map(format_duration, (min(before), max(before)))))


def _format_days_ago(proven: datetime | None, now: datetime) -> str:
    if proven is None:
        return "never"
    days = (now - proven).days
    if days < 0:
        return "in the future"
    return {0: "today", 1: "yesterday"}.get(days, f"{days} days ago")


def slower_recoveries(line: ScenarioHistory) -> Iterator[str]:
    """Describe each recovery that took longer than usual in the newest drill with a result."""
    hosts = line.newest_decided_drill.services
    last = {it.subject: f"; the last was {it.services[0].service}" for it in hosts if it.services}
    for item in line.slower:
        took, usual = format_duration(item.took_s), format_duration(item.usual_s)
        yield f"{item.subject} recovered in {took}, usually {usual}{last.get(item.subject, '')}"


def undrilled_faults(history: DrillHistory) -> Mapping[str, str]:
    """List, by target, the faults that are permitted but were never drilled."""
    faults: dict[str, list[str]] = {}
    for item in history.undrilled:
        faults.setdefault(item.target, []).append(item.fault)
    return {target: ", ".join(names) for target, names in faults.items()}


def _remarks_by_label(history: DrillHistory) -> Mapping[str, list[str]]:
    """Return the lines below the table, by label."""
    running, undrilled = [], undrilled_faults(history)
    if history.running:  # it may be the first drill of its fault
        running.append(f"{history.running}; follow it: {blackstart_command('status --wait')}")
        undrilled = {}
    return {
        "running": running,
        "failed": list(_describe_drills_with_verdict(history, Verdict.FAIL)),
        "slower": [
            f"{line.scenario}: {text} ({line.newest_decided_drill.drill})"
            for line in history.lines
            for text in slower_recoveries(line)
        ],
        "flaky": [f"{line.scenario}: {FLAKY}" for line in history.lines if line.flaky],
        "unproven": list(_describe_drills_with_verdict(history, Verdict.UNPROVEN)),
        "no recovery time": [
            f"{line.scenario}: {line.reported_drill.no_time_reason}"
            for line in history.lines
            if line.reported_drill.no_time_reason
        ],
        "on twins": [
            f"{line.scenario}: {line.reported_drill.verdict}, "
            f"{line.reported_drill.qualified_reason} ({line.reported_drill.drill})"
            for line in sorted(history.twins, key=lambda it: WORST_FIRST.index(it.verdict))
        ],
        "missed": [f"{it.schedule}, {it.seen:%Y-%m-%d}: {it.why}" for it in history.missed],
        "never drilled": [f"{name}: {faults}" for name, faults in undrilled.items()],
        "cannot be read": list(history.unreadable),
    }


def _describe_drills_with_verdict(history: DrillHistory, verdict: Verdict) -> Iterator[str]:
    for line in history.lines:
        if (drill := line.reported_drill).verdict is verdict:
            yield f"{line.scenario}: {drill.qualified_reason} ({drill.drill})"
