"""All that a forecast rests on, and the best estimate of each part's own time from it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from math import exp, log
from statistics import median
from typing import NamedTuple

from blackstart.forecast.drill_times import Replay
from blackstart.forecast.intervals import Sample, Spread, between, interval, level_of, pooled
from blackstart.forecast.journal_times import (
    GAP,
    Logged,
    answers_s,
    event_of,
    journal_times,
    start_times,
)
from blackstart.forecast.model import COVERAGE, Basis, Interval, Occasion, Outcome, PastDrill
from blackstart.forecast.past_boots import PastBoots
from blackstart.forecast.scoring import score
from blackstart.forecast.timing import BOOTS_A_GUEST, BOOTS_NODES, Layout, Scene
from blackstart.model.boot_graph import BootGraph, Part, PartKind
from blackstart.model.facts import SiteFacts
from blackstart.model.fault_table import kind_of
from blackstart.model.guest_ids import identity
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import subjects_of

RETURNS = Spread(variance=0.1**2, uncertainty=1.4, offset_s=5.0)
DEPARTURES = Spread(variance=0.2**2, uncertainty=0.7, offset_s=5.0)
OWN_TIMES = Spread(variance=0.12**2, uncertainty=0.7, offset_s=2.0)
"""The priors: of whole returns, of the instants at which subjects go, and of single steps."""
RELATED = 0.8
"""How much the spread of past boots says of a node's return, and that of one class of acts of the
other's."""
MIXED = 0.35
"""The same for past boots that differ: they may be a first boot, a cold start and a reboot."""

OTHER_ACT, OTHER_WAY, WAITED, JOURNAL = 0.15, 0.45, 0.3, 0.1
"""Standard deviations of logarithms, for a sample that is of another act; of a start with its node
where one without is wanted, or the reverse; of a part that waited; of a journal and not a probe."""

CROWD, TOGETHER = log(2.5), log(1.5)
"""How much longer a guest may take when it starts with all others of its node, and not alone; and
any step when more nodes boot at once, which share storage and servers."""

BUSY = 10.0
"""How much slower than usual the only boot on record may have been: it may be the first after the
installation, or one on an overloaded hypervisor."""

NOTHING = between(0, 0, 0)
LAG = between(0, 1, 15)
"""From a lease or a server being there until its client has asked again."""
USUAL = {
    "shutdown": between(2, 20, 120),
    "firmware": between(1, 15, 90),
    "qemu": between(5, 20, 90),
    "lxc": between(1, 4, 20),
}
"""For steps that no journal of the site shows, while the rest of the boot is known."""

WIDEN_BY, FREE_MISSES, WIDEST = 0.3, 1.0, 3.0
"""A drill that misses wholly widens intervals by 30%, but the first; hits take that back."""


class Estimate(NamedTuple):
    """A part's own time, as in ``Own``, and where it comes from."""

    seconds: Interval
    basis: Basis
    sources: tuple[str, ...] = ()
    lag: Interval = NOTHING


class Variation(NamedTuple):
    """How returns vary between drills of one act.

    ``newest`` is the last drill that repeated an act, ``shift`` how far it was off as a whole, or
    0. The machines may have become slower or faster, which other acts have yet to show.
    """

    spread: Spread
    newest: int
    shift: float


class Wanted(NamedTuple):
    """The act that a time is for: the events of its own drills, and how many nodes it boots."""

    same: frozenset[int] = frozenset()
    nodes: int = 0


AT_ONCE = Estimate(NOTHING, Basis.DRILLS)
UNMEASURED = Estimate(NOTHING, Basis.BUDGET)
Kind = tuple[str, str, str, tuple[tuple[str, float], ...]]
"""What drills of the same act share: fault, target, scenario, and what they keep off longer."""


def kind_of_occasion(occasion: Occasion) -> Kind:
    """A rehearsal restores a guest in the same way in every scenario."""
    row = kind_of(occasion.fault)
    later = tuple(sorted(item for item in occasion.later_s.items() if item[1]))
    target = "" if row.takes_all_down else occasion.target
    return occasion.fault, target, "" if row.beside else occasion.scenario, later


def counted(count: int, what: str) -> str:
    """``1 drill``, ``3 drills``."""
    return f"{count} {what}{'' if count == 1 else 's'}"


