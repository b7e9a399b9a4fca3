"""Predicts when each component of the boot graph is up, in which stage, and what delays it.

Times are seconds since power returned. They are based on measurements from earlier drills; without
any, they are lower bounds from the configured delays alone.
"""

import heapq
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cached_property

from blackstart.model.outages.boot_graph import (
    SEEN,
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    time_dependencies_are_met,
)
from blackstart.model.values.observed import Record


class MeasuredStartDuration(Record):
    """How long a component takes once its dependencies are up, and the drill that measured it."""

    seconds: float
    drill: str


class PredictedReadyTime(Record):
    """The predicted time ``at_s`` at which a component is up.

    - ``stage``: its depth in the dependency graph.
    - ``lower_bound``: the time is only a minimum, because a dependency was never measured.
    - ``held_by``: the dependency that comes up last.
    """

    part: str
    stage: int
    at_s: float
    lower_bound: bool
    held_by: str | None


class BootStage(Record):
    """The components at the same dependency depth of the boot graph."""

    number: int
    parts: tuple[PredictedReadyTime, ...]


class BootPredictionInputs(Record):
    """The inputs of a boot prediction: the graph, measured start times and probed components."""

    graph: BootGraph
    own: Mapping[str, MeasuredStartDuration] = {}
    probed: frozenset[str] = frozenset()

    def expected(self, late: Mapping[str, float] | None = None) -> tuple[PredictedReadyTime, ...]:
        """Predict when each component is up, earliest first.

        ``late`` gives the seconds by which the power of individual components returns late.
        """
        return _BootGraphWalker(self, late or {}).predict_up_times()

    def stages(self, late: Mapping[str, float] | None = None) -> tuple[BootStage, ...]:
        """Group the user-visible components into stages, numbered from 1 and each in time order."""
        found: dict[int, list[PredictedReadyTime]] = {}
        for item in self.expected(late):
            if self.graph.by_id[item.part].kind in SEEN:
                found.setdefault(item.stage, []).append(item)
        return tuple(
            BootStage(number=number, parts=tuple(found[depth]))
            for number, depth in enumerate(sorted(found), 1)
        )


def derive_start_durations(
    graph: BootGraph, back_s: Mapping[str, float], drill: str
) -> dict[str, MeasuredStartDuration]:
    """Derive each component's own start duration from the times at which a drill saw it recover."""
    sweep = _BootGraphWalker(BootPredictionInputs(graph=graph), {}, fixed=back_s)
    sweep.predict_up_times()
    return {
        part: MeasuredStartDuration(seconds=round(max(0.0, back_s[part] - since), 3), drill=drill)
        for part, since in sweep.since.items()
        if part in back_s
    }


@dataclass
class _BootGraphWalker:
    """Walks the boot graph in time order, like Dijkstra's algorithm.

    A component that needs only some of its dependencies is ready as soon as that many are up.
    """

    prediction: BootPredictionInputs
    late: Mapping[str, float]
    fixed: Mapping[str, float] = field(default_factory=dict)
    since: dict[str, float] = field(default_factory=dict)
    """The time at which each component's dependencies were met."""

    patient: bool = True
    """Whether start order is respected. The last pass ignores it, because the start orders of two
    nodes can wait for each other.
    """

    @cached_property
    def startable_parts(self) -> frozenset[str]:
        """The ids of the components that start at all."""
        return self.prediction.graph.starting()

    def predict_up_times(self) -> tuple[PredictedReadyTime, ...]:
        graph = self.prediction.graph
        order = {part.id: place for place, part in enumerate(graph.parts)}
        leads_to: dict[str, list[str]] = {part: [] for part in self.startable_parts}
        for part in self.startable_parts:
            for link in self._effective_links(part):
                leads_to[link.before].append(part)
        there: dict[str, PredictedReadyTime] = {}
        queue: list[tuple[float, int, PredictedReadyTime]] = []
        queued: set[str] = set()

        def queue_if_ready(part: str) -> None:
            found = self._predict_part(graph.by_id[part], there) if part not in queued else None
            if found is not None:
                queued.add(part)
                heapq.heappush(queue, (found.at_s, order[part], found))

        for self.patient in (True, False):
            for part in sorted(self.startable_parts - there.keys(), key=order.__getitem__):
                queue_if_ready(part)
            while queue:
                _, _, found = heapq.heappop(queue)
                there[found.part] = found
                for part in leads_to[found.part]:
                    queue_if_ready(part)
        return tuple(there.values())

    def _effective_links(self, part: str) -> list[BootDependency]:
        """Return the links that a component waits on, omitting components that never start."""
        known = self._link_cache[self.patient]
        if part not in known:
            graph = self.prediction.graph
            links = (graph.waits if self.patient else graph.needs)[part]
            known[part] = [link for link in links if link.before in self.startable_parts]
        return known[part]

    @cached_property
    def _link_cache(self) -> Mapping[bool, dict[str, list[BootDependency]]]:
        return {True: {}, False: {}}

    def _predict_part(
        self, part: BootComponent, there: Mapping[str, PredictedReadyTime]
    ) -> PredictedReadyTime | None:
        """Predict when a component is up; return ``None`` while its dependencies are not met."""
        links = self._effective_links(part.id)
        met = [link for link in links if link.before in there]
        if len(met) < (len(links) if part.at_least is None else part.at_least):
            return None

        def link_ready_s(link: BootDependency) -> float:
            return there[link.before].at_s + link.delay_s

        since = time_dependencies_are_met(part, [link_ready_s(link) for link in met])
        self.since[part.id] = since
        last = max(met, key=link_ready_s, default=None)
        needed = [there[link.before] for link in met if link.kind is BootDependencyKind.NEEDS]
        own = self.prediction.own.get(part.id)
        unmeasured = part.id in self.prediction.probed and own is None
        took = since + (own.seconds if own else 0.0) + self.late.get(part.id, 0.0)
        return PredictedReadyTime(
            part=part.id,
            stage=max((item.stage for item in needed), default=-1) + 1,
            at_s=max(took, self.fixed.get(part.id, 0.0)),
            lower_bound=unmeasured or any(there[link.before].lower_bound for link in met),
            held_by=last.before if last else None,
        )
