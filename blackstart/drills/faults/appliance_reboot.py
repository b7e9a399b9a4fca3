"""Reboot a node without a login: with the owner's command, or by cutting its power.

The exit code of the command proves nothing: ``ssh router reboot`` fails or hangs when its
connection drops, and an appliance may go down minutes after a command has succeeded. So the node is
watched for its whole boot budget, unless the shell could not run the command at all.

The command gets that budget too, because it may have work left, such as uncordoning the node.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import ClassVar, Self

from blackstart.drills.faults.base import (
    REBOOT_COMMAND,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    UnobservedFaultResult,
)
from blackstart.drills.faults.outlets import add_switches, uses_switches
from blackstart.drills.faults.reboot_watcher import RebootWatcher, read_kubernetes_boot_id
from blackstart.drills.faults.switched_cut import OutletPowerCutter
from blackstart.drivers.base import CommandResult, RunningProgram, SiteDrivers
from blackstart.drivers.switches.base import hash_declaration
from blackstart.drivers.time import Deadline, wait_for
from blackstart.errors import Refusal
from blackstart.model.faults.parameters import Value, number
from blackstart.model.outages.subjects import subjects_at
from blackstart.model.site.reboot_command import RebootCommand
from blackstart.pace import paced
from blackstart.runtime.redaction import mask
lazy from blackstart.drills.faults.moved_nodes import explain_moved_target, with_address_baselines
lazy from blackstart.drivers.switches.output import quote_output

NOT_RUN_CODES = (126, 127)
"""The exit codes of a shell that could not execute or find a program."""
DISCONNECT_CODES = (28, 52, 56, 255)
"""The exit codes of curl and ssh after a reboot has dropped their connection."""
EXIT_GRACE_S = paced(10.0)
"""Seconds that a command may run on after its node is back, even beyond the boot budget."""
TERMINATE_GRACE_S = paced(30.0)
"""Seconds between SIGTERM and SIGKILL."""


class WrongTargetResult(FaultConfirmation):
    """A negative ``FaultConfirmation``: another machine went down instead of the target."""


def with_reboot_command(plan: FaultPlan, command: RebootCommand) -> FaultPlan:
    """Return the plan with the hash of the owner's command, and a notice that shows it."""
    plan = plan.with_parameters({REBOOT_COMMAND: hash_declaration(command)})
    return plan.with_notice(f"runs on this computer: {mask(command.run)}")


