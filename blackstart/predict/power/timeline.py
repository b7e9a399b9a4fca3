"""Draw an outage as an SVG timeline, with a row for each UPS and each machine.

States differ in shape and dead windows are hatched, so nothing depends on colour. Positions are
percentages of the width, so the same SVG fits a phone and its text keeps its size.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from textwrap import shorten, wrap
from xml.etree.ElementTree import Element, SubElement, tostring

from blackstart.model.values.durations import format_duration_compact
from blackstart.predict.power.forecast import PowerForecast
from blackstart.ui.web import printable
lazy from blackstart.predict.power.report import explanation_sentences, headline

STYLE = """
svg.power { display: block; font: 13px system-ui, sans-serif; fill: var(--ink, #222) }
svg.power .faint { fill: var(--faint, #5c5c5c); font-size: 12px }
svg.power .name { font-weight: bold }
svg.power .up, svg.power .stopping { fill: var(--down, #2f6690) }
svg.power .off { fill: var(--paper, #fff); stroke: var(--ink, #222) }
svg.power .dark { stroke: var(--faint, #5c5c5c); stroke-width: 2; stroke-dasharray: 2 4 }
svg.power .grid { stroke: var(--faint, #5c5c5c) }
svg.power .hatch { stroke: var(--fail, #a33f00); stroke-width: 1.5 }
svg.power .doubt { fill: none; stroke: var(--unproven, #6b5900); stroke-dasharray: 5 3 }
svg.power .dead { fill: url(#dead-window); stroke: var(--fail, #a33f00) }
"""
SHAPES = {
    **dict.fromkeys(("running", "booting", "battery", "mains", "lit"), "up"),
    **dict.fromkeys(("stopping", "low", "forced"), "stopping"),
    **dict.fromkeys(("off", "waiting", "ordered"), "off"),
    "dark": "dark",
    "unknown": "unknown",
}
HEIGHTS = {"up": 3, "stopping": 12, "off": 10, "dead": 22, "doubt": 22}
LEGEND = (
    ("up", "running; UPS is on"),
    ("stopping", "stopping; battery low"),
    ("off", "off; UPS cut ordered"),
    ("dark", "no power"),
    ("dead", "dead window"),
    ("doubt", "unproven window"),
)
ROW, LINE, COLUMN = 46, 18, 170
"""In pixels: the height of a row, the height of a text line, and the width of a legend entry."""
TICK_GAP = 15.0
"""The minimum gap between two axis labels, in percent, so that they fit on a phone."""
SHORTEST = 0.8
"""The minimum width of a window, in percent, so that one of a second is still visible."""
LABEL = 52
"""The number of characters of a row label that fit on a phone."""
FILE_WIDTH, FILE_MARGIN, FILE_COLUMNS = 920, 20, 118


@dataclass(frozen=True, slots=True)
class PowerTimelineRow:
    """One row of the timeline: the shape that starts at each time, and the windows to mark."""

    name: str
    note: str
    shapes: Sequence[tuple[float, str]]
    windows: Sequence[tuple[str, float, float | None]] = ()


def _build_lanes(forecast: PowerForecast) -> Iterator[PowerTimelineRow]:
    outlook = forecast.outlook

    def state_changes_of(who: str) -> list[tuple[float, str]]:
        changes = {it.at_s: SHAPES[it.state] for it in outlook.course if it.who == who}
        return [*({0.0: "up"} | changes).items()]

    for supply in forecast.supplies:
        fed = ", ".join(name for name, its in forecast.machines.items() if its == supply)
        yield PowerTimelineRow(
            f"UPS {supply}", fed and f"feeds {fed}", state_changes_of(f"ups/{supply}")
        )
    notes = {name: "has no UPS" for name, its in forecast.machines.items() if its is None}
    for need in outlook.needs:
        if need.needs_s is not None and need.gives_s is not None:
            needs, gives = (
                format_duration_compact(need.needs_s),
                format_duration_compact(need.gives_s),
            )
            times = f"shutdown {needs}, battery {gives}"
            notes[need.machine] = times + ", TOO LONG" * need.battery_runs_out
    for name in forecast.machines:
        windows = [
            ("dead" if name in it.lost else "doubt", it.start.at_s, it.end.at_s if it.end else None)
            for it in outlook.windows
            if name in (*it.lost, *it.unproven, *it.close_calls)
        ]
        yield PowerTimelineRow(name, notes.get(name, ""), state_changes_of(name), windows)


class TimeAxis:
    """The chart's time axis, which maps seconds since the power failure to percent of the width.

    A stretch without events is compressed if it is longer than all shorter stretches together.
    Otherwise half an hour on battery would squeeze the important minutes into a corner.
    """

    def __init__(self, moments: Iterable[float]) -> None:
        self.moments = sorted({0.0, *moments})
        lengths = [later - earlier for earlier, later in pairwise(self.moments)]
        longest = sorted(lengths, reverse=True)
        count = next((n for n in (2, 1) if longest[n:] and _dwarfs_other_stretches(longest, n)), 0)
        rest = sum(longest[count:])
        drawn = [rest / 4 if it in longest[:count] else it for it in lengths]
        self._places = [0.0, *(88 * it / sum(drawn) for it in accumulate(drawn))]
        self.breaks = [
            (self._places[number] + self._places[number + 1]) / 2
            for number, length in enumerate(lengths)
            if drawn[number] != length
        ]

    def x_position(self, at_s: float | None) -> float:
        """Return the position of one of the axis's moments; ``None`` is the right edge."""
        return 100.0 if at_s is None else self._places[bisect_right(self.moments, at_s) - 1]


def _dwarfs_other_stretches(longest: Sequence[float], count: int) -> bool:
    return longest[count - 1] > max(2 * sum(longest[count:]), 300)


def draw_timeline(forecast: PowerForecast) -> Element | None:
    """Return the SVG for a page that includes ``STYLE``, or ``None`` if no time is known."""
    lanes = list(_build_lanes(forecast))
    ends = sorted({at for lane in lanes for it in lane.windows for at in it[1:] if at is not None})
    moments = {*ends, *(at for lane in lanes for at, _ in lane.shapes)}
    if not any(moments):
        return None
    axis = TimeAxis(moments)
    svg = Element("svg", {"class": "power", "width": "100%", "role": "img"})
    SubElement(svg, "title").text = "Timeline of an outage that outlasts the battery"
    size = {"width": "6", "height": "6", "patternUnits": "userSpaceOnUse"}
    hatch = SubElement(svg, "pattern", size, id="dead-window", patternTransform="rotate(45)")
    SubElement(hatch, "line", {"class": "hatch"}, x1="3", x2="3", y1="0", y2="6")
    for number, lane in enumerate(lanes):
        _draw_lane(svg, axis, lane, number * ROW)
    top = _draw_axis(svg, axis, ends, len(lanes) * ROW + 4)
    for number, (shape, meaning) in enumerate(LEGEND):
        left, middle = number % 2 * COLUMN, top + number // 2 * LINE + LINE // 2
        _draw_shape(svg, shape, (left + 1, left + 25), middle, unit="", most=12)
        _draw_text(svg, meaning, f"{left + 32}", middle + 4, "faint")
    svg.set("height", f"{top + 3 * LINE + 4}")
    return svg


def _draw_lane(svg: Element, axis: TimeAxis, lane: PowerTimelineRow, top: int) -> None:
    label = _draw_text(svg, lane.name, "0", top + 15, "name")
    if lane.note and len(lane.name) < LABEL - 10:
        note = SubElement(label, "tspan", {"class": "faint", "font-weight": "normal"})
        note.text = f" {shorten(lane.note, LABEL - len(lane.name), placeholder='…')}"
    middle = top + 32
    for shape, from_s, to_s in lane.windows:
        left = axis.x_position(from_s)
        _draw_shape(svg, shape, (left, max(axis.x_position(to_s), left + SHORTEST)), middle)
    ends = [*(at_s for at_s, _ in lane.shapes[1:]), None]
    for (from_s, shape), to_s in zip(lane.shapes, ends, strict=True):
        if shape == "unknown":
            _draw_text(svg, "? ? ?", f"{axis.x_position(from_s) + 1:.2f}%", middle + 4, "name")
        else:
            _draw_shape(svg, shape, (axis.x_position(from_s), axis.x_position(to_s)), middle)


def _draw_shape(  # noqa: PLR0913 - a keyword each
    svg: Element,
    shape: str,
    between: tuple[float, float],
    middle: int,
    *,
    unit: str = "%",
    most: int = ROW,
) -> None:
    left, right = between
    if shape == "dark":
        ends = {"x1": f"{left:.2f}{unit}", "x2": f"{right:.2f}{unit}"}
        SubElement(svg, "line", {"class": shape, **ends}, y1=f"{middle}", y2=f"{middle}")
        return
    height = min(HEIGHTS[shape], most)
    place = {"x": f"{left:.2f}{unit}", "width": f"{right - left:.2f}{unit}"}
    SubElement(
        svg, "rect", {"class": shape, **place}, y=f"{middle - height / 2}", height=f"{height}"
    )


def _draw_axis(svg: Element, axis: TimeAxis, ends: Sequence[float], top: int) -> int:
    """Draw the time axis with as many labels as fit, window boundaries first; return its bottom."""
    SubElement(svg, "line", {"class": "grid"}, x1="0", x2="100%", y1=f"{top}", y2=f"{top}")
    lines: tuple[list[float], ...] = ([], [])
    for at_s in dict.fromkeys([0.0, *ends, *reversed(axis.moments)]):
        x = axis.x_position(at_s)
        usable = lines if at_s in ends else lines[:1]
        free = (n for n, taken in enumerate(usable) if all(abs(x - it) >= TICK_GAP for it in taken))
        if (line := next(free, None)) is None:
            continue
        lines[line].append(x)
        place, bottom = f"{x:.2f}%", top + 5 + line * LINE
        SubElement(svg, "line", {"class": "grid"}, x1=place, x2=place, y1=f"{top}", y2=f"{bottom}")
        label = _draw_text(
            svg, format_duration_compact(at_s) if at_s else "0", place, bottom + 12, "faint"
        )
        label.set("text-anchor", "middle" if x > TICK_GAP / 2 else "start")
    for x in axis.breaks:
        _draw_text(svg, "//", f"{x:.2f}%", top + 5, "name").set("text-anchor", "middle")
    top += LINE * (3 if lines[1] else 2)
    caption = "time since mains power failed" + "; // not to scale" * bool(axis.breaks)
    _draw_text(svg, caption, "0", top, "faint")
    return top + 8


def _draw_text(svg: Element, text: str, x: str, y: int, kind: str = "") -> Element:
    element = SubElement(svg, "text", {"class": kind, "x": x, "y": f"{y}"})
    element.text = text
    return element


def render_svg_file(forecast: PowerForecast) -> str:
    """Return the picture as an SVG file, with the verdict above and the explanation below it."""
    root = Element("svg", {"xmlns": "http://www.w3.org/2000/svg", "class": "power"})
    SubElement(root, "style").text = STYLE
    SubElement(root, "rect", width="100%", height="100%", fill="#fff")
    top = _draw_paragraph(root, ": ".join(headline(forecast)), FILE_MARGIN, "name")
    drawn = draw_timeline(forecast)
    if drawn is not None:
        drawn.attrib |= {"x": f"{FILE_MARGIN}", "y": f"{top}", "overflow": "visible"}
        drawn.set("width", f"{FILE_WIDTH - 2 * FILE_MARGIN}")
        root.append(drawn)
        top += int(drawn.attrib["height"])
    for sentence in explanation_sentences(forecast):
        top = _draw_paragraph(root, sentence, top)
    size = {"width": f"{FILE_WIDTH}", "height": f"{top + FILE_MARGIN}"}
    root.attrib |= {**size, "viewBox": f"0 0 {' '.join(size.values())}"}
    root.attrib |= {"style": "max-width: 100%; height: auto", "preserveAspectRatio": "xMinYMin"}
    for element in root.iter():
        element.text = printable(element.text)
    return tostring(root, encoding="unicode") + "\n"


def _draw_paragraph(svg: Element, text: str, top: int, kind: str = "") -> int:
    for line in wrap(text, FILE_COLUMNS):
        top += LINE
        _draw_text(svg, line, f"{FILE_MARGIN}", top, kind)
    return top + 6
