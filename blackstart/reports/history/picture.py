"""Recovery times of past drills: one strip for each scenario and target, over time."""

from pathlib import Path
from statistics import median

from matplotlib.axes import Axes
from matplotlib.dates import AutoDateLocator, ConciseDateFormatter, date2num
from matplotlib.figure import Figure
from matplotlib.lines import Line2D

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.reports.history.record import DrillHistory, ScenarioHistory
from blackstart.reports.titles import drill_title
from blackstart.ui import style

WIDTH_IN, ROW_IN, FRAME_IN = 9.0, 1.15, 1.25
MARKS = {
    Verdict.PASS: ("o", style.GOOD),
    Verdict.FAIL: ("X", style.DOWN),
    Verdict.UNPROVEN: ("s", style.FAINT),
}
"""The marker shape and colour for each verdict; the shapes work without colour."""


def draw(history: DrillHistory, file: Path) -> bool:
    """Write the chart to an SVG file. Return false if no drill has a recovery time."""
    lines = [
        line for line in history.lines if any(it.recovery_s is not None for it in line.attempts)
    ]
    if not lines:
        return False
    with style.figure_style():
        style.save_svg(_draw_history_figure(history.site, lines), file)
    return True


def _draw_history_figure(site: str, lines: list[ScenarioHistory]) -> Figure:
    height_in = FRAME_IN + ROW_IN * len(lines)
    figure = style.new_figure(WIDTH_IN, height_in)
    figure.subplots_adjust(
        left=0.09, right=0.97, top=1 - 0.75 / height_in, bottom=0.5 / height_in, hspace=0.75
    )
    every = figure.subplots(len(lines), 1, sharex=True, squeeze=False)[:, 0]
    for axes, line in zip(every, lines, strict=True):
        _draw_scenario_times(axes, line)
    every[-1].xaxis.set_major_locator(locator := AutoDateLocator())
    every[-1].xaxis.set_major_formatter(ConciseDateFormatter(locator))
    figure.text(
        0.015, 1 - 0.25 / height_in, f"Recovery times of {site}", fontsize=11, weight="bold"
    )
    figure.legend(
        handles=[
            Line2D([], [], marker=mark, color=colour, linestyle="", label=verdict.value)
            for verdict, (mark, colour) in MARKS.items()
        ]
        + [Line2D([], [], color=style.FAINT, linestyle="--", label="median")],
        loc="upper right",
        ncols=4,
        frameon=False,
        fontsize=8,
    )
    return figure


def _draw_scenario_times(axes: Axes, line: ScenarioHistory) -> None:
    measured = [
        (date2num(item.started), item.recovery_s, item.verdict)
        for item in line.comparable_attempts
        if item.recovery_s is not None
    ]
    for at, took_s, verdict in measured:
        mark, colour = MARKS[verdict]
        axes.plot([at], [took_s], marker=mark, color=colour, markersize=5)
    usual_s = median(took_s for _, took_s, _ in measured)
    axes.axhline(usual_s, color=style.FAINT, linewidth=0.8, linestyle="--")
    axes.set_ylim(0, 1.15 * max(took_s for _, took_s, _ in measured) or 1)
    axes.yaxis.set_major_formatter(lambda value, _: format_duration(value) if value else "0")
    axes.locator_params(axis="y", nbins=3)
    title = drill_title(line.scenario, line.targets)
    if strength := line.comparable_attempts[-1].strength.describe():
        title += f" ({strength})"
    axes.set_title(title, loc="left", fontsize=9, parse_math=False)
    for side in ("top", "right"):
        axes.spines[side].set_visible(False)
