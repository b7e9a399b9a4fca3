"""Find single points of failure, and the failure domains that redundant guests share.

Each part is removed in turn. Dominators of a flow graph would not work: they assume that any one
path suffices, but here most parts need all their predecessors, and a few need some of several.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.outages.boot_graph import SEEN, BootGraph, BootGraphPartKind
from blackstart.model.outages.subjects import subject
from blackstart.model.snapshots.cluster import Cluster
from blackstart.model.values.observed import Record

_RUNNING = (BootGraphPartKind.POWER, BootGraphPartKind.LEASE, BootGraphPartKind.QUORUM)
_SHARED = (
    BootGraphPartKind.NODE,
    BootGraphPartKind.MOUNT,
    BootGraphPartKind.STORE,
    BootGraphPartKind.GUEST,
    BootGraphPartKind.OUTSIDE,
)
_CAN_FAIL = (*_SHARED, BootGraphPartKind.DHCP, BootGraphPartKind.DNS, BootGraphPartKind.NAME)


class FailureImpact(Record):
    """The impact of one part failing to come back: ``takes`` lists what fails with it.

    ``groups`` are the redundant groups that would have too few members left.
    """

    part: str
    takes: tuple[str, ...]
    groups: tuple[str, ...] = ()


class SharedFailurePoints(Record):
    """The single points of failure of one redundant group, such as the DNS servers.

    Losing any one of ``domains`` leaves fewer than ``needed`` members. ``starts`` is whether enough
    members start even when nothing fails.
    """

    name: str
    members: tuple[str, ...]
    needed: int
    starts: bool
    domains: tuple[FailureImpact, ...]


def single_points_of_failure(
    graph: BootGraph, groups: Mapping[str, Cluster]
) -> tuple[FailureImpact, ...]:
    """Return the components whose failure would take others down in a cold start, worst first.

    Two kinds are left out as uninformative: a guest that only takes its own services down, and a
    component whose sole dependency is already listed, such as a disk of a listed machine.
    """
    whole = graph.starting()
    place = {part.id: turn for turn, part in enumerate(graph.parts) if part.kind in SEEN}
    found: list[FailureImpact] = []
    for part in graph.parts:
        if part.kind not in _CAN_FAIL or part.id not in whole:
            continue
        lost = graph.lost((part.id,)) & whole
        takes = tuple(sorted((lost - {part.id}) & place.keys(), key=place.__getitem__))
        fallen = tuple(
            name for name, group in groups.items() if not _has_enough_members(group, whole, lost)
        )
        if any(graph.by_id[other].guest != (part.guest or part.id) for other in takes):
            found.append(FailureImpact(part=part.id, takes=takes, groups=fallen))
    fails = {item.part for item in found}
    own = [item for item in found if not _depends_only_on_one_of(graph, item.part, fails)]
    return tuple(sorted(own, key=lambda item: -len(item.takes)))


def _depends_only_on_one_of(graph: BootGraph, part: str, fails: set[str]) -> bool:
    """Return whether a part needs exactly one other part, and that part is in ``fails``."""
    needs = graph.needs[part]
    return len(needs) == 1 and needs[0].before in fails


def shared_failure_domains(
    graph: BootGraph, groups: Mapping[str, Cluster]
) -> tuple[SharedFailurePoints, ...]:
    """Return the failure domains of each redundant group while the site is running.

    Power is ignored because all members share it. DHCP leases are ignored because a running guest
    keeps its address for a while when the server is down.
    """
    whole = graph.starting(given=_RUNNING)
    standing = {name: group for name, group in groups.items() if _has_enough_members(group, whole)}
    fatal: dict[str, dict[str, frozenset[str]]] = {name: {} for name in standing}
    for part in graph.parts:
        if part.kind in _SHARED and part.id in whole:
            lost = graph.lost((part.id,), given=_RUNNING)
            for name, group in standing.items():
                if not _has_enough_members(group, whole, lost):
                    fatal[name][part.id] = lost
    return tuple(
        SharedFailurePoints(
            name=name,
            members=_member_ids(group),
            needed=group.needed,
            starts=name in standing,
            domains=tuple(_failure_domains(name, group, whole, fatal.get(name, {}))),
        )
        for name, group in groups.items()
    )


def _failure_domains(
    name: str, group: Cluster, whole: frozenset[str], fatal: Mapping[str, frozenset[str]]
) -> Iterator[FailureImpact]:
    """Yield a ``FailureImpact`` for each single point of failure of a redundant group.

    ``fatal`` maps each such component to everything that is lost with it. A component that is lost
    with another one is skipped: if a host is reported, its storage is not.
    """
    for part, lost in fatal.items():
        if not any(part in more and other not in lost for other, more in fatal.items()):
            takes = tuple(it for it in _member_ids(group) if it not in whole or it in lost)
            yield FailureImpact(part=part, takes=takes, groups=(name,))


def _member_ids(group: Cluster) -> tuple[str, ...]:
    return tuple(subject("guest", guest) for guest in group.hosts)


def _has_enough_members(
    group: Cluster, ready: frozenset[str], lost: frozenset[str] = frozenset()
) -> bool:
    parts = {guest: subject("guest", guest) for guest in group.hosts}
    return group.works_with(
        {guest for guest, part in parts.items() if part in ready and part not in lost}
    )
