"""The ``guest-reboot`` fault: reboot a guest through its hypervisor.

One API call is enough; the hypervisor completes the reboot even if blackstart dies. The reboot is
confirmed by the guest's uptime as the hypervisor reports it.
"""

from dataclasses import dataclass

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    FaultReversibility,
    manual_command,
    poll_until_proven,
)
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.pace import paced

REBOOT_S = paced(180.0)
"""Timeout of the reboot task; a guest's shutdown may take twice ``DefaultTimeoutStopSec``."""
LATER_S = 3.0
"""Seconds by which the start time must move to count as a reboot; uptimes are imprecise."""


@dataclass(frozen=True, slots=True)
class GuestRebootFault:
    """Reboot the guest ``target``."""

    target: str
    name: str = "guest-reboot"

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Record the guest's start time in a plan. Raises ``Rejected`` if it is not running."""
        guest = site.inventory.guests[self.target]
        vitals = site.guests.uptime_and_memory(self.target)
        if not vitals.running:
            raise Rejected(f"{self.target} is not running, so it cannot be rebooted")
        own = guest_id_and_tool(site.inventory, self.target)
        return FaultPlan(
            fault=self.name,
            target=self.target,
            reversibility=FaultReversibility.SELF_HEALING,
            blast_radius=(self.target,),
            manual_undo_commands=(
                f"# if {self.target} stays off, start it:",
                manual_command(site.inventory, guest.node, own.tool.start.format(id=own.id)),
            ),
            parameters={"budget_s": guest.budget},
            state_before={"started_at": site.clock.monotonic() - vitals.uptime_s},
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Request the reboot and wait for the hypervisor's task. Raises ``DriverError``."""
        site.guests.reboot(self.target, timeout_s=REBOOT_S)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm, within the guest's recovery budget, that the reboot happened.

        It did if the guest has a new start time. It also did if the guest shut down and stays off;
        an invariant reports that as a failure.
        """
        before = float(plan.state_before["started_at"])
        bound_s = float(plan.parameters["budget_s"])
        off = False

        def check_restarted() -> FaultConfirmation:
            nonlocal off
            off = False  # if the query fails, the guest is not known to be off
            vitals = site.guests.uptime_and_memory(self.target)
            if off := not vitals.running:
                return FaultConfirmation(False, "the guest is off")
            if site.clock.monotonic() - vitals.uptime_s - before < LATER_S:
                return FaultConfirmation(
                    False,
                    f"the guest has been running for {vitals.uptime_s:.0f} s, since before the "
                    "reboot",
                )
            return FaultConfirmation(True, f"{self.target} was started {vitals.uptime_s:.0f} s ago")

        late = f"{self.target} did not restart within {bound_s:.0f} s"
        proof = poll_until_proven(site, check_restarted, bound_s=bound_s, otherwise=late)
        if off:
            return FaultConfirmation(
                True, f"{self.target} was shut down and is still off {bound_s:.0f} s later"
            )
        return proof

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Do nothing: the drill tests whether the guest comes back by itself."""

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within the guest's budget that it is running and has booted."""
        bound_s = float(plan.parameters["budget_s"])

        def check_booted() -> FaultConfirmation:
            guest = site.guests.observe()[self.target]
            if guest.status.value == "running" and guest.booted.value is True:
                return FaultConfirmation(True, f"{self.target} is running and has booted")
            status = guest.status.value or guest.status.error
            return FaultConfirmation(
                False, f"the guest is {status}, booted: {guest.booted.value or guest.booted.error}"
            )

        late = f"{self.target} did not come back within {bound_s:.0f} s"
        return poll_until_proven(site, check_booted, bound_s=bound_s, otherwise=late)


def reboot_guest(guest: str) -> GuestRebootFault:
    """Reboot a guest gracefully through its hypervisor."""
    return GuestRebootFault(guest)
