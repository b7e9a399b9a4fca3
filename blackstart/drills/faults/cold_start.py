"""Cold start of a whole site: every machine loses its power and gets it back, storage last.

No target can undo this fault, because all of them are off. Instead, each machine's BMC or power
switch cuts the power and restores it with its own timer, in one command. If a device has no timer,
a person must attend, and blackstart sends the second command. Storage comes back last because that
is the worst order: every hypervisor boots and needs its mounts while the storage is still off.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from blackstart.drills.faults.base import (
    BACK_ON_BY,
    POWER_ON_ERRORS,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
)
from blackstart.drills.faults.boot_state import BITE_WINDOW_S, BootStatus, read_boot, try_read_boot
from blackstart.drills.faults.moved_nodes import describe_moved_nodes, with_address_baselines
from blackstart.drills.faults.outlets import add_switches, uses_switches
from blackstart.drills.faults.switched_cut import OutletPowerCutter
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.parameters import STORAGE_DELAY_S, Value, number
from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory, NfsMount
from blackstart.model.site.without_ssh import appliances, cold_start_nodes
from blackstart.pace import paced
from blackstart.runtime.invocation import program_command

POLL_S = 2.0
LATE_S = paced(30.0)
"""Seconds past its planned off time after which a machine counts as not coming back."""


@dataclass
class PowerLossObserver:
    """Confirms that the machines in ``plan.nodes_down`` lose power and boot again.

    Only a new boot ID counts as proof; an accepted command or a BMC's reported state does not. If a
    machine's BMC has no power-on timer, this class switches it on after its planned off time, and
    adds it to ``switched_on``.
    """

    site: SiteDrivers
    plan: FaultPlan
    switched_on: set[str]
    _began: float = 0.0
    _was_off: set[str] = field(default_factory=set)
    _power_restored: set[str] = field(default_factory=set)
    _confirmed: dict[str, str] = field(default_factory=dict)

    def wait_for_reboots(self) -> FaultConfirmation:
        """Wait until every machine has rebooted or one has definitely failed to; return the result.

        Raises ``DriverError`` if blackstart cannot switch on a machine that has no timer.
        """
        self._began = self.site.clock.monotonic()
        budgets = self.plan.parameters["boot_budget_s"]
        timeout_s = max(self._planned_off_s(host) + budgets[host] for host in self.plan.nodes_down)
        proof = wait_for(self.site.clock, self._poll, bound_s=timeout_s, poll_s=POLL_S)
        left = ", ".join(host for host in self.plan.nodes_down if host not in self._confirmed)
        return proof or FaultConfirmation(False, f"no new boot within {timeout_s:.0f} s: {left}")

    def _poll(self) -> FaultConfirmation | None:
        problems = [
            self._find_problem(host) for host in self.plan.nodes_down if host not in self._confirmed
        ]
        if detail := "; ".join(text for text in problems if text is not None):
            return FaultConfirmation(False, detail)
        if len(self._confirmed) < len(self.plan.nodes_down):
            return None
        return FaultConfirmation(True, "; ".join(self._confirmed.values()))

    def _find_problem(self, host: str) -> str | None:
        """Return why a machine's power cut has failed, or ``None`` if it has not (yet) failed."""
        passed = self.site.clock.monotonic() - self._began
        if self._is_off(host):
            return self._handle_still_off(host, passed)
        before = self.plan.state_before["boot_id"][host]
        boot = try_read_boot(self.site, host)
        if boot is None:
            return None
        if boot.boot_id != before:
            off = "seen off" if host in self._was_off else "not seen off"
            by = self._describe_power_on_source(host)
            self._confirmed[host] = (
                f"{host}: {off}, switched on by {by}, boot ID {before} became {boot.boot_id}"
            )
        elif host in self._was_off:
            return (
                f"the BMC of {host} reported off, but {host} is still running with boot ID {before}"
            )
        elif passed > BITE_WINDOW_S:
            return f"{host} is still running with boot ID {before} {passed:.0f} s after the cut"
        return None

    def _is_off(self, host: str) -> bool:
        """Return whether the BMC reports the machine as off; ``False`` once power has returned."""
        if host in self._power_restored:
            return False
        try:
            state = self.site.power.state(host)
        except DriverError:
            return False
        if state == "off":
            self._was_off.add(host)
        elif host in self._was_off:
            self._power_restored.add(host)
        return state == "off"

    def _handle_still_off(self, host: str, passed: float) -> str | None:
        needs_command = self.plan.back_on_by[host] == "command"
        if needs_command and passed >= self._planned_off_s(host) and host not in self.switched_on:
            self.site.power.power_on(host)
            self.switched_on.add(host)
            return None
        if passed < self._planned_off_s(host) + LATE_S:
            return None
        return (
            f"{host} is still off {passed:.0f} s after its power was cut for "
            f"{self._planned_off_s(host):.0f} s: its BMC did not switch it on again"
        )

    def _describe_power_on_source(self, host: str) -> str:
        if host in self.switched_on:
            return "blackstart"
        timed = self.plan.back_on_by[host] == "timer"
        return "its BMC's timer" if timed else "something else"

    def _planned_off_s(self, host: str) -> float:
        return float(self.plan.parameters["off_s"][host])


