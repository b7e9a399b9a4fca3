"""The boot graph: which components wait for which after a cold start, with evidence.

A component (``BootComponent``) starts when all of its dependencies are up. DNS names, leases and
quorum need only some of theirs. A component that depends on itself never starts.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import StrEnum
from functools import cached_property

from pydantic import Field

from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, Record


class StartabilitySolver:
    """Computes which components can start, and which are lost if others are removed.

    ``needs`` lists each component's dependencies, with one entry for each link. ``enough`` says how
    many of them must be up; a component that is missing from it never starts.

    Construction takes time linear in the number of links, and ``without`` linear in the number of
    lost components. That is fast enough to try removing every component of a large site.
    """

    def __init__(self, needs: Mapping[str, Sequence[str]], enough: Mapping[str, int]) -> None:
        self._needs, self._enough = needs, enough
        self._leads_to: dict[str, list[str]] = {part: [] for part in needs}
        for part in enough:
            for need in needs[part]:
                self._leads_to.setdefault(need, []).append(part)  # it may not be a component itself
        self._place = self._compute_start_order()
        self.parts = frozenset(self._place)

    @cached_property
    def _earlier_dependency_counts(self) -> dict[str, int]:
        """The number of each component's dependencies that come before it in the start order."""
        place, last = self._place, len(self._place)
        return {
            part: sum(place.get(need, last) < own for need in self._needs[part])
            for part, own in place.items()
        }

    @cached_property
    def _redundant_parts(self) -> set[str]:
        """The components that can start without some of their dependencies."""
        return {part for part in self._place if self._enough[part] < len(self._needs[part])}

    def _compute_start_order(self) -> dict[str, int]:
        """Map each component that can start to its position in a valid start order."""
        met: Counter[str] = Counter()
        queue = [part for part, enough in self._enough.items() if enough <= 0]
        for part in queue:  # the queue grows during the loop
            for later in self._leads_to[part]:
                met[later] += 1
                if met[later] == self._enough[later]:
                    queue.append(later)
        return {part: place for place, part in enumerate(queue)}

    def without(self, gone: Iterable[str]) -> frozenset[str]:
        """Return the components that no longer start when ``gone`` are removed, including those."""
        taken = {part for part in gone if part in self._place}
        lost = self._find_unsupported_parts(taken)
        spare = (lost & self._redundant_parts) - taken  # the others need something that is lost
        queue = [part for part in spare if self._has_enough_dependencies(part, lost)]
        for part in queue:  # the queue grows during the loop
            if part in lost:
                lost.discard(part)
                again = (it for it in self._leads_to[part] if it in lost and it not in taken)
                queue += [it for it in again if self._has_enough_dependencies(it, lost)]
        return frozenset(lost)

    def _find_unsupported_parts(self, taken: set[str]) -> set[str]:
        """Return the components that may be unable to start once those in ``taken`` are removed.

        Only dependencies that come earlier in the start order are counted, so this is a superset:
        some of the result may still start, later, with their other dependencies.
        """
        lost, queue, less = set(taken), list(taken), Counter[str]()
        for part in queue:  # the queue grows during the loop
            place = self._place[part]
            for later in self._leads_to[part]:
                if later in lost or self._place.get(later, -1) < place:
                    continue
                less[later] += 1
                if self._earlier_dependency_counts[later] - less[later] < self._enough[later]:
                    lost.add(later)
                    queue.append(later)
        return lost

    def _has_enough_dependencies(self, part: str, lost: set[str]) -> bool:
        there = sum(need in self._place and need not in lost for need in self._needs[part])
        return there >= self._enough[part]


class BootGraphPartKind(StrEnum):
    """The kind of a component in the boot graph.

    A component that is probed has the same name as its subject, such as ``guest/maas``.
    """

    POWER = "power"
    NODE = "node"
    MOUNT = "mount"
    QUORUM = "quorum"
    BOOT = "boot"
    STORE = "store"
    START = "start"
    GUEST = "guest"
    DHCP = "dhcp"
    LEASE = "lease"
    DNS = "dns"
    NAME = "name"
    COMPOSE = "compose"
    SERVICE = "service"
    OUTSIDE = "outside"
    UNIT = "unit"


