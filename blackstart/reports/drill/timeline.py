"""Draws the timeline chart: every probe's outages against the phases of the drill.

There is one row for each probe, and for each of the slowest compared services. A dark bar is
certainly down (consecutive failed samples); the light, hatched part around it may have been down
too (from the last good sample to the next).
"""

from collections.abc import Sequence
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import Patch

from blackstart.model.outages.samples import certain_downtime_periods, longest_silence_s
from blackstart.model.results.workloads import SUBJECT as WORKLOAD
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.directory import TIMELINE, RecordedDrill
from blackstart.reports.drill.facts import DrillFacts, facts_of
from blackstart.reports.drill.recovery_times import ProbeOutcome
from blackstart.reports.drill.service_times import ServiceOutageWithHost, slowest_first
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.drill.timeline_table import ProbeTimelineRow, order_timeline_rows
from blackstart.ui import style

WIDTH_IN = 9.8
ROW_IN = 0.26
FRAME_IN = 2.0
BAR = 0.62
MOST_SERVICES = 10
LONGEST_LABEL = 24
LABEL_CHARACTER_PART = 0.0105
"""The width of one character of a label, as a fraction of the axis."""


def draw(recorded: RecordedDrill, summary: DrillSummary) -> tuple[Path, Path] | None:
    """Write ``timeline.svg`` and ``.png`` and return their paths; ``None`` without any probes."""
    rows = order_timeline_rows(recorded.series, recorded.subjects)
    if not rows:
        return None
    with style.figure_style():
        return style.save(figure_of(recorded, summary, rows), recorded.directory, TIMELINE)


def figure_of(
    recorded: RecordedDrill, summary: DrillSummary, rows: Sequence[ProbeTimelineRow]
) -> Figure:
    """Draw the timeline as a matplotlib figure; ``rows`` must not be empty."""
    injected = summary.marks.injected_at
    zero = injected if injected is not None else summary.began_at
    services = slowest_first(summary)[:MOST_SERVICES]
    height_in = FRAME_IN + ROW_IN * (len(rows) + len(services))
    figure = style.new_figure(WIDTH_IN, height_in)
    figure.subplots_adjust(
        left=0.175, right=0.855, top=1 - 1.05 / height_in, bottom=0.95 / height_in
    )
    axes = figure.add_subplot()
    end = max(
        [span.ended_at or recorded.last_drill_entry.at for span in summary.phases], default=zero
    )
    axes.set_xlim(summary.began_at - zero, end - zero)
    axes.set_ylim(len(rows) + len(services) - 0.4, -0.6)
    _draw_phases(axes, summary, zero, recorded.last_drill_entry.at)
    outcomes = {outcome.probe: outcome for outcome in summary.probes}
    for index, row in enumerate(rows):
        _draw_probe_row(axes, index, row, outcomes[row.series.probe], zero)
        _draw_lost_writes(axes, index, row, summary, zero)
    for index, service in enumerate(services, len(rows)):
        _draw_service_row(axes, index, service, with_host=len(summary.services) > 1)
    _draw_row_labels(axes, rows, summary)
    _draw_fault_markers(axes, summary, zero)
    _draw_title_and_legend(figure, axes, facts_of(summary, recorded.directory), height_in)
    return figure


def _draw_phases(axes: Axes, summary: DrillSummary, zero: float, last: float) -> None:
    low, high = axes.get_xlim()
    lanes: list[float] = []
    for index, span in enumerate(summary.phases):
        began, ended = span.began_at - zero, (span.ended_at or last) - zero
        axes.axvspan(began, ended, color=style.BANDS[index % 2], zorder=0, linewidth=0)
        axes.axvline(began, color="#C8CDD3", linewidth=0.6, zorder=0.5)
        text = span.phase + ("" if span.ended_at is not None else " (not ended)")
        lane = _reserve_label_lane(lanes, began, len(text) * LABEL_CHARACTER_PART * (high - low))
        axes.annotate(
            text,
            (began, 1.0),
            xycoords=("data", "axes fraction"),
            xytext=(2, 3 + 10 * lane),
            textcoords="offset points",
            color=style.FAINT,
            fontsize=8,
        )