@dataclass
class Sources:
    """A site as it is, its past drills (the oldest first), and the past boots of its hosts.

    ``graph`` was built from ``facts``. What is worked out once is kept for further forecasts.
    """

    inventory: Inventory
    graph: BootGraph
    facts: SiteFacts
    drills: Sequence[PastDrill] = ()
    boots: Mapping[str, PastBoots] = field(default_factory=dict)

    @cached_property
    def layout(self) -> Layout:
        """The graph with its indexes."""
        return Layout(self.inventory, self.graph, self.facts, start_times(self.boots))

    @cached_property
    def budgets(self) -> Mapping[str, float]:
        """Every probed subject, with its budget."""
        return {subject.name: subject.budget_s for subject in subjects_of(self.inventory)}

    @cached_property
    def logged(self) -> Mapping[str, Logged]:
        """The own times in the journals."""
        return journal_times(self.layout, self.boots)

    @cached_property
    def replays(self) -> Mapping[Kind, Sequence[Replay]]:
        """The drills of each kind, the oldest first."""
        replays: dict[Kind, list[Replay]] = {}
        for event, drill in enumerate(self.drills):
            replay = Replay(self.layout, self.logged, drill, event)
            replays.setdefault(kind_of_occasion(drill.occasion), []).append(replay)
        return replays

    def same_act(self, occasion: Occasion) -> Sequence[Replay]:
        """Its own drills; for an act, those of the plain scenario that was drilled last."""
        fault, target, scenario, later = kind = kind_of_occasion(occasion)
        if scenario or kind in self.replays:
            return self.replays.get(kind, ())
        plain = (
            replays
            for other, replays in self.replays.items()
            if (fault, target, later) == (*other[:2], other[3])
            and not replays[-1].drill.occasion.followed
        )
        return max(plain, key=lambda replays: replays[-1].event, default=())

    # --- How much times vary on this site.

    def variation(self, occasion: Occasion) -> Variation:
        """Of acts that boot a node, or of all others: a few seconds of a guest or a service may
        double, while the many steps of a boot even out. Each is only the prior of the other."""
        return self._variations[occasion.fault in BOOTS_NODES]

    @cached_property
    def _variations(self) -> Mapping[bool, Variation]:
        series: dict[bool, list[list[Sample]]] = {True: [], False: []}
        for (fault, *_), replays in self.replays.items():
            series[fault in BOOTS_NODES] += [returns_of(replays, it) for it in replays[-1].back]
        priors = {it: pooled(series[not it], RETURNS, RELATED) for it in series}
        priors[True] = self._with_past_boots(priors[True])
        return {it: _variation(series[it], priors[it]) for it in series}

    def _with_past_boots(self, prior: Spread) -> Spread:
        """By when nodes answered: the end of a boot waits for units that nothing needs."""
        boots = [
            [Sample(seconds, event_of(it)) for it in past.ordinary if (seconds := answers_s(it))]
            for host, past in self.boots.items()
            if host in self.inventory.nodes
        ]
        related = pooled(boots, prior, RELATED)
        return related if related.variance <= prior.variance else pooled(boots, prior, MIXED)

    @cached_property
    def departure_spread(self) -> Spread:
        """Of the instants at which subjects go down in a shutdown."""
        series = (
            [it.gone[subject] for it in replays if subject in it.gone]
            for replays in self.replays.values()
            if replays[-1].scene.stops
            for subject in replays[-1].gone
        )
        return pooled(series, DEPARTURES)

    @cached_property
    def widening(self) -> Mapping[bool, float]:
        """The factor for widths after past misses, by whether drills of the same act were known."""
        excess = {True: 0.0, False: 0.0}
        most = FREE_MISSES + log(WIDEST) / WIDEN_BY
        for drill in self.drills:
            if drill.forecast is None:
                continue
            scored = score(drill.forecast, drill.measured)
            decided = scored.of(Outcome.WITHIN, Outcome.EARLY, Outcome.LATE)
            for repeated, before in excess.items():
                hits = [
                    it.outcome is Outcome.WITHIN
                    for it in decided
                    if (it.basis is Basis.DRILLS) is repeated
                ]
                if hits:
                    excess[repeated] = min(most, max(0, before + COVERAGE - sum(hits) / len(hits)))
        return {key: exp(WIDEN_BY * max(0.0, it - FREE_MISSES)) for key, it in excess.items()}

    # --- The own time of a part.

    @cached_property
    def _drilled(self) -> Mapping[str, Sequence[Replay]]:
        """The drills that tell of each part in general, the oldest first."""
        drilled: dict[str, list[Replay]] = {}
        every = (replay for replays in self.replays.values() for replay in replays)
        for replay in sorted(every, key=lambda it: it.event):
            occasion = replay.drill.occasion
            if occasion.fault in (*BOOTS_NODES, *BOOTS_A_GUEST) and not occasion.followed:
                for part in replay.own:
                    drilled.setdefault(part, []).append(replay)
        return drilled

    @cached_property
    def _drilled_spread(self) -> Spread:
        series = (
            [Sample(it.own[part].seconds, it.event) for it in replays if part in it.own]
            for replays in self.replays.values()
            for part in replays[-1].own
        )
        return pooled(series, OWN_TIMES)

    @cached_property
    def _logged_spread(self) -> Spread:
        return pooled((logged.samples for logged in self.logged.values()), OWN_TIMES)

    def estimates(self, scene: Scene) -> dict[str, Estimate]:
        """Of every part and shutdown of a scene."""
        same = frozenset(replay.event for replay in self.same_act(scene.occasion))
        wanted = Wanted(same, len(scene.nodes))
        estimates = {
            name: self._estimate(part, wanted, booting=part.host in scene.nodes)
            for name, part in scene.down.items()
        }
        for stop in scene.stops.values():
            measured = self._from_drills(stop, wanted) or self.from_journal(stop)
            estimates[stop] = measured or _usual("shutdown", "a typical shutdown time")
        return estimates

    def _estimate(self, part: Part, wanted: Wanted, *, booting: bool) -> Estimate:
        if part.kind is PartKind.START:
            return (self.from_journal(part.id) if booting else None) or AT_ONCE
        if part.kind is PartKind.BOOT:
            return self._from_drills(part.id, wanted) or self.from_journal(part.id) or UNMEASURED
        if part.id not in self.budgets:
            return AT_ONCE
        measured = self._measured(part, wanted, booting=booting)
        return measured or self._similar.get(self._likeness(part)) or self._assumed(part)

    def _measured(self, part: Part, wanted: Wanted, *, booting: bool) -> Estimate | None:
        depends = part.kind in (PartKind.GUEST, PartKind.MOUNT)
        drilled = self._from_drills(part.id, wanted, (part.host, booting) if depends else None)
        logged = None if drilled else self.from_journal(part.id)
        if logged is None:
            return drilled
        if part.kind is PartKind.NODE:
            gap = self.from_journal(GAP + part.id) or _usual("firmware", "a typical firmware time")
            return _one_after_the_other(logged, gap)
        if part.kind is PartKind.MOUNT and not booting:
            return None  # a client's boot says nothing of its server's
        return logged._replace(lag=LAG)

    def _from_drills(
        self, part: str, wanted: Wanted, way: tuple[str | None, bool] | None = None
    ) -> Estimate | None:
        """From the drills that are most like this one. ``way``: its node, and whether it boots."""

        def doubt(replay: Replay) -> float:
            if replay.event in wanted.same:
                return 0.0
            if way is not None and (way[0] in replay.scene.nodes) != way[1]:
                return OTHER_WAY
            return WAITED if part in replay.waited else OTHER_ACT

        doubts = [(doubt(replay), replay) for replay in self._drilled.get(part, ())]
        if not doubts:
            return None
        least = min(it for it, _ in doubts)
        replays = [replay for it, replay in doubts if it == least]
        held_up = least and any(part in it.held_up for it in replays)
        if held_up and part in self.logged:
            return None
        samples = [
            Sample(
                it.own[part].seconds, it.event, it.back[part].resolution_s if part in it.back else 0
            )
            for it in replays
        ]
        spread, widen = self._drilled_spread, self.widening[False]
        shift, then = 0.0, len(replays[-1].scene.nodes)
        if way and least == OTHER_WAY:
            shift = CROWD if way[1] else -CROWD
        elif then and wanted.nodes and then != wanted.nodes:
            shift = TOGETHER if wanted.nodes > then else -TOGETHER
        seconds = interval(level_of(samples, spread), spread, doubt=least, widen=widen, shift=shift)
        if held_up:
            seconds = between(0.0, seconds.likely_s, seconds.upper_s)
        lag_s = median(it.own[part].lag_s for it in replays)
        lag = Interval(lower_s=min(lag_s, 0), likely_s=lag_s, upper_s=lag_s + LAG.upper_s)
        source = "drills of other operations" if least else "drills of this operation"
        return Estimate(
            seconds, Basis.OTHER_DRILLS, (source,), lag if part in self.budgets else NOTHING
        )

    def from_journal(self, key: str) -> Estimate | None:
        """By a key of ``logged``."""
        logged = self.logged.get(key)
        if logged is None:
            return None
        spread, widen = self._logged_spread, self.widening[False]
        seconds = interval(level_of(logged.samples, spread), spread, doubt=JOURNAL, widen=widen)
        if len(logged.samples) == 1:
            seconds = between(seconds.likely_s / BUSY, seconds.likely_s, seconds.upper_s)
        if logged.rough:
            seconds = _loosely([seconds])
        basis = Basis.PRESENT_BOOT if logged.only_present else Basis.BOOTS
        return Estimate(seconds, basis, (str(logged),))

    def _likeness(self, part: Part) -> str:
        is_guest = part.kind is PartKind.GUEST
        return identity(self.inventory, part.label).tool.kind if is_guest else part.kind

    @cached_property
    def _similar(self) -> Mapping[str, Estimate]:
        """What guests, services and mounts take on this site. Nodes differ too much for that."""
        known: dict[str, list[Interval]] = {}
        for name in self.budgets:
            part = self.graph.by_id.get(name)
            if part is None or part.kind is PartKind.NODE:
                continue
            if estimate := self._measured(part, Wanted(), booting=True):
                known.setdefault(self._likeness(part), []).append(estimate.seconds)
        plural = {"qemu": "virtual machines", "lxc": "containers", "dns": "DNS servers"}
        plural |= {"dhcp": "DHCP servers"}
        return {
            kind: Estimate(
                _loosely(each), Basis.ESTIMATE, (f"other {plural.get(kind, f'{kind}s')}",), LAG
            )
            for kind, each in known.items()
        }

    def _assumed(self, part: Part) -> Estimate:
        """A guest without a login, whose node is known to start guests."""
        if part.kind is PartKind.GUEST and f"{PartKind.BOOT}/{part.host}" in self.logged:
            return _usual(self._likeness(part), "a typical guest boot time")._replace(lag=LAG)
        return UNMEASURED


