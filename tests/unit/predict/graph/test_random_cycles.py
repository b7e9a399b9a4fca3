"""Cycles of random graphs, against the distance of each part to itself in a table of all."""

from itertools import product
from math import inf

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
)
from blackstart.predict.graph.cycles import find_boot_dependency_cycles
from blackstart.reports.boot_graph.layout import _transitive_reduction

pytestmark = pytest.mark.extended

Pairs = set[tuple[str, str]]
IDS = [f"part/{number}" for number in range(9)]
PAIRS: st.SearchStrategy[Pairs] = st.sets(st.tuples(*[st.sampled_from(IDS)] * 2), max_size=24)


def distances(pairs: Pairs) -> dict[tuple[str, str], float]:
    """How many links lead from one part to another, by Floyd and Warshall; at least one."""
    found = {ends: 1.0 if ends in pairs else inf for ends in product(IDS, IDS)}
    for way, one, other in product(IDS, IDS, IDS):
        found[one, other] = min(found[one, other], found[one, way] + found[way, other])
    return found


def graph(pairs: Pairs, kind: BootGraphPartKind) -> BootGraph:
    needs = {"kind": BootDependencyKind.NEEDS, "why": "", "evidence": ("it says so",)}
    return BootGraph(
        site="random",
        parts=tuple(BootComponent(id=part, kind=kind, label=part) for part in IDS),
        links=tuple(
            BootDependency(before=one, after=other, **needs) for one, other in sorted(pairs)
        ),
    )


@pytest.mark.parametrize("kind", [BootGraphPartKind.SERVICE, BootGraphPartKind.MOUNT])
@given(pairs=PAIRS)
def test_deadlock_in_a_random_dependency_graph_is_reported_as_its_shortest_cycle(
    kind: BootGraphPartKind, pairs: Pairs
) -> None:
    """By one; where mounts wait for themselves, by one for each of them."""
    far = distances(pairs)
    around = [part for part in IDS if far[part, part] < inf]
    if kind is BootGraphPartKind.SERVICE:
        earlier = {part: IDS[: IDS.index(part)] for part in around}
        around = [
            part
            for part in around
            if not any(far[part, it] + far[it, part] < inf for it in earlier[part])
        ]
    found = {cycle.parts[0]: cycle for cycle in find_boot_dependency_cycles(graph(pairs, kind))}
    assert sorted(found) == around
    for part, cycle in found.items():
        assert len(cycle.links) == far[part, part]
        ends = [link.after for link in cycle.links]
        assert ends == [*cycle.parts[1:], part]


@given(pairs=PAIRS)
def test_transitive_reduction_keeps_only_necessary_edges(pairs: Pairs) -> None:
    forward = {(one, other) for one, other in pairs if one < other}
    kept = _transitive_reduction(forward | {(part, part) for part in IDS})
    far = distances(kept)
    assert {ends for ends, steps in far.items() if steps < inf} == {
        ends for ends, steps in distances(forward).items() if steps < inf
    }
    assert not any(far[one, way] + far[way, other] < inf for one, other in kept for way in IDS)
