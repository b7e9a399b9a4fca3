"""Lays out the boot graph's picture: a lane for each machine, a column for each stage.

All lengths are inches from the top left. A guest and its services are side by side, and guests are
in start order from the top, so that few lines cross.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
    reachable_parts,
)
from blackstart.predict.graph.cycles import BootDependencyCycle
from blackstart.predict.graph.outlook import ColdStartAnalysis

WIDTHS = (0.75, 1.05, 1.95, 2.0, 2.35, 1.9, 1.75)
HEADS = (
    *("power", "machine", "mounts", "boot, storage"),
    *("guests in start order", "services", "DNS names"),
)
GAP, MARGIN, TOP, BOTTOM = 0.58, 0.3, 1.0, 0.95
ROW, BOX, LANE_HEAD, CYCLE_HEAD = 0.3, 0.235, 0.3, 0.62
SERVED = frozenset(
    {
        BootGraphPartKind.DNS,
        BootGraphPartKind.DHCP,
        BootGraphPartKind.COMPOSE,
        BootGraphPartKind.SERVICE,
    }
)
NOT_DRAWN = frozenset({BootGraphPartKind.QUORUM, BootGraphPartKind.LEASE, BootGraphPartKind.UNIT})
"""Components whose lines would hide the rest. Quorum and leases are noted in the guests' boxes, and
each observed dependency has a row of its own."""
ELSEWHERE = "outside the inventory"


def column_left_edge(column: int) -> float:
    """Return the x coordinate of a column's left edge."""
    return MARGIN + sum(WIDTHS[:column]) + GAP * column


@dataclass(frozen=True, slots=True)
class BootGraphBox:
    """The position of a component's box: its column, its vertical centre and its lane."""

    part: BootComponent
    column: int
    middle: float
    lane: str

    @property
    def left(self) -> float:
        """The x coordinate of the box's left edge."""
        return column_left_edge(self.column)

    @property
    def right(self) -> float:
        """The x coordinate of the box's right edge."""
        return self.left + WIDTHS[self.column]


@dataclass(frozen=True, slots=True)
class MachineSwimlane:
    """The horizontal band that one machine occupies in the picture.

    ``cycles`` are the dependency cycles that begin on this machine; they are listed at its top.
    """

    name: str
    top: float
    bottom: float
    cycles: tuple[BootDependencyCycle, ...]


@dataclass
class BootGraphLayout:
    """The layout of the picture: boxes by component, lanes from the top, and the total height.

    ``uses`` has the vertical centre of each observed dependency's row.
    """

    boxes: dict[str, BootGraphBox] = field(default_factory=dict)
    lanes: list[MachineSwimlane] = field(default_factory=list)
    height: float = 0.0
    uses: dict[BootDependency, float] = field(default_factory=dict)

    @property
    def columns(self) -> int:
        """The number of columns, without empty ones on the right."""
        least = 3 if self.uses else 0
        return max([least, *(box.column for box in self.boxes.values())]) + 1

    @property
    def width(self) -> float:
        """The total width of the picture."""
        return column_left_edge(self.columns) + MARGIN


def box_id_for_part(graph: BootGraph, part: str) -> str | None:
    """Return the id of a component's box, if it has one; a guest and its start share a box."""
    found = graph.by_id[part]
    if found.kind is BootGraphPartKind.START:
        return f"{BootGraphPartKind.GUEST}/{found.guest}"
    if found.kind in NOT_DRAWN or is_local_store(graph, found):
        return None
    return part


def is_local_store(graph: BootGraph, part: BootComponent) -> bool:
    """Return whether a component is a storage that depends only on its own machine."""
    return part.kind is BootGraphPartKind.STORE and len(graph.needs[part.id]) == 1


def guests_in_start_order(graph: BootGraph) -> tuple[str, ...]:
    """Return the ids of the guests in start order, host by host."""
    later = {
        link.before: link.after for link in graph.links if link.kind is BootDependencyKind.AFTER
    }
    starts = [part.id for part in graph.parts if part.kind is BootGraphPartKind.START]
    found: list[str] = []
    for start in starts:
        if start in later.values():
            continue
        turn: str | None = start
        while turn is not None:
            found.append(turn)
            turn = later.get(turn)
    return tuple(f"{BootGraphPartKind.GUEST}/{turn.partition('/')[2]}" for turn in found)


