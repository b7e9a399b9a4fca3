"""The ``virtual-addresses-held`` invariant: exactly one host has each virtual address.

Any of the declared holders will do. If none has it, the service is down; if two do, they answer
alternately (VRRP split brain, RFC 5798).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings, ForEachDeclared
from blackstart.model.facts import NEIGHBOURS, Observed, SiteFacts
from blackstart.model.inventory import Inventory, VirtualAddress
from blackstart.model.virtual_addresses import interface_addresses_of, strip_prefix_length


@dataclass(frozen=True, slots=True)
class VirtualAddressesHeld(ForEachDeclared[VirtualAddress]):
    """Checks that exactly one host holds each virtual address that declares ``held_by``."""

    name: str = "virtual-addresses-held"
    kind = "virtual address with `held_by`"

    def targets(self, inventory: Inventory) -> Mapping[str, VirtualAddress]:
        """Return the virtual addresses that declare which hosts may hold them."""
        return {name: it for name, it in inventory.virtual_addresses.items() if it.held_by}

    def examine(
        self, findings: Findings, evidence: Evidence, _name: str, declared: VirtualAddress
    ) -> str:
        """Check that exactly one host holds the address; moving to another holder is fine."""
        was, _ = self._find_holders(findings, evidence.before, declared, after=False)
        now, all_seen = self._find_holders(findings, evidence.after, declared, after=True)
        if len(was) != 1:
            findings.record_preexisting_problem(
                f"{declared.address} was held by {_format_hosts(was)} before the fault; "
                "exactly one host must have it"
            )
        if len(now) > 1 or (not now and all_seen):
            findings.failed(f"{declared.address} is held by {_format_hosts(now)}")
        moved = "" if was == now else f"; before the fault it was held by {_format_hosts(was)}"
        return f"{declared.address} is held by {_format_hosts(now)}{moved}"

    def _find_holders(
        self, findings: Findings, facts: SiteFacts, declared: VirtualAddress, *, after: bool
    ) -> tuple[list[str], bool]:
        """Return the hosts that have the address, and whether every candidate could be read."""
        read, found, all_seen = findings.after if after else findings.before, [], True
        for name in declared.held_by:
            seen = interface_addresses_of(facts, name)
            if seen is not None and NEIGHBOURS in seen.source:
                seen = Observed(
                    source=seen.source,
                    error="no guest agent reports the other addresses of this guest",
                )
            cards = read(seen, f"the addresses of {name}")
            all_seen = all_seen and cards is not None
            shown = [
                strip_prefix_length(item) for items in (cards or {}).values() for item in items
            ]
            if str(declared.address) in shown:
                found.append(name)
        return found, all_seen


def _format_hosts(names: list[str]) -> str:
    return " and ".join(names) or "no host"


def virtual_addresses_held() -> VirtualAddressesHeld:
    """Require that exactly one of its declared holders has each virtual address."""
    return VirtualAddressesHeld()
