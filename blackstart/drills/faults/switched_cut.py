"""Cuts and restores the power through power switches, for ``power-cut`` and ``cold-start``.

A switch may feed the wrong machine, ignore a command or lose its response. So every request to
switch off is followed by one to switch on or by the switch's timer, and the fault stays open until
every node that ran before the cut, not only the target, is running again.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.boot_state import BITE_WINDOW_S, try_read_boot
from blackstart.drills.faults.outlets import PowerOutletState, outlets_of
from blackstart.drills.faults.power_loss import POLL_S, TIMER_GRACE_S, OutletCutObserver
from blackstart.drills.faults.reboot_watcher import RebootWatcher, read_boot_or_watch
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError, Rejected, TimedOut, Unreachable
lazy from blackstart.drills.faults.moved_nodes import describe_moved_nodes

PULL_TIMEOUT_S = 300.0
"""Seconds that a person has to pull the plugs."""
SILENT_READS = 2
"""The number of failed logins in a row after which a node counts as unplugged."""


@dataclass
class OutletPowerCutter:
    """One cut through power switches. A new instance can revert the cut of a dead process."""

    watcher: RebootWatcher | None = None
    """The source of the target's boot ID, if it has no login."""
    _outlets: list[PowerOutletState] | None = None
    """The outlets, if this process began the injection."""
    _watch: OutletCutObserver | None = None
    _notes: set[str] = field(default_factory=set)
    _timers_end_at: dict[str, float] = field(default_factory=dict)
    """For each outlet that was switched on early, the time by which its timer has expired.

    Shelly's timer flips the output, and its documentation does not promise that "on" cancels it.
    """

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Switch the outlets off: manual plugs first, and outlets with a power-on timer last.

        Raises ``DriverError`` if a switch is unusable or refuses. The switches are checked first,
        so that a problem known in advance leaves every outlet on.
        """
        started_at = site.clock.monotonic()
        self._watch, self._outlets, self._notes = None, [], set()
        self._timers_end_at = {}
        outlets = self._outlets = list(outlets_of(site, plan))
        for outlet in outlets:
            _require_same_device(outlet, plan)
        manual = [outlet for outlet in outlets if outlet.is_manual]
        incomplete = _have_plugs_pulled(site, plan, manual, self.watcher)
        if not incomplete:
            for outlet in sorted(outlets, key=lambda it: it.has_timer):
                if not outlet.is_manual:
                    _switch_off(site, outlet)
        cut = [it for it in outlets if it.cut_at is not None]
        last_cut_at = max(it.cut_at or 0.0 for it in cut)
        for outlet in cut:
            if not outlet.has_timer:
                outlet.due_at = site.clock.monotonic() if incomplete else last_cut_at + outlet.off_s
            elif outlet.due_at <= last_cut_at:
                raise Rejected(
                    f"the power of {outlet.node} returned before the last machine was switched "
                    "off, which is not a cold start; raise `off_s` in the scenario"
                )
        self._watch = OutletCutObserver(site, plan, cut, started_at, incomplete, self.watcher)

    def prove_active(self) -> FaultConfirmation:
        """Restore the power when it is due, and return which nodes lost it and came back."""
        assert self._watch is not None
        return self._watch.run()

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Switch on every outlet that may be off, storage first.

        A failure does not stop the next outlet. Raises ``Rejected`` with all failures.
        """
        errors = []
        for outlet in reversed(self._outlets_at_risk(site, plan)):
            if outlet.restored_at is not None:
                continue
            # After our own "off", a state of "on" may only be out of date.
            is_surely_on = self._outlets is None and not outlet.is_manual
            if is_surely_on and outlet.try_read_state() == "on":
                continue
            now = site.clock.monotonic()
            if outlet.has_timer:
                due_at = outlet.due_at or now + outlet.off_s
                self._timers_end_at.setdefault(outlet.node, due_at + TIMER_GRACE_S)
            if not outlet.try_switch_on(now):
                errors.append(outlet.error)
        if errors:
            raise Rejected("; ".join(errors))

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until every outlet is on and every node is running, within the longest boot budget.

        An outlet that reports off meanwhile is switched on again.
        """
        outlets = {it.node: it for it in self._outlets_at_risk(site, plan)}
        if self._outlets is not None and not outlets:
            return FaultConfirmation(True, "no outlet was switched off")
        began = site.clock.monotonic()
        waiting = {
            name: "" for name in plan.state_before["boot_ids"] if name in site.inventory.nodes
        }

        def poll() -> bool | None:
            for node in list(waiting):
                has_live_timer = site.clock.monotonic() < self._timers_end_at.get(node, began)
                obstacle = self._find_obstacle(site, plan, node, outlets.get(node), began)
                waiting[node] = (
                    obstacle or has_live_timer * f"the power switch timer for {node} may still fire"
                )
                if not waiting[node]:
                    del waiting[node]
            return not waiting or None

        timers_s = max([began, *self._timers_end_at.values()]) - began
        timeout_s = timers_s + max(plan.parameters["boot_budgets_s"].values())
        if wait_for(site.clock, poll, bound_s=timeout_s, poll_s=POLL_S) is None:
            waiting |= describe_moved_nodes(site, plan)
            return FaultConfirmation(
                False, f"after {timeout_s:.0f} s: {'; '.join(waiting.values())}"
            )
        notes = sorted(self._notes)
        notes += _describe_replaced_switches(plan, outlets) if self._outlets is None else ()
        return FaultConfirmation(
            True, "; ".join(["the power is on and every node is running", *notes])
        )

    def _outlets_at_risk(self, site: SiteDrivers, plan: FaultPlan) -> list[PowerOutletState]:
        """Return the outlets that this process tried to cut, or all of them after a crash."""
        if self._outlets is None:
            return list(outlets_of(site, plan))
        return [outlet for outlet in self._outlets if outlet.cut_at is not None]

    def _find_obstacle(
        self,
        site: SiteDrivers,
        plan: FaultPlan,
        node: str,
        outlet: PowerOutletState | None,
        began: float,
    ) -> str:
        """Return why a node does not yet count as restored, or an empty string."""
        state = outlet.try_read_state() if outlet and not outlet.is_manual else "on"
        if outlet and state == "off":
            outlet.try_switch_on(site.clock.monotonic())
            return f"{outlet.label} is off; switch it on yourself {outlet.error}".rstrip()
        boot = read_boot_or_watch(site, node, self.watcher)
        if boot is None:
            if outlet is not None or self._outlets is not None:
                self._start_through_bmc(site, node)
            unknown = f" ({outlet.error})" if outlet and state is None else ""
            return f"{node} does not respond; check its power and press its power button{unknown}"
        if boot.boot_id != plan.state_before["boot_ids"][node]:
            if node not in plan.nodes_down:
                self._notes.add(f"{node} has rebooted too, so check which plug feeds it")
            return (
                ""
                if boot.has_finished_booting
                else f"{node} is still booting (systemd: {boot.state})"
            )
        if outlet and state is None:
            return f"{node} kept running, but its outlet may still be off: {outlet.error}"
        was_watched = self._watch is not None and node in self._watch.boot_ids
        if was_watched or site.clock.monotonic() - began > BITE_WINDOW_S:
            return ""
        return f"{node} has not rebooted, but a delayed command may still cut its power"

    def _start_through_bmc(self, site: SiteDrivers, node: str) -> None:
        """Start a node that stayed off after its power returned, if it also has a BMC."""
        if site.inventory.nodes[node].controllers:
            with suppress(DriverError):
                if site.power.state(node) == "off":
                    site.power.power_on(node)
                    self._notes.add(f"blackstart started {node} through its BMC")


def _require_same_device(outlet: PowerOutletState, plan: FaultPlan) -> None:
    """Raise ``DriverError`` unless the switch responds and is the one that the guards approved."""
    if isinstance(outlet.control, PowerOutletDriver):
        planned_id = plan.power_switches[outlet.node]
        current_id = outlet.control.outlet_identity()
        if current_id != planned_id:
            raise Rejected(
                f"{outlet.label} is now {current_id}, but was {planned_id} when the drill was "
                "planned, so it is a different device"
            )


def _switch_off(site: SiteDrivers, outlet: PowerOutletState) -> None:
    """Switch one outlet off.

    If the outlet has a timer, a lost response is only recorded: the power returns either way.
    """
    outlet.cut_at = site.clock.monotonic()
    if not outlet.has_timer:
        outlet.control.off(outlet.node)
        outlet.cut_at = site.clock.monotonic()
        return
    outlet.due_at = outlet.cut_at + outlet.off_s
    try:
        outlet.control.off_for(outlet.node, outlet.off_s)
    except (Unreachable, TimedOut) as error:
        outlet.error = str(error)


def _have_plugs_pulled(
    site: SiteDrivers,
    plan: FaultPlan,
    outlets: list[PowerOutletState],
    watcher: RebootWatcher | None,
) -> str:
    """Ask a person to pull these plugs, and wait until their nodes stop responding.

    Returns why that did not happen, or an empty string.
    """
    if not outlets:
        return ""
    by_node = {outlet.node: outlet for outlet in outlets}
    others = [name for name in plan.state_before["boot_ids"] if name not in plan.nodes_down]
    failures: Counter[str] = Counter()
    for outlet in outlets:
        outlet.cut_at = site.clock.monotonic()
        outlet.control.off(outlet.node)

    def poll() -> str | None:
        for node in (*by_node, *others):
            if node in by_node and failures[node] >= SILENT_READS:
                continue
            if watcher is not None and node == watcher.node:
                failures[node] = SILENT_READS if watcher.had_outage else 0
            else:
                failures[node] = 0 if try_read_boot(site, node) else failures[node] + 1
            if node in by_node and not failures[node]:
                by_node[node].cut_at = site.clock.monotonic()
        if silent := [node for node in others if failures[node] >= SILENT_READS]:
            return f"{', '.join(silent)} stopped responding, so the drill was ended"
        return "" if all(failures[node] >= SILENT_READS for node in by_node) else None

    problem = wait_for(site.clock, poll, bound_s=PULL_TIMEOUT_S)
    if problem is None:
        running = ", ".join(node for node in by_node if failures[node] < SILENT_READS)
        return (
            f"{running} was still running {PULL_TIMEOUT_S:.0f} s after you were asked to unplug it"
        )
    return problem


def _describe_replaced_switches(
    plan: FaultPlan, outlets: dict[str, PowerOutletState]
) -> Iterator[str]:
    """Yield a warning for each node whose power switch is no longer the one that cut it."""
    for node, planned in plan.power_switches.items():
        control = outlets[node].control if node in outlets else None
        with suppress(DriverError):
            if not isinstance(control, PowerOutletDriver) or control.outlet_identity() != planned:
                yield (
                    f"the drill used another power switch for {node} ({planned}); check "
                    "that it is on"
                )
