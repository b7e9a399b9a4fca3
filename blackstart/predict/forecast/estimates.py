"""Hold the inputs of a forecast, and estimate each part's startup time from them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import exp, log
from statistics import median
from typing import NamedTuple

from blackstart.model.faults.table import kind_of
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.outages.boot_graph import BootComponent, BootGraph, BootGraphPartKind
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.predict.forecast.intervals import (
    DurationSample,
    LogDurationVariance,
    ordered_interval,
    pool_spread,
    prediction_interval,
    running_mean,
)
from blackstart.predict.forecast.journal_times import (
    GAP,
    LoggedDurations,
    boot_time_slot,
    guest_launch_times,
    journal_times,
    seconds_until_reachable,
)
from blackstart.predict.forecast.model import (
    COVERAGE,
    ForecastBasis,
    ForecastOperation,
    ForecastOutcome,
    PastDrill,
    PredictionInterval,
)
from blackstart.predict.forecast.past_boots import PastBoots
from blackstart.predict.forecast.scoring import score
from blackstart.predict.forecast.timing import (
    BOOTS_A_GUEST,
    BOOTS_NODES,
    AffectedComponents,
    BootGraphIndex,
)
lazy from blackstart.predict.forecast.drill_times import AdjustedDrillTimes

RETURNS = LogDurationVariance(variance=0.1**2, uncertainty=1.4, offset_s=5.0)
DEPARTURES = LogDurationVariance(variance=0.2**2, uncertainty=0.7, offset_s=5.0)
OWN_TIMES = LogDurationVariance(variance=0.12**2, uncertainty=0.7, offset_s=2.0)
"""The prior spreads of total recovery times, of the times of going down, and of single steps."""
RELATED = 0.8
"""The assumed correlation between the spread of past boots and that of a node's recovery, and
between operations that boot a node and those that do not.
"""
MIXED = 0.35
"""Like ``RELATED``, for past boots that vary widely, as first boots and cold starts do."""

OTHER_ACT, OTHER_WAY, WAITED, JOURNAL = 0.15, 0.45, 0.3, 0.1
"""Extra log standard deviations for samples that fit the forecast less well.

