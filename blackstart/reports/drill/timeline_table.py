"""Renders a drill's timeline as an HTML table, with a row for each target that went down.

It needs no plotting library, and its text keeps its size on a narrow screen. A thick bar is
certainly down (consecutive failed samples), and the thin one around it possibly down. The line
means up, and is interrupted where there are no samples.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple
from xml.etree.ElementTree import Element, SubElement

from blackstart.model.outages.samples import (
    ProbeSeries,
    certain_downtime_periods,
    longest_silence_s,
)
from blackstart.model.outages.subjects import MAAS_API, ProbeTargetTreeNode
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.workloads import SUBJECT as WORKLOAD
from blackstart.model.values.durations import format_duration
from blackstart.reports.drill.directory import RecordedDrill
from blackstart.reports.drill.recovery_times import GUEST, ProbeOutcome
from blackstart.reports.drill.service_times import ServiceOutageWithHost, slowest_first
from blackstart.reports.drill.summary import DrillSummary
from blackstart.ui.web import collapsed

# --- The order of a timeline's rows: each host, its guests, their services; then the rest.


@dataclass(frozen=True, slots=True)
class ProbeTimelineRow:
    """One probe's row in a timeline; ``depth`` is 0 for a host, 1 for a guest, 2 for a service."""

    label: str
    depth: int
    series: ProbeSeries


def order_timeline_rows(
    found: Sequence[ProbeSeries], subjects: Sequence[ProbeTargetTreeNode]
) -> tuple[ProbeTimelineRow, ...]:
    """Return a row for each probe, ordered by the tree of subjects; undeclared ones come last."""
    children: dict[str | None, list[str]] = {}
    declared = {subject.name for subject in subjects}
    for subject in subjects:
        carrier = subject.under if subject.under in declared else None
        children.setdefault(carrier, []).append(subject.name)
    ordered: list[tuple[str, int]] = []

    def append_children(carrier: str | None, depth: int) -> None:
        for name in children.get(carrier, []):
            ordered.append((name, depth))
            append_children(name, depth + 1)

    append_children(None, 0)
    undeclared = sorted({series.subject for series in found} - declared)
    ordered += [(name, 0) for name in undeclared]
    return tuple(
        ProbeTimelineRow(_probe_label(series), depth, series)
        for name, depth in ordered
        for series in found
        if series.subject == name
    )


def _probe_label(series: ProbeSeries) -> str:
    name = series.subject.partition("/")[2] or series.subject
    return f"{name}  {series.kind}"


# --- The HTML table.

STYLE = """
table.track { table-layout: fixed; font-size: .8125rem; line-height: 1.25 }
table.track th, table.track td { padding: 0; border: 0; vertical-align: middle; font-size: inherit }
table.track th { font-weight: normal; color: var(--ink); overflow-wrap: anywhere;
  padding-right: .5rem }
table.track thead th, table.track tfoot td, table.track small { color: var(--faint) }
table.track small { font-size: inherit }
table.track th:nth-child(2) { padding: 0 }
table.track td:last-child, table.track th:last-child:not([scope]) { text-align: right;
  padding: 0 0 0 .5rem; white-space: nowrap }
table.track thead th:first-child { width: 10rem }
table.track thead th:last-child { width: 5rem }
svg.lane { display: block; width: 100%; height: 1.25rem }
svg.lane .even { fill: var(--band) }
svg.lane line { stroke: var(--ink); vector-effect: non-scaling-stroke }
svg.lane .up { fill: var(--line) } svg.lane .unasked { fill: var(--paper) }
svg.lane .maybe { fill: var(--down); opacity: .45 } svg.lane .down { fill: var(--down) }
svg.lane .wrong { fill: var(--fail) } svg.lane .alert { fill: var(--ink) }
svg.lane .lost { fill: var(--fail); opacity: .6 }
p.legend svg.lane { display: inline-block; width: 1.5rem; vertical-align: middle }
p.legend span { white-space: nowrap; margin-right: 1rem }
.phases, .ticks { position: relative; height: 1.25rem; color: var(--faint) }
.phases span { position: absolute; height: 100%; overflow: hidden; display: flex; flex-wrap: wrap }
.phases span::before { content: ""; height: 100%; width: .25rem }
.phases b { font-weight: normal; white-space: nowrap; line-height: 1.25rem }
.phases .even { background: var(--band) }
.ticks span { position: absolute; transform: translateX(-50%); white-space: nowrap }
@media (max-width: 40rem) { table.track { font-size: .75rem }
  table.track thead th:first-child { width: 5.75rem }
  table.track thead th:last-child { width: 4rem } }
"""
WIDTH, HEIGHT = 1000, 20
"""The size of a row's SVG, which is stretched to the width of its column."""
OUTSIDE = {"guard", "judge"}
"""The phases that the timeline omits, except until each service was seen working again."""
MOST = 12
"""The number of rows that are shown unfolded."""
BANDS = ("odd", "even")
HEIGHTS = {
    "alert": 3,
    "even": 20,
    "up": 2,
    "unasked": 2,
    "maybe": 6,
    "down": 12,
    "wrong": 12,
    "lost": 16,
}
"""The height of each kind of bar, so that they differ without colour too."""
LEGEND = {
    "alert": "time until the alert",
    "up": "up",
    "down": "down",
    "maybe": "possibly down",
    "wrong": "down, and failed",
    "lost": "lost writes",
}
PHASE_NAMES = {
    "baseline": "before",
    "arm": "prepare",
    "inject": "fault",
    "follow": "next fault",
    "hold": "fault active",
    "revert": "undo",
    "recover": "recovery",
    "judge": "checks",
}
PROBE_NAMES = {"icmp": "ping", "dns": "DNS", "dhcp": "DHCP", "http": "HTTP", "tcp": "TCP"}
MIN_LOSS_BAR_S = 0.5
LAST_TICK = 0.97
STEPS_S = (1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 43200, 86400)
TICKS = 5
UNITS = ((3600, "h"), (60, "m"), (1, "s"))


