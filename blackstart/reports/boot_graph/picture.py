"""Draws the boot graph, from power on the left to DNS names on the right, one lane per machine.

Components that would never start are hatched, and a cycle is a thick line with its evidence beside
it, so that both are visible without colour.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.lines import Line2D
from matplotlib.patches import FancyArrowPatch, FancyBboxPatch, Patch, Rectangle
from matplotlib.path import Path as Way

from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
    LateDependencyRisk,
)
from blackstart.model.outages.boot_schedule import PredictedReadyTime
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.predict.graph.cycles import parts_that_never_start
from blackstart.predict.graph.outlook import ColdStartAnalysis
from blackstart.reports.boot_graph.labels import (
    count_problems,
    describe_cycle_effect,
    format_time_bound,
    provider_title,
    title,
)
from blackstart.reports.boot_graph.layout import (
    BOX,
    CYCLE_HEAD,
    HEADS,
    LANE_HEAD,
    MARGIN,
    ROW,
    SERVED,
    TOP,
    WIDTHS,
    BootGraphBox,
    BootGraphEdgeLine,
    BootGraphLayout,
    box_id_for_part,
    column_left_edge,
    connector_lines,
    layout,
)
from blackstart.ui import style

# --- The text in the boxes of the boot graph's picture.


@dataclass(frozen=True, slots=True)
class BootGraphAnnotations:
    """The labels on the left and right of each box, and the boxes to highlight."""

    left: Mapping[str, str]
    right: Mapping[str, str]
    never: frozenset[str]
    cyclic: frozenset[str]
    unknown: frozenset[str]


def box_labels_and_highlights(outlook: ColdStartAnalysis) -> BootGraphAnnotations:
    """Compute the labels and highlights of all boxes."""
    graph = outlook.graph
    when = {item.part: item for item in outlook.prediction.expected()}
    return BootGraphAnnotations(
        left={part.id: _left_label(part) for part in graph.parts},
        right={part.id: _right_label(graph, part, when) for part in graph.parts},
        never=parts_that_never_start(graph),
        cyclic=_box_ids(graph, (part for cycle in outlook.cycles for part in cycle.parts)),
        unknown=_box_ids(graph, (gap.part for gap in graph.unknown if gap.part in graph.by_id)),
    )


def _box_ids(graph: BootGraph, parts: Iterable[str]) -> frozenset[str]:
    return frozenset(box for part in parts if (box := box_id_for_part(graph, part)) is not None)


def _left_label(part: BootComponent) -> str:
    if part.kind in SERVED or part.kind is BootGraphPartKind.STORE:
        return f"{'storage' if part.kind is BootGraphPartKind.STORE else part.kind} {part.label}"
    return part.label


def _right_label(
    graph: BootGraph, part: BootComponent, when: Mapping[str, PredictedReadyTime]
) -> str:
    """Return a box's right-hand label: its start delay, lease or quorum, and when it is up."""
    words: list[str] = []
    if part.kind is BootGraphPartKind.GUEST:
        start = f"{BootGraphPartKind.START}/{part.guest}"
        words += [
            f"then {format_duration(link.delay_s)}"
            for link in graph.links
            if link.kind is BootDependencyKind.AFTER and link.before == start and link.delay_s
        ]
    needed = {graph.by_id[link.before].kind for link in graph.needs[part.id]}
    words += [
        str(kind) for kind in (BootGraphPartKind.LEASE, BootGraphPartKind.QUORUM) if kind in needed
    ]
    item = when.get(part.id)
    if item is not None and part.kind is not BootGraphPartKind.STORE:
        words.append(format_time_bound(item))
    return " · ".join(filter(None, words))


# --- Drawing.

SIZE, SMALL = 8.0, 6.8
EM = {SIZE: 0.0625, SMALL: 0.053}
"""Average width of a character in inches, by font size."""
_WORDS = {Verdict.PASS: "GO", Verdict.FAIL: "NO-GO", Verdict.UNPROVEN: "UNPROVEN"}


def draw(outlook: ColdStartAnalysis, path: Path) -> None:
    """Write the boot graph to an SVG file, atomically."""
    with style.figure_style():
        style.save_svg(figure_of(outlook), path)