- ``OTHER_ACT``: from another operation.
- ``OTHER_WAY``: from a start together with the node instead of alone, or the reverse.
- ``WAITED``: from a part that had to wait for a dependency.
- ``JOURNAL``: from a journal instead of a probe.
"""

CROWD, TOGETHER = log(2.5), log(1.5)
"""Log slowdown factors: for a guest that starts together with all others on its node, and for any
step when more nodes boot at once and share storage and servers.
"""

BUSY = 10.0
"""How many times slower than usual a host's only recorded boot may have been: it may be the first
after installation, or one on an overloaded hypervisor.
"""

NOTHING = ordered_interval(0, 0, 0)
LAG = ordered_interval(0, 1, 15)
"""The time from a lease or server becoming available until its client retries."""
USUAL = {
    "shutdown": ordered_interval(2, 20, 120),
    "firmware": ordered_interval(1, 15, 90),
    "qemu": ordered_interval(5, 20, 90),
    "lxc": ordered_interval(1, 4, 20),
}
"""Typical durations, for steps that no journal shows while the rest of the boot is known."""

WIDEN_BY, FREE_MISSES, WIDEST = 0.3, 1.0, 3.0
"""Each drill that misses entirely, after the first, widens intervals by 30%; hits undo that."""


class StartTimeEstimate(NamedTuple):
    """The estimated time that a part needs to start once its dependencies are ready.

    ``basis`` and ``sources`` say what data the estimate comes from.
    """

    seconds: PredictionInterval
    basis: ForecastBasis
    sources: tuple[str, ...] = ()
    lag: PredictionInterval = NOTHING


class RecoveryTimeVariation(NamedTuple):
    """How much recovery times vary between repeated drills of the same operation.

    ``newest`` is the index of the last drill that was such a repeat, and ``shift`` is how much
    slower or faster it was overall, or 0. A shift may mean that the machines have changed speed,
    which older drills of other operations do not reflect.
    """

    spread: LogDurationVariance
    newest: int
    shift: float


class ComparableDrillCriteria(NamedTuple):
    """Describes the operation that is being forecast, for choosing comparable drills.

    ``same`` has the indexes of past drills of that operation, and ``nodes`` is how many nodes it
    boots.
    """

    same: frozenset[int] = frozenset()
    nodes: int = 0


AT_ONCE = StartTimeEstimate(NOTHING, ForecastBasis.DRILLS)
UNMEASURED = StartTimeEstimate(NOTHING, ForecastBasis.BUDGET)
Kind = tuple[str, str, str, tuple[tuple[str, float], ...], tuple[str, ...]]
"""What drills of one operation share: fault, target, scenario, delayed power-ons and strength."""


def operation_key(occasion: ForecastOperation) -> Kind:
    """Return the key that groups drills of the same operation.

    The scenario is ignored for a rehearsal, which restores a guest the same way in every scenario.
    """
    row = kind_of(occasion.fault)
    later = tuple(sorted(item for item in occasion.later_s.items() if item[1]))
    target = "" if row.takes_all_down else occasion.target
    return occasion.fault, target, "" if row.beside else occasion.scenario, later, occasion.options


@dataclass
class ForecastInputs:
    """The inputs of a forecast: the site, its past drills (oldest first) and its past boots.

    ``graph`` was built from ``facts``. Derived values are cached for further forecasts.
    """

    inventory: Inventory
    graph: BootGraph
    facts: SiteFacts
    drills: Sequence[PastDrill] = ()
    boots: Mapping[str, PastBoots] = field(default_factory=dict)
    blocked: frozenset[str] = frozenset()
    """The guests that a check found unable to start, whatever past drills showed."""
    migrating: frozenset[str] = frozenset()
    """The guests that HA moves away when their node shuts down."""

    @cached_property
    def layout(self) -> BootGraphIndex:
        """Return the boot graph, indexed by host and guest."""
        return BootGraphIndex(
            self.inventory, self.graph, self.facts, guest_launch_times(self.boots), self.migrating
        )

    @cached_property
    def recovery_budgets(self) -> Mapping[str, float]:
        """Return the recovery budget of every probed subject."""
        return {subject.name: subject.budget_s for subject in subjects_of(self.inventory)}

    @cached_property
    def journal_durations(self) -> Mapping[str, LoggedDurations]:
        """Return each boot graph part's startup times as logged in the hosts' journals."""
        return journal_times(self.layout, self.boots)

    @cached_property
    def adjusted_past_drills(self) -> Mapping[Kind, Sequence[AdjustedDrillTimes]]:
        """Return the past drills, adjusted to today's settings, by operation and oldest first."""
        replays: dict[Kind, list[AdjustedDrillTimes]] = {}
        for event, drill in enumerate(self.drills):
            replay = AdjustedDrillTimes(self.layout, self.journal_durations, drill, event)
            replays.setdefault(operation_key(drill.occasion), []).append(replay)
        return replays

    def drills_of_operation(self, occasion: ForecastOperation) -> Sequence[AdjustedDrillTimes]:
        """Return the past drills of this operation.

        If the operation names no scenario, use the most recently drilled scenario that has the same
        fault and target, and no follow-up faults.
        """
        fault, target, scenario, later, _ = kind = operation_key(occasion)
        if scenario or kind in self.adjusted_past_drills:
            return self.adjusted_past_drills.get(kind, ())
        plain = (
            replays
            for other, replays in self.adjusted_past_drills.items()
            if (fault, target, later) == (*other[:2], other[3])
            and not replays[-1].drill.occasion.followed
        )
        return max(plain, key=lambda replays: replays[-1].event, default=())

    # --- How much times vary on this site.

    def recovery_time_variation(self, occasion: ForecastOperation) -> RecoveryTimeVariation:
        """Return how much recovery times vary between drills of operations like this one.

        Operations that boot a node are kept apart from all others: the many steps of a boot average
        out, while the few seconds of a guest or service restart may double. Each group serves only
        as the statistical prior of the other.
        """
        return self._variations[occasion.fault in BOOTS_NODES]

    @cached_property
    def _variations(self) -> Mapping[bool, RecoveryTimeVariation]:
        series: dict[bool, list[list[DurationSample]]] = {True: [], False: []}
        for (fault, *_), replays in self.adjusted_past_drills.items():
            series[fault in BOOTS_NODES] += [
                recovery_samples(replays, it) for it in replays[-1].back
            ]
        priors = {it: pool_spread(series[not it], RETURNS, RELATED) for it in series}
        priors[True] = self._prior_with_past_boots(priors[True])
        return {it: _compute_variation(series[it], priors[it]) for it in series}

    def _prior_with_past_boots(self, prior: LogDurationVariance) -> LogDurationVariance:
        """Refine a prior spread with how much the nodes' past boot times vary.

        A boot is timed until the node responds. Its official end is not used, because that waits
        for units that nothing needs.
        """
        boots = [
            [
                DurationSample(seconds, boot_time_slot(it))
                for it in past.typical_boots
                if (seconds := seconds_until_reachable(it))
            ]
            for host, past in self.boots.items()
            if host in self.inventory.nodes
        ]
        related = pool_spread(boots, prior, RELATED)
        return related if related.variance <= prior.variance else pool_spread(boots, prior, MIXED)

    @cached_property
    def shutdown_time_spread(self) -> LogDurationVariance:
        """Return the spread of the times at which subjects go down during a shutdown."""
        series = (
            [it.gone[subject] for it in replays if subject in it.gone]
            for replays in self.adjusted_past_drills.values()
            if replays[-1].scene.shutdown_step_ids
            for subject in replays[-1].gone
        )
        return pool_spread(series, DEPARTURES)

    @cached_property
    def interval_widening_factors(self) -> Mapping[bool, float]:
        """Return the factors by which to widen intervals because past forecasts missed too often.

        The key ``True`` is for forecasts based on drills of the same operation, ``False`` for all
        others.
        """
        excess = {True: 0.0, False: 0.0}
        most = FREE_MISSES + log(WIDEST) / WIDEN_BY
        for drill in self.drills:
            if drill.forecast is None:
                continue
            scored = score(drill.forecast, drill.measured)
            decided = scored.with_outcomes(
                ForecastOutcome.WITHIN, ForecastOutcome.EARLY, ForecastOutcome.LATE
            )
            for repeated, before in excess.items():
                hits = [
                    it.outcome is ForecastOutcome.WITHIN
                    for it in decided
                    if (it.basis is ForecastBasis.DRILLS) is repeated
                ]
                if hits:
                    excess[repeated] = min(most, max(0, before + COVERAGE - sum(hits) / len(hits)))
        return {key: exp(WIDEN_BY * max(0.0, it - FREE_MISSES)) for key, it in excess.items()}

    # --- The own startup time of each part.

    @cached_property
    def _drills_by_part(self) -> Mapping[str, Sequence[AdjustedDrillTimes]]:
        """Map each part to the single-fault drills that measured its startup, oldest first."""
        drilled: dict[str, list[AdjustedDrillTimes]] = {}
        every = (replay for replays in self.adjusted_past_drills.values() for replay in replays)
        for replay in sorted(every, key=lambda it: it.event):
            occasion = replay.drill.occasion
            if occasion.fault in (*BOOTS_NODES, *BOOTS_A_GUEST) and not occasion.followed:
                for part in replay.own:
                    drilled.setdefault(part, []).append(replay)
        return drilled

    @cached_property
    def _drilled_spread(self) -> LogDurationVariance:
        series = (
            [DurationSample(it.own[part].seconds, it.event) for it in replays if part in it.own]
            for replays in self.adjusted_past_drills.values()
            for part in replays[-1].own
        )
        return pool_spread(series, OWN_TIMES)

    @cached_property
    def _journal_spread(self) -> LogDurationVariance:
        return pool_spread(
            (logged.samples for logged in self.journal_durations.values()), OWN_TIMES
        )

    def estimate_durations(self, scene: AffectedComponents) -> dict[str, StartTimeEstimate]:
        """Estimate how long each startup and each shutdown in an outage takes, by part id."""
        same = frozenset(replay.event for replay in self.drills_of_operation(scene.occasion))
        wanted = ComparableDrillCriteria(same, len(scene.nodes))
        estimates = {
            name: self._estimate_own_time(part, wanted, booting=part.host in scene.nodes)
            for name, part in scene.down.items()
        }
        for stop in scene.shutdown_step_ids.values():
            measured = self._estimate_from_drills(stop, wanted) or self.estimate_from_journal(stop)
            estimates[stop] = measured or _typical_duration("shutdown", "a typical shutdown time")
        return estimates

    def _estimate_own_time(
        self, part: BootComponent, wanted: ComparableDrillCriteria, *, booting: bool
    ) -> StartTimeEstimate:
        if part.kind is BootGraphPartKind.START:
            return (self.estimate_from_journal(part.id) if booting else None) or AT_ONCE
        if part.kind is BootGraphPartKind.BOOT:
            return (
                self._estimate_from_drills(part.id, wanted)
                or self.estimate_from_journal(part.id)
                or UNMEASURED
            )
        if part.id not in self.recovery_budgets:
            return AT_ONCE
        measured = self._estimate_from_measurements(part, wanted, booting=booting)
        return (
            measured
            or self._estimates_by_class.get(self._similarity_class(part))
            or self._assume_typical_boot(part)
        )

    def _estimate_from_measurements(
        self, part: BootComponent, wanted: ComparableDrillCriteria, *, booting: bool
    ) -> StartTimeEstimate | None:
        depends = part.kind in (BootGraphPartKind.GUEST, BootGraphPartKind.MOUNT)
        drilled = self._estimate_from_drills(
            part.id, wanted, (part.host, booting) if depends else None
        )
        logged = None if drilled else self.estimate_from_journal(part.id)
        if logged is None:
            return drilled
        if part.kind is BootGraphPartKind.NODE:
            gap = self.estimate_from_journal(GAP + part.id) or _typical_duration(
                "firmware", "a typical firmware time"
            )
            return _sum_estimates(logged, gap)
        if part.kind is BootGraphPartKind.MOUNT and not booting:
            return None  # a client's boot says nothing about its server's boot
        return logged._replace(lag=LAG)

    def _estimate_from_drills(
        self, part: str, wanted: ComparableDrillCriteria, way: tuple[str | None, bool] | None = None
    ) -> StartTimeEstimate | None:
        """Estimate a part's startup time from the drills most similar to the forecast operation.

        ``way`` is a pair: the part's node, and whether that node boots in the operation too.
        """

        def uncertainty_of(replay: AdjustedDrillTimes) -> float:
            if replay.event in wanted.same:
                return 0.0
            if way is not None and (way[0] in replay.scene.nodes) != way[1]:
                return OTHER_WAY
            return WAITED if part in replay.waited else OTHER_ACT

        doubts = [(uncertainty_of(replay), replay) for replay in self._drills_by_part.get(part, ())]
        if not doubts:
            return None
        least = min(it for it, _ in doubts)
        replays = [replay for it, replay in doubts if it == least]
        held_up = least and any(part in it.held_up for it in replays)
        if held_up and part in self.journal_durations:
            return None
        samples = [
            DurationSample(
                it.own[part].seconds, it.event, it.back[part].resolution_s if part in it.back else 0
            )
            for it in replays
        ]
        spread, widen = self._drilled_spread, self.interval_widening_factors[False]
        shift, then = 0.0, len(replays[-1].scene.nodes)
        if way and least == OTHER_WAY:
            shift = CROWD if way[1] else -CROWD
        elif then and wanted.nodes and then != wanted.nodes:
            shift = TOGETHER if wanted.nodes > then else -TOGETHER
        seconds = prediction_interval(
            running_mean(samples, spread), spread, doubt=least, widen=widen, shift=shift
        )
        if held_up:
            seconds = ordered_interval(0.0, seconds.likely_s, seconds.upper_s)
        lag_s = median(it.own[part].lag_s for it in replays)
        lag = PredictionInterval(lower_s=min(lag_s, 0), likely_s=lag_s, upper_s=lag_s + LAG.upper_s)
        source = "drills of other operations" if least else "drills of this operation"
        return StartTimeEstimate(
            seconds,
            ForecastBasis.OTHER_DRILLS,
            (source,),
            lag if part in self.recovery_budgets else NOTHING,
        )

    def estimate_from_journal(self, key: str) -> StartTimeEstimate | None:
        """Estimate a part's startup time from its samples in the journals, if it has any."""
        logged = self.journal_durations.get(key)
        if logged is None:
            return None
        spread, widen = self._journal_spread, self.interval_widening_factors[False]
        seconds = prediction_interval(
            running_mean(logged.samples, spread), spread, doubt=JOURNAL, widen=widen
        )
        if len(logged.samples) == 1:
            seconds = ordered_interval(seconds.likely_s / BUSY, seconds.likely_s, seconds.upper_s)
        if logged.rough:
            seconds = _widened_interval([seconds])
        basis = ForecastBasis.PRESENT_BOOT if logged.only_present else ForecastBasis.BOOTS
        return StartTimeEstimate(seconds, basis, (str(logged),))

    def _similarity_class(self, part: BootComponent) -> str:
        is_guest = part.kind is BootGraphPartKind.GUEST
        return guest_id_and_tool(self.inventory, part.label).tool.kind if is_guest else part.kind

    @cached_property
    def _estimates_by_class(self) -> Mapping[str, StartTimeEstimate]:
        """Return a rough startup time for each kind of guest, service and mount on this site.

        It is the fallback for a part that was never measured. Nodes get none, because they differ
        too much from each other.
        """
        known: dict[str, list[PredictionInterval]] = {}
        for name in self.recovery_budgets:
            part = self.graph.by_id.get(name)
            if part is None or part.kind is BootGraphPartKind.NODE:
                continue
            if estimate := self._estimate_from_measurements(
                part, ComparableDrillCriteria(), booting=True
            ):
                known.setdefault(self._similarity_class(part), []).append(estimate.seconds)
        plural = {"qemu": "virtual machines", "lxc": "containers", "dns": "DNS servers"}
        plural |= {"dhcp": "DHCP servers"}
        return {
            kind: StartTimeEstimate(
                _widened_interval(each),
                ForecastBasis.ESTIMATE,
                (f"other {plural.get(kind, f'{kind}s')}",),
                LAG,
            )
            for kind, each in known.items()
        }

    def _assume_typical_boot(self, part: BootComponent) -> StartTimeEstimate:
        """Return a generic boot time for a guest that has no measurements of its own.

        This applies only if its node's boot time is known from the journal. Any other part gets
        ``UNMEASURED``.
        """
        if (
            part.kind is BootGraphPartKind.GUEST
            and f"{BootGraphPartKind.BOOT}/{part.host}" in self.journal_durations
        ):
            return _typical_duration(
                self._similarity_class(part), "a typical guest boot time"
            )._replace(lag=LAG)
        return UNMEASURED


