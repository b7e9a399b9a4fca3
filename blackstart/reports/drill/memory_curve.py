"""Summarise and draw a host's memory and response times during a drill that fills its memory.

The chart is plain SVG, so the overview page needs no plotting library. A line is interrupted where
there are no samples.
"""

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import pairwise
from xml.etree.ElementTree import Element, SubElement, tostring

from blackstart.drills.safety.journal_steps import FaultHeld, FaultInjecting, MemorySampled
from blackstart.model.outages.memory_samples import (
    MemoryPressureImpact,
    MemorySeries,
    MetricBeforeAndDuring,
)
from blackstart.model.outages.samples import ProbeSeries, longest_silence_s
from blackstart.reports.drill.directory import RecordedDrill

FILE_NAME = "memory.svg"
TITLE = "Memory and response times"
STYLE = "svg.memory { width: 100%; max-width: 50rem; height: auto }"
MISSED_PERIODS = 3
"""The number of periods without a memory sample that count as a gap."""
WIDTH, LEFT, RIGHT = 720, 52, 708
PANEL, PLOT, TOP = 104, 70, 24
"""The height of a panel, that of its plot, and the space above the plot for its title."""
COLOURS = ("#3d8fd1", "#009E73", "#CC79A7")
FAILED, GAP = "#D55E00", "#E69F00"
TICK_STEPS_S = (5, 10, 30, 60, 120, 300, 600, 1800)
Point = tuple[float, float]


@dataclass(frozen=True, slots=True)
class MemoryCurve:
    """A host's memory samples and its probes, slowest first, with the time span of the fault."""

    memory: MemorySeries
    probes: tuple[ProbeSeries, ...]
    injected_at: float
    reverted_at: float

    @property
    def max_gap_s(self) -> float:
        """The longest time between two memory samples that is not a gap."""
        return MISSED_PERIODS * self.memory.period_s

    @property
    def gaps(self) -> list[Point]:
        """The time spans without memory samples."""
        times = [sample.at for sample in self.memory.samples]
        spans = pairwise((min([*times, self.injected_at]), *times, self.memory.ended_at))
        return [(began, ended) for began, ended in spans if ended - began > self.max_gap_s]

    def impact(self) -> MemoryPressureImpact:
        """Return the worst values before and during the fault."""
        answered = self.probes[0] if self.probes and _responses(self.probes[0]) else None
        requests = [
            sample
            for series in self.probes
            for sample in series.samples
            if self.injected_at <= sample.at <= self.reverted_at
        ]
        gaps = (
            ended - began
            for began, ended in self.gaps
            if began < self.reverted_at and ended > self.injected_at
        )
        return MemoryPressureImpact(
            host=self.memory.host,
            available_mib=self._worst(_available(self.memory), min),
            pressure=self._worst(_pressure(self.memory), max),
            probe=answered.probe if answered else "",
            response_s=self._worst(_responses(answered) if answered else [], max),
            requests=len(requests),
            failed_requests=sum(not sample.ok for sample in requests),
            unsampled_s=round(max(gaps, default=0.0), 1),
        )

    def _worst(
        self, points: Sequence[Point], worst: Callable[[list[float]], float]
    ) -> MetricBeforeAndDuring:
        before = [value for at, value in points if at <= self.injected_at]
        during = [value for at, value in points if self.injected_at < at <= self.reverted_at]
        return MetricBeforeAndDuring(
            before=worst(before) if before else None, during=worst(during) if during else None
        )


def _available(memory: MemorySeries) -> list[Point]:
    return [(sample.at, sample.available_mib) for sample in memory.samples]


def _pressure(memory: MemorySeries) -> list[Point]:
    return [(one.at, one.pressure) for one in memory.samples if one.pressure is not None]


def _responses(series: ProbeSeries) -> list[Point]:
    return [(sample.at, sample.latency_s) for sample in series.samples if sample.ok]


def memory_curve_of(recorded: RecordedDrill) -> MemoryCurve | None:
    """Return the samples of a drill that filled memory, and ``None`` for any other drill."""
    sampled = recorded.journal.first(MemorySampled)
    injected_at = recorded.time_of_step(FaultInjecting)
    if sampled is None or injected_at is None:
        return None
    memory = sampled.series
    reverted_at = recorded.time_of_step(FaultHeld) or memory.ended_at
    parents = {subject.name: subject.under for subject in recorded.subjects}

    def is_on_host(subject: str | None) -> bool:
        if subject in (f"node/{memory.host}", f"guest/{memory.host}"):
            return True
        return subject is not None and is_on_host(parents.get(subject))

    def slowest_response_s(series: ProbeSeries) -> float:
        during = (value for at, value in _responses(series) if injected_at < at <= reverted_at)
        return max(during, default=-1.0)

    probes = (series for series in recorded.series if is_on_host(series.subject))
    ordered = sorted(probes, key=slowest_response_s, reverse=True)
    return MemoryCurve(memory, tuple(ordered), injected_at, reverted_at)


def as_document(curve: MemoryCurve) -> str:
    """Return the chart as an SVG file with a white background."""
    chart = draw(curve)
    chart.attrib |= {"xmlns": "http://www.w3.org/2000/svg", "color": "#222", "width": "900"}
    chart.insert(0, Element("rect", width="100%", height="100%", fill="#fff"))
    return tostring(chart, encoding="unicode")


