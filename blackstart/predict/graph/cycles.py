"""Find the parts that never start: dependency cycles, and guests that start too early."""

from collections.abc import Collection, Iterable, Iterator, Mapping

from blackstart.model.outages.boot_graph import (
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
)
from blackstart.model.values.observed import Record

_STORAGE_KINDS = (BootGraphPartKind.MOUNT, BootGraphPartKind.STORE)
_SERVER_KINDS = (BootGraphPartKind.DNS, BootGraphPartKind.DHCP)


class BootDependencyCycle(Record):
    """A chain of dependencies that leads back to its first part.

    A ``deadlock`` waits forever. Otherwise the start order contradicts a dependency: a guest is
    started too early, and its start fails.
    """

    links: tuple[BootDependency, ...]
    deadlock: bool

    @property
    def parts(self) -> tuple[str, ...]:
        """Return the ids of the cycle's parts, in order."""
        return tuple(link.before for link in self.links)

    @property
    def evidence(self) -> tuple[str, ...]:
        """Return the configuration lines that cause the cycle.

        Normally there is one line for each link. If a mount or storage is served by a guest, there
        are just two: the line that defines the mount or storage, and the one that places its
        server.
        """
        asking = [link for link in self.links if _part_kind(link.after) in _STORAGE_KINDS]
        named = [
            link for link in asking if _part_kind(link.before) == BootGraphPartKind.NAME
        ] or asking
        serving = [link for link in self.links if _part_kind(link.after) in _SERVER_KINDS]
        if named and serving:
            return (named[0].evidence[0], "; ".join(serving[0].evidence))
        return tuple(dict.fromkeys(line for link in self.links for line in link.evidence[:1]))

    @property
    def fix(self) -> str:
        """Return a non-destructive way to break the cycle."""
        by_name = [link for link in self.links if _part_kind(link.before) == BootGraphPartKind.NAME]
        waited = [link for link in self.links if _part_kind(link.after) == BootGraphPartKind.BOOT]
        if by_name:
            name = by_name[0].before.partition("/")[2].split()[0]
            if _part_kind(by_name[0].after) == BootGraphPartKind.STORE:
                return (
                    f"define {by_name[0].after} with the IP address of {name} instead of its name"
                )
            where = by_name[0].evidence[0].partition(": ")[0]
            fix = f"in {where}, replace the name {name} with its IP address"
            return fix + (", and add nofail" if waited else "")
        if not self.deadlock:
            return "start the required guest earlier, by changing its start order"
        if waited and _part_kind(waited[0].before) == BootGraphPartKind.MOUNT:
            return "add nofail to that mount, or mount it from a server outside this cycle"
        return "make one of these parts depend on something outside the cycle"


def _part_kind(part: str) -> str:
    return part.partition("/")[0]


def parts_that_never_start(graph: BootGraph) -> frozenset[str]:
    """Return the ids of all parts that would not start by themselves."""
    return frozenset(graph.by_id) - graph.starting()


def find_boot_dependency_cycles(graph: BootGraph) -> tuple[BootDependencyCycle, ...]:
    """Return the shortest cycle for every deadlock and for every start that comes too early.

    A part that needs any one of several alternatives is in a cycle only if none of them starts.
    """
    return (
        *_deadlocks(graph),
        *(_early_start_cycle(graph, *item) for item in graph.too_early.items()),
    )


def _deadlocks(graph: BootGraph) -> Iterator[BootDependencyCycle]:
    waiting = frozenset(graph.by_id) - graph.ready()
    before = _incoming_links(
        link for link in _links_among(graph, waiting) if link.kind is BootDependencyKind.NEEDS
    )
    order = {part.id: place for place, part in enumerate(graph.parts)}
    knots = (sorted(knot, key=order.__getitem__) for knot in _cyclic_components(before))
    for parts in sorted(knots, key=lambda parts: order[parts[0]]):
        askers = [part for part in parts if graph.by_id[part].kind in _STORAGE_KINDS]
        for begin in askers or parts[:1]:
            yield BootDependencyCycle(links=_shortest_cycle(before, begin), deadlock=True)


def _early_start_cycle(graph: BootGraph, part: str, later: frozenset[str]) -> BootDependencyCycle:
    """Return the cycle of a part that starts before something that it depends on."""
    lacking = graph.ready() - graph.ready(gone=later)
    links = [
        link
        for link in _links_among(graph, lacking)
        if link.kind is BootDependencyKind.NEEDS
        or (link.kind is BootDependencyKind.AFTER and link.after in later)
    ]
    return BootDependencyCycle(links=_shortest_cycle(_incoming_links(links), part), deadlock=False)


def _links_among(graph: BootGraph, parts: frozenset[str]) -> Iterator[BootDependency]:
    return (link for link in graph.links if {link.before, link.after} <= parts)


_IncomingLinks = Mapping[str, Mapping[str, BootDependency]]
"""The incoming links of each part, keyed by the part that they come from."""


def _incoming_links(links: Iterable[BootDependency]) -> _IncomingLinks:
    found: dict[str, dict[str, BootDependency]] = {}
    for link in links:
        found.setdefault(link.after, {})[link.before] = link
        found.setdefault(link.before, {})
    return found


def _cyclic_components(before: Mapping[str, Collection[str]]) -> Iterator[set[str]]:
    """Yield the strongly connected components that contain a cycle (Kosaraju's algorithm)."""
    after: dict[str, list[str]] = {part: [] for part in before}
    for part, others in before.items():
        for other in others:
            after[other].append(part)
    taken: set[str] = set()
    for part in reversed(_postorder(before)):
        if part not in taken:
            knot, left = {part}, [part]
            while left:
                fresh = {*after[left.pop()]} - taken - knot
                knot |= fresh
                left += fresh
            taken |= knot
            if len(knot) > 1 or part in before[part]:
                yield knot


def _postorder(before: Mapping[str, Collection[str]]) -> list[str]:
    """Return all parts in depth-first post-order."""
    entered: set[str] = set()
    found: list[str] = []
    for root in before:
        way = [(root, iter(before[root]))] if root not in entered else []
        entered.add(root)
        while way:
            part, others = way[-1]
            fresh = next((other for other in others if other not in entered), None)
            if fresh is None:
                found.append(part)
                way.pop()
            else:
                entered.add(fresh)
                way.append((fresh, iter(before[fresh])))
    return found


def _shortest_cycle(before: _IncomingLinks, begin: str) -> tuple[BootDependency, ...]:
    """Return the shortest cycle through ``begin``, which must exist; ties are broken by id.

    The search runs backwards, because a part needs few others but may be needed by thousands.
    """
    onward: dict[str, BootDependency] = {}
    last = [begin]
    while begin not in onward:
        if not last:
            raise ValueError(f"{begin} is not part of a cycle")
        fresh: dict[str, BootDependency] = {}
        for part in sorted(last):
            for other, link in before[part].items():
                if other not in onward:
                    fresh.setdefault(other, link)
        onward |= fresh
        last = [*fresh]
    way = [onward[begin]]
    while way[-1].after != begin:
        way.append(onward[way[-1].after])
    return tuple(way)
