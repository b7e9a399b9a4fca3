"""Reboot a node: gracefully, or by cutting its power.

The proof is a new boot ID. Through a BMC, a power cut is a single command that also restores the
power, so it does not depend on blackstart staying alive. A node that declares a power switch is cut
through that switch instead (``switched_cut.py``).
``appliance_reboot.py`` handles nodes without a login, and ``command_reboot.py`` the others that
have a ``reboot_command``.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from blackstart.drills.faults.appliance_reboot import ApplianceRebootFault
from blackstart.drills.faults.base import (
    Fault,
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    FinalFaultConfirmation,
    UnobservedFaultResult,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.boot_state import (
    BITE_WINDOW_S,
    COMMAND_TIMEOUT_S,
    LOOK,
    BootStatus,
    NoSystemdError,
    read_boot,
    try_read_boot,
)
from blackstart.drills.faults.outlets import add_switches, uses_switches
from blackstart.drills.faults.switched_cut import OutletPowerCutter
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.switches.base import CYCLE_S
from blackstart.errors import DriverError, Refusal, Rejected, TimedOut, Unreachable
from blackstart.model.faults.parameters import Value, number
from blackstart.model.faults.table import kind_of
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced
lazy from blackstart.drills.faults.command_reboot import CommandRebootFault
lazy from blackstart.drills.faults.moved_nodes import explain_moved_target, with_address_baselines

__all__ = [
    "BITE_WINDOW_S",
    "BOOTED",
    "COMMAND_TIMEOUT_S",
    "LOOK",
    "BootStatus",
    "RebootFault",
    "has_booted",
    "power_cut",
    "read_boot",
    "reboot",
]

BOOTED = "systemctl is-active default.target"
POLL_S = paced(1.0)
"""The pause between queries, each of which delays the boot of an emulated machine."""


def has_booted(site: SiteDrivers, node: str) -> bool:
    """Return whether a node responds and has reached systemd's default target.

    systemd may report the state ``starting`` for longer, for example while it retries a mount.
    """
    try:
        result = site.runner.run(node, BOOTED, timeout_s=COMMAND_TIMEOUT_S)
    except DriverError:
        site.runner.forget(node)
        return False
    return result.stdout.strip() == "active"


def _describe_missing_command(inventory: Inventory, node: str) -> str:
    example = json.dumps(manual_command(inventory, node, "reboot"))
    return (
        f"reboot: {node} does not run systemd, so it needs a command that reboots it; below "
        f"nodes.{node}, add for example `reboot_command: {{run: {example}}}`"
    )


@dataclass(frozen=True, slots=True)
class RebootFault:
    """A reboot of the node ``target``: through systemd or, with ``power_cut``, by a power cut."""

    target: str
    power_cut: bool = False
    off_s: float = CYCLE_S
    _switched: OutletPowerCutter = field(
        default_factory=OutletPowerCutter, init=False, repr=False, compare=False
    )

    @property
    def name(self) -> str:
        """The fault's name, ``reboot`` or ``power-cut``. Each needs a separate consent."""
        return "power-cut" if self.power_cut else "reboot"

    def adapt_to_target(self, site: SiteDrivers) -> Fault:
        """Return the variant for a node without a login or with a command, or else this fault."""
        node = site.inventory.nodes.get(self.target)
        if node is None or kind_of(self.name).needs_login:
            return self
        if site.inventory.ssh_of(self.target) is None:
            return ApplianceRebootFault(self.target, self.name, self.off_s)
        # The command would reach the real machine instead of its twin.
        if node.reboot_command is None or self.power_cut or site.twin:
            return self
        return CommandRebootFault(self.target, self.name, self.off_s)

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the time without power, if a switch cuts it. A BMC chooses that time itself."""
        node = site.inventory.nodes.get(self.target)
        return {"duration": self.off_s} if self.power_cut and node and node.power_switch else {}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another time without power."""
        return replace(self, off_s=number(values["duration"]))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the boot ID, so that a command without effect can be detected."""
        node = site.inventory.nodes[self.target]
        inspect = manual_command(
            site.inventory, self.target, "systemctl --failed; journalctl -b -p err"
        )
        where = "at its BMC" if node.controllers else "with its power button"
        switch_on = f"# if {self.target} does not come back, switch it on {where}"
        plan = FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(self.target, *site.inventory.guests_of(self.target)),
            manual_undo_commands=(inspect, switch_on),
            needs_out_of_band=self.power_cut,
            nodes_down=(self.target,),
            parameters={"boot_budget_s": node.boot_budget},
            state_before={"boot_id": self._read_boot_id(site)},
        )
        plan = with_address_baselines(site, plan)
        if not self.power_cut or node.power_switch is None:
            return plan
        plan = replace(
            plan,
            manual_undo_commands=(node.power_switch.on_by_hand(self.target), switch_on, inspect),
        )
        return add_switches(site, plan, {self.target: self.off_s})

    def _read_boot_id(self, site: SiteDrivers) -> str:
        """Return the boot ID. Raises ``Refusal`` if the node needs a ``reboot_command``."""
        try:
            return read_boot(site, self.target).boot_id
        except NoSystemdError:
            if self.power_cut or kind_of(self.name).needs_login or site.twin:
                raise
            raise Refusal([_describe_missing_command(site.inventory, self.target)]) from None

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Send the command. The connection may break before the response arrives."""
        if uses_switches(plan):
            self._switched.inject(site, plan)
            return
        if self.power_cut:
            site.power.power_cycle(self.target)
            return
        # --no-block: the response must not depend on the progress of the shutdown.
        command = "systemctl reboot --no-block"
        try:
            result = site.runner.run(self.target, command, timeout_s=COMMAND_TIMEOUT_S)
        except Unreachable, TimedOut:
            return
        if not result.ok:
            raise Rejected(f"{self.target}: {command!r} failed: {result.describe_failure()}")

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait for a new boot ID, within the node's boot budget.

        The wait ends early if the node still has the old ID after 30 s and is not shutting down.
        """
        if uses_switches(plan):
            return self._switched.prove_active()
        before = plan.state_before["boot_id"]
        began = site.clock.monotonic()

        def check_rebooted() -> FaultConfirmation:
            try:
                now = read_boot(site, self.target)
            except DriverError as error:
                raise Unreachable(f"the node does not respond: {error}") from error
            if now.boot_id != before:
                return FaultConfirmation(True, f"boot ID {before} became {now.boot_id}")
            if now.state != "stopping" and site.clock.monotonic() - began > BITE_WINDOW_S:
                return FinalFaultConfirmation(
                    False,
                    f"{self.target} is still running with boot ID {before} "
                    f"{BITE_WINDOW_S:.0f} s after the {self.name}",
                )
            return FaultConfirmation(False, "the node is still shutting down")

        timeout_s = float(plan.parameters["boot_budget_s"])
        late = f"{self.target} was not seen to boot again within {timeout_s:.0f} s"
        proof = poll_until_proven(
            site,
            check_rebooted,
            bound_s=timeout_s,
            host=self.target,
            otherwise=late,
            on_timeout=UnobservedFaultResult,
            poll_s=POLL_S,
        )
        is_silent = isinstance(proof, UnobservedFaultResult)
        return explain_moved_target(site, plan, proof) if is_silent else proof

    def has_rebooted(self, site: SiteDrivers, plan: FaultPlan) -> bool:
        """Return whether the node responds now, with a new boot ID."""
        boot = try_read_boot(site, self.target)
        return boot is not None and boot.boot_id != plan.state_before["boot_id"]

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Switch the node's outlet on if it may be off. Other reboots leave nothing to undo."""
        if uses_switches(plan):
            self._switched.revert(site, plan)

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Wait until the node responds and has finished booting, within its boot budget.

        If the boot ID is unchanged, the node must stay up for 30 s to count as restored. A shutdown
        can begin seconds after its command, because logind waits for inhibitors.
        """
        if uses_switches(plan):
            return self._switched.prove_reverted(site, plan)
        timeout_s = float(plan.parameters["boot_budget_s"])
        began = site.clock.monotonic()

        def check_booted() -> FaultConfirmation:
            now = read_boot(site, self.target, needs_systemd=False)
            if now.boot_id != plan.state_before.get("boot_id"):
                if now.has_finished_booting:
                    return FaultConfirmation(
                        True, f"{self.target} has finished booting: {now.state}"
                    )
                return FaultConfirmation(False, f"systemd reports {now.state}")
            if now.has_finished_booting and site.clock.monotonic() - began > BITE_WINDOW_S:
                return FaultConfirmation(
                    True, f"{self.target} was not rebooted and is still up: {now.state}"
                )
            return FaultConfirmation(
                False, f"systemd reports {now.state}, and the boot ID has not changed"
            )

        late = f"{self.target} had not finished booting after {timeout_s:.0f} s"
        proof = poll_until_proven(
            site, check_booted, bound_s=timeout_s, host=self.target, otherwise=late, poll_s=POLL_S
        )
        return explain_moved_target(site, plan, proof)


def reboot(node: str) -> RebootFault:
    """Reboot a node gracefully."""
    return RebootFault(node)


def power_cut(node: str) -> RebootFault:
    """Cut and restore a node's power, through its power switch or its BMC."""
    return RebootFault(node, power_cut=True)
