"""Reboot a node without a login: with the owner's command, or by cutting its power.

The exit code of the command proves nothing: ``ssh router reboot`` fails or hangs when its
connection drops, and an appliance may go down minutes after a command has succeeded. So the node is
watched for its whole boot budget, unless the shell could not run the command at all.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from blackstart.drills.faults.base import (
    REBOOT_COMMAND,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    UnobservedFaultResult,
)
from blackstart.drills.faults.moved_nodes import explain_moved_target, with_address_baselines
from blackstart.drills.faults.outlets import add_switches, uses_switches
from blackstart.drills.faults.reboot_watcher import STEADY_S, RebootWatcher, read_kubernetes_boot_id
from blackstart.drills.faults.switched_cut import OutletPowerCutter
from blackstart.drivers.base import CommandResult, RunningProgram, SiteDrivers
from blackstart.drivers.switches.base import hash_declaration
from blackstart.drivers.switches.program import quote_output
from blackstart.drivers.time import wait_for
from blackstart.errors import Refusal
from blackstart.model.faults.parameters import Value, number
from blackstart.model.outages.subjects import subjects_at
from blackstart.pace import paced

NOT_RUN_CODES = (126, 127)
"""The exit codes of a shell that could not execute or find a program."""
EXIT_GRACE_S = paced(10.0)
"""Seconds that a command may run on after its node is back."""


@dataclass
class ApplianceRebootFault:
    """A ``reboot`` or ``power-cut`` of the node ``target``, which has ``ssh: none``."""

    target: str
    name: str
    off_s: float
    _cutter: OutletPowerCutter = field(default_factory=OutletPowerCutter, init=False, repr=False)
    _watcher: RebootWatcher | None = field(default=None, init=False, repr=False)
    _command: RunningProgram | None = field(default=None, init=False, repr=False)
    _result: CommandResult | None = field(default=None, init=False, repr=False)
    _injected_wall: float | None = field(default=None, init=False, repr=False)

    @property
    def _cuts_power(self) -> bool:
        return self.name == "power-cut"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the time without power, if a switch cuts it."""
        has_switch = site.inventory.nodes[self.target].power_switch is not None
        return {"duration": self.off_s} if self._cuts_power and has_switch else {}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another time without power."""
        return replace(self, off_s=number(values["duration"]))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the Kubernetes boot ID, if any. Raises ``Refusal`` if a reboot has no command."""
        target = self.target
        node = site.inventory.nodes[target]
        boot_id = read_kubernetes_boot_id(site, target)
        evidence = "the boot ID of its Kubernetes Node" if boot_id else "an outage of its pings"
        rescue = f"# if {target} does not come back, check its console, or switch it off and on"
        plan = FaultPlan(
            fault=self.name,
            target=target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(
                target,
                *site.inventory.guests_of(target),
                *subjects_at(site.inventory, target),
            ),
            manual_undo_commands=(rescue,),
            needs_out_of_band=self._cuts_power,
            nodes_down=(target,),
            # ``RebootFault`` reverts this plan if the node has got a login since.
            parameters={"boot_budget_s": node.boot_budget},
            state_before={"boot_id": boot_id, "planned_wall": site.clock.wall()},
        )
        plan = with_address_baselines(site, plan)
        if not self._cuts_power:
            if node.reboot_command is None:
                remedy = f"add `reboot_command: {{run: COMMAND}}` below nodes.{target}"
                raise Refusal([f"reboot: {target} has `ssh: none`; {remedy}"])
            plan = plan.with_parameters({REBOOT_COMMAND: hash_declaration(node.reboot_command)})
        elif node.power_switch is not None:
            plan = replace(
                plan, manual_undo_commands=(node.power_switch.on_by_hand(target), rescue)
            )
            plan = add_switches(site, plan, {target: self.off_s}, {target: boot_id})
        return plan.with_notice(f"{target} has no login, so {evidence} must confirm the reboot")

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start watching the node, and then start the command or cut the power."""
        self._watcher = None
        self._result = None
        self._watch(site, plan)
        self._injected_wall = site.clock.wall()
        if uses_switches(plan):
            self._cutter.inject(site, plan)
        elif self._cuts_power:
            site.power.power_cycle(self.target)
        else:
            self._command = site.start_reboot_command(self.target)

    def _watch(self, site: SiteDrivers, plan: FaultPlan) -> RebootWatcher:
        if self._watcher is None:
            boot_id = plan.state_before["boot_id"]
            self._watcher = RebootWatcher(site, self.target, boot_id, plan.planned_downtime_s)
            self._cutter.watcher = self._watcher
        return self._watcher

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the node has rebooted and responds again, within its boot budget."""
        if uses_switches(plan):
            return self._cutter.prove_active()
        watcher = self._watch(site, plan)
        budget_s = site.inventory.nodes[self.target].boot_budget

        def is_decided() -> bool | None:
            self._poll_command(site, 0.0)
            watcher.read_boot()
            return watcher.has_rebooted or self._was_not_run or None

        site.report_wait(f"waiting up to {budget_s:.0f} s for {self.target} to go down and return")
        wait_for(site.clock, is_decided, bound_s=budget_s)
        if watcher.has_rebooted:
            self._poll_command(site, EXIT_GRACE_S)
            return FaultConfirmation(True, watcher.describe_reboot())
        if self._was_not_run:
            return FaultConfirmation(False, self._describe_command())
        if watcher.had_outage and watcher.read_boot() is None:
            silence = f"{self.target} went down, and did not come back within {budget_s:.0f} s"
            return explain_moved_target(site, plan, UnobservedFaultResult(False, silence))
        detail = f"no reboot was seen in {budget_s:.0f} s: {watcher.describe_missing_reboot()}"
        if self._cuts_power:
            return FaultConfirmation(False, detail)
        return FaultConfirmation(False, f"{self._describe_command()}; {detail}")

    @property
    def _was_not_run(self) -> bool:
        return self._result is not None and self._result.exit_code in NOT_RUN_CODES

    def _poll_command(self, site: SiteDrivers, timeout_s: float) -> None:
        """Keep the command's result once it has ended, and show a failure at once."""
        if self._command is None or self._result is not None:
            return
        self._result = self._command.wait(timeout_s)
        if self._result is not None and not (self._result.ok or self._was_not_run):
            site.report_wait(f"{self._describe_command()}; the reboot may have begun anyway")

    def _describe_command(self) -> str:
        label = f"the reboot command of {self.target}"
        if self._result is None:
            return f"{label} did not finish"
        output = quote_output(self._result.stderr or self._result.stdout)
        return f"{label} exited with code {self._result.exit_code} ({output})"

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """End the command if it still runs, and switch the node's outlet on if it may be off."""
        if self._command is not None:
            self._command.close()
            self._command = None
        if uses_switches(plan):
            self._cutter.revert(site, plan)

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the node responds, and no reboot is pending."""
        watcher = self._watch(site, plan)
        if uses_switches(plan):
            proof = self._cutter.prove_reverted(site, plan)
        else:
            proof = explain_moved_target(site, plan, self._wait_until_up(site, plan, watcher))
        watcher.close()
        self._watcher = None
        return proof

    def _wait_until_up(
        self, site: SiteDrivers, plan: FaultPlan, watcher: RebootWatcher
    ) -> FaultConfirmation:
        budget_s = site.inventory.nodes[self.target].boot_budget
        sent_wall = self._injected_wall or plan.state_before.get("planned_wall", 0.0)
        pending_s = 0.0 if self._was_not_run else sent_wall + budget_s - site.clock.wall()
        pending_s = min(max(pending_s, 0.0), budget_s)
        pending_until = site.clock.monotonic() + pending_s
        if pending_s and not watcher.has_rebooted:
            site.report_wait(f"watching {self.target} for up to {pending_s:.0f} s; it may reboot")

        def is_up() -> bool | None:
            watcher.read_boot()
            is_over = watcher.has_rebooted or watcher.had_outage
            is_pending = not is_over and site.clock.monotonic() < pending_until
            return (watcher.responding_s >= STEADY_S and not is_pending) or None

        timeout_s = pending_s + budget_s
        if wait_for(site.clock, is_up, bound_s=timeout_s):
            return FaultConfirmation(True, f"{self.target} responds to pings")
        return FinalFaultConfirmation(
            False,
            f"{self.target} still does not respond after {timeout_s:.0f} s; check its console, or "
            "switch it off and on",
        )