def layout(outlook: ColdStartAnalysis) -> BootGraphLayout:
    """Compute the position of every box and lane in the picture."""
    graph = outlook.graph
    found = BootGraphLayout()
    order = {guest: place for place, guest in enumerate(guests_in_start_order(graph))}
    parts = [
        part
        for part in graph.parts
        if part.kind is not BootGraphPartKind.POWER and box_id_for_part(graph, part.id) == part.id
    ]
    hosts = list(dict.fromkeys(part.host or ELSEWHERE for part in parts))
    hosts.sort(key=lambda host: host == ELSEWHERE)
    y = TOP
    for host in hosts:
        own = [part for part in parts if (part.host or ELSEWHERE) == host]
        own.sort(key=lambda part: order.get(part.id, len(order)))
        cycles = tuple(x for x in outlook.cycles if graph.by_id[x.parts[0]].host == host)
        begins = y + LANE_HEAD + CYCLE_HEAD * len(cycles)
        rows = _place_lane_boxes(found, own, host, begins)
        uses = [link for link in graph.uses if graph.by_id[link.after].host == host]
        for row, link in enumerate(uses, rows + 1):  # a heading comes first
            found.uses[link] = _row_centre(begins, row)
        rows += len(uses) + 1 if uses else 0
        bottom = begins + rows * ROW + 0.1
        found.lanes.append(MachineSwimlane(host, y, bottom, cycles))
        y = bottom + 0.12
    found.height = y + BOTTOM
    _place_power_box(found, graph, y)
    return found


def _place_power_box(found: BootGraphLayout, graph: BootGraph, bottom: float) -> None:
    for part in graph.parts:
        if part.kind is BootGraphPartKind.POWER:
            found.boxes[part.id] = BootGraphBox(part, 0, (TOP + bottom) / 2, "")


def _place_lane_boxes(
    found: BootGraphLayout, parts: Sequence[BootComponent], lane: str, top: float
) -> int:
    """Place a lane's boxes below ``top``, and return the number of rows that they take."""
    guests = _group_guests_with_services(parts)
    columns: dict[int, list[BootComponent]] = {1: [], 2: [], 3: [], 5: [], 6: []}
    for part in parts:
        column = _column_of(part)
        if column in columns and (part.guest is None or column == 6):
            columns[column].append(part)
    beside = 1 + max(len(columns[2]), len(columns[3]) - 1)
    rows = max(
        *(sum(height for _, height in guests), beside),
        *(len(columns[1]), len(columns[5]), len(columns[6])),
    )
    row = 0
    for band, height in guests:
        for place, part in enumerate(band):
            at = row if place == 0 else row + place - 1
            found.boxes[part.id] = BootGraphBox(part, _column_of(part), _row_centre(top, at), lane)
        row += height
    middle = (rows - beside) // 2
    for column in (1, 3, 5, 6):
        for place, part in enumerate(columns[column]):
            found.boxes[part.id] = BootGraphBox(
                part, column, _row_centre(top, middle + place), lane
            )
    for place, part in enumerate(columns[2], 1):
        found.boxes[part.id] = BootGraphBox(part, 2, _row_centre(top, middle + place), lane)
    return rows


def _row_centre(top: float, row: int) -> float:
    return top + (row + 0.5) * ROW


def _group_guests_with_services(
    parts: Sequence[BootComponent],
) -> list[tuple[list[BootComponent], int]]:
    """Group each guest with its services, and return each group with its number of rows."""
    found: list[tuple[list[BootComponent], int]] = []
    for guest in parts:
        if guest.kind is BootGraphPartKind.GUEST:
            served = [x for x in parts if x.guest == guest.guest and _column_of(x) == 5]
            found.append(([guest, *served], max(1, len(served))))
    return found


def _column_of(part: BootComponent) -> int:
    if part.kind in SERVED or (part.kind is BootGraphPartKind.MOUNT and part.guest is not None):
        return 5
    return {
        BootGraphPartKind.NODE: 1,
        BootGraphPartKind.OUTSIDE: 1,
        BootGraphPartKind.MOUNT: 2,
        BootGraphPartKind.BOOT: 3,
        BootGraphPartKind.STORE: 3,
        BootGraphPartKind.GUEST: 4,
        BootGraphPartKind.NAME: 6,
    }[part.kind]


# --- The lines between boxes: which are drawn, and their routes.

Point = tuple[float, float]
_Routes = dict[tuple[int, float], float]
"""Where each box's lines turn, as a fraction of the gap between columns, by column and centre."""
TRUNKS = 5
"""The number of parallel routes between two columns."""


@dataclass(frozen=True, slots=True)
class BootGraphEdgeLine:
    """A line through ``points`` between two boxes; ``cycle`` is whether it is part of a cycle."""

    points: tuple[Point, ...]
    kind: BootDependencyKind
    cycle: bool
    back: bool


