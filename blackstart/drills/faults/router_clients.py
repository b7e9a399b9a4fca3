"""Test the reservations of a DHCP server without a login, by making its clients renew."""

from blackstart.drills.faults.lease_renewal import DhcpRenewalFault, renew_all_leases
from blackstart.model.outages.subjects import subject, subjects_at
from blackstart.model.site.inventory import Inventory


def is_dhcp_appliance(inventory: Inventory, host: str) -> bool:
    """Return whether a node or guest has no login, and runs a declared DHCP server."""
    if host not in inventory.nodes | inventory.guests or inventory.ssh_of(host) is not None:
        return False
    served = subjects_at(inventory, host)
    return any(subject("dhcp", server) in served for server in inventory.dhcp)


def renew_leases_from(inventory: Inventory, router: str) -> tuple[DhcpRenewalFault, ...]:
    """Return the renewals that follow the reboot of a DHCP server without a login, or else none.

    Only a renewal shows whether such a server has kept a reservation. Each host that has consented
    to a renewal after a restart gets one.
    """
    return renew_all_leases(inventory) if is_dhcp_appliance(inventory, router) else ()
