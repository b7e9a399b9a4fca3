"""Split a past drill into the startup times of its parts, and replay it with today's settings."""

from collections.abc import Mapping
from statistics import median

from blackstart.model.hypervisors.guest_ids import hypervisor_of
from blackstart.model.outages.boot_graph import BootGraphPartKind
from blackstart.predict.forecast.intervals import DurationSample
from blackstart.predict.forecast.journal_times import LoggedDurations
from blackstart.predict.forecast.model import PastDrill
from blackstart.predict.forecast.timing import (
    STOP,
    AffectedComponents,
    BootGraphIndex,
    ComponentStartDuration,
    Settings,
    name_of,
    stop_timeout_s,
)

LAG_S = 1.0
"""The assumed time from a part's last secondary dependency until it responds, if never measured."""
KILLED_WITHIN_S = (-3.0, 20.0)
"""A guest that went off within this range around its shutdown timeout was killed."""


def reached_shutdown_timeout(took_s: float, settings: Mapping[str, str]) -> bool:
    """Return whether a Proxmox VE guest's shutdown lasted until its timeout."""
    return KILLED_WITHIN_S[0] <= took_s - stop_timeout_s(settings) <= KILLED_WITHIN_S[1]


class AdjustedDrillTimes:
    """A past drill's measurements, adjusted to today's start order and shutdown timeouts.

    - ``event``: the drill's position in the site's history.
    - ``gone``, ``back``: when each recovered subject went down and came back.
    - ``fixed_s``: the configured delays that are included in ``back``.
    - ``own``: how long each measured part took to start once its dependencies were ready.
    - ``waited``: parts whose ``own`` time is a guess, because they also waited for a dependency.
    - ``held_up``: parts that may have been waiting for a machine that was kept off.
    - ``killed``: guests that did not shut down in time.
    - ``changed``: subjects whose configuration has changed since the drill.
    """

    def __init__(
        self,
        layout: BootGraphIndex,
        logged: Mapping[str, LoggedDurations],
        drill: PastDrill,
        event: int,
    ) -> None:
        self.drill, self.event, self._layout, self._logged = drill, event, layout, logged
        self.scene = scene = AffectedComponents(layout, drill.occasion)
        self._seen = {
            name: seen
            for name, seen in drill.measured.seen.items()
            if seen.upper_s is not None and not self.guest_has_moved(name)
        }
        self._past_settings: Settings = {
            name: drill.settings.get(name, now)
            for name in (
                it.label for it in scene.down.values() if it.kind is BootGraphPartKind.START
            )
            if (now := layout.guest_boot_settings.get(name)) is not None
            and (name in drill.placed or not drill.placed)
            and not self.guest_has_moved(f"guest/{name}")
        }
        self.own: dict[str, ComponentStartDuration] = {}
        self.waited: set[str] = set()
        self.held_up: set[str] = set()
        self._hidden: dict[str, ComponentStartDuration] = {}
        self.killed = self._find_killed_guests()
        self._turns = scene.start_order_positions(self._past_settings)
        then = today = scene.compute_recovery_times(self._turns, self._measure_own_time)
        self._estimate_waiting_parts()
        for stop in self.own.keys() & scene.shutdown_step_ids.values():
            self.own[stop] = ComponentStartDuration(self._went_down_s(stop.removeprefix(STOP)))
        own, turns = (
            self._hidden | self.own,
            scene.start_order_positions(layout.guest_boot_settings),
        )
        if self.killed or turns != self._turns:
            today = scene.compute_recovery_times(turns, lambda part, *_: own[part])
        shift_s = {part: today[part].at_s - then[part].at_s for part in today}
        self.fixed_s = {part: reached.fixed_s for part, reached in today.items()}
        self.back: dict[str, DurationSample] = {}
        self.gone: dict[str, DurationSample] = {}
        self.changed: set[str] = set()
        for name, seen in self._seen.items():
            period_s = 2 * (seen.recovery_midpoint_s - seen.lower_s)
            self.back[name] = DurationSample(
                self._recovery_s(name) + shift_s.get(name, 0.0), event, period_s
            )
            self.gone[name] = DurationSample(self._went_down_s(name), event, period_s)
            guest = scene.down[name].guest or "" if name in scene.down else ""
            if abs(shift_s.get(name, 0.0)) > 1 or self._past_settings.get(
                guest
            ) != layout.guest_boot_settings.get(guest):
                self.changed.add(name)

    def guest_has_moved(self, subject: str) -> bool:
        """Return whether the subject's guest was on another node during the drill."""
        part = self._layout.graph.by_id.get(subject)
        return part is not None and self.drill.placed.get(part.guest or "", part.host) != part.host

    def came_back_by_itself(self, subject: str) -> bool:
        """Return whether the subject recovered while the fault was still active."""
        return (
            self.drill.occasion.held
            and self._seen[subject].recovery_midpoint_s < self.drill.measured.held_s
        )

    def _recovery_s(self, subject: str) -> float:
        held_s = 0.0 if self.came_back_by_itself(subject) else self.drill.measured.held_s
        return self._seen[subject].recovery_midpoint_s - held_s

    def _went_down_s(self, subject: str) -> float:
        """Return when the subject would have gone down with today's shutdown timeouts.

        Only the timeouts of guests that had to be killed in the drill make a difference.
        """
        gone_s = self._seen[subject].gone_s
        by_place: dict[int | str, list[str]] = {}
        for guest, place in self.killed.items():
            if self._seen[f"guest/{guest}"].gone_s <= gone_s + 1:
                by_place.setdefault(place, []).append(guest)
        return gone_s + sum(
            max(stop_timeout_s(self._layout.guest_boot_settings[it]) for it in together)
            - max(stop_timeout_s(self._past_settings[it]) for it in together)
            for together in by_place.values()
        )

    def _find_killed_guests(self) -> dict[str, int | str]:
        """Return the guests that were killed at their timeout, each with its start order.

        Proxmox VE stops guests in reverse order, and those with the same order together.
        """
        killed = {}
        for node in self.scene.nodes if self.scene.shutdown_step_ids else ():
            if hypervisor_of(self._layout.inventory, node).api != "proxmox":
                continue
            begun_s, ended_s, place = 0.0, 0.0, None
            for guest, turn in reversed(
                self._layout.start_order(node, self._past_settings).items()
            ):
                if turn.place[0] != place:
                    begun_s, place = ended_s, turn.place[0]
                if seen := self._seen.get(f"guest/{guest}"):
                    ended_s = max(ended_s, seen.gone_s)
                    if reached_shutdown_timeout(seen.gone_s - begun_s, self._past_settings[guest]):
                        killed[guest] = turn.place[0]
        return killed

    def _measure_own_time(
        self, part: str, since_s: float, other_s: float | None
    ) -> ComponentStartDuration:
        if part.startswith(STOP) and (seen := self._seen.get(part.removeprefix(STOP))):
            self.own[part] = ComponentStartDuration(seen.gone_s)
        elif part in self._seen:
            back_s = self._recovery_s(part)
            lag_s = LAG_S if other_s is None else back_s - other_s
            if other_s is not None and 0 <= lag_s < other_s - since_s:
                self.waited.add(part)
            kept_off = (it for it, by_s in self.drill.occasion.later_s.items() if by_s)
            if any(since_s < self._recovery_s(it) < back_s for it in kept_off if it in self._seen):
                self.held_up.add(part)
            self.own[part] = ComponentStartDuration(
                back_s - since_s, lag_s if part in self.waited else min(lag_s, LAG_S)
            )
        elif part.startswith(f"{BootGraphPartKind.BOOT}/") and (
            first_s := self._earliest_guest_recovery_s(name_of(part))
        ):
            # No probe shows when a node begins to start guests: use its journal, or else half.
            most_s = max(0.0, first_s - since_s)
            logged = self._logged.get(part)
            self.own[part] = ComponentStartDuration(
                min(logged.recent_median_s, 0.9 * most_s) if logged else most_s / 2
            )
        else:
            logged = self._logged.get(part) if self.scene.nodes else None
            return self._hidden.setdefault(
                part, ComponentStartDuration(logged.recent_median_s if logged else 0.0)
            )
        return self.own[part]

    def _earliest_guest_recovery_s(self, node: str) -> float | None:
        """Return the earliest recovery time among a node's guests, minus start order delays."""
        waited_s: dict[str, float] = {}
        for guest in self._layout.start_order(node, self._past_settings):
            if turn := self._turns.get(f"start/{guest}"):
                waited_s[guest] = waited_s.get(turn.after, 0.0) + turn.delay_s + turn.pause_s
        guests = (it for it in self._layout.on_host[node] if it.kind is BootGraphPartKind.GUEST)
        seen = (it for it in guests if it.id in self._seen)
        return min(
            (self._recovery_s(it.id) - waited_s.get(it.label, 0.0) for it in seen), default=None
        )

    def _estimate_waiting_parts(self) -> None:
        """Estimate the startup time of parts whose measurement includes a wait for a dependency.

        The estimate is the median of the parts of the same kind that did not have to wait.
        """
        unhindered: dict[str, list[float]] = {}
        for part in self.own.keys() - self.waited:
            unhindered.setdefault(part.partition("/")[0], []).append(self.own[part].seconds)
        usual_s = {kind: median(seconds) for kind, seconds in unhindered.items()}
        for part in self.waited:
            most_s, lag_s = self.own[part]
            guess_s = max(lag_s, usual_s.get(part.partition("/")[0], 0.0))
            self.own[part] = ComponentStartDuration(min(most_s, guess_s), lag_s)