def _reserve_label_lane(lanes: list[float], began: float, width: float) -> int:
    """Return the first text line with room for a label, and reserve that room in ``lanes``."""
    lane = next((number for number, free in enumerate(lanes) if began >= free), len(lanes))
    lanes[lane : lane + 1] = [began + width]
    return lane


def _draw_probe_row(
    axes: Axes, index: int, row: ProbeTimelineRow, outcome: ProbeOutcome, zero: float
) -> None:
    samples = row.series.samples
    if not samples:
        middle = sum(axes.get_xlim()) / 2
        text = outcome.distrusted or "no samples"
        paper = {"facecolor": "white", "edgecolor": "none", "pad": 1.5}
        axes.text(middle, index, text, ha="center", va="center", fontsize=8, bbox=paper, zorder=5)
        return
    first, last = samples[0].at - zero, samples[-1].at - zero
    axes.plot([first, last], [index, index], color=style.UP, linewidth=1.6, zorder=1)
    for gap in outcome.gaps:
        began, width = gap.began_at - zero, gap.ended_at - gap.began_at
        axes.barh(index, width, left=began, height=0.3, color="white", zorder=1.5)
        axes.plot(
            [began, began + width], [index, index], color=style.FAINT, linestyle=":", zorder=1.6
        )
    for outage in outcome.outages:
        ended = samples[-1].at if outage.ended_at is None else outage.ended_at
        _draw_possible_outage(axes, index, outage.began_at - zero, ended - zero)
    for began, ended in certain_downtime_periods(samples, longest_silence_s(row.series.period_s)):
        width = ended - began
        axes.barh(index, width, left=began - zero, height=BAR, color=style.DOWN, zorder=3)
    colour = style.INK if outcome.outage or outcome.distrusted else style.FAINT
    _draw_outage_label(axes, index, _format_outage_label(outcome), colour)


def _draw_lost_writes(
    axes: Axes, index: int, row: ProbeTimelineRow, summary: DrillSummary, zero: float
) -> None:
    for workload in summary.workloads:
        data = workload.data
        if row.series.subject == WORKLOAD + workload.name and data and data.span:
            oldest, newest = (at - zero for at in data.span)
            axes.plot([oldest, newest], [index, index], "x-", color=style.INK, zorder=4)
            axes.annotate(
                f"{data.lost} lost",
                (oldest, index),
                xytext=(-6, 0),
                textcoords="offset points",
                ha="right",
                va="center",
                fontsize=8,
                bbox={"facecolor": "white", "edgecolor": "none", "pad": 1},
                zorder=5,
            )


def _draw_service_row(
    axes: Axes, index: int, service: ServiceOutageWithHost, *, with_host: bool
) -> None:
    outage, (first, last) = service.outage, axes.get_xlim()
    axes.plot([first, last], [index, index], color=style.UP, linewidth=1.6, zorder=1)
    _draw_possible_outage(axes, index, 0.0, last if outage.upper_s is None else outage.upper_s)
    width = outage.lower_s - outage.down_s
    axes.barh(index, width, left=outage.down_s, height=BAR, color=style.DOWN, zorder=3)
    length = "still down" if outage.upper_s is None else f"≤ {format_duration(outage.upper_s)}"
    _draw_outage_label(axes, index, length, style.INK)
    label = f"{service.host.host}: {outage.service}" if with_host else outage.service
    axes.annotate(
        label if len(label) <= LONGEST_LABEL else f"{label[: LONGEST_LABEL - 1]}…",
        (0.0, index),
        xycoords=("axes fraction", "data"),
        xytext=(-112, 0),
        textcoords="offset points",
        va="center",
        fontsize=8,
        color=style.INK,
        parse_math=False,
    )


def _draw_outage_label(axes: Axes, index: int, text: str, colour: str) -> None:
    axes.annotate(
        text,
        (1.0, index),
        xycoords=("axes fraction", "data"),
        xytext=(6, 0),
        textcoords="offset points",
        va="center",
        fontsize=8.5,
        color=colour,
    )


def _draw_possible_outage(axes: Axes, index: int, began: float, ended: float) -> None:
    axes.barh(
        index,
        ended - began,
        left=began,
        height=BAR,
        facecolor=style.MAYBE_DOWN,
        edgecolor=style.DOWN,
        hatch="////",
        linewidth=0.6,
        zorder=2,
    )


