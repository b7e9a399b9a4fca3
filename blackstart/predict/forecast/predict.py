"""Forecast when each subject goes down and recovers, as 90% prediction intervals.

A subject that was measured in drills of the same operation is forecast from its total recovery
times in those. For any other, the own times of its parts are summed along the boot graph,
separately for the lower, likely and upper values: a boot that is slow in one step is usually slow
in all.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Literal

from blackstart.model.outages.boot_graph import BootGraphPartKind
from blackstart.model.outages.operation import COLD_START, REBOOT, UPGRADE
from blackstart.model.outages.service_outages import SERVICES
from blackstart.model.values.durations import format_duration
from blackstart.model.values.text import count
from blackstart.predict.forecast.estimates import (
    NOTHING,
    ForecastInputs,
    StartTimeEstimate,
    recovery_samples,
    weakest_basis,
)
from blackstart.predict.forecast.intervals import (
    ordered_interval,
    prediction_interval,
    running_mean,
)
from blackstart.predict.forecast.journal_times import GONE, seconds_until_reachable
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastOperation,
    Origin,
    PredictionInterval,
    RecoveryForecast,
)
from blackstart.predict.forecast.timing import (
    AffectedComponents,
    ComponentStartDuration,
    Settings,
    Walk,
)
lazy from blackstart.predict.forecast.drill_times import AdjustedDrillTimes
lazy from blackstart.predict.upgrades.order import upgrade_order

__all__ = ["ForecastCalculation", "ForecastInputs", "calculations", "forecast"]  # noqa: F822 - see renamed.txt

CHANGED = 0.1
"""An extra standard deviation for a recovery time that was adjusted to a changed configuration."""
RECENT = 3
"""How many of an operation's newest drills determine what it takes down."""
SOURCES_NAMED = 4
ABRUPT = ("power-cut", "hard-reset", COLD_START)
SERVED = (BootGraphPartKind.DNS, BootGraphPartKind.DHCP, BootGraphPartKind.SERVICE)
RESTARTED_ELSEWHERE = "HA restarts it on another node, so it does not wait for the reboot"
BLUR_S = {BootGraphPartKind.MOUNT: 5.0}
"""Half the interval of a slow probe; an unmeasured time is not known more precisely than that."""

End = Literal["lower_s", "likely_s", "upper_s"]


def forecast(sources: ForecastInputs, occasion: ForecastOperation) -> Forecast:
    """Forecast the downtime of a planned operation, a drill or a rehearsal.

    An upgrade is a reboot of each node; a subject that several reboots affect gets the longest
    time.
    """
    returns: dict[str, RecoveryForecast] = {}
    for calculation in calculations_per_reboot(sources, occasion):
        during = calculation.occasion.target if occasion.fault == UPGRADE else None
        for item in calculation.subject_forecasts:
            other = returns.get(item.subject)
            if other is None or _recovery_sort_key(item) > _recovery_sort_key(other):
                returns[item.subject] = (
                    item.model_copy(update={"during": during}) if during else item
                )
    return Forecast(
        occasion=occasion, counted_from=_time_origin(occasion), returns=(*returns.values(),)
    )


def calculations_per_reboot(
    sources: ForecastInputs, occasion: ForecastOperation
) -> Iterator[ForecastCalculation]:
    """Yield one calculation for each reboot of an upgrade, in order, or one for anything else."""
    if occasion.fault != UPGRADE:
        yield ForecastCalculation(sources, occasion)
        return
    for turn in upgrade_order(sources.inventory):
        yield ForecastCalculation(sources, ForecastOperation(fault=REBOOT, target=turn.node))


def _time_origin(occasion: ForecastOperation) -> Origin:
    if occasion.held:
        return "revert"
    return "power" if occasion.off_s or occasion.fault == COLD_START else "start"


def _recovery_sort_key(item: RecoveryForecast) -> tuple[bool, bool, float]:
    return (
        item.basis is ForecastBasis.NEVER,
        item.back is None,
        item.back.likely_s if item.back else 0.0,
    )


