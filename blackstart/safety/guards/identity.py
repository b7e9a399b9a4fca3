"""The guard that checks that the affected guests are the ones that the inventory describes."""

from __future__ import annotations

from blackstart.model.facts import GuestFacts
from blackstart.model.guest_ids import Identity, identity
from blackstart.model.guest_network import nic_macs
from blackstart.model.inventory import Guest
from blackstart.safety.guards.base import GuardResult, Pass, Request


class GuestsAreMeant:
    """Requires that each affected guest's id still belongs to the declared guest."""

    name = "guest-identity"

    def refuse(self, request: Request) -> GuardResult:
        """Refuse if a guest's kind, MAC address or node differs from the inventory.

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
                    name, identity(inventory, name), guests[name], facts
                )
            elif name == target:
                error = facts.config.error if facts is not None else "no data"
                own = identity(inventory, name)
                called = f"{own.tool.noun} {own.id}"
                wrong.append(f"could not confirm that {called} is the guest {name} ({error})")
        if target in guests:
            wrong += self._node_mismatches(target, guests[target], request.facts.guests.get(target))
        if wrong:
            return f"{'; '.join(wrong)}; correct `guests:` in the inventory, or the guest itself"
        return Pass(
            f"every affected guest matches the inventory ({len(touched)} checked)"
            if touched
            else "no guest is affected"
        )

    def _identity_mismatches(
        self, name: str, own: Identity, declared: Guest, facts: GuestFacts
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

    def _node_mismatches(self, name: str, declared: Guest, facts: GuestFacts | None) -> list[str]:
        node = facts.node.value if facts is not None else None
        if node in {None, declared.node}:
            return []
        return [f"{name} is on {node}, but the inventory declares it on {declared.node}"]
