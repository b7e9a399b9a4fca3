"""Watches a power cut through switches: restores the power, and finds out which nodes lost it.

Neither an accepted command nor the state that a switch reports is a proof. The proof is a new boot
ID on each node that was to lose its power, and an unchanged one on every other node.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.boot_state import try_read_boot
from blackstart.drills.faults.outlets import MAINS_KINDS, PowerOutletState
from blackstart.drills.faults.reboot_watcher import RebootWatcher, read_boot_or_watch
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.pace import paced
lazy from blackstart.drills.faults.moved_nodes import describe_moved_nodes

POLL_S = 2.0
HOLD_UP_S = 3.0
"""Seconds for which a device may keep running on its capacitors."""
TIMER_GRACE_S = paced(15.0)
"""Seconds by which a switch's timer may be late before blackstart restores the power itself."""


@dataclass(frozen=True, slots=True)
class PowerCutConfirmation(FaultConfirmation):
    """The ``FaultConfirmation`` of a power cut that was made with power switches.

    ``off_s`` is the measured time without power, which does not count against recovery budgets.
    ``reason`` is the judgement to record if the cut did harm, or if a plug may stay off after a
    real outage; it is not set if the cut merely had no effect.
    """

    off_s: float
    reason: EngineVerdictReason | None = None