def _format_outage_label(outcome: ProbeOutcome) -> str:
    if outcome.distrusted is not None:
        return "? unproven"
    if outcome.outage is None:
        return "up"
    if outcome.outage.upper_s is None:
        return f"> {format_duration(outcome.outage.lower_s)}, still down"
    times = f" ({len(outcome.outages)} times)" if len(outcome.outages) > 1 else ""
    return f"≤ {format_duration(outcome.outage.upper_s)}{times}"


def _draw_row_labels(axes: Axes, rows: Sequence[ProbeTimelineRow], summary: DrillSummary) -> None:
    axes.set_yticks(range(len(rows)), [""] * len(rows))
    axes.tick_params(axis="y", length=0)
    for index, row in enumerate(rows):
        subject = row.series.subject.partition("/")[2]
        axes.annotate(
            row.label,
            (0.0, index),
            xycoords=("axes fraction", "data"),
            xytext=(-112 + 11 * row.depth, 0),
            textcoords="offset points",
            va="center",
            fontweight="bold" if subject in summary.targets and row.depth == 0 else "normal",
            color=style.INK,
        )
        if row.depth == 0 and index:
            axes.axhline(index - 0.5, color="#C8CDD3", linewidth=0.8, zorder=0.6)


def _draw_fault_markers(axes: Axes, summary: DrillSummary, zero: float) -> None:
    marks, alerting = summary.marks, summary.alerting
    shown = (
        (marks.injected_at, "injected", "-"),
        (marks.active_at, "fault confirmed", "--"),
        (marks.recovered_at, "all recovered", "-."),
        (None if alerting.fired_s is None else zero + alerting.fired_s, "alert fired", ":"),
        (None if alerting.sent_s is None else zero + alerting.sent_s, "sent", ":"),
    )
    low, high = axes.get_xlim()
    lanes: list[float] = []
    for at, text, dashes in sorted(shown, key=lambda mark: mark[0] or zero):
        if at is None:
            continue
        label = f"{text} {at - zero:.0f} s" if at != zero else text
        width = len(label) * LABEL_CHARACTER_PART * (high - low)
        lane = _reserve_label_lane(lanes, at - zero - width / 2, width)
        axes.axvline(at - zero, color=style.INK, linewidth=1.1, linestyle=dashes, zorder=4)
        axes.annotate(
            label,
            (at - zero, 0.0),
            xycoords=("data", "axes fraction"),
            xytext=(0, -17 - 10 * lane),
            textcoords="offset points",
            ha="center",
            va="top",
            fontsize=8,
            color=style.INK,
        )


def _draw_title_and_legend(figure: Figure, axes: Axes, facts: DrillFacts, height_in: float) -> None:
    summary = facts.summary
    began = "injection" if summary.marks.injected_at is not None else "the start of the drill"
    axes.set_xlabel(f"seconds from {began}", labelpad=24)
    for side in ("top", "right", "left"):
        axes.spines[side].set_visible(False)
    figure.text(
        0.012,
        1 - 0.28 / height_in,
        f"{summary.verdict.upper()}  {summary.kind.prefix}{summary.scenario}: "
        f"{facts.describe_faults()}",
        fontsize=12,
        fontweight="bold",
        color=style.INK,
        va="center",
    )
    figure.text(
        0.012,
        1 - 0.52 / height_in,
        f"site {summary.site}, started {summary.formatted_start_time}; "
        "on the right: the total outage after the injection (upper bound)",
        fontsize=8.5,
        color=style.FAINT,
        va="center",
    )
    figure.legend(
        handles=[
            Line2D([], [], color=style.UP, linewidth=1.6, label="up"),
            Patch(color=style.DOWN, label="certainly down"),
            Patch(
                facecolor=style.MAYBE_DOWN,
                edgecolor=style.DOWN,
                hatch="////",
                label="may have been down",
            ),
            Line2D([], [], color=style.FAINT, linestyle=":", label="not probed"),
        ],
        loc="lower right",
        bbox_to_anchor=(0.99, 0.0),
        ncols=4,
        frameon=False,
        fontsize=8,
    )
