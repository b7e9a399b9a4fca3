"""Show a scenario's recovery times over its runs: a sentence, and a chart against the budget."""

from collections.abc import Iterator, Sequence
from statistics import median
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.history.links import page_url
from blackstart.reports.history.record import (
    FLOOR_S,
    LEAST,
    SHARE,
    DrillHistoryEntry,
    ScenarioHistory,
)
from blackstart.ui.web import format_minute
lazy from blackstart.reports.history.table import slower_recoveries

MAX_BARS = 52
MAX_COUNTS = 12
MAX_LABELS = 8
"""With more bars than this, there is no room for a time on each."""
MAX_BUDGET_RATIO = 4
"""A budget that is this many times the longest time is not drawn: it would flatten the bars."""
STYLE = """
figure.trend { margin: .25rem 0; font-size: .75rem; color: var(--faint); max-width: 44rem }
.trend > div { display: flex; height: 6.5rem; margin-top: 1.25rem; border-bottom: 1px solid }
.trend a { flex: 1; position: relative; color: var(--ink) }
.trend a > * { position: absolute; bottom: 0; left: 0; right: 0 }
.trend i { border-top: 1px dashed var(--ink) }
.trend b { width: 70%; max-width: 2.5rem; margin: auto; min-height: 2px; background: var(--down) }
.trend [data-verdict=fail] b { background: var(--fail-solid) }
.trend [data-verdict=unproven] b { background: var(--unproven-solid) }
.trend b.untimed { opacity: .35 }
.trend em { width: 6px; height: 6px; margin: 0 auto -3px; rotate: 45deg; background: var(--ink) }
.trend span { text-align: center; white-space: nowrap }
.trend p { display: flex; justify-content: space-between }
"""


def describe_trend(line: ScenarioHistory) -> str:
    """Say whether recovery is getting slower, suddenly or over the runs in the chart.

    The medians of the first and last three runs are compared, so one outlier is no trend.
    """
    if line.slower:
        return f"Slower than usual: {next(slower_recoveries(line))}"
    times = [attempt.recovery_s or 0.0 for attempt in line.comparable_attempts[-MAX_BARS:]]
    if len(times) < 2:
        return "No trend yet: " + ("only one run was timed" if times else "no run was timed")
    size = min(LEAST, len(times) // 2)
    first_s, last_s = median(times[:size]), median(times[-size:])
    first, last = format_duration(first_s), format_duration(last_s)
    is_changed = abs(last_s - first_s) > max(SHARE * first_s, FLOOR_S)
    if size == 1:
        word = "Possibly slower" if is_changed and last_s > first_s else "Not slower so far"
        return f"{word}: {first} at first, {last} now (only {len(times)} timed runs)"
    word = "Steady"
    if is_changed:
        word = "Getting slower" if last_s > first_s else "Getting faster"
    counts = f"medians of the first and last {size} of {len(times)} timed runs"
    return f"{word}: {first} at first, {last} now ({counts})"


def describe_workload_trends(line: ScenarioHistory) -> Iterator[str]:
    """Yield each workload's lost writes or failed requests in the latest runs."""
    counts: dict[tuple[str, str], list[str]] = {}
    for attempt in line.attempts:
        for workload in attempt.workloads:
            if workload.harm is not None:
                noun, number = workload.harm
                counts.setdefault((noun, workload.name), []).append(str(number))
    for (noun, name), numbers in counts.items():
        yield f"{noun.capitalize()} of {name}, oldest run first: {', '.join(numbers[-MAX_COUNTS:])}"


def add_chart(parent: Element, line: ScenarioHistory) -> None:
    """Add a bar for each comparable recovery time and each failure, linked to its drill."""
    timed = {attempt.drill for attempt in line.comparable_attempts}
    shown = [own for own in line.attempts if own.drill in timed or own.verdict is Verdict.FAIL]
    if not (shown := shown[-MAX_BARS:]):
        return
    top_s = _chart_height_s(shown)
    figure = SubElement(parent, "figure", {"class": "trend"})
    bars = SubElement(figure, "div")
    for attempt in shown:
        _add_bar(bars, attempt, top_s, with_label=len(shown) <= MAX_LABELS)
    axis = SubElement(figure, "p")
    for moment in dict.fromkeys((shown[0].started, shown[-1].started)):
        SubElement(axis, "span").text = format_minute(moment)
    budget = format_duration(shown[-1].applied_budget_s)
    if shown[-1].applied_budget_s <= top_s:
        caption = f"Recovery time of each run. The dashed line is the budget, now {budget}."
    else:
        caption = f"Recovery time of each run. The budget, now {budget}, is far above the chart."
    if any(own.recovery_s is None for own in shown):
        caption += " A pale bar is a failure without a recovery time."
    if alerts := [format_duration(own.alert_s) for own in shown if own.alert_s is not None]:
        caption += f" A diamond is the time to the alert: {', '.join(alerts[-MAX_LABELS:])}."
    SubElement(figure, "figcaption").text = caption


def _chart_height_s(attempts: Sequence[DrillHistoryEntry]) -> float:
    """Return the time at the top of the chart, which includes the budget unless that is far off."""
    longest_s = max(max(run.recovery_s or 0.0, run.alert_s or 0.0) for run in attempts)
    budget_s = max(run.applied_budget_s for run in attempts)
    return longest_s if 0 < MAX_BUDGET_RATIO * longest_s < budget_s else max(longest_s, budget_s)


def _add_bar(
    parent: Element, attempt: DrillHistoryEntry, top_s: float, *, with_label: bool
) -> None:
    took_s, budget_s = attempt.recovery_s, attempt.applied_budget_s
    label = "failed" if took_s is None else format_duration(took_s)
    title = f"{format_minute(attempt.started)}: {label}, budget {format_duration(budget_s)}"
    title = "; ".join((title, *map(str, attempt.workloads)))
    link = SubElement(parent, "a", href=page_url(attempt.drill), title=title)
    link.set("data-verdict", attempt.verdict.value)
    height = f"{(min(budget_s, top_s) if took_s is None else took_s) / top_s:.1%}"
    SubElement(link, "b", {"class": "untimed"} if took_s is None else {}, style=f"height:{height}")
    if budget_s <= top_s:
        SubElement(link, "i", style=f"height:{budget_s / top_s:.1%}")
    if attempt.alert_s is not None:
        link.set("title", f"{title}, alert after {format_duration(attempt.alert_s)}")
        SubElement(link, "em", style=f"bottom:{attempt.alert_s / top_s:.1%}")
    if with_label:
        SubElement(link, "span", style=f"bottom:{height}").text = label
