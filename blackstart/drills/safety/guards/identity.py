"""The guard that checks that the affected guests are the ones that the inventory describes."""

from dataclasses import replace
from threading import Lock

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.errors import Unreachable
from blackstart.model.hypervisors.guest_access import enterable_containers
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import declared_node
from blackstart.model.snapshots.facts import GuestFacts
lazy from blackstart.drills.safety.deadman import DeadManTimerDriver

_BY_HYPERVISOR = ("guest-stop", "containers-lost", "guest-reboot")
"""The faults that a node carries out, and that affect nothing but the guest."""


def identity_error(inventory: Inventory, name: str, facts: GuestFacts | None) -> str:
    """Return why a guest's id is not known to belong to the declared guest, or an empty string.

    Names often differ between hypervisor and inventory, so they only count for a guest without a
    NIC.
    """
    identity, declared = guest_id_and_tool(inventory, name), inventory.guests[name]
    if facts is None or not _is_readable(facts):
        error = facts.config.error if facts is not None else "no data"
        label = f"{identity.tool.noun} {identity.id}"
        return f"could not confirm that {label} is the guest {name} ({error})"
    config = facts.config.value or {}
    macs = {*nic_macs(config), *(mac.lower() for mac in facts.interfaces.value or {})}
    hostname = config.get("name") or config.get("hostname") or ""
    if declared.mac in macs or (not macs and hostname.lower() in {name, *declared.names}):
        return ""
    return (
        f"{identity.tool.kind} {identity.id} is not {name} ({declared.mac}) but "
        f"{hostname or 'a guest without a name'} ({', '.join(sorted(macs)) or 'no NIC'})"
    )


def _is_readable(facts: GuestFacts | None) -> bool:
    return facts is not None and (facts.config.known or facts.interfaces.known)


class ConfirmedGuestRunner:
    """A ``CommandRunner`` that enters a container by its id only once its identity is confirmed."""

    def __init__(self, site: SiteDrivers) -> None:
        self._site = site
        self._containers = enterable_containers(site.inventory)
        self._facts: dict[str, GuestFacts] = {}
        self._lock = Lock()

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command. An unconfirmed container is ``Unreachable``."""
        if host in self._containers:
            with self._lock:
                if not _is_readable(self._facts.get(host)):  # its node may have booted since
                    self._facts = dict(self._site.guests.observe())
                error = identity_error(self._site.inventory, host, self._facts.get(host))
            if error:
                raise Unreachable(f"{host} was not entered: {error}")
        return self._site.runner.run(host, command, timeout_s=timeout_s, stdin=stdin)

    def forget(self, host: str) -> None:
        """Drop the connection to a host."""
        self._site.runner.forget(host)


def with_confirmed_guests(site: SiteDrivers) -> SiteDrivers:
    """Return drivers that enter no unconfirmed container, for commands that run no guards."""
    runner = ConfirmedGuestRunner(site)
    if isinstance(site.deadmen, DeadManTimerDriver):  # simulated timers run no commands
        site = replace(site, deadmen=DeadManTimerDriver(runner))
    return replace(site, runner=runner)


class GuestIdsMatchGuard:
    """Requires that each affected guest's id still belongs to the declared guest."""

    name = "guest-identity"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a guest's kind or MAC address differs from the inventory.

        An unreadable guest that is not the target is left to the ``healthy`` guard.
        """
        inventory, target = request.site.inventory, request.plan.target
        guests = inventory.guests
        touched = [name for name in guests if name in {*request.expected_down, target}]
        wrong: list[str] = []
        for name in touched:
            facts = request.facts.guests.get(name)
            error = identity_error(inventory, name, facts)
            if error and (name == target or _is_readable(facts)):
                wrong.append(error)
        if target in guests:
            wrong += self._node_mismatches(request)
        if wrong:
            return f"{'; '.join(wrong)}; correct `guests:` in the inventory, or the guest itself"
        return SafetyGuardApproval(
            f"every affected guest matches the inventory ({len(touched)} checked)"
            if touched
            else "no guest is affected"
        )

    def _node_mismatches(self, request: SafetyGuardContext) -> list[str]:
        """Check the target's node. Its consent covers only its declared node's other guests."""
        plan, name = request.plan, request.plan.target
        guest, facts = request.site.inventory.guests[name], request.facts.guests.get(name)
        node = (facts.node.value if facts is not None else None) or guest.node
        home = declared_node(guest)
        moved = f"{name} is on {node}, but the inventory declares it on {home}"
        if node != guest.node:
            planned = f"{name} has moved from {guest.node} to {node} since the fault was planned"
            return [planned if node == home else moved]
        spares_node = plan.fault in _BY_HYPERVISOR or plan.undo_host in (None, name)
        if node == home or (spares_node and request.expected_down <= {name}):
            return []
        return [f"{moved}, and {plan.fault} would also affect {node}"]