def returns_of(replays: Sequence[Replay], subject: str) -> list[Sample]:
    """A subject's returns in drills of one kind, without the configured delays, which have no
    spread. The newest drill that has it decides whether they count from the revert."""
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


def _variation(series: Sequence[Sequence[Sample]], prior: Spread) -> Variation:
    spread, repeated = pooled(series, prior), [it for it in series if len(it) > 1]
    newest = max((it[-1].event for it in repeated), default=0)
    off = [level_of(it, spread).outlier for it in repeated if it[-1].event == newest]
    return Variation(spread, newest, median(off or [0.0]))


def worst(*bases: Basis) -> Basis:
    """The weakest of them."""
    return max(bases, key=_RANK.__getitem__)


_RANK = {basis: rank for rank, basis in enumerate(Basis)}


def _usual(what: str, source: str) -> Estimate:
    return Estimate(USUAL[what], Basis.ESTIMATE, (source,))


def _one_after_the_other(one: Estimate, other: Estimate) -> Estimate:
    first, second = one.seconds, other.seconds
    seconds = between(
        first.lower_s + second.lower_s,
        first.likely_s + second.likely_s,
        first.upper_s + second.upper_s,
    )
    return Estimate(seconds, worst(one.basis, other.basis), (*one.sources, *other.sources))


def _loosely(intervals: Sequence[Interval]) -> Interval:
    """For something that is only like what these are of."""
    return between(
        min(it.lower_s for it in intervals) / 3,
        median(it.likely_s for it in intervals),
        1.5 * max(it.upper_s for it in intervals) + 10,
    )