@dataclass(frozen=True, slots=True)
class TimelineScale:
    """Maps seconds on the drill's clock to positions in a row; ``zero`` is the injection."""

    began: float
    ended: float
    zero: float

    def x_position(self, at: float) -> float:
        """Return the x coordinate of a time in a row's SVG."""
        share = (at - self.began) / (self.ended - self.began)
        return round(WIDTH * min(max(share, 0.0), 1.0), 1)


class TimelineBar(NamedTuple):
    """A time span in a timeline row; ``kind`` is its CSS class."""

    kind: str
    began: float
    ended: float


@dataclass(frozen=True, slots=True)
class TimelineLane:
    """A row of the HTML timeline; ``figure`` is the outage's length, coloured by ``verdict``."""

    name: str
    probe: str
    bars: tuple[TimelineBar, ...]
    figure: str
    verdict: str = ""


@dataclass(frozen=True, slots=True)
class DrillTimeline:
    """The data of an HTML timeline.

    ``lanes`` are the targets that went down or were not measured reliably; ``steady`` counts the
    others.
    """

    scale: TimelineScale
    phases: tuple[TimelineBar, ...]
    lanes: tuple[TimelineLane, ...]
    steady: int
    alerts: tuple[TimelineLane, ...] = ()


def timeline_of(recorded: RecordedDrill, summary: DrillSummary) -> DrillTimeline | None:
    """Build a drill's timeline; return ``None`` for a drill that changed nothing."""
    phases = [span for span in summary.phases if span.phase not in OUTSIDE]
    if not phases:
        return None
    last_at = recorded.last_drill_entry.at
    spans = tuple(TimelineBar(it.phase, it.began_at, it.ended_at or last_at) for it in phases)
    began, injected_at = spans[0].began, summary.marks.injected_at
    services = slowest_first(summary)
    returns = (
        (injected_at or began) + (it.outage.confirmed_s or it.outage.lower_s) for it in services
    )
    losses = [*_build_loss_lanes(summary)]
    began = min([began, *(lane.bars[0].began for lane in losses)])
    resumed = (
        probe.recovered_at or began
        for probe in summary.probes
        if probe.subject.startswith(WORKLOAD)
    )
    ended = max(began + 1.0, *(span.ended for span in spans), *returns, *resumed)
    if (services or summary.workloads) and ended > spans[-1].ended:
        spans += (TimelineBar("judge", spans[-1].ended, ended),)
    scale = TimelineScale(began, ended, began if injected_at is None else injected_at)
    probes = _build_outage_lanes(recorded, summary)
    compared = [_build_service_lane(service, scale) for service in services]
    # The slowest service precedes the probes, so that many probes cannot fold it away.
    lanes = [*losses, *compared[:1], *probes, *compared[1:]]
    lanes.sort(key=lambda lane: not lane.verdict)
    times = {"alert fired": summary.alerting.fired_s, "message sent": summary.alerting.sent_s}
    alerts = tuple(
        TimelineLane(
            name,
            "",
            (TimelineBar("alert", scale.zero, scale.zero + seconds),),
            format_duration(seconds),
        )
        for name, seconds in times.items()
        if seconds is not None
    )
    return DrillTimeline(scale, spans, tuple(lanes), len(summary.probes) - len(probes), alerts)


