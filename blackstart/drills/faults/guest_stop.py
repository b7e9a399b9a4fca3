"""The ``guest-stop`` fault: stop a guest hard, and with ``wipe`` delete its containers first.

A hard ``qm stop`` can make Docker lose all containers while their data survives. Restart policies
do not help then; only a site that applies its Compose definitions at boot recovers. So the drill
waits for the *site* to redeploy. If it does not, the drill fails and prints the command, and only
``blackstart recover`` redeploys.

If the guest's ID has passed to a guest with another MAC address, nothing is stopped or started, and
the fault stays open.
"""

from dataclasses import dataclass, field, replace

from blackstart.drills.faults.base import (
    FaultConfirmation,
    FaultPlan,
    manual_command,
    poll_until_proven,
)
from blackstart.drills.faults.on_host import HostFault, require_deadman
from blackstart.drills.faults.planned_undo import UndoStepReverter, run_undo_actions
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.changes import StopGuestStep
from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.faults.undo import COMPOSE, RedeployComposeProjectStep
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.drills.faults.redeploying import plan_redeployment
lazy from blackstart.drills.faults.running_guests import refuse_transient_guests, running_guests

BITE_S = paced(30.0)
WIPE_TIMEOUT_S = paced(60.0)
REDEPLOY_S = paced(120.0)
"""Seconds that the site gets to redeploy after the guest starts, per revert attempt."""


