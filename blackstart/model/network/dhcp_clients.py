"""What is observed of DHCP clients around an outage. Times are on the drill's clock."""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.model.network.dhcp_facts import DhcpFacts
from blackstart.model.site.hosting import running_hosts
from blackstart.model.site.inventory import Inventory

LEASE_CLIENTS = "lease_clients"
"""The key in ``FaultPlan.parameters`` of the hosts that lose their leases, if any lease can end."""


@dataclass(frozen=True, slots=True)
class NicAddress:
    """An IPv4 address of a NIC. ``expires_at`` is ``None`` if it has no lifetime."""

    device: str
    mac: str
    address: str
    expires_at: float | None = None

    @property
    def is_leased(self) -> bool:
        """Whether the address has a lifetime, which only a DHCP client sets."""
        return self.expires_at is not None


@dataclass(frozen=True, slots=True)
class HostAddresses:
    """A host's IPv4 addresses and its uptime, as read at the time ``read_at``."""

    read_at: float
    uptime_s: float
    addresses: tuple[NicAddress, ...]


@dataclass(frozen=True, slots=True)
class DhcpLeaseLossEvent:
    """A log message in which a DHCP client says that it has no lease; ``device`` may be empty."""

    at: float
    device: str
    message: str


@dataclass(frozen=True, slots=True)
class DhcpClientRecord:
    """The observations of one host. A reading is ``None`` without a login, or if it failed.

    Attributes:
        at_start: Read just after the server stopped, when no lease could be extended any more.
        after: Read after the recovery.
        losses: The messages of the host's DHCP client, oldest first.
        without_address: The source that saw a running guest without its address in the outage.
    """

    at_start: HostAddresses | None = None
    after: HostAddresses | None = None
    losses: tuple[DhcpLeaseLossEvent, ...] = ()
    without_address: str = ""


def hosts_losing_leases(
    inventory: Inventory,
    server: DhcpFacts | None,
    readings: Mapping[str, HostAddresses],
    outage_s: float,
) -> list[str] | None:
    """Return the hosts whose leases may end while a server is down; ``None`` if no lease can.

    A client renews at half of its lease time, so that only the other half is certain to be left. A
    host without a reading counts if the server assigns its address.
    """
    partners = (server.failover.value or {}).values() if server else ()
    if partners and all(state.partner_serves for state in partners):
        return None
    lease_s = server.lease_s.value if server else None
    outlasts_leases = lease_s is not None and outage_s >= lease_s / 2

    def may_expire(nic: NicAddress, read_at: float) -> bool:
        if nic.expires_at is None:  # BusyBox's client sets no lifetime
            return outlasts_leases and server is not None and server.has_leased(nic.address)
        if server is not None and server.assigns(nic.address, nic.mac) is False:
            return False
        return outlasts_leases or nic.expires_at - read_at <= outage_s

    def loses_lease(host: str) -> bool:
        if reading := readings.get(host):
            return any(may_expire(nic, reading.read_at) for nic in reading.addresses)
        address = (inventory.nodes.get(host) or inventory.guests[host]).address
        return outlasts_leases and server is not None and bool(server.assigns(str(address)))

    hosts = list(filter(loses_lease, running_hosts(inventory)))
    return hosts if hosts or outlasts_leases else None