def figure_of(outlook: ColdStartAnalysis) -> Figure:
    """Draw the boot graph as a matplotlib figure."""
    found = layout(outlook)
    figure = style.new_figure(found.width, found.height)
    axes = figure.add_axes((0.0, 0.0, 1.0, 1.0))
    axes.set_xlim(0, found.width)
    axes.set_ylim(found.height, 0)
    axes.set_axis_off()
    _draw_title_and_legend(axes, outlook, found)
    for number in range(len(found.lanes)):
        _draw_lane(axes, outlook, found, number)
    for line in connector_lines(outlook, found):
        _draw_line(axes, line)
    marks = box_labels_and_highlights(outlook)
    for box in found.boxes.values():
        _draw_box(axes, box, marks)
    for lane in found.lanes:
        rows = {link: y for link, y in found.uses.items() if lane.top < y < lane.bottom}
        _draw_uses(axes, outlook.graph, rows)
    return figure


def _draw_uses(axes: Axes, graph: BootGraph, rows: Mapping[BootDependency, float]) -> None:
    """Draw a lane's observed dependencies: in each row the order, the provider and its user."""
    if not rows:
        return
    top = min(rows.values()) - 0.7 * ROW
    for column, head in enumerate(("observed", "provider", "used by"), 1):
        axes.text(column_left_edge(column), top, head, fontsize=SIZE, color=style.FAINT)
    for link, y in rows.items():
        provider, consumer = graph.by_id[link.before], graph.by_id[link.after]
        left, right, is_race = (
            BootGraphBox(provider, 2, y, ""),
            BootGraphBox(consumer, 3, y, ""),
            link.order is LateDependencyRisk.RACE,
        )
        labels = {
            provider.id: provider_title(provider, consumer),
            consumer.id: title(consumer) if consumer.guest else consumer.label,
        }
        marks = BootGraphAnnotations(labels, {}, frozenset(), frozenset(), frozenset())
        _draw_box(axes, left, marks)
        _draw_box(axes, right, marks)
        points = (left.right, y), (right.left, y)
        _draw_line(
            axes,
            BootGraphEdgeLine(
                points, link.kind, cycle=False, back=link.order is not LateDependencyRisk.ORDERED
            ),
        )
        axes.text(
            *(column_left_edge(1), y),
            f"✗ {link.order}" if is_race else str(link.order),
            fontsize=SIZE,
            fontweight="bold" if is_race else "normal",
            color=style.DOWN if is_race else style.INK,
            va="center",
        )


def _draw_title_and_legend(axes: Axes, outlook: ColdStartAnalysis, found: BootGraphLayout) -> None:
    colour = style.GOOD if outlook.verdict is Verdict.PASS else style.DOWN
    axes.text(
        *(MARGIN, 0.32),
        f"{_WORDS[outlook.verdict]}: cold start of {outlook.graph.site}",
        fontsize=14,
        fontweight="bold",
        color=colour,
        va="center",
    )
    axes.text(MARGIN, 0.6, _format_subtitle(outlook), fontsize=SIZE, color=style.FAINT, va="center")
    for column, head in enumerate(HEADS[: found.columns]):
        axes.text(column_left_edge(column), TOP - 0.1, head, fontsize=SIZE, color=style.FAINT)
    axes.legend(
        handles=[
            Line2D([], [], color=style.INK, linewidth=1, label="needs"),
            Line2D([], [], color=style.FAINT, linewidth=1, linestyle=":", label="optional"),
            Line2D([], [], color=style.DOWN, linewidth=2.6, label="waits for itself"),
            Patch(facecolor="white", edgecolor=style.DOWN, hatch="////", label="never starts"),
            Patch(facecolor="white", edgecolor=style.INK, linestyle="--", label="? partly unknown"),
        ],
        loc="lower left",
        bbox_to_anchor=(MARGIN / found.width, 0.38 / found.height),
        ncols=5,
        frameon=False,
        fontsize=SIZE,
        borderaxespad=0,
    )
    times = "≤ is the time measured in the latest drill, ≥ the sum of the configured delays"
    note = f"{times}; DHCP leases and quorum are noted in the boxes instead of drawn as lines"
    axes.text(MARGIN, found.height - 0.2, note, fontsize=SMALL, color=style.FAINT, va="center")


