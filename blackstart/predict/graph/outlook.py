"""Analyse a boot graph: cycles, start times, points of failure, and the verdict."""

from collections.abc import Mapping, Sequence

from blackstart.model.outages.boot_graph import (
    SEEN,
    BootDependency,
    BootGraph,
    BootGraphPartKind,
    LateDependencyRisk,
)
from blackstart.model.outages.boot_schedule import (
    BootPredictionInputs,
    MeasuredStartDuration,
    PredictedReadyTime,
    derive_start_durations,
)
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.redundancy import declared_guest_clusters
from blackstart.model.values.observed import Record
from blackstart.predict.graph.cycles import (
    BootDependencyCycle,
    find_boot_dependency_cycles,
    parts_that_never_start,
)
from blackstart.predict.graph.failures import (
    FailureImpact,
    SharedFailurePoints,
    shared_failure_domains,
    single_points_of_failure,
)

# --- Start times, from the graph and from earlier drills.


def predict_cold_start(
    graph: BootGraph, inventory: Inventory, measured: Sequence[tuple[str, Mapping[str, float]]]
) -> BootPredictionInputs:
    """Predict when each component would be back after a cold start.

    ``measured`` lists past drills, most relevant first, as (drill id, recovery seconds by subject).
    Each component's startup time is taken from the first of them in which it went down.
    """
    own: dict[str, MeasuredStartDuration] = {}
    for drill, back_s in measured:
        own = derive_start_durations(graph, back_s, drill) | own
    probed = frozenset(item.name for item in subjects_of(inventory))
    return BootPredictionInputs(graph=graph, own=own, probed=probed)


def critical_path(expected: Sequence[PredictedReadyTime]) -> tuple[PredictedReadyTime, ...]:
    """Return the chain of parts that delays the last one, from power-on; it may be empty."""
    by_part = {item.part: item for item in expected}
    last = max(expected, key=lambda item: (item.at_s, item.stage), default=None)
    path: list[PredictedReadyTime] = []
    while last is not None:
        path.append(last)
        last = by_part[last.held_by] if last.held_by is not None else None
    return tuple(reversed(path))


# --- The whole analysis.


class ColdStartAnalysis(Record):
    """The analysis of a site's cold start.

    ``never`` has the ids of user-visible parts that would not start by themselves.
    ``unobserved`` has the reason for each host whose services could not be read.
    """

    prediction: BootPredictionInputs
    cycles: tuple[BootDependencyCycle, ...]
    never: tuple[str, ...]
    path: tuple[PredictedReadyTime, ...]
    failures: tuple[FailureImpact, ...]
    pairs: tuple[SharedFailurePoints, ...]
    unobserved: Mapping[str, str] = {}

    @property
    def graph(self) -> BootGraph:
        """Return the boot graph that was analysed."""
        return self.prediction.graph

    @property
    def unreadable_reasons(self) -> tuple[FindingRootCause, ...]:
        """Return the reasons why parts of the graph could not be read, one for each root cause."""
        causes: dict[str, FindingRootCause] = {}
        for gap in self.graph.unknown:
            cause = gap.because or FindingRootCause(str(gap), str(gap))
            causes.setdefault(cause.name, cause)
        return tuple(causes.values())

    @property
    def races(self) -> tuple[BootDependency, ...]:
        """Return the races that a twin has lost, and that the owner has not accepted."""
        return tuple(link for link in self.graph.uses if link.order is LateDependencyRisk.RACE)

    @property
    def verdict(self) -> Verdict:
        """Return fail if something would not start, and unproven if something could not be read."""
        if self.cycles or self.never or self.races:
            return Verdict.FAIL
        if self.graph.unknown or not self.path:
            return Verdict.UNPROVEN
        return Verdict.PASS


def analyse_boot_graph(
    graph: BootGraph,
    inventory: Inventory,
    measured: Sequence[tuple[str, Mapping[str, float]]] = (),
) -> ColdStartAnalysis:
    """Analyse a boot graph; ``measured`` has the recovery times of earlier drills, by drill id."""
    prediction = predict_cold_start(graph, inventory, measured)
    declared = declared_guest_clusters(inventory, graph.etcd)
    waiting = parts_that_never_start(graph)
    timed = [
        it
        for it in prediction.expected()
        if graph.by_id[it.part].kind is not BootGraphPartKind.UNIT
    ]
    return ColdStartAnalysis(
        prediction=prediction,
        cycles=find_boot_dependency_cycles(graph),
        never=tuple(x.id for x in graph.parts if x.id in waiting and x.kind in SEEN),
        path=critical_path(timed),
        failures=single_points_of_failure(graph, declared),
        pairs=shared_failure_domains(graph, declared),
    )