@dataclass(slots=True)
class ColdStartFault:
    """A simultaneous power cut of every machine of the site ``target``.

    All machines are off for ``off_s`` seconds, and storage servers for ``nas_later_s`` more.
    ``switched_on`` holds the machines that this process had to switch on at their BMCs.
    """

    target: str
    off_s: float = 30.0
    nas_later_s: float = 120.0
    switched_on: set[str] = field(default_factory=set, init=False)
    _switched: OutletPowerCutter = field(default_factory=OutletPowerCutter, init=False, repr=False)

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the time without power."""
        return {"duration": float(self.off_s)}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another time without power."""
        return replace(self, off_s=number(values["duration"]))

    @property
    def name(self) -> str:
        """The fault's name. Every machine must consent to it."""
        return "cold-start"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the power cut: record each machine's boot ID and how it will be switched on again.

        Raises ``DriverError`` if a machine cannot be read. If a machine cannot be switched on
        remotely, the plan records that, and the ``witness`` guard then refuses the drill.
        """
        inventory, machines = site.inventory, nodes_storage_last(site.inventory)
        by_bmc = tuple(host for host in machines if inventory.nodes[host].power_switch is None)
        back_on_by, errors = _find_restorers(site, by_bmc)
        timed = all(by == "timer" for by in back_on_by.values()) and not errors
        plan = FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING
            if timed
            else FaultReversibility.IRREVERSIBLE,
            blast_radius=(*machines, *inventory.guests, *_mounts(inventory)),
            manual_undo_commands=tuple(
                _rescue_command(inventory, host) for host in reversed(machines)
            ),
            needs_out_of_band=True,
            nodes_down=machines,
            consent_required_from=machines,
            parameters={
                "off_s": {host: self._off_s(inventory, host) for host in machines},
                "boot_budget_s": {host: inventory.nodes[host].boot_budget for host in machines},
                BACK_ON_BY: back_on_by,
                POWER_ON_ERRORS: errors,
            },
            state_before={
                "boot_id": {host: read_boot(site, host).boot_id for host in machines},
                "restore_policy": {host: _read_restore_policy(site, host) for host in machines},
            },
            planned_downtime_s=self.off_s,
            extra_downtime_s=self._extra_downtimes(inventory),
        )
        plan = with_address_baselines(site, plan)
        for name in appliances(inventory):
            plan = plan.with_notice(f"{name} has no login, so it keeps its power")
        return plan if by_bmc == machines else add_switches(site, plan, plan.parameters["off_s"])

    def _off_s(self, inventory: Inventory, host: str) -> float:
        return self.off_s + (self.nas_later_s if _is_storage(inventory, host) else 0.0)

    def _extra_downtimes(self, inventory: Inventory) -> Mapping[str, float]:
        """Return the extra planned downtime of the storage servers and their mounts."""
        servers = [host for host in inventory.nodes if _is_storage(inventory, host)]
        late = [subject("node", host) for host in servers]
        late += [name for name, mount in _mounts(inventory).items() if mount.server in servers]
        return dict.fromkeys(late, self.nas_later_s)

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Cut the power of each machine with one command.

        If blackstart dies midway, timers restore the machines that were cut, and the others stay
        on. Raises ``DriverError`` if a command fails, and ``Rejected`` if the commands took so long
        that the machines were never all off at once.
        """
        if plan.power_on_errors:
            machines = ", ".join(plan.power_on_errors)
            raise Rejected(f"nothing could switch {machines} on again")
        if uses_switches(plan):
            self._switched.inject(site, plan)
            return
        began = site.clock.monotonic()
        off_s: Mapping[str, float] = plan.parameters["off_s"]
        for host in plan.nodes_down:
            if plan.back_on_by[host] == "timer":
                site.power.off_for(host, off_s[host])
            else:
                site.power.off(host)
        took_s = site.clock.monotonic() - began
        if took_s >= min(off_s.values()):
            raise Rejected(
                f"switching everything off took {took_s:.0f} s: the first machine was on again "
                "before the last one was off, which is not a cold start"
            )

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until every machine has a new boot ID, within its off time plus its boot budget."""
        if uses_switches(plan):
            return self._switched.prove_active()
        return PowerLossObserver(site, plan, self.switched_on).wait_for_reboots()

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Switch on every machine that is still off, storage first.

        A failure does not stop the next machine. Raises ``Rejected`` with all failures.
        """
        if uses_switches(plan):
            self._switched.revert(site, plan)
            return
        errors: list[str] = []
        for host in reversed(plan.nodes_down):
            try:
                if site.power.state(host) == "off":
                    site.power.power_on(host)
                    self.switched_on.add(host)
            except DriverError as error:
                errors.append(str(error))
        if errors:
            raise Rejected("; ".join(errors))

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until every machine is on and has booted, within the longest boot budget."""
        if uses_switches(plan):
            return self._switched.prove_reverted(site, plan)
        booted: dict[str, BootStatus] = {}
        waits: dict[str, str] = {}

        def all_booted() -> tuple[()] | None:
            for host in plan.nodes_down:
                if host in booted:
                    continue
                try:
                    power, seen = site.power.state(host), read_boot(site, host)
                except DriverError as error:
                    site.runner.forget(host)
                    waits[host] = str(error)
                    continue
                waits[host] = f"{host}: power {power}, systemd reports {seen.state}"
                if power == "on" and seen.has_finished_booting:
                    booted[host] = seen
            return () if len(booted) == len(plan.nodes_down) else None

        timeout_s = max(plan.parameters["boot_budget_s"].values())
        if wait_for(site.clock, all_booted, bound_s=timeout_s, poll_s=POLL_S) is None:
            moved = describe_moved_nodes(site, plan)
            late = (host for host in plan.nodes_down if host not in booted)
            left = "; ".join(moved.get(host, waits[host]) for host in late)
            return FaultConfirmation(
                False, f"not every machine had booted after {timeout_s:.0f} s: {left}"
            )
        restarts = self._describe_restarts(plan, booted)
        return FaultConfirmation(True, f"every machine is on and has booted; {restarts}")

    def _describe_restarts(self, plan: FaultPlan, booted: Mapping[str, BootStatus]) -> str:
        """Describe what switched each machine on: its BMC's timer, blackstart or something else."""
        by: dict[str, list[str]] = {}
        for host in plan.nodes_down:
            if booted[host].boot_id == plan.state_before["boot_id"][host]:
                how = "never went down"
            elif host in self.switched_on:
                how = "switched on by blackstart, not by itself"
            elif plan.back_on_by[host] == "timer":
                how = "switched on by its BMC's timer, as planned"
            else:
                how = "switched on by something else"
            by.setdefault(how, []).append(host)
        parts = [f"{how}: {', '.join(hosts)}" for how, hosts in by.items()]
        policies = ", ".join(
            f"{host} {it}" for host, it in plan.state_before["restore_policy"].items()
        )
        parts.append(
            f"not tested: starting by itself when mains power returns (restore policy: {policies})"
        )
        return "; ".join(parts)


