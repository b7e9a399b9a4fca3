"""Stop a guest hard, like a power cut; with ``wipe`` its container records are lost as well.

After a hard ``qm stop`` an owner's Docker had lost all containers, while all data was there.
Nothing starts by itself then, whatever the restart policy; only a site that applies its Compose
definitions at boot recovers. So the drill waits for the *site* to redeploy. If it does not, that is
the verdict, with the command, and only then does ``recover`` redeploy.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from blackstart.drivers.base import Site
from blackstart.errors import Rejected
from blackstart.faults.base import Plan, Proof, by_hand, until
from blackstart.faults.on_host import HostFault
from blackstart.faults.planned_undo import PlannedUndo, run_all
from blackstart.faults.redeploying import redeployment
from blackstart.faults.running_guests import refuse_transient_guests, running_guests
from blackstart.invocation import command_line
from blackstart.model.changes import StopGuest
from blackstart.model.guest_ids import identity
from blackstart.model.steps import Change
from blackstart.model.undo import COMPOSE, Redeploy
from blackstart.pace import paced

BITE_S = paced(30.0)
WIPE_TIMEOUT_S = paced(60.0)
REDEPLOY_S = paced(120.0)
"""Seconds after the guest's start in which the site must have redeployed, for each attempt of the
drill to prove the revert."""


@dataclass(frozen=True)
class GuestStop(HostFault):
    """Stop ``target``; ``wipe`` names a Compose project of the inventory that runs on it.

    The hard stop and the loss of containers each need their own consent.
    """

    target: str
    wipe: str | None = None
    name: str = field(default="guest-stop", init=False)

    def __post_init__(self) -> None:
        if self.wipe is not None:
            object.__setattr__(self, "name", "containers-lost")

    def host(self, site: Site) -> str:
        """Its hypervisor, which also has the dead-man."""
        return site.inventory.guests[self.target].node

    def changes(self, site: Site) -> tuple[Change, ...]:
        """One hard stop, of the guest with the declared id on the declared node.

        The guard ``guest-identity`` checks that it is the intended one; from here on its network
        card identifies it.
        """
        guest, node = site.inventory.guests[self.target], self.host(site)
        own = identity(site.inventory, self.target)
        for seen in running_guests(site, node):
            if seen.tool == own.tool.name and own.id in seen.ids:
                refuse_transient_guests(node, [seen])
                mac = guest.mac if guest.mac in seen.cards else next(iter(seen.cards), None)
                return (StopGuest(vmid=own.id, tool=seen.tool, mac=mac),)
        raise Rejected(f"{self.target} ({own}) is not running on {node}")

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Only the guest."""
        return (self.target,)

    def plan(self, site: Site) -> Plan:
        """The undo starts the guest; the site must then redeploy a wiped project.

        Raises ``Rejected`` when the project is not on this guest, does not run, could not be
        deployed again as it is, or keeps data that would be lost with its containers.
        """
        plan = super().plan(site)
        if self.wipe is None:
            return plan
        declared = site.inventory.compose.get(self.wipe)
        if declared is None or declared.guest != self.target:
            raise Rejected(
                f"the inventory declares no Compose project {self.wipe} on {self.target}"
            )
        again = redeployment(site, self.wipe, declared)
        return replace(
            plan,
            undo=(*plan.undo, again),
            rescue=(*plan.rescue, by_hand(site.inventory, self.target, again.by_hand())),
            parameters={**plan.parameters, "wipe": self.wipe, "redeployed_by": "the site itself"},
        )

    def inject(self, site: Site, plan: Plan) -> None:
        """Remove the containers first, then stop the guest: both only with an armed dead-man.

        Raises ``DriverError`` when a command failed or the dead-man has fired.
        """
        for again in _redeployments(plan):
            if plan.deadman is None:
                raise Rejected(
                    f"{self.name} on {self.target} was not injected: no dead-man timer is armed"
                )
            site.deadmen.renew(plan.deadman)
            result = site.runner.run(self.target, wiping(again), timeout_s=WIPE_TIMEOUT_S)
            if not result.ok:
                said = result.stderr.strip() or f"exit {result.exit_code}"
                raise Rejected(
                    f"{self.target}: the containers of {self.wipe} could not be removed: {said}"
                )
        super().inject(site, plan)

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """The API shows it stopped, within 30 s."""

        def stopped() -> Proof:
            status = site.guests.status(self.target)
            if status == "stopped":
                return Proof(True, f"{self.target} is stopped")
            return Proof(False, status)

        return until(
            site,
            stopped,
            bound_s=BITE_S,
            otherwise=f"{self.target} did not stop within {BITE_S:.0f} s; last status",
        )

    def revert(self, site: Site, plan: Plan) -> None:
        """Start the guest, without redeploying: the site must do that itself."""
        ours = [action for action in plan.undo if not isinstance(action, Redeploy)]
        run_all(site, plan, ours)

    def prove_reverted(self, site: Site, plan: Plan) -> Proof:
        """The guest runs, and the site has redeployed what was wiped, within 60 s and 120 s."""
        ours = tuple(action for action in plan.undo if not isinstance(action, Redeploy))
        proof = PlannedUndo.prove_reverted(self, site, replace(plan, undo=ours))
        if not proof.holds:
            return proof
        lost = _redeployments(plan)
        for action in lost:
            if not self._redeployed(site, plan, action):
                by_person = by_hand(site.inventory, self.target, action.by_hand())
                return Proof(
                    False,
                    f"{self.target} is running, but did not redeploy the Compose project "
                    f"{self.wipe} within {REDEPLOY_S:.0f} s; redeploy it with: {by_person}; or "
                    f"run: {command_line('recover')}",
                )
        healed = f"; {self.wipe} was redeployed without help from the drill" if lost else ""
        return Proof(True, f"{proof.detail}{healed}")

    def _redeployed(self, site: Site, plan: Plan, action: Redeploy) -> bool:
        def running() -> Proof:
            return Proof(self._holds(site, plan, action.proof(), action), action.kind)

        return until(site, running, bound_s=REDEPLOY_S).holds


def _redeployments(plan: Plan) -> tuple[Redeploy, ...]:
    return tuple(action for action in plan.undo if isinstance(action, Redeploy))


def wiping(again: Redeploy) -> str:
    """The command that removes every container of the project; volumes and images stay.

    Containers of ``docker compose run`` belong to no service and stay, too. Exits with 0 when no
    container is left.
    """
    found = f"docker ps --all --quiet {again.containers} --filter {COMPOSE}.oneoff=False"
    return f'ids=$({found}) && docker rm --force $ids >/dev/null && [ -z "$({found})" ]'


def stop_guest(guest: str, wipe: str | None = None) -> GuestStop:
    """Stop a guest hard; with ``wipe``, that Compose project's container records are lost too."""
    return GuestStop(guest, wipe)