@dataclass(frozen=True)
class GuestStopFault(HostFault):
    """The fault that forces the guest ``target`` off.

    If ``wipe`` names Compose projects, their containers are deleted first. That variant is called
    ``containers-lost`` instead of ``guest-stop``, and needs its own consent.
    """

    target: str
    wipe: str | tuple[str, ...] | None = None
    name: str = field(default="guest-stop", init=False)

    def __post_init__(self) -> None:
        if self.wipe is not None:
            object.__setattr__(self, "name", "containers-lost")

    @property
    def _projects(self) -> tuple[str, ...]:
        return (self.wipe,) if isinstance(self.wipe, str) else self.wipe or ()

    def host(self, site: SiteDrivers) -> str:
        """Return the guest's hypervisor, where the stop and the dead-man timer run."""
        return site.inventory.guests[self.target].node

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return the step that stops the guest, found by its declared id on its declared node.

        The ``guest-identity`` guard checks that this is the intended guest. Later steps identify it
        by its MAC address.
        """
        guest, node = site.inventory.guests[self.target], self.host(site)
        own = guest_id_and_tool(site.inventory, self.target)
        for seen in running_guests(site, node):
            if seen.tool == own.tool.name and own.id in seen.ids:
                refuse_transient_guests(node, [seen])
                mac = guest.mac if guest.mac in seen.cards else next(iter(seen.cards), None)
                return (StopGuestStep(vmid=own.id, tool=seen.tool, mac=mac),)
        raise Rejected(f"{self.target} ({own}) is not running on {node}")

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return only the guest."""
        return (self.target,)

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the stop, with an undo that starts the guest and can redeploy a wiped project.

        Raises ``Rejected`` if the project is not on this guest, is not running, could not be
        redeployed unchanged, or keeps data inside its containers.
        """
        if self.target not in site.inventory.guests:
            raise Rejected(
                f"{self.target} is not a guest; on a node, use remove_compose_containers"
            )
        plan = super().plan(site)
        if self.wipe is None:
            return plan
        redeploys = []
        for name in self._projects or ("",):
            declared = site.inventory.compose.get(name)
            if declared is None or declared.host != self.target:
                project = f"Compose project {name}".strip()
                raise Rejected(f"the inventory declares no {project} on {self.target}")
            redeploys.append(plan_redeployment(site, name, declared))
        by_hand = (manual_command(site.inventory, self.target, it.by_hand()) for it in redeploys)
        wiped = ", ".join(self._projects)
        return replace(
            plan,
            undo=(*plan.undo, *redeploys),
            manual_undo_commands=(*plan.manual_undo_commands, *by_hand),
            parameters={**plan.parameters, "wipe": wiped, "redeployed_by": "the site itself"},
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Remove the containers, if wiping, then stop the guest. Both need an armed dead-man timer.

        Raises ``DriverError`` if a command fails or the timer has fired.
        """
        for name, again in zip(self._projects, redeploy_steps(plan), strict=True):
            site.deadmen.renew(require_deadman(plan))
            result = site.runner.run(self.target, wipe_command(again), timeout_s=WIPE_TIMEOUT_S)
            if not result.ok:
                reason = result.describe_failure()
                raise Rejected(
                    f"{self.target}: the containers of {name} could not be removed: {reason}"
                )
        super().inject(site, plan)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 30 s that the hypervisor reports the guest as stopped."""

        def check_stopped() -> FaultConfirmation:
            status = site.guests.status(self.target)
            if status == "stopped":
                return FaultConfirmation(True, f"{self.target} is stopped")
            return FaultConfirmation(False, status)

        return poll_until_proven(
            site,
            check_stopped,
            bound_s=BITE_S,
            otherwise=f"{self.target} did not stop within {BITE_S:.0f} s; last status",
        )

    def revert(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Start the guest, but leave redeploying its containers to the site."""
        run_undo_actions(site, plan, _start_steps(plan))

    def prove_reverted(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm that the guest runs within 60 s, and a wiped project again within 120 s."""
        proof = UndoStepReverter.prove_reverted(self, site, replace(plan, undo=_start_steps(plan)))
        if not proof.holds:
            return proof
        lost = redeploy_steps(plan)
        for name, action in zip(self._projects, lost, strict=True):
            if not self._wait_for_redeploy(site, plan, action):
                by_person = manual_command(site.inventory, self.target, action.by_hand())
                fix = f"; redeploy it with: {by_person}; or run: {blackstart_command('recover')}"
                return FaultConfirmation(
                    False,
                    f"{self.target} is running, but did not redeploy the Compose project "
                    f"{name} within {REDEPLOY_S:.0f} s{'' if site.twin else fix}",
                )
        names = ", ".join(self._projects)
        healed = f"; {names} was redeployed without help from the drill" if lost else ""
        return FaultConfirmation(True, f"{proof.detail}{healed}")

    def _wait_for_redeploy(
        self, site: SiteDrivers, plan: FaultPlan, action: RedeployComposeProjectStep
    ) -> bool:
        def check_containers_running() -> FaultConfirmation:
            return FaultConfirmation(
                self._test_succeeds(site, plan, action.proof(), action), action.kind
            )

        return poll_until_proven(site, check_containers_running, bound_s=REDEPLOY_S).holds


def redeploy_steps(plan: FaultPlan) -> tuple[RedeployComposeProjectStep, ...]:
    """Return the steps of a plan's undo that redeploy a Compose project."""
    return tuple(step for step in plan.undo if isinstance(step, RedeployComposeProjectStep))


def _start_steps(plan: FaultPlan) -> tuple[UndoStep, ...]:
    return tuple(step for step in plan.undo if not isinstance(step, RedeployComposeProjectStep))


def wipe_command(again: RedeployComposeProjectStep) -> str:
    """Return the command that removes a project's containers but keeps volumes and images.

    One-off containers of ``docker compose run`` are kept too. The command succeeds if no service
    container is left.
    """
    found = f"docker ps --all --quiet {again.containers} --filter {COMPOSE}.oneoff=False"
    return f'ids=$({found}) && docker rm --force $ids >/dev/null && [ -z "$({found})" ]'


def stop_guest(guest: str, wipe: str | None = None) -> GuestStopFault:
    """Stop a guest hard; with ``wipe``, also delete that Compose project's containers."""
    return GuestStopFault(guest, wipe)