def _is_storage(inventory: Inventory, host: str) -> bool:
    return inventory.nodes[host].role == "nas"


def _mounts(inventory: Inventory) -> dict[str, NfsMount]:
    return {subject("mount", name): mount for name, mount in inventory.mounts.items()}


def nodes_storage_last(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes that a cold start cuts, with the storage servers last."""
    return tuple(sorted(cold_start_nodes(inventory), key=lambda host: _is_storage(inventory, host)))


def _find_restorers(
    site: SiteDrivers, machines: tuple[str, ...]
) -> tuple[dict[str, str], dict[str, str]]:
    """Ask each machine's BMC whether a timer or a command would switch it on again.

    Returns the answers by host, and the errors of the hosts for which neither is possible.
    """
    back_on_by: dict[str, str] = {}
    errors: dict[str, str] = {}
    for host in machines:
        try:
            back_on_by[host] = site.power.back_on_by(host)
        except DriverError as error:
            errors[host] = str(error)
    return back_on_by, errors


def _read_restore_policy(site: SiteDrivers, host: str) -> str:
    try:
        return site.power.restore_policy(host)
    except DriverError:
        return "unknown"


def _rescue_command(inventory: Inventory, host: str) -> str:
    switch = inventory.nodes[host].power_switch
    return switch.on_by_hand(host) if switch else manual_power_on_command(inventory, host)


def manual_power_on_command(inventory: Inventory, host: str) -> str:
    """Return the command with which a person switches a machine on without blackstart."""
    if inventory.rack is not None:
        return f"{program_command()} rack power {host} on"
    known = [access.on_by_hand() for access in inventory.nodes[host].controllers.values()]
    return "  # or: ".join(known) or f"# press the power button of {host}"


def cold_start(
    site: str, *, off_s: float = 30.0, nas_later_s: float = STORAGE_DELAY_S
) -> ColdStartFault:
    """Cut the power of a whole site for ``off_s`` seconds, and of its storage for longer."""
    return ColdStartFault(site, off_s, nas_later_s)