def draw(body: Element, given: DrillTimeline, *, brief: bool = False) -> None:
    """Add the timeline table to a page; ``brief`` merges all targets into one expandable row."""
    if brief and len(given.lanes) > 1:
        shown, more, counted = [_merge_lanes(given.lanes)], given.lanes, "show each target"
    else:
        shown, more, counted = list(given.lanes[:MOST]), given.lanes[MOST:], "more targets"
    shown += given.alerts
    _add_timeline_table(
        body, given, shown or [TimelineLane("" if given.steady else "no samples", "", (), "")]
    )
    if shown:
        _add_legend(body, {bar.kind for lane in (*given.lanes, *given.alerts) for bar in lane.bars})
    if more:
        _add_timeline_table(collapsed(body, f"{counted} ({len(more)})"), given, more)


def _add_legend(body: Element, kinds: set[str]) -> None:
    """Explain each kind of bar that the timeline has."""
    legend = SubElement(body, "p", {"class": "legend faint"})
    size = {"viewBox": f"0 0 {WIDTH} {HEIGHT}", "preserveAspectRatio": "none"}
    for kind, meaning in LEGEND.items():
        if kind in kinds:
            entry = SubElement(legend, "span")
            sample = SubElement(entry, "svg", {"class": "lane", "aria-hidden": "true", **size})
            _add_bar_rect(sample, TimelineScale(0.0, 1.0, 0.0), TimelineBar(kind, 0.0, 1.0))
            sample.tail, entry.tail = f" {meaning}", " "


def _build_outage_lanes(recorded: RecordedDrill, summary: DrillSummary) -> list[TimelineLane]:
    """Return a row for each probe that saw an outage or is unreliable."""
    outcomes = {item.probe: item for item in summary.probes}
    late = {f"{GUEST}{item.guest}" for item in summary.guests if item.within is False}
    found = [
        _build_lane(row, outcomes[row.series.probe], late=row.series.subject in late)
        for row in order_timeline_rows(recorded.series, recorded.subjects)
    ]
    return [lane for lane in found if lane.figure]


def _build_loss_lanes(summary: DrillSummary) -> Iterator[TimelineLane]:
    """Yield a row for each workload that lost writes, with a bar over their acknowledgements."""
    for workload in summary.workloads:
        if workload.data is not None and workload.data.span is not None:
            oldest, newest = workload.data.span
            bar = TimelineBar("lost", oldest, max(newest, oldest + MIN_LOSS_BAR_S))
            verdict = "fail" if workload.verdict is Verdict.FAIL else ""
            yield TimelineLane(
                workload.name, "(data)", (bar,), f"{workload.data.lost} lost", verdict
            )


def _build_service_lane(service: ServiceOutageWithHost, scale: TimelineScale) -> TimelineLane:
    outage, zero = service.outage, scale.zero
    verdict = "fail" if service.is_lost or service.is_late else ""
    bars = (
        TimelineBar("up", scale.began, scale.ended),
        TimelineBar(
            "maybe", zero, scale.ended if outage.upper_s is None else zero + outage.upper_s
        ),
        TimelineBar("wrong" if verdict else "down", zero + outage.down_s, zero + outage.lower_s),
    )
    figure = "still down" if outage.upper_s is None else f"≤ {format_duration(outage.upper_s)}"
    return TimelineLane(outage.service, f"on {service.host.host}", bars, figure, verdict)


def _build_lane(row: ProbeTimelineRow, outcome: ProbeOutcome, *, late: bool) -> TimelineLane:
    series, verdict = row.series, ""
    if outcome.distrusted is not None:
        figure, verdict = "unproven", "unproven"
    elif outcome.outage is None:
        figure = ""
    elif outcome.recovered_at is None:
        figure, verdict = "still down", "fail"
    else:
        upper_s = outcome.outage.upper_s
        figure = "unknown" if upper_s is None else f"≤ {format_duration(upper_s)}"
        verdict = "fail" if late else ""
    name = series.subject.partition("/")[2] or series.subject
    probe = f"({PROBE_NAMES.get(series.kind, series.kind)})"
    if series.subject == MAAS_API:
        name, probe = "MAAS", "(API)"
    return TimelineLane(name, probe, tuple(_lane_bars(series, outcome, verdict)), figure, verdict)