SEEN = (
    *(BootGraphPartKind.NODE, BootGraphPartKind.MOUNT, BootGraphPartKind.GUEST),
    *(
        BootGraphPartKind.DNS,
        BootGraphPartKind.DHCP,
        BootGraphPartKind.COMPOSE,
        BootGraphPartKind.SERVICE,
    ),
)
"""The kinds of component whose loss a user notices; the others are intermediate steps."""


class BootDependencyKind(StrEnum):
    """How one component of the boot graph depends on another.

    ``needs``: it cannot work without the other. ``after``: it starts later, whether or not the
    other started (a guest's ``startup`` order). ``wants``: it neither waits for the other nor fails
    without it (``nofail``). ``uses``: it was seen to use the other, which alone predicts nothing.
    """

    NEEDS = "needs"
    AFTER = "after"
    WANTS = "wants"
    USES = "uses"


class LateDependencyRisk(StrEnum):
    """What is known about a service whose provider starts late, the worst first.

    ``race``: it did not recover in a twin, and ``tested``: it did. ``ordered``: it waits.
    """

    RACE = "race"
    ACCEPTED = "accepted"
    UNKNOWN = "unknown"
    UNORDERED = "unordered"
    TESTED = "tested"
    ORDERED = "ordered"


class BootComponent(Record):
    """A component of the boot graph, such as a node, a mount or a guest.

    - ``id``: ``KIND/NAME``.
    - ``host``: the machine that it runs on, or ``None`` if it is site-wide.
    - ``at_least``: how many of its dependencies must be up, or ``None`` for all.
    - ``never``: why it does not start automatically; ``evidence`` says where that was read.

    What "up" means depends on the kind. For ``node``, its system responds; for ``boot``, the node
    begins to start guests; for ``start``, a guest's start is due; and for ``guest``, the guest
    responds.
    """

    id: str
    kind: BootGraphPartKind
    label: str
    host: str | None = None
    guest: str | None = None
    at_least: int | None = None
    never: str | None = None
    evidence: tuple[str, ...] = ()


class BootDependency(Record):
    """A dependency: ``after`` starts ``delay_s`` seconds after ``before`` is up.

    ``why`` explains it to the user; ``evidence`` is the file and line, API path or inventory key
    that it comes from. Only a link of the kind ``uses`` has an ``order``.
    """

    before: str
    after: str
    kind: BootDependencyKind
    why: str
    evidence: tuple[str, ...]
    delay_s: float = 0.0
    order: LateDependencyRisk | None = None


class UnknownBootFact(Record):
    """A fact about a component of the boot graph that could not be read, and its source.

    ``because`` is as in ``Observed``.
    """

    part: str
    what: str
    source: str
    because: FindingRootCause | None = Field(default=None, exclude=True)

    def __str__(self) -> str:
        return f"{self.part}: {self.what} ({self.source})"