def draw(curve: MemoryCurve) -> Element:
    """Return the chart as an element that takes the text colour of its page."""
    chart = _MemoryChart(curve)
    memory, gaps = curve.memory, curve.gaps
    chart.add_panel(f"Available memory of {memory.host} (MiB)", _available(memory), gaps)
    chart.add_line(_available(memory), curve.max_gap_s, COLOURS[0])
    if pressure := _pressure(memory):
        chart.add_panel("Memory pressure (% of the time stalled)", pressure, gaps)
        chart.add_line(pressure, curve.max_gap_s, COLOURS[0])
    if shown := curve.probes[: len(COLOURS)]:
        lines = [[(at, 1000 * value) for at, value in _responses(series)] for series in shown]
        title = chart.add_panel("Response time (ms)", [point for line in lines for point in line])
        for series, line, colour in zip(shown, lines, COLOURS, strict=False):
            chart.add_line(line, longest_silence_s(series.period_s), colour, _failures([series]))
            SubElement(title, "tspan", dx="12", fill=colour).text = series.probe
        if failures := _failures(curve.probes):
            chart.add_failures(failures)
            SubElement(title, "tspan", dx="12", fill=FAILED).text = "| failed"
    return chart.finish()


def _failures(probes: Iterable[ProbeSeries]) -> list[float]:
    return [sample.at for series in probes for sample in series.samples if not sample.ok]


class _MemoryChart:
    """Panels above one time axis. Lines are drawn in the panel that was added last."""

    def __init__(self, curve: MemoryCurve) -> None:
        self._curve = curve
        firsts = [sample.at for sample in curve.memory.samples[:1]]
        firsts += [sample.at for series in curve.probes for sample in series.samples[:1]]
        self._began = min([curve.injected_at, *firsts])
        self._ended = max(curve.memory.ended_at, self._began + 1)
        self._bottom, self._limit = TOP + PLOT - PANEL, 1.0
        self._svg = Element("svg", {"class": "memory", "role": "img", "aria-label": TITLE})
        self._svg.attrib |= {"font-family": "sans-serif", "font-size": "12", "fill": "currentColor"}

    def _x(self, at: float) -> float:
        share = (at - self._began) / (self._ended - self._began)
        return round(LEFT + (RIGHT - LEFT) * min(max(share, 0.0), 1.0), 1)

    def _add_text(self, text: str, x: float, y: float, anchor: str = "start") -> Element:
        label = SubElement(self._svg, "text", {"x": f"{x:g}", "y": f"{y:g}", "text-anchor": anchor})
        label.text = text
        return label

    def _add_band(self, began: float, ended: float, colour: str, opacity: str) -> None:
        x, width = self._x(began), self._x(ended) - self._x(began)
        place = {"x": f"{x:g}", "y": f"{self._bottom - PLOT}", "width": f"{width:.1f}"}
        SubElement(self._svg, "rect", place, height=f"{PLOT}", fill=colour, opacity=opacity)

    def _add_path(self, path: str, colour: str, width: str, opacity: str = "1") -> None:
        style = {"stroke-width": width, "stroke-linecap": "round", "stroke-linejoin": "round"}
        SubElement(self._svg, "path", style, d=path, fill="none", stroke=colour, opacity=opacity)

    def add_panel(self, title: str, points: Sequence[Point], gaps: Sequence[Point] = ()) -> Element:
        """Add a panel whose scale fits the points, and return its title."""
        self._bottom += PANEL
        highest = max([10.0, *(value for _, value in points)])
        magnitude = 10 ** math.floor(math.log10(highest))
        self._limit = math.ceil(highest / magnitude) * magnitude
        self._add_band(self._curve.injected_at, self._curve.reverted_at, "currentColor", ".08")
        for began, ended in gaps:
            self._add_band(began, ended, GAP, ".3")
        for value, y in ((0, self._bottom), (self._limit, self._bottom - PLOT)):
            self._add_path(f"M{LEFT} {y}H{RIGHT}", "currentColor", "1", ".25")
            self._add_text(f"{value:.0f}", LEFT - 6, y + 4, "end")
        heading = self._add_text(title, LEFT, self._bottom - PLOT - 8)
        if gaps:
            SubElement(heading, "tspan", dx="12", fill=GAP).text = "■ no samples"
        return heading

    def add_line(
        self, points: Sequence[Point], max_gap_s: float, colour: str, breaks: Sequence[float] = ()
    ) -> None:
        """Draw a line that is interrupted at each gap, and at the times in ``breaks``."""
        events = sorted([*points, *((at, math.nan) for at in breaks)])
        self._add_path("".join(self._segments(events, max_gap_s)), colour, "1.8")

    def _segments(self, events: Sequence[Point], max_gap_s: float) -> Iterator[str]:
        previous_at = -math.inf
        for at, value in events:
            if math.isnan(value):
                previous_at = -math.inf
                continue
            place = f"{self._x(at):g} {self._bottom - PLOT * value / self._limit:.1f}"
            # A line of no length draws a dot, so that a single sample is visible.
            yield f"M{place}h0" if at - previous_at > max_gap_s else f"L{place}"
            previous_at = at

    def add_failures(self, times: Iterable[float]) -> None:
        """Mark failed requests at the top of the panel."""
        places = sorted({round(self._x(at)) for at in times})
        self._add_path("".join(f"M{x} {self._bottom - PLOT}v8" for x in places), FAILED, "1.8")

    def finish(self) -> Element:
        """Add the time axis, and return the chart."""
        zero, y = self._curve.injected_at, self._bottom + 16
        span_s = self._ended - zero
        step_s = next((step for step in TICK_STEPS_S if span_s / step <= 8), TICK_STEPS_S[-1])
        for seconds in range(0, int(span_s) + 1, step_s):
            self._add_text(f"{seconds}", self._x(zero + seconds), y, "middle")
        caption = "seconds from the injection; the grey area ends with the undo"
        self._add_text(caption, (LEFT + RIGHT) / 2, y + 17, "middle")
        self._svg.set("viewBox", f"0 0 {WIDTH} {y + 24}")
        return self._svg