def connector_lines(
    outlook: ColdStartAnalysis, found: BootGraphLayout
) -> Iterator[BootGraphEdgeLine]:
    """Yield the lines to draw, cycles last so that they are on top.

    Dependencies that follow from others are omitted, such as that of a guest on its node.
    """
    graph = outlook.graph
    around = {(link.before, link.after): cycle for cycle in outlook.cycles for link in cycle.links}
    shown = [link for link in graph.links if _is_link_drawn(graph, link, around)]
    needed = _transitive_reduction(
        {_box_ends(graph, link) for link in shown if link.kind is BootDependencyKind.NEEDS}
    )
    done: set[tuple[str, str]] = set()
    routes = _assign_routes(found)
    for link in sorted(shown, key=lambda link: (link.before, link.after) in around):
        ends = _box_ends(graph, link)
        cycle = around.get((link.before, link.after))
        kept = cycle is not None or link.kind is not BootDependencyKind.NEEDS or ends in needed
        if ends[0] != ends[1] and kept and (ends not in done or cycle is not None):
            done.add(ends)
            yield _route_line(found, routes, ends, link, cycle)


def _is_link_drawn(
    graph: BootGraph, link: BootDependency, around: dict[tuple[str, str], BootDependencyCycle]
) -> bool:
    """Return whether a link is drawn; start order, leases and quorum are shown in other ways."""
    if link.kind is BootDependencyKind.AFTER and (link.before, link.after) not in around:
        return False
    return (
        box_id_for_part(graph, link.before) is not None
        and box_id_for_part(graph, link.after) is not None
    )


def _box_ends(graph: BootGraph, link: BootDependency) -> tuple[str, str]:
    before = box_id_for_part(graph, link.before) or link.before
    after = box_id_for_part(graph, link.after) or link.after
    return before, after


def _transitive_reduction(pairs: set[tuple[str, str]]) -> set[tuple[str, str]]:
    """Return the transitive reduction: the edges that no longer path implies."""
    before: dict[str, set[str]] = {}
    for one, other in pairs:
        if one != other:
            before.setdefault(other, set()).add(one)
    for one, other in sorted(pairs):
        if one != other:
            before[other].remove(one)
            if one not in reachable_parts(other, before):
                before[other].add(one)
    return {(one, other) for other, ones in before.items() for one in ones}


def _route_line(
    found: BootGraphLayout,
    routes: _Routes,
    ends: tuple[str, str],
    link: BootDependency,
    cycle: BootDependencyCycle | None,
) -> BootGraphEdgeLine:
    one, other = found.boxes[ends[0]], found.boxes[ends[1]]
    if one.column < other.column:
        points = _route_forward(routes, one, other)
        return BootGraphEdgeLine(points, link.kind, cycle is not None, back=False)
    return BootGraphEdgeLine(
        _route_backward(found, one, other, cycle), link.kind, cycle is not None, back=True
    )


def _route_forward(routes: _Routes, one: BootGraphBox, other: BootGraphBox) -> tuple[Point, ...]:
    """Return the points of a left-to-right line, which turns just before the box ``other``."""
    if abs(one.middle - other.middle) < 0.01:
        return ((one.right, one.middle), (other.left, other.middle))
    turn = other.left - GAP + GAP * routes[one.column, one.middle]
    return (
        (one.right, one.middle),
        (turn, one.middle),
        (turn, other.middle),
        (other.left, other.middle),
    )


def _assign_routes(found: BootGraphLayout) -> _Routes:
    """Give each box its own offset in the gap between columns, so that lines do not overlap."""
    columns: dict[int, list[float]] = {}
    for box in found.boxes.values():
        columns.setdefault(box.column, []).append(box.middle)
    return {
        (column, middle): 0.25 + 0.45 * (place % TRUNKS) / (TRUNKS - 1)
        for column, middles in columns.items()
        for place, middle in reversed([*enumerate(sorted(middles))])  # the first of equal ones
    }


def _route_backward(
    found: BootGraphLayout,
    one: BootGraphBox,
    other: BootGraphBox,
    cycle: BootDependencyCycle | None,
) -> tuple[Point, ...]:
    """Return the points of a right-to-left line, which runs back above the lane of ``other``."""
    lane = next(lane for lane in found.lanes if lane.name == other.lane)
    above = return_line_height(lane, cycle)
    aside = 0.08 * lane.cycles.index(cycle) if cycle and cycle in lane.cycles else 0.0
    right, left = one.right + 0.16 + aside, other.left - 0.16 - aside
    return (
        (one.right, one.middle),
        (right, one.middle),
        (right, above),
        (left, above),
        (left, other.middle),
        (other.left, other.middle),
    )


def return_line_height(lane: MachineSwimlane, cycle: BootDependencyCycle | None) -> float:
    """Return the y coordinate of a line that runs back above a lane; each cycle has its own."""
    begins = lane.top + LANE_HEAD
    if cycle is not None and cycle in lane.cycles:
        return begins + CYCLE_HEAD * (lane.cycles.index(cycle) + 1) - 0.1
    return begins - BOX / 4
