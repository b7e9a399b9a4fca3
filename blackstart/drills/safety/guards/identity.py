"""The guard that checks that the affected guests are the ones that the inventory describes."""

from __future__ import annotations

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.model.hypervisors.guest_ids import GuestIdentity, guest_id_and_tool
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.site.inventory import Guest
from blackstart.model.site.placement import declared_node
from blackstart.model.snapshots.facts import GuestFacts

_BY_HYPERVISOR = ("guest-stop", "containers-lost", "guest-reboot")
"""The faults that a node carries out, and that affect nothing but the guest."""


class GuestIdsMatchGuard:
    """Requires that each affected guest's id still belongs to the declared guest."""

    name = "guest-identity"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a guest's kind or MAC address differs from the inventory.

        Names often differ between hypervisor and inventory, so they only count for a guest without
        a NIC. An unreadable guest that is not the target is left to the ``healthy`` guard.
        """
        inventory, target = request.site.inventory, request.plan.target
        guests = inventory.guests
        touched = [name for name in guests if name in {*request.expected_down, target}]
        wrong: list[str] = []
        for name in touched:
            facts = request.facts.guests.get(name)
            if facts is not None and (facts.config.known or facts.interfaces.known):
                wrong += self._identity_mismatches(
                    name, guest_id_and_tool(inventory, name), guests[name], facts
                )
            elif name == target:
                error = facts.config.error if facts is not None else "no data"
                own = guest_id_and_tool(inventory, name)
                called = f"{own.tool.noun} {own.id}"
                wrong.append(f"could not confirm that {called} is the guest {name} ({error})")
        if target in guests:
            wrong += self._node_mismatches(request)
        if wrong:
            return f"{'; '.join(wrong)}; correct `guests:` in the inventory, or the guest itself"
        return SafetyGuardApproval(
            f"every affected guest matches the inventory ({len(touched)} checked)"
            if touched
            else "no guest is affected"
        )

    def _identity_mismatches(
        self, name: str, own: GuestIdentity, declared: Guest, facts: GuestFacts
    ) -> list[str]:
        config = facts.config.value or {}
        seen = {*nic_macs(config), *(mac.lower() for mac in facts.interfaces.value or {})}
        called = config.get("name") or config.get("hostname") or ""
        if declared.mac in seen or (not seen and called.lower() in {name, *declared.names}):
            return []
        has = ", ".join(sorted(seen)) or "no NIC"
        return [
            f"{own.tool.kind} {own.id} is not {name} ({declared.mac}) but "
            f"{called or 'a guest without a name'} ({has})"
        ]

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