@dataclass
class ApplianceRebootFault:
    """A ``reboot`` or ``power-cut`` of the node ``target``, which has ``ssh: none``."""

    watcher_class: ClassVar[type[RebootWatcher]] = RebootWatcher
    up_evidence: ClassVar[str] = "responds to pings"

    target: str
    name: str
    off_s: float
    warning: str = field(default="", init=False)
    """How the command ended, if it was terminated, or failed although the node rebooted."""
    _cutter: OutletPowerCutter = field(default_factory=OutletPowerCutter, init=False, repr=False)
    _watcher: RebootWatcher | None = field(default=None, init=False, repr=False)
    _command: RunningProgram | None = field(default=None, init=False, repr=False)
    _result: CommandResult | None = field(default=None, init=False, repr=False)
    _injected_wall: float | None = field(default=None, init=False, repr=False)

    @property
    def _cuts_power(self) -> bool:
        return self.name == "power-cut"

    @property
    def _rescue(self) -> str:
        return f"# if {self.target} does not come back, check its console, or switch it off and on"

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
        plan = FaultPlan(
            fault=self.name,
            target=target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(
                target,
                *site.inventory.guests_of(target),
                *subjects_at(site.inventory, target),
            ),
            manual_undo_commands=(self._rescue,),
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
            plan = with_reboot_command(plan, node.reboot_command)
        elif node.power_switch is not None:
            plan = replace(
                plan, manual_undo_commands=(node.power_switch.on_by_hand(target), self._rescue)
            )
            plan = add_switches(site, plan, {target: self.off_s}, {target: boot_id})
        return plan.with_notice(f"{target} has no login, so {evidence} must confirm the reboot")

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start watching the node, and then start the command or cut the power."""
        self._watcher = None
        self._result = None
        self.warning = ""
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
            self._watcher = self.watcher_class(
                site,
                self.target,
                boot_id,
                plan.planned_downtime_s,
                pings_peers=not uses_switches(plan),  # the outlet is evidence too
            )
            self._cutter.watcher = self._watcher
        return self._watcher

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the node has rebooted and responds again, within its boot budget."""
        if uses_switches(plan):
            return self._cutter.prove_active()
        watcher = self._watch(site, plan)
        budget_s = site.inventory.nodes[self.target].boot_budget

        def is_decided() -> bool | None:
            self._poll_command(site)
            watcher.read_boot()
            return watcher.has_rebooted or self._was_not_run or None

        site.report_wait(f"waiting up to {budget_s:.0f} s for {self.target} to go down and return")
        deadline = Deadline.after(site.clock, budget_s)
        wait_for(site.clock, is_decided, bound_s=budget_s)
        if watcher.has_rebooted:
            evidence = (watcher.describe_reboot(), watcher.describe_other_outages())
            self._finish_command(site, max(deadline.remaining_s(), EXIT_GRACE_S))
            return FaultConfirmation(True, self._with_command(site, *evidence))
        if self._was_not_run:
            return FaultConfirmation(False, self._with_command(site, self._describe_command()))
        if watcher.had_outage and watcher.read_boot() is None:
            silence = f"{self.target} went down, and did not come back within {budget_s:.0f} s"
            proof = explain_moved_target(site, plan, UnobservedFaultResult(False, silence))
            return replace(proof, detail=self._with_command(site, proof.detail))
        detail = f"no reboot was seen in {budget_s:.0f} s: {watcher.describe_missing_reboot()}"
        kind = UnobservedFaultResult if watcher.was_all_silent else FaultConfirmation
        if not watcher.had_outage and (others := watcher.describe_other_outages()):
            kind, detail = WrongTargetResult, f"another machine went silent: {others}; {detail}"
        outcome = "" if self._cuts_power else self._describe_command()
        return kind(False, self._with_command(site, detail, outcome))

    def _with_command(self, site: SiteDrivers, *details: str) -> str:
        """Join the details that are not empty, and append the command if the fault runs one."""
        command = site.inventory.nodes[self.target].reboot_command
        if command is not None and not self._cuts_power:
            details += (f"command: {mask(command.run)}",)
        return "; ".join(filter(None, details))

    @property
    def _was_not_run(self) -> bool:
        return self._result is not None and self._result.exit_code in NOT_RUN_CODES

    def _poll_command(self, site: SiteDrivers) -> CommandResult | None:
        """Keep the command's result once it has ended, and show a failure at once."""
        if self._command is not None and self._result is None:
            self._result = self._command.wait(0.0)
            if self._result is not None and not (self._result.ok or self._was_not_run):
                site.report_wait(f"{self._describe_command()}; the reboot may have begun anyway")
        return self._result

    def _finish_command(self, site: SiteDrivers, timeout_s: float) -> None:
        """Wait for the command after a confirmed reboot, and terminate it after the timeout."""
        if (command := self._command) is not None and self._poll_command(site) is None:
            site.report_wait(f"{self.target} is back; its command has {timeout_s:.0f} s to finish")
            self._result = wait_for(site.clock, lambda: command.wait(0.0), bound_s=timeout_s)
        if self._result is not None and self._result.exit_code not in (0, *DISCONNECT_CODES):
            self.warning = self._describe_command()
        self._end_command(site)

    def _end_command(self, site: SiteDrivers) -> None:
        """Terminate the command if it still runs, or resume an interrupted termination."""
        command = self._command if self._result is None else None
        if command is not None and (self.warning or command.wait(0.0) is None):
            self.warning = self.warning or f"{self._describe_command()}, and got SIGTERM"
            site.report_wait(f"waiting up to {TERMINATE_GRACE_S:.0f} s for the command to exit")
            if not command.terminate(TERMINATE_GRACE_S):
                self.warning += f", then SIGKILL after {TERMINATE_GRACE_S:.0f} s"
        self._command = None

    def _describe_command(self) -> str:
        if self._result is None:
            outcome = "did not finish"
            streams = self._command.partial_output() if self._command else ()
        else:
            outcome = f"exited with code {self._result.exit_code}"
            streams = (self._result.stdout, self._result.stderr)
        output = "; ".join(quote_output(text) for text in streams if text.strip()) or "no output"
        return f"the reboot command of {self.target} {outcome} ({output})"

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """End the command if it still runs, and switch the node's outlet on if it may be off."""
        self._end_command(site)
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
            return (watcher.is_up and not is_pending) or None

        timeout_s = pending_s + budget_s
        if wait_for(site.clock, is_up, bound_s=timeout_s):
            return FaultConfirmation(True, f"{self.target} {self.up_evidence}")
        return FinalFaultConfirmation(
            False,
            f"{self.target} still does not respond after {timeout_s:.0f} s; check its console, or "
            "switch it off and on",
        )
