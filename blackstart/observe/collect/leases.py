"""Test a lease at each DHCP server whose inventory entry allows it."""

from blackstart.drivers.base import DhcpLeaseTesterProtocol
from blackstart.model.network.dhcp_facts import DhcpLeaseTestResult
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed


def try_leases(
    inventory: Inventory, client: DhcpLeaseTesterProtocol
) -> dict[str, Observed[DhcpLeaseTestResult]]:
    """Test one lease at each server with ``lease: true``, and return the results by name.

    The tests run one after another: the client has a single MAC address, so two servers on one
    network would confuse each other's transactions.
    """
    return {
        name: client.test_lease_cycle(server.interface, server.address)
        for name, server in inventory.dhcp.items()
        if server.lease
    }