def _lane_bars(series: ProbeSeries, outcome: ProbeOutcome, verdict: str) -> Iterator[TimelineBar]:
    samples = series.samples
    if not samples:
        return
    yield TimelineBar("up", samples[0].at, samples[-1].at)
    yield from (TimelineBar("unasked", gap.began_at, gap.ended_at) for gap in outcome.gaps)
    for outage in outcome.outages:
        yield TimelineBar("maybe", outage.began_at, outage.ended_at or samples[-1].at)
    down = "wrong" if verdict == "fail" else "down"
    for began, ended in certain_downtime_periods(samples, longest_silence_s(series.period_s)):
        yield TimelineBar(down, began, ended)


def _merge_lanes(lanes: Sequence[TimelineLane]) -> TimelineLane:
    """Merge rows into one that is down whenever any of them was."""
    bars = [bar for lane in lanes for bar in lane.bars if bar.kind != "unasked"]
    bars.sort(key=lambda bar: list(HEIGHTS).index(bar.kind))
    return TimelineLane(f"{len(lanes)} targets", "", tuple(bars), "")


def _add_timeline_table(body: Element, given: DrillTimeline, lanes: Sequence[TimelineLane]) -> None:
    held = SubElement(body, "table", {"class": "track"})
    line = SubElement(SubElement(held, "thead"), "tr")
    SubElement(line, "th").text = "target"
    _add_phase_header(SubElement(line, "th"), given)
    SubElement(line, "th").text = "outage" if lanes else ""
    inner = SubElement(held, "tbody")
    for lane in lanes:
        line = SubElement(inner, "tr")
        title = SubElement(line, "th", scope="row")
        title.text = lane.name
        if lane.probe:
            SubElement(title, "small").text = f" {lane.probe}"
        _add_lane_svg(SubElement(line, "td"), given, lane)
        SubElement(line, "td", {"class": lane.verdict}).text = lane.figure
    line = SubElement(SubElement(held, "tfoot"), "tr")
    SubElement(line, "td").text = f"{given.steady} stayed up" if given.steady else ""
    _add_time_axis(SubElement(line, "td"), given.scale)
    SubElement(line, "td")


def _add_phase_header(cell: Element, given: DrillTimeline) -> None:
    """Add the names of the phases to the table's header, where there is room for them."""
    held = SubElement(cell, "div", {"class": "phases"})
    for number, span in enumerate(given.phases):
        width = given.scale.x_position(span.ended) - given.scale.x_position(span.began)
        place = (
            f"left:{_css_percent(given.scale.x_position(span.began))};width:{_css_percent(width)}"
        )
        shown = SubElement(held, "span", {"class": BANDS[number % 2], "style": place})
        SubElement(shown, "b").text = PHASE_NAMES.get(span.kind, span.kind)


def _css_percent(x: float) -> str:
    return f"{100 * x / WIDTH:.2f}%"


def _add_lane_svg(cell: Element, given: DrillTimeline, lane: TimelineLane) -> None:
    size = {"viewBox": f"0 0 {WIDTH} {HEIGHT}", "preserveAspectRatio": "none"}
    drawn = SubElement(cell, "svg", {"class": "lane", "aria-hidden": "true", **size})
    for span in given.phases[1::2]:
        _add_bar_rect(drawn, given.scale, span._replace(kind=BANDS[1]))
    for bar in lane.bars:
        _add_bar_rect(drawn, given.scale, bar)
    at = f"{given.scale.x_position(given.scale.zero):g}"
    SubElement(drawn, "line", {"x1": at, "x2": at, "y1": "0", "y2": f"{HEIGHT}"})


def _add_bar_rect(drawn: Element, scale: TimelineScale, bar: TimelineBar) -> None:
    height = HEIGHTS[bar.kind]
    began = scale.x_position(bar.began)
    place = {"x": began, "y": (HEIGHT - height) / 2, "height": height}
    place["width"] = max(round(scale.x_position(bar.ended) - began, 1), 0.0)
    SubElement(drawn, "rect", {"class": bar.kind, **{key: f"{it:g}" for key, it in place.items()}})


def _add_time_axis(cell: Element, scale: TimelineScale) -> None:
    """Add the time axis, counted from the injection."""
    held = SubElement(cell, "div", {"class": "ticks"})
    room_s = scale.ended - scale.zero
    step_s = next((step for step in STEPS_S if room_s / step <= TICKS), STEPS_S[-1])
    unit_s, unit = next(it for it in UNITS if step_s % it[0] == 0)
    for number in range(int(room_s / step_s) + 1):
        at = scale.zero + number * step_s
        if scale.x_position(at) <= WIDTH * LAST_TICK:
            shown = SubElement(held, "span", style=f"left:{_css_percent(scale.x_position(at))}")
            shown.text = f"{number * step_s // unit_s}{unit}" if number else "0"