def recovery_samples(replays: Sequence[AdjustedDrillTimes], subject: str) -> list[DurationSample]:
    """Return a subject's recovery times in these drills, minus the configured delays.

    The delays are removed because they do not vary. Times that count from the revert are not mixed
    with times that count from the injection: only drills like the newest are used.
    """
    having = [replay for replay in replays if subject in replay.back]
    fixed_s, by_itself = (
        having[-1].fixed_s.get(subject, 0.0),
        having[-1].came_back_by_itself(subject),
    )
    return [
        it.back[subject]._replace(seconds=it.back[subject].seconds - fixed_s)
        for it in having
        if it.came_back_by_itself(subject) == by_itself
    ]


def _compute_variation(
    series: Sequence[Sequence[DurationSample]], prior: LogDurationVariance
) -> RecoveryTimeVariation:
    spread, repeated = pool_spread(series, prior), [it for it in series if len(it) > 1]
    newest = max((it[-1].event for it in repeated), default=0)
    off = [running_mean(it, spread).outlier for it in repeated if it[-1].event == newest]
    return RecoveryTimeVariation(spread, newest, median(off or [0.0]))


def weakest_basis(*bases: ForecastBasis) -> ForecastBasis:
    """Return the least reliable of these kinds of data behind a forecast."""
    return max(bases, key=_RANK.__getitem__)


_RANK = {basis: rank for rank, basis in enumerate(ForecastBasis)}


def _typical_duration(what: str, source: str) -> StartTimeEstimate:
    return StartTimeEstimate(USUAL[what], ForecastBasis.ESTIMATE, (source,))


def _sum_estimates(one: StartTimeEstimate, other: StartTimeEstimate) -> StartTimeEstimate:
    first, second = one.seconds, other.seconds
    seconds = ordered_interval(
        first.lower_s + second.lower_s,
        first.likely_s + second.likely_s,
        first.upper_s + second.upper_s,
    )
    return StartTimeEstimate(
        seconds, weakest_basis(one.basis, other.basis), (*one.sources, *other.sources)
    )


def _widened_interval(intervals: Sequence[PredictionInterval]) -> PredictionInterval:
    """Merge the intervals of similar parts into a wide one for a part that was never measured."""
    return ordered_interval(
        min(it.lower_s for it in intervals) / 3,
        median(it.likely_s for it in intervals),
        1.5 * max(it.upper_s for it in intervals) + 10,
    )
