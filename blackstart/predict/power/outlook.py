"""Calculate the outcome of a power failure for every possible outage length."""

import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cache, cached_property
from itertools import groupby, pairwise, product

from blackstart.model.outages.power_history import (
    LONGEST_WAIT_S,
    PowerEvent,
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.model.values.durations import format_duration_compact
from blackstart.predict.power.fixes import CAUSES, PowerFixFinder
from blackstart.predict.power.model import (
    FailingPowerSequence,
    FormattedSimulationInput,
    OutageLengthBound,
    OutageLengthRange,
    PowerSimulationReport,
    ShutdownRace,
    ShutdownTimeBudget,
)
from blackstart.predict.power.rules import PowerSimulationParameters, PowerSimulationResult, run
from blackstart.predict.power.simulate import USUAL_PHASE, agreed_state_changes, simulate_sequence
from blackstart.predict.power.topology import PowerSetup
from blackstart.predict.power.unknowns import (
    PowerSimulationInput,
    PowerVariantGenerator,
    UnknownInputsByMachine,
    find_unproven_machines,
    machines_with_other_outcome,
)

History = tuple[PowerEvent, ...]
_Sample = tuple[float, object, PowerSimulationResult]
FAIL = mains_failure_event()
NEAR_S = 0.02
"""The offset before and after an event at which the return of mains power is simulated."""
MOMENTS = 9
"""How many moments of a shutdown are tried for a return that a second failure follows."""


def calculate_outlook(setup: PowerSetup) -> PowerSimulationReport:
    """Calculate what a power failure would do to this site, consistently with ``simulate.py``."""
    if not setup.supplies:
        return PowerSimulationReport()
    site = _SimulationReportBuilder(setup)
    windows = tuple(site.outage_length_windows())
    histories = site.sequences_to_search(windows)
    return PowerSimulationReport(
        windows=windows,
        course=agreed_state_changes(site.possible, site.outages[0], site.outages[1:]),
        needs=tuple(site.battery_needs()),
        early_cuts=tuple(site.find_cuts_before_shutdown()),
        nas_first=tuple(site.find_nas_shutdown_races()),
        numbers=tuple(map(_format_input, site.possible.facts)),
        shortest=site.shortest_failing_sequence(histories),
        searched=len(histories),
    )


def _format_input(fact: PowerSimulationInput) -> FormattedSimulationInput:
    value = fact.value
    if isinstance(value, bool):
        value = "yes" if value else "no"
    elif fact.is_duration and not fact.problem:
        value = format_duration_compact(value)
    return FormattedSimulationInput(
        of=fact.of,
        what=fact.kind.what,
        value=value,
        source=fact.source,
        missing=fact.explain_why_unknown if fact.problem else "",
        field=fact.field,
        cause=fact.because.name if fact.because else "",
    )


def _outage_of_length(seconds: float) -> History:
    return FAIL, mains_return_event(after_s=min(seconds, LONGEST_WAIT_S))


def _window_midpoint(start_s: float, end_s: float | None) -> float:
    """Return a moment in the middle of a window, in whole seconds if the window is long enough."""
    middle = start_s + 60 if end_s is None else (start_s + end_s) / 2
    return float(round(middle)) if middle - start_s > 1 else middle


def _failure_causes(played: PowerSimulationResult, name: str) -> list[str]:
    return [it[name].cause if name in it else "" for it in (played.lost, played.hard_cut)]


def _event_times(played: PowerSimulationResult) -> list[float]:
    return sorted({0.0, *(round(at, 3) for at, _, _ in played.log if at < LONGEST_WAIT_S - 1)})


class _OutageThresholdFinder:
    """Finds the outage lengths at which the outcome of one power setup changes.

    The outcome can change in two ways. Mains power may return just before instead of just after
    some event of the outage; each such event is simulated from both sides. Or something that the
    return triggers may overtake an event; those points are found by bisection.
    """

    def __init__(
        self, plan: PowerSimulationParameters, outage: PowerSimulationResult, *, paths: bool
    ) -> None:
        self.plan, self.paths = plan, paths
        moments = _event_times(outage)
        left = self._simulate_return_at(NEAR_S)
        self.starts, self.runs = [0.0], [left[2]]
        for before, moment in pairwise(moments):
            if moment - before > 2 * NEAR_S:
                right = self._simulate_return_at(moment - NEAR_S)
                self._bisect_outcome_change(left, right)
                left = right
            right = self._simulate_return_at(moment + NEAR_S)
            if right[1] != left[1]:
                self.starts.append(moment)
                self.runs.append(right[2])
            left = right
        self._bisect_outcome_change(left, self._simulate_return_at(LONGEST_WAIT_S))

    def _simulate_return_at(self, at_s: float) -> _Sample:
        played = run(self.plan, _outage_of_length(at_s))
        ends = [
            frozenset((name, harm.cause) for name, harm in harms.items())
            for harms in (played.lost, played.hard_cut)
        ]
        paths = played.paths() if self.paths else {}
        own = tuple(paths.get(it) for it in self.plan.machines)
        return at_s, (*ends, own), played

    def _bisect_outcome_change(self, left: _Sample, right: _Sample) -> None:
        if left[1] == right[1]:
            return
        middle_s = (left[0] + right[0]) / 2
        if right[0] - left[0] < NEAR_S:
            self.starts.append(max(round(middle_s * 20) / 20, self.starts[-1]))
            self.runs.append(right[2])
        else:
            middle = self._simulate_return_at(middle_s)
            self._bisect_outcome_change(left, middle)
            self._bisect_outcome_change(middle, right)

    def run_at(self, seconds: float) -> PowerSimulationResult:
        return self.runs[bisect_right(self.starts, seconds) - 1]


class _SimulationReportBuilder:
    def __init__(self, setup: PowerSetup) -> None:
        self.possible = PowerVariantGenerator(setup)
        self.names = list(setup.machines)
        self.variants = self.possible.variants()
        self.plans = [self.possible.usual, *(it.plan for it in self.variants)]
        self._variants_to_try = list(self.variants)
        self.outages = [run(it, [FAIL]) for it in self.plans]

    # Windows

    def outage_length_windows(self) -> Iterator[OutageLengthRange]:
        paths = any(it.changes_durations for it in self.variants)
        by_paths = [paths, *(it.changes_durations for it in self.variants)]
        usual, *others = (
            _OutageThresholdFinder(plan, outage, paths=wanted)
            for plan, outage, wanted in zip(self.plans, self.outages, by_paths, strict=True)
        )
        parts = []
        for start_s in sorted({start for it in (usual, *others) for start in it.starts}):
            played = usual.run_at(start_s)
            runs = zip(self.variants, (it.run_at(start_s) for it in others), strict=True)
            doubts = find_unproven_machines(self.names, played, runs).by_machine
            ends = [None if it in doubts else _failure_causes(played, it) for it in self.names]
            parts.append((ends, start_s, doubts))
        merged = [list(group) for _, group in groupby(parts, key=lambda part: part[0])]
        edges = [self._boundary_with_margin(group[0][1]) for group in merged]
        for group, start, end in zip(merged, edges, [*edges[1:], None], strict=True):
            missing = UnknownInputsByMachine({})
            for _, _, doubts in group:
                for name, facts in doubts.items():
                    missing.by_machine.setdefault(name, {}).update(facts)
            yield self._build_window(
                start, end, usual.run_at(start.at_s), missing.missing_inputs_by_machine()
            )

    def _build_window(
        self,
        start: OutageLengthBound,
        end: OutageLengthBound | None,
        played: PowerSimulationResult,
        unproven: dict[str, str],
    ) -> OutageLengthRange:
        example = _outage_of_length(_window_midpoint(start.at_s, end.at_s if end else None))
        last_s = end.at_s - 2 * NEAR_S if end else LONGEST_WAIT_S
        rims = [
            _outage_of_length(start.at_s + 2 * NEAR_S),
            _outage_of_length(max(last_s, start.at_s)),
        ]
        remedies = PowerFixFinder(self.possible, [example, *rims], USUAL_PHASE)
        proven = [it for it in self.names if it not in unproven]
        extremes = [run(self.possible.usual, example, phase) for phase in (0.0, 1.0)]
        return OutageLengthRange(
            start=start,
            end=end,
            example=example,
            lost=remedies.causes_and_fixes(played.lost, proven, lost=True),
            hard_cut=remedies.causes_and_fixes(played.hard_cut, proven, lost=False),
            unproven=unproven,
            close_calls=tuple(
                name
                for name in sorted(proven)
                if len({(name in it.lost, name in it.hard_cut) for it in (played, *extremes)}) > 1
            ),
        )

    @cached_property
    def _polling_shifts(self) -> list[tuple[float, float]]:
        """Return the time of each event in an outage, and how far poll timing can shift it."""
        timed = []
        for phase in (USUAL_PHASE, 0.0, 1.0):
            seen: Counter[tuple[str, str]] = Counter()
            times = {}
            for at_s, who, state in run(self.possible.usual, [FAIL], phase).log:
                seen[who, state] += 1
                times[who, state, seen[who, state]] = at_s
            timed.append(times)
        return [
            (at_s, max(abs(it.get(key, at_s) - at_s) for it in timed))
            for key, at_s in timed[0].items()
        ]

    def _boundary_with_margin(self, at_s: float) -> OutageLengthBound:
        if not at_s:
            return OutageLengthBound(at_s=0.0)
        margins = [shift for moment, shift in self._polling_shifts if abs(moment - at_s) < NEAR_S]
        if not margins:  # a race between an event and the monitor noticing that mains power is back
            plan = self.possible.usual
            periods = (
                plan.supplies[it.monitor.supply].poll_s
                + max(it.monitor.poll_s, it.monitor.alert_poll_s)
                for it in plan.machines.values()
                if it.monitor
            )
            margins = [
                max(shift for _, shift in self._polling_shifts) + max(periods, default=0.0) / 2
            ]
        return OutageLengthBound(at_s=at_s, margin_s=math.ceil(max(margins) * 10 - 1e-6) / 10)

    # Shutdown times compared with the battery, the outlet cut and the NAS

    @cached_property
    def _uninterrupted_runs(self) -> list[tuple[PowerSimulationResult, PowerSimulationResult]]:
        """Simulate an outage for each variant of the setup, letting every shutdown finish.

        Each variant is run twice: with the latest and with the earliest polls of the UPS monitors.
        """
        return [
            (run(it, [FAIL], 1.0, patient=True), run(it, [FAIL], 0.0, patient=True))
            for it in self.plans
        ]

    @cached_property
    def _long_outage_remedies(self) -> list[tuple[PowerSimulationResult, PowerFixFinder]]:
        long = _outage_of_length(LONGEST_WAIT_S)
        return [
            (run(self.possible.usual, long, it), PowerFixFinder(self.possible, [long], it))
            for it in (1.0, 0.0)
        ]

    def _fix_for_hard_cut(self, name: str) -> str:
        for played, remedies in self._long_outage_remedies:
            if name in played.hard_cut:
                return remedies.cause_and_fix(name, played.hard_cut[name], lost=False).fix
        return ""

    def _inputs_that_matter(self, name: str, values: Sequence[object]) -> list[str]:
        """Describe the unknown inputs that affect a result for the machine ``name``.

        ``values`` has that result for the typical setup, followed by the result for each variant.
        """
        doubts = UnknownInputsByMachine({})
        for variant, value in zip(self.variants, values[1:], strict=True):
            if value != values[0]:
                doubts.record_differing_outcome(name, variant)
        return [it.explain_why_unknown for it in doubts.by_machine.get(name, ())]

    def battery_needs(self) -> Iterator[ShutdownTimeBudget]:
        for name, machine in self.possible.setup.machines.items():
            if machine.supply is None or not (machine.monitor or machine.unread):
                continue
            times = [
                _shutdown_and_battery_seconds(plan, slowest, name, machine.supply)
                for plan, (slowest, _) in zip(self.plans, self._uninterrupted_runs, strict=True)
            ]
            needs_s, gives_s = times[0]
            reasons = [
                self._inputs_that_matter(name, [it[place] for it in times]) for place in (0, 1)
            ]
            if needs_s is None and not reasons[0]:
                reasons[0] = [f"nothing shuts {name} down before the battery is empty"]
            need = ShutdownTimeBudget(
                machine=name,
                supply=machine.supply,
                needs_s=None if reasons[0] else needs_s,
                gives_s=None if reasons[1] else gives_s,
            )
            battery = {(f"ups/{machine.supply}", it) for it in ("runtime_s", "low_s")}
            wrong = [
                it.explain_why_unknown
                for it in self.possible.facts
                if it.problem and it[:2] in battery
            ]
            if wrong and not need.battery_runs_out:
                need = need.model_copy(update={"gives_s": None})
                reasons.append(wrong)
            parts = dict.fromkeys(it for reason in reasons for it in reason)
            fix = self._fix_for_hard_cut(name) if need.battery_runs_out else ""
            yield need.model_copy(update={"unproven": "; ".join(parts), "fix": fix})

    def _detect_race(
        self,
        name: str,
        other: str,
        why: str,
        gone: Callable[[PowerSimulationParameters, PowerSimulationResult], float | None],
    ) -> Iterator[ShutdownRace]:
        lates = []
        for plan, runs in zip(self.plans, self._uninterrupted_runs, strict=True):
            pairs = ((it.first(name, "off", "waiting"), gone(plan, it)) for it in runs)
            late = (down - at for down, at in pairs if down is not None and at is not None)
            lates.append(round(max([0.0, *late]), 3))
        if all(lates):
            late_s = lates[0] if len(set(lates)) == 1 else None
            yield ShutdownRace(
                machine=name, other=other, late_s=late_s, why=why, fix=self._fix_for_hard_cut(name)
            )
        elif any(lates):
            missing = "; ".join(self._inputs_that_matter(name, [bool(it) for it in lates]))
            yield ShutdownRace(machine=name, other=other, late_s=None, why=why, unproven=missing)

    def find_cuts_before_shutdown(self) -> Iterator[ShutdownRace]:
        for name, machine in self.possible.setup.machines.items():
            if (supply := machine.supply) is None:
                continue

            def outlets_off_time(
                plan: PowerSimulationParameters, played: PowerSimulationResult, supply: str = supply
            ) -> float | None:
                ordered = played.first(f"ups/{supply}", "ordered")
                return None if ordered is None else ordered + plan.supplies[supply].off_delay_s

            host = self.possible.setup.supplies[supply].host
            why = CAUSES["cut-before-down"].format(name=name, other=host)
            yield from self._detect_race(name, supply, why, outlets_off_time)

    def find_nas_shutdown_races(self) -> Iterator[ShutdownRace]:
        for name in self.names:
            for nas in self.possible.usual.machines[name].mounts_from:

                def nas_down_time(
                    _: PowerSimulationParameters, played: PowerSimulationResult, nas: str = nas
                ) -> float | None:
                    return played.first(nas, "stopping", "dark")

                why = CAUSES["nas-goes-first"].format(name=name, other=nas)
                yield from self._detect_race(name, nas, why, nas_down_time)

    # The shortest outage sequence that leaves a machine off

    def sequences_to_search(self, windows: Sequence[OutageLengthRange]) -> list[History]:
        """Return the outage sequences to search, shortest first.

        They have one or two failures, with a battery that either lasts or is low immediately.
        """
        low = battery_low_event()
        steps = cache(lambda make, seconds: make(after_s=seconds))
        plan = self.possible.usual
        hurried = _event_times(run(plan, [FAIL, low]))
        quick = [
            *(_window_midpoint(*it) for it in pairwise(hurried)),
            _window_midpoint(hurried[-1], None),
        ]
        slow = [it.example[-1].after_s for it in windows]
        histories: list[History] = [it.example for it in windows]
        histories += [(FAIL, low, steps(mains_return_event, it)) for it in quick]
        boots = sorted(it.boot_s for it in plan.machines.values())
        delay_s = max(it.on_delay_s for it in plan.supplies.values())
        pauses = {2.0, 10.0, delay_s + 5, boots[0] // 2, boots[0] + 10, boots[-1] + 10}
        pauses |= {boots[-1] + delay_s + 10, boots[-1] + delay_s + 120}
        firsts: list[History] = [
            (FAIL, low, steps(mains_return_event, it)) for it in _evenly_spaced(quick, MOMENTS)
        ]
        firsts += [
            (FAIL, steps(mains_return_event, it)) for it in _evenly_spaced(slow, MOMENTS // 2)
        ]
        lengths = _evenly_spaced(sorted({2.0, 10.0, 30.0, 60.0, *quick}), MOMENTS - 2)
        for first, pause_s, length_s in product(firsts, sorted(pauses), lengths):
            again, back = steps(mains_failure_event, pause_s), steps(mains_return_event, length_s)
            histories += [(*first, again, back), (*first, again, low, back)]
        return sorted(histories, key=lambda it: (len(it), sum(step.after_s for step in it)))

    def shortest_failing_sequence(
        self, histories: Sequence[History]
    ) -> FailingPowerSequence | None:
        """Return the shortest sequence that leaves a machine off, if any.

        Among equally short ones, prefer one whose outcome does not depend on polling times.
        """
        for _, equals in groupby(histories, key=len):
            chancy = None
            for history in equals:
                names = self._off_in_all_variants(history)
                extremes = (run(self.possible.usual, history, it).lost for it in (0.0, 1.0))
                if names and all(lost.keys() >= set(names) for lost in extremes):
                    return self._with_outcome(history)
                chancy = chancy or (history if names else None)
            if chancy:
                return self._with_outcome(chancy)
        return None

    def _with_outcome(self, history: History) -> FailingPowerSequence:
        ending = simulate_sequence(self.possible, self.variants, history, USUAL_PHASE)
        return FailingPowerSequence(history=history, outcome=ending)

    def _off_in_all_variants(self, history: History) -> list[str]:
        usual = run(self.possible.usual, history)
        names = [it for it in self.names if it in usual.lost]
        for variant in self._variants_to_try if names else ():
            unproven = machines_with_other_outcome(
                names, usual, variant, run(variant.plan, history)
            )
            if not (names := [it for it in names if it not in unproven]):
                # Try this variant first next time: it is likely to rule out that sequence too.
                self._variants_to_try.insert(
                    0, self._variants_to_try.pop(self._variants_to_try.index(variant))
                )
                break
        return names


def _evenly_spaced(values: Sequence[float], count: int) -> list[float]:
    """Return at most ``count`` evenly spaced values, including the first and the last."""
    places = {round(it * (len(values) - 1) / (count - 1)) for it in range(count)}
    return [values[it] for it in sorted(places)]


def _shutdown_and_battery_seconds(
    plan: PowerSimulationParameters, played: PowerSimulationResult, name: str, supply: str
) -> tuple[float | None, float]:
    """Return how many seconds a machine needs to shut down, and how many the battery lasts.

    Both count from the event that triggers the shutdown.
    """
    monitor = plan.machines[name].monitor
    watched = monitor.supply if monitor else supply
    starts = [plan.supplies[watched].runtime_s - plan.supplies[watched].low_s]
    for other, machine in plan.machines.items():
        it = machine.monitor
        if it and it.supply == watched and (other == name or it.primary):
            starts += [timer.after_s for timer in it.timers if timer.action != "nothing"]
    down_s = played.first(name, "off", "waiting")
    needs_s = None if down_s is None else round(down_s - min(starts), 3)
    return needs_s, round(max(plan.supplies[supply].runtime_s - min(starts), 0.0), 3)
