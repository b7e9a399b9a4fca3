"""Confirm that the DHCP servers which a fault left down make offers again."""

from collections.abc import Iterable

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drivers.base import SiteDrivers
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts

AWAITED_SERVERS = "awaited_dhcp_servers"
"""The key in ``FaultPlan.parameters`` of the servers that must make an offer before it closes."""


def has_dhcp_service(inventory: Inventory, facts: SiteFacts, server: str) -> bool | None:
    """Return whether a declared server or its partner made an offer; ``None`` if unknown."""
    interface = inventory.dhcp[server].interface
    offers = facts.dhcp_offers.get(interface)
    if offers is None or offers.value is None:
        return None
    partners = (entry for entry in inventory.dhcp.values() if entry.interface == interface)
    return any(str(partner.address) in offers.value for partner in partners)


def confirm_dhcp_servers(
    site: SiteDrivers, plan: FaultPlan, proof: FaultConfirmation
) -> FaultConfirmation:
    """Return the proof of a revert, or a negative one if a server that it awaits is still down."""
    awaited: Iterable[str] = plan.parameters.get(AWAITED_SERVERS, ())
    servers = [server for server in awaited if server in site.inventory.dhcp]
    if not (servers and proof.holds):
        return proof
    facts = site.facts()
    for server in servers:
        is_serving = has_dhcp_service(site.inventory, facts, server)
        if is_serving is None:
            offers = facts.dhcp_offers.get(site.inventory.dhcp[server].interface)
            error = offers.error if offers else "no request was sent"
            return FaultConfirmation(False, f"DHCP server {server} could not be probed: {error}")
        if not is_serving:
            return FaultConfirmation(False, f"DHCP server {server} still makes no offer")
    return FaultConfirmation(True, f"{proof.detail}; DHCP makes offers again")