class ForecastCalculation:
    """The forecast of one operation, with its intermediate results."""

    def __init__(self, sources: ForecastInputs, occasion: ForecastOperation) -> None:
        self.sources, self.occasion = sources, occasion
        self.scene = AffectedComponents(sources.layout, occasion)
        self.replays: Sequence[AdjustedDrillTimes] = sources.drills_of_operation(occasion)
        self.estimates = sources.estimate_durations(self.scene)
        self._turns = self.scene.start_order_positions(sources.layout.guest_boot_settings)

    def compute_recovery_times(
        self,
        end: End,
        settings: Settings | None = None,
        saved_s: Mapping[str, float] | None = None,
    ) -> Walk:
        """Calculate when each part of the boot graph is back.

        ``end`` selects the lower, likely or upper estimate of every startup time. To try out a
        change, pass other guest ``settings``, or ``saved_s``, the seconds saved by part.
        """

        def own_duration_of(part: str, *_: float | None) -> ComponentStartDuration:
            estimate = self.estimates[part]
            seconds = getattr(estimate.seconds, end) - (saved_s or {}).get(part, 0.0)
            return ComponentStartDuration(max(0.0, seconds), getattr(estimate.lag, end))

        return self.scene.compute_recovery_times(
            self._turns if settings is None else self.scene.start_order_positions(settings),
            own_duration_of,
        )

    @cached_property
    def likely_times(self) -> Walk:
        """Return when each part is likely to be back."""
        return self.compute_recovery_times("likely_s")

    @cached_property
    def slow_boot_times(self) -> Walk:
        """Return when each part is back in a slow boot."""
        return self.compute_recovery_times("upper_s")

    @cached_property
    def _fast_boot_times(self) -> Walk:
        return self.compute_recovery_times("lower_s")

    @cached_property
    def reliability_by_part(self) -> Mapping[str, StartTimeEstimate]:
        """Return how reliable each part's forecast is, taking its dependencies into account.

        Each result has the least reliable basis among the part and all that it waits for, and the
        names of the data sources.
        """
        summed: dict[str, StartTimeEstimate] = {}
        for part, reached in self.likely_times.items():
            own = self.estimates[part]
            weakest = weakest_basis(own.basis, *(summed[it].basis for it in reached.waited))
            behind = [
                it for it in reached.waited if it == reached.by or summed[it].basis is weakest
            ]
            named = (*(name for it in behind[:2] for name in summed[it].sources), *own.sources)
            summed[part] = StartTimeEstimate(
                NOTHING, weakest, (*dict.fromkeys(named),)[-SOURCES_NAMED:]
            )
        return summed

    @cached_property
    def subject_forecasts(self) -> tuple[RecoveryForecast, ...]:
        """Return the forecast of each subject, earliest first and unknown ones last."""
        returns = (
            self._drop_too_wide_interval(self._forecast_subject(it))
            for it in self._affected_subjects()
        )
        return tuple(sorted(returns, key=_recovery_sort_key))

    def _drop_too_wide_interval(self, item: RecoveryForecast) -> RecoveryForecast:
        """Replace an interval that is too wide with "not known" and the last measured time."""
        if item.back is None or not item.back.is_too_wide:
            useless = item.gone is not None and item.gone.is_too_wide
            return item.model_copy(update={"gone": None}) if useless else item
        return RecoveryForecast(
            subject=item.subject,
            basis=ForecastBasis.UNKNOWN,
            source=self._describe_last_measurement(item) or f"based on {item.source}",
            counted_from=item.counted_from,
            too_wide=True,
        )

    def _describe_last_measurement(self, item: RecoveryForecast) -> str | None:
        """Describe the subject's last return in a drill, or else the last boot of its host."""
        for replay in reversed(self.replays):
            if sample := replay.back.get(item.subject):
                return f"recovery took {format_duration(sample.seconds)} in the last drill"
        part = self.scene.down.get(item.subject)
        for host in (part.guest, part.host) if part is not None else ():
            past = self.sources.boots.get(host or "")
            for boot in reversed(past.boots if past is not None else ()):
                if (seconds := boot.finished_s or seconds_until_reachable(boot)) is not None:
                    return f"the last boot of {host} took {format_duration(seconds)}"
        return None

    def _affected_subjects(self) -> list[str]:
        """Return the subjects that the operation is expected to take down.

        They come from the boot graph, the fault's plan, and what went down in recent drills. A
        subject that stayed up in all of those drills is left out.
        """
        budgets, recent = self.sources.recovery_budgets, self.replays[-RECENT:]
        copies = [f"copy/{guest}" for guest in self.occasion.copies]
        falls: dict[str, int] = {}
        for replay in recent:
            for name in replay.drill.measured.seen:
                falls[name] = falls.get(name, 0) + (not replay.guest_has_moved(name))
        stayed = [{*it.drill.measured.stayed_up} for it in recent]
        expected = (
            name
            for name in (
                *self.scene.down,
                *self._restarted_elsewhere,
                *self._subjects_from_fault_plan(),
            )
            if not stayed
            or any(
                name not in up or it.guest_has_moved(name)
                for it, up in zip(recent, stayed, strict=True)
            )
        )
        fallen = (name for name, count in falls.items() if 2 * count >= len(recent))
        probed = [it for it in dict.fromkeys((*expected, *fallen)) if it in budgets]
        # Drills of earlier versions timed no services, so only the newest drill decides.
        services = [
            name
            for replay in recent[-1:]
            for name in replay.drill.measured.seen
            if name.startswith(SERVICES)
            if any(name.replace(SERVICES, kind, 1) in budgets for kind in ("node/", "guest/"))
            if not replay.guest_has_moved(name.replace(SERVICES, "guest/", 1))
        ]
        return [*copies, *probed, *services]

    @cached_property
    def _restarted_elsewhere(self) -> tuple[str, ...]:
        """Return the parts in migrating containers. Only a virtual machine can migrate live."""
        guests = self.sources.inventory.guests
        return tuple(
            name
            for name, part in self.scene.migrating.items()
            if part.guest and guests[part.guest].kind == "lxc"
        )

    def _subjects_from_fault_plan(self) -> Iterator[str]:
        """Yield the subjects that a fault may take down, if the boot graph cannot model it."""
        occasion, layout = self.occasion, self.sources.layout
        if self.scene.down or occasion.copies:
            return
        yield from occasion.blast_radius
        for node in occasion.nodes_down:
            yield from (part.id for part in layout.on_host.get(node, ()))
        if occasion.fault == "containers-lost":
            yield from (part.id for part in layout.in_guest.get(occasion.target, ()))
        elif occasion.fault.startswith("service-") and not self.replays:
            kind = "node" if occasion.target in self.sources.inventory.nodes else "guest"
            served = layout.needed_by.get(f"{kind}/{occasion.target}", ())
            yield from (part.id for part in served if part.kind in SERVED)

    def _forecast_subject(self, subject: str) -> RecoveryForecast:
        having = [it for it in self.replays if subject in it.drill.measured.seen]
        last = next((it for it in reversed(having) if not it.guest_has_moved(subject)), None)
        is_back = last is not None and subject in last.back
        # A graph built from few facts misses high availability, but a drill has seen it work.
        proven = last is not None and is_back and subject not in last.changed
        proven = proven and subject not in self._blocked_parts
        if subject in self.scene.down and subject not in self.scene.returning and not proven:
            return self._forecast_without_interval(
                subject, ForecastBasis.NEVER, self._reasons_for_staying_down[subject]
            )
        if last is not None and not is_back:
            why = f"it did not recover in drill {last.drill.id}"
            return self._forecast_without_interval(subject, ForecastBasis.UNKNOWN, why)
        if last is not None:
            return self._forecast_from_drills(subject, last)
        is_moved = subject in self._restarted_elsewhere and subject not in self.scene.down
        if reason := RESTARTED_ELSEWHERE if is_moved else self._autostart_error(subject):
            return self._forecast_without_interval(subject, ForecastBasis.UNKNOWN, reason)
        summed = self.reliability_by_part.get(subject)
        if summed is None or summed.basis is ForecastBasis.BUDGET or self.occasion.followed:
            return self._forecast_from_budget(subject)
        blur_s = BLUR_S.get(self.scene.down[subject].kind, 0.5)
        return RecoveryForecast(
            subject=subject,
            basis=summed.basis,
            source=", ".join(summed.sources),
            counted_from=_time_origin(self.occasion),
            gone=self._estimate_time_down(subject),
            back=ordered_interval(
                self._fast_boot_times[subject].at_s - blur_s,
                self.likely_times[subject].at_s,
                self.slow_boot_times[subject].at_s + blur_s,
            ),
        )

    def _forecast_from_drills(self, subject: str, last: AdjustedDrillTimes) -> RecoveryForecast:
        sources, samples = self.sources, recovery_samples(self.replays, subject)
        usual, surprising, shift = sources.recovery_time_variation(self.occasion)
        changed = subject in last.changed
        varying = prediction_interval(
            running_mean(samples, usual),
            usual,
            doubt=CHANGED if changed else 0.0,
            widen=sources.interval_widening_factors[True],
            shift=shift if last.event < surprising else 0.0,
        )
        fixed_s = last.fixed_s.get(subject, 0.0)
        departures = [it.gone[subject] for it in self.replays if subject in it.gone]
        spread = sources.shutdown_time_spread
        abrupt = self.occasion.fault in ABRUPT
        corrected = ", adjusted for the current configuration" if changed else ""
        return RecoveryForecast(
            subject=subject,
            basis=ForecastBasis.DRILLS,
            source=count(len(samples), "drill") + corrected,
            counted_from="start"
            if last.came_back_by_itself(subject)
            else _time_origin(self.occasion),
            gone=NOTHING
            if abrupt
            else prediction_interval(running_mean(departures, spread), spread),
            back=ordered_interval(
                varying.lower_s + fixed_s, varying.likely_s + fixed_s, varying.upper_s + fixed_s
            ),
        )

    def _forecast_from_budget(self, subject: str) -> RecoveryForecast:
        kind, _, name = subject.partition("/")
        is_copy, sources = kind == "copy", self.sources
        budget_s = (
            sources.inventory.restore_budget_of(name)
            if is_copy
            else sources.recovery_budgets[subject]
        )
        if budget_s is None:
            return self._forecast_without_interval(
                subject,
                ForecastBasis.UNKNOWN,
                "never measured, and no budget set for its recovery time",
            )
        earliest = None if self.occasion.followed else self._fast_boot_times.get(subject)
        return RecoveryForecast(
            subject=subject,
            basis=ForecastBasis.BUDGET,
            source=(
                "never measured; the upper limit is its budget, not a forecast (the budget "
                "is the time allowed for recovery)"
            ),
            counted_from=_time_origin(self.occasion),
            gone=self._estimate_time_down(subject),
            budget_s=budget_s + self.occasion.later_s.get(subject, 0.0),
            not_before_s=round(earliest.at_s, 1) or None if earliest else None,
        )

    def _forecast_without_interval(
        self, subject: str, basis: ForecastBasis, why: str
    ) -> RecoveryForecast:
        origin, gone = _time_origin(self.occasion), self._estimate_time_down(subject)
        return RecoveryForecast(
            subject=subject, basis=basis, source=why, counted_from=origin, gone=gone
        )

    def _estimate_time_down(self, subject: str) -> PredictionInterval | None:
        """Estimate when a subject goes down, for an operation that was never drilled.

        That is at once for an abrupt fault, and otherwise at some point during the shutdown.
        """
        if self.occasion.fault in ABRUPT:
            return NOTHING
        part, stops = self.scene.down.get(subject), [*self.scene.shutdown_step_ids.values()]
        if part is None or not stops or self.estimates[stops[0]].basis is ForecastBasis.ESTIMATE:
            return None
        logged = (
            self.sources.estimate_from_journal(f"{GONE}guest/{part.guest}")
            if self.scene.nodes
            else None
        )
        off = (logged or self.estimates[stops[0]]).seconds
        if stops[0].endswith(f"/{subject}") or (logged and part.kind is BootGraphPartKind.GUEST):
            return off
        return ordered_interval(0.0, off.likely_s * (0.8 if logged else 0.5), off.upper_s)

    def _autostart_error(self, subject: str) -> str | None:
        part = self.scene.down.get(subject)
        if part is None or part.guest is None or part.host not in self.scene.nodes:
            return None
        facts = self.sources.facts.guests.get(part.guest)
        if facts is not None and facts.onboot.value is not None:
            return None
        return f"could not read whether {part.host} starts {part.guest} at boot"

    @cached_property
    def _blocked_parts(self) -> set[str]:
        """Return the parts that stay down because a check found a guest unable to start."""
        queue = [f"start/{guest}" for guest in self.sources.blocked]
        blocked: set[str] = set()
        while queue:
            part = queue.pop()
            if part in self.scene.down and part not in self.scene.returning and part not in blocked:
                blocked.add(part)
                queue += (later.id for later in self.sources.layout.needed_by.get(part, ()))
        return blocked

    @cached_property
    def _reasons_for_staying_down(self) -> Mapping[str, str]:
        """Return the root cause for each part that would not come back."""
        scene = self.scene
        stuck = {name: part for name, part in scene.down.items() if name not in scene.returning}
        why = {
            name: reason for name, part in stuck.items() if (reason := scene.why_not_started(part))
        }
        queue = [*why]
        for cause in queue:  # the loop appends to the queue
            for part in self.sources.layout.needed_by.get(cause, ()):
                if part.id in stuck and part.id not in why:
                    why[part.id] = why[cause]
                    queue.append(part.id)
        default = "it is in a dependency cycle, or depends on something that is off"
        return dict.fromkeys(stuck, default) | why