def _format_subtitle(outlook: ColdStartAnalysis) -> str:
    stages = [] if outlook.never else [f"{len(outlook.prediction.stages())} stages"]
    return ", ".join([*count_problems(outlook), *stages])


def _draw_lane(axes: Axes, outlook: ColdStartAnalysis, found: BootGraphLayout, number: int) -> None:
    lane = found.lanes[number]
    axes.add_patch(
        Rectangle(
            (column_left_edge(1) - 0.3, lane.top),
            found.width - column_left_edge(1) + 0.3 - 0.1,
            lane.bottom - lane.top,
            facecolor=style.BANDS[1 - number % 2],
            edgecolor="none",
            zorder=0,
        )
    )
    axes.text(
        *(column_left_edge(1) - 0.2, lane.top + 0.16),
        lane.name,
        fontsize=SIZE + 1,
        fontweight="bold",
        color=style.INK,
        va="center",
    )
    for place, cycle in enumerate(lane.cycles):
        top = lane.top + LANE_HEAD + CYCLE_HEAD * place
        begin = title(outlook.graph.by_id[cycle.parts[0]])
        said = [f"✗ {begin} {describe_cycle_effect(cycle)}", *cycle.evidence[:2]]
        for line, text in enumerate(said):
            axes.text(
                *(column_left_edge(2) - 0.1, top + 0.04 + 0.15 * line),
                shorten(text, found.width - column_left_edge(2) - 0.5, SMALL + (line == 0)),
                fontsize=SMALL + (line == 0),
                fontweight="bold" if line == 0 else "normal",
                color=style.DOWN if line == 0 else style.INK,
                va="center",
                zorder=6,
            )


def shorten(text: str, width: float, size: float) -> str:
    """Truncate text to fit into ``width`` inches at a font size."""
    most = int(width / EM.get(size, EM[SIZE]))
    return text if len(text) <= most else f"{text[: most - 1]}…"


def _draw_line(axes: Axes, line: BootGraphEdgeLine) -> None:
    wants = line.kind is BootDependencyKind.WANTS
    colour = style.DOWN if line.cycle else style.FAINT
    if not line.cycle and not wants:
        colour = "#555B62"
    arrow = FancyArrowPatch(
        path=Way(line.points),
        arrowstyle="-|>,head_length=4,head_width=2"
        if line.cycle
        else "-|>,head_length=2.4,head_width=1.2",
        color=colour,
        linewidth=2.6 if line.cycle else 0.8,
        linestyle=":" if wants else "--" if line.back and not line.cycle else "-",
        shrinkA=0,
        shrinkB=0,
        joinstyle="round",
        zorder=4 if line.cycle else 2,
    )
    axes.add_patch(arrow)


def _draw_box(axes: Axes, box: BootGraphBox, marks: BootGraphAnnotations) -> None:
    part = box.part.id
    never, cyclic, gap = part in marks.never, part in marks.cyclic, part in marks.unknown
    width = WIDTHS[box.column]
    axes.add_patch(
        FancyBboxPatch(
            (box.left, box.middle - BOX / 2),
            width,
            BOX,
            boxstyle="round,pad=0,rounding_size=0.05",
            facecolor="white",
            edgecolor=style.DOWN if never else style.INK,
            linewidth=2.0 if cyclic else 0.8,
            linestyle="--" if gap else "-",
            hatch="////" if never and not cyclic else None,
            zorder=3,
        )
    )
    right = marks.right.get(part, "")
    room = width - 0.12 - len(right) * EM[SMALL] - (0.08 if right else 0)
    sign = "✗ " * never + "? " * gap
    paper = {"facecolor": "white", "edgecolor": "none", "pad": 1.0}
    axes.text(
        *(box.left + 0.06, box.middle),
        shorten(sign + marks.left[part], room, SIZE),
        fontsize=SIZE,
        fontweight="bold" if cyclic else "normal",
        color=style.INK,
        va="center",
        bbox=paper if never and not cyclic else None,
        zorder=5,
    )
    axes.text(
        *(box.right - 0.06, box.middle),
        right,
        fontsize=SMALL,
        color=style.FAINT,
        ha="right",
        va="center",
        bbox=paper if right and never and not cyclic else None,
        zorder=5,
    )