@dataclass
class OutletCutObserver:
    """Monitors a power cut through ``outlets``, until every node has booted again.

    - ``started_at``: when the injection began.
    - ``incomplete``: why some outlets were not cut, if any were not.
    - ``watcher``: the source of the target's boot ID, if it has no login.
    - ``boot_ids``: filled in with each node's boot ID after the cut.
    """

    site: SiteDrivers
    plan: FaultPlan
    outlets: Sequence[PowerOutletState]
    started_at: float
    incomplete: str = ""
    watcher: RebootWatcher | None = None
    boot_ids: dict[str, str] = field(default_factory=dict)
    _responded_while_off: dict[str, bool] = field(default_factory=dict)
    _back_too_early: set[str] = field(default_factory=set)

    def run(self) -> PowerCutConfirmation:
        """Restore the power when it is due, and wait for the nodes within their boot budgets."""
        budgets = self.plan.parameters["boot_budgets_s"].values()
        deadline = max(outlet.due_at for outlet in self.outlets) + max(budgets)
        wait_for(self.site.clock, self._poll, bound_s=deadline - self._now, poll_s=POLL_S)
        off_s = self._measure_off_s()
        for reason, problems in (
            (EngineVerdictReason.OUTSIDE_RADIUS, self._describe_harm_to_others()),
            (EngineVerdictReason.NOT_HEALED, self._describe_failed_returns()),
            (None, self._describe_missing_effects()),
        ):
            if detail := "; ".join(problems):
                return PowerCutConfirmation(False, detail, off_s, reason)
        success = list(self._describe_success())
        stay_off, may_stay_off = self._describe_plugs(False), self._describe_plugs(None)
        doubt = EngineVerdictReason.POWER_ON_UNKNOWN if may_stay_off else None
        detail = "; ".join([*stay_off, *may_stay_off, *success])
        return PowerCutConfirmation(
            True, detail, off_s, EngineVerdictReason.NOT_HEALED if stay_off else doubt
        )

    @property
    def _now(self) -> float:
        return self.site.clock.monotonic()

    @property
    def _other_nodes(self) -> list[str]:
        return [
            name for name in self.plan.state_before["boot_ids"] if name not in self.plan.nodes_down
        ]

    def _has_rebooted(self, node: str) -> bool:
        before = self.plan.state_before["boot_ids"][node]
        return bool(self.boot_ids.get(node, before) != before)

    def _poll(self) -> bool | None:
        # A node that is off takes a whole timeout to read, so the outlets are tended in between.
        for outlet in self.outlets:
            self._poll_and_restore_outlets()
            self._read_target(outlet)
        for node in self._other_nodes:
            self._poll_and_restore_outlets()
            self._read_other_node(node)
        expected = (*(outlet.node for outlet in self.outlets), *self._other_nodes)
        is_restored = all(outlet.restored_at is not None for outlet in self.outlets)
        return (is_restored and all(node in self.boot_ids for node in expected)) or None

    def _poll_and_restore_outlets(self) -> None:
        """Note which outlets report off, and restore the power of those whose time is over."""
        for outlet in self.outlets:
            if outlet.restored_at is not None:
                continue
            if self._now < outlet.due_at:
                if not (outlet.seen_off or outlet.is_manual):
                    outlet.seen_off = outlet.try_read_state() == "off"
            elif not outlet.has_timer:
                outlet.try_switch_on(self._now)
            elif self._has_rebooted(outlet.node) or (state := outlet.try_read_state()) == "on":
                outlet.restored_at = outlet.due_at
            elif state == "off" and self._now > outlet.due_at + TIMER_GRACE_S:
                outlet.timer_failed = True
                outlet.try_switch_on(self._now)

    def _read_target(self, outlet: PowerOutletState) -> None:
        is_early = self._now < outlet.due_at
        if outlet.node in self.boot_ids or (is_early and not outlet.is_manual):
            return
        if boot := read_boot_or_watch(self.site, outlet.node, self.watcher):
            self.boot_ids[outlet.node] = boot.boot_id
            if outlet.is_manual and outlet.restored_at is None:
                self._back_too_early.add(outlet.node)

    def _read_other_node(self, node: str) -> None:
        outlet = self.outlets[0]  # Other nodes exist only in the power cut of a single node.
        if node in self.boot_ids or self._now < outlet.due_at - outlet.off_s + HOLD_UP_S:
            return
        is_off = self._now < outlet.due_at
        boot = try_read_boot(self.site, node)
        if is_off:
            responded = self._responded_while_off.get(node, False) or boot is not None
            self._responded_while_off[node] = responded
        elif boot is not None:
            self.boot_ids[node] = boot.boot_id

    def _measure_off_s(self) -> float:
        """Return the seconds from the injection until the first outlet had power again.

        If a node was planned to stay off longer than the others, that extra time is subtracted.
        """
        return (
            min(
                (outlet.restored_at or outlet.due_at)
                - (outlet.off_s - self.plan.planned_downtime_s)
                for outlet in self.outlets
            )
            - self.started_at
        )

    def _describe_harm_to_others(self) -> Iterator[str]:
        outlet = self.outlets[0]
        remedy = f"correct the cabling or nodes.{outlet.node}.power_switch"
        relation = "as well as" if self._has_rebooted(outlet.node) else "instead of"
        for node in self._other_nodes:
            if self._has_rebooted(node):
                yield (
                    f"wrong plug: {outlet.label} cut the power of {node} {relation} {outlet.node}. "
                    f"{node} has started again; {remedy}"
                )
            elif node not in self.boot_ids:
                yield (
                    f"wrong plug: {node} stopped responding when {outlet.label} was switched off, "
                    f"and has not come back. If {node} is off, press its power button; {remedy}"
                )
            # A target without a login may be that switch or router itself.
            elif self.watcher is None and not self._responded_while_off.get(node, True):
                yield (
                    f"{node} was unreachable while {outlet.label} was off, but did not reboot. "
                    f"That outlet probably feeds a network switch or router too; {remedy}"
                )

    def _describe_failed_returns(self) -> Iterator[str]:
        are_all_back = all(outlet.node in self.boot_ids for outlet in self.outlets)
        moved = {} if are_all_back else describe_moved_nodes(self.site, self.plan)
        for outlet in self.outlets:
            node = outlet.node
            if outlet.restored_at is None:
                yield f"{outlet.label} may still be off; switch it on yourself ({outlet.error})"
            elif outlet.timer_failed:
                yield (
                    f"the timer of {outlet.label} did not restore the power after "
                    f"{outlet.off_s:.0f} s, so blackstart did; {node} would have stayed off"
                )
            elif node in moved:
                yield moved[node]
            elif node not in self.boot_ids:
                yield (
                    f"{node} has not come back {self._now - outlet.restored_at:.0f} s after its "
                    f"power returned. If {node} is off, press its power button now, and set its "
                    "firmware to start after a power loss. If it is on, look at its console"
                )

    def _describe_missing_effects(self) -> Iterator[str]:
        if self.incomplete:
            yield self.incomplete
            return
        for outlet in self.outlets:
            node = outlet.node
            if self._has_rebooted(node):
                if node in self._back_too_early:
                    yield f"{node} booted before blackstart asked you to plug it back in"
            elif outlet.is_manual:
                yield f"{node} stopped responding but did not reboot, so it never lost its power"
            elif outlet.seen_off:
                yield (
                    f"{outlet.label} was off, but {node} kept running. That outlet feeds something "
                    f"else, or {node} has a battery, a UPS or a second power supply. The outlet is "
                    "on again; check what is plugged into it"
                )
            elif outlet.error:
                yield f"{node} kept running, and its power switch did not respond: {outlet.error}"
            else:
                yield (
                    f"{outlet.label} accepted the command to switch off but stayed on, and {node} "
                    "kept running; check whether the power switch is locked"
                )

    def _describe_plugs(self, switches_on: bool | None) -> list[str]:
        """Describe the plugs whose power-on setting has this result."""
        return [
            f"{setting.describe(outlet.label)}; to switch it on after every outage: {setting.fix}"
            for outlet in self.outlets
            if (setting := outlet.power_on) and setting.switches_on is switches_on
        ]

    def _describe_success(self) -> Iterator[str]:
        for outlet in self.outlets:
            node, before = outlet.node, self.plan.state_before["boot_ids"][outlet.node]
            restorer = "you" if outlet.is_manual else "blackstart"
            restorer = f"the timer of {outlet.label}" if outlet.has_timer else restorer
            start = (
                "its firmware started it"
                if outlet.kind in MAINS_KINDS
                else "this tests the firmware only if the power switch cuts mains power"
            )
            if self.watcher is not None:
                yield self.watcher.describe_reboot()
                yield f"{restorer} restored the power, and {start}"
            else:
                yield (
                    f"{node}: boot ID {before} became {self.boot_ids[node]} after {restorer} "
                    f"restored the power, and {start}"
                )
            if outlet.power_on and outlet.power_on.switches_on:
                yield outlet.power_on.describe(outlet.label)
            elif not outlet.power_on and outlet.kind not in ("bmc", "by_hand"):
                yield f"not tested: whether {outlet.label} switches on after an outage"
        if self._other_nodes:
            yield f"kept running: {', '.join(self._other_nodes)}"