class BootGraph(Record):
    """A site's components, the dependencies between them, and the facts that could not be read."""

    site: str
    parts: tuple[BootComponent, ...]
    links: tuple[BootDependency, ...]
    unknown: tuple[UnknownBootFact, ...] = ()
    etcd: Observed[tuple[str, ...]] | None = None
    """The k3s servers that run embedded etcd."""

    @cached_property
    def by_id(self) -> Mapping[str, BootComponent]:
        """The components by id."""
        return {part.id: part for part in self.parts}

    @cached_property
    def needs(self) -> Mapping[str, tuple[BootDependency, ...]]:
        """The hard dependencies of each component, by its id."""
        return self._incoming_links({BootDependencyKind.NEEDS})

    @cached_property
    def waits(self) -> Mapping[str, tuple[BootDependency, ...]]:
        """The hard dependencies and start-order links of each component, by its id."""
        return self._incoming_links({BootDependencyKind.NEEDS, BootDependencyKind.AFTER})

    @cached_property
    def uses(self) -> tuple[BootDependency, ...]:
        """The observed dependencies between services, the least protected first."""
        return tuple(
            link for order in LateDependencyRisk for link in self.links if link.order is order
        )

    def _incoming_links(
        self, kinds: set[BootDependencyKind]
    ) -> dict[str, tuple[BootDependency, ...]]:
        found: dict[str, list[BootDependency]] = {part.id: [] for part in self.parts}
        for link in self.links:
            if link.kind in kinds:
                found[link.after].append(link)
        return {part: tuple(links) for part, links in found.items()}

    @cached_property
    def _support_cache(self) -> dict[frozenset[BootGraphPartKind], StartabilitySolver]:
        return {}

    def _support_assuming(self, given: Iterable[BootGraphPartKind]) -> StartabilitySolver:
        """Return a cached ``StartabilitySolver`` that assumes that the ``given`` kinds start."""
        granted = frozenset(given)
        if granted not in self._support_cache:
            enough = {
                part.id: self._required_dependency_count(part, granted)
                for part in self.parts
                if part.never is None
            }
            self._support_cache[granted] = StartabilitySolver(self._dependency_ids, enough)
        return self._support_cache[granted]

    def _required_dependency_count(
        self, part: BootComponent, granted: frozenset[BootGraphPartKind]
    ) -> int:
        """Return how many of a component's dependencies must be up before it starts."""
        if part.kind in granted:
            return 0
        return len(self.needs[part.id]) if part.at_least is None else part.at_least

    @cached_property
    def _dependency_ids(self) -> Mapping[str, tuple[str, ...]]:
        """The ids of each component's hard dependencies."""
        return {part: tuple(link.before for link in links) for part, links in self.needs.items()}

    def ready(
        self, *, gone: Iterable[str] = (), given: Iterable[BootGraphPartKind] = ()
    ) -> frozenset[str]:
        """Return the ids of the components whose dependencies are met if ``gone`` do not start.

        Components of the ``given`` kinds are assumed to start.
        """
        support, lost = self._support_assuming(given), frozenset(gone)
        return support.parts - support.without(lost) if lost else support.parts

    def lost(
        self, gone: Iterable[str], *, given: Iterable[BootGraphPartKind] = ()
    ) -> frozenset[str]:
        """Return the ids of the components that would not come up if those in ``gone`` failed.

        Components that are started before one of their dependencies count as failed in any case.
        """
        return self._support_assuming(given).without((*gone, *self.too_early))

    @cached_property
    def too_early(self) -> Mapping[str, frozenset[str]]:
        """The components that are started before one of their dependencies, and so fail.

        The boot neither waits for the dependency nor retries. Each such component maps to those
        that come after it in the start order.
        """
        turns: dict[str, list[str]] = {}
        for link in self.links:
            if link.kind is BootDependencyKind.AFTER:
                turns.setdefault(link.before, []).append(link.after)
        support, ordered = self._support_assuming(()), self._consistently_ordered_parts
        found: dict[str, frozenset[str]] = {}
        for part in turns:
            if part in ordered:
                continue
            later = reachable_parts(part, turns)
            if part not in support.parts or later.isdisjoint(self.behind(part)):
                continue
            if part in support.without(later):
                found[part] = later
        return found

    @cached_property
    def _consistently_ordered_parts(self) -> frozenset[str]:
        """The components whose start order is consistent with all of their dependencies."""
        waits = {part: tuple(link.before for link in links) for part, links in self.waits.items()}
        return StartabilitySolver(
            waits, {part: len(before) for part, before in waits.items()}
        ).parts

    def behind(self, part: str) -> frozenset[str]:
        """Return the ids of a component and of all its direct and indirect dependencies."""
        return reachable_parts(part, self._dependency_ids) | {part}

    def starting(
        self, *, gone: Iterable[str] = (), given: Iterable[BootGraphPartKind] = ()
    ) -> frozenset[str]:
        """Like ``ready``, but omit components that start too early, and those that need them."""
        return self.ready(gone=(*gone, *self.too_early), given=given)


def reachable_parts(part: str, turns: Mapping[str, Collection[str]]) -> frozenset[str]:
    """Return every component reachable from ``part``, including itself only if it is in a cycle."""
    found: set[str] = set()
    left = [part]
    while left:
        fresh = [other for other in turns.get(left.pop(), []) if other not in found]
        found.update(fresh)
        left += fresh
    return frozenset(found)


def time_dependencies_are_met(part: BootComponent, times: Iterable[float]) -> float:
    """Return the time at which a component's dependencies are met, given when each is up.

    The result is 0 if it has no dependencies, and infinity if too few of them come up.
    """
    ordered = sorted(times)
    if part.at_least is not None:
        if len(ordered) < part.at_least:
            return float("inf")
        ordered = ordered[: part.at_least]
    return ordered[-1] if ordered else 0.0
