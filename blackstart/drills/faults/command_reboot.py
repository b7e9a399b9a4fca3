"""Reboot a node that has a login with the owner's command, whatever its init system.

The command is handled as for a node without a login, but only a new boot ID confirms the reboot.
"""

from typing import ClassVar

from blackstart.drills.faults.appliance_reboot import ApplianceRebootFault, with_reboot_command
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.boot_state import read_boot
from blackstart.drills.faults.moved_nodes import with_address_baselines
from blackstart.drills.faults.reboot_watcher import LoginRebootWatcher, RebootWatcher
from blackstart.drivers.base import SiteDrivers


class CommandRebootFault(ApplianceRebootFault):
    """A ``reboot`` of the node ``target``, which has a login and a ``reboot_command``."""

    watcher_class: ClassVar[type[RebootWatcher]] = LoginRebootWatcher
    up_evidence: ClassVar[str] = "has booted and accepts logins"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the boot ID, so that a command without effect can be detected."""
        node = site.inventory.nodes[self.target]
        assert node.reboot_command is not None
        boot = read_boot(site, self.target, needs_systemd=False)
        plan = FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(self.target, *site.inventory.guests_of(self.target)),
            manual_undo_commands=(self._rescue,),
            nodes_down=(self.target,),
            parameters={"boot_budget_s": node.boot_budget},
            state_before={"boot_id": boot.boot_id, "planned_wall": site.clock.wall()},
        )
        return with_reboot_command(with_address_baselines(site, plan), node.reboot_command)
