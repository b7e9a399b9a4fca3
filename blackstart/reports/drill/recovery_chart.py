"""Draws a bar chart of each guest's recovery time against its budget (RTO)."""

from collections.abc import Sequence
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.directory import RECOVERY
from blackstart.reports.drill.recovery_times import DurationBounds, GuestRecovery
from blackstart.reports.drill.summary import DrillSummary
from blackstart.ui import style

WIDTH_IN = 9.0
ROW_IN = 0.36
FRAME_IN = 1.6
BAR = 0.56


def draw(directory: Path, summary: DrillSummary) -> tuple[Path, Path] | None:
    """Write ``recovery.svg`` and ``.png`` and return their paths; ``None`` without any guests."""
    if not summary.probes or not summary.guests:
        return None
    with style.figure_style():
        return style.save(figure_of(summary), directory, RECOVERY)


def figure_of(summary: DrillSummary) -> Figure:
    """Draw the recovery chart of a drill that has guests."""
    found = summary.guests
    height_in = FRAME_IN + ROW_IN * len(found)
    figure = style.new_figure(WIDTH_IN, height_in)
    figure.subplots_adjust(left=0.17, right=0.76, top=1 - 0.7 / height_in, bottom=0.85 / height_in)
    axes = figure.add_subplot()
    axes.set_ylim(len(found) - 0.4, -0.6)
    axes.set_xlim(0, _axis_limit_s(found) * 1.04)
    for index, guest in enumerate(found):
        _draw_guest_bar(axes, index, guest)
    axes.set_yticks(range(len(found)), [_guest_label(guest) for guest in found])
    axes.tick_params(axis="y", length=0)
    axes.set_xlabel("seconds from the injection, excluding the time for which the fault was held")
    axes.grid(axis="x", color="#E3E6EA", linewidth=0.6)
    axes.set_axisbelow(True)
    for side in ("top", "right", "left"):
        axes.spines[side].set_visible(False)
    _draw_title_and_legend(figure, summary, height_in)
    return figure


def _axis_limit_s(found: Sequence[GuestRecovery]) -> float:
    reached = [
        guest.recovery_s.upper_s or guest.recovery_s.lower_s for guest in found if guest.recovery_s
    ]
    return max([*reached, *(guest.budget_s for guest in found)])


def _guest_label(guest: GuestRecovery) -> str:
    return guest.guest if guest.node is None else f"{guest.guest} on {guest.node}"


def _draw_guest_bar(axes: Axes, index: int, guest: GuestRecovery) -> None:
    fine = guest.within is True
    sure, unsure = (style.GOOD, style.MAYBE_GOOD) if fine else (style.DOWN, style.MAYBE_DOWN)
    recovery = guest.recovery_s
    if recovery is not None:
        ended = recovery.upper_s
        reach = axes.get_xlim()[1] if ended is None else ended
        axes.barh(
            index,
            reach - recovery.lower_s,
            left=recovery.lower_s,
            height=BAR,
            facecolor=unsure,
            edgecolor=sure,
            hatch="////",
            linewidth=0.6,
        )
        axes.barh(index, recovery.lower_s, height=BAR, color=sure)
    budget = guest.budget_s
    axes.plot([budget, budget], [index - 0.42, index + 0.42], color=style.INK, linewidth=2)
    axes.annotate(
        _format_recovery_label(recovery, guest),
        (1.0, index),
        xycoords=("axes fraction", "data"),
        xytext=(8, 0),
        textcoords="offset points",
        va="center",
        color=style.INK if recovery is not None or not fine else style.FAINT,
        fontweight="normal" if fine else "bold",
        fontsize=8.5,
    )


def _format_recovery_label(recovery: DurationBounds | None, guest: GuestRecovery) -> str:
    budget = format_duration(guest.budget_s)
    if recovery is None:
        return guest.note
    if recovery.upper_s is None:
        return f"> {format_duration(recovery.lower_s)} of {budget}: not recovered"
    if guest.within:
        return f"✓ ≤ {format_duration(recovery.upper_s)}"
    mark = "?" if guest.within is None else "✗"
    return f"{mark} ≤ {format_duration(recovery.upper_s)} of {budget}"


def _draw_title_and_legend(figure: Figure, summary: DrillSummary, height_in: float) -> None:
    figure.text(
        0.015,
        1 - 0.3 / height_in,
        f"Recovery time against budget: {summary.scenario}",
        fontsize=11,
        fontweight="bold",
        color=style.INK,
        va="center",
    )
    figure.legend(
        handles=[
            Patch(color=style.GOOD, label="within budget"),
            Patch(color=style.DOWN, label="over budget, or unproven"),
            Patch(facecolor="white", edgecolor=style.INK, hatch="////", label="between samples"),
            Line2D([], [], color=style.INK, linewidth=2, label="the guest's budget"),
        ],
        loc="lower center",
        ncols=4,
        frameon=False,
        fontsize=8,
    )
