"""Find in a DHCP server's leases that a silent node has come back at another address."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.model.network.address_cells import non_maas_dhcp_servers
from blackstart.model.network.dhcp_assignments import fixed_addresses
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpLease
from blackstart.model.network.node_nics import NodeAddressMode, node_nic
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, SiteFacts
from blackstart.model.values.ip_addresses import addresses_of_mac, family
from blackstart.model.values.observed import Record


class NodeAddressBaseline(Record):
    """A node's NIC before a fault, at the Unix time ``taken_at``.

    Attributes:
        mac: The MAC address of the NIC with the declared address; empty if unknown.
        addresses: All of the node's addresses.
        is_leased: Whether the declared address came from DHCP; ``None`` if unknown.
    """

    taken_at: float
    mac: str = ""
    addresses: tuple[str, ...] = ()
    is_leased: bool | None = None


@dataclass(frozen=True, slots=True)
class MovedNode:
    """A node with a new lease of another address. ``reason`` is empty if no fact shows one."""

    name: str
    declared: str
    address: str
    mac: str
    source: str
    reason: str

    def __str__(self) -> str:
        because = f", because {self.reason}" if self.reason else ""
        return f"{self.name} is up at another address, {self.address}{because} ({self.source})"


def has_readable_dhcp_server(inventory: Inventory) -> bool:
    """Return whether the inventory declares a DHCP server on a host with a login."""
    hosts = (*non_maas_dhcp_servers(inventory), inventory.maas.host if inventory.maas else None)
    return any(inventory.ssh_of(host) is not None for host in hosts if host)


def address_baseline(inventory: Inventory, name: str, taken_at: float) -> NodeAddressBaseline:
    """Return what the census has seen of a node's addresses."""
    nic, network = node_nic(inventory, name), inventory.observed_network.hosts.get(name)
    return NodeAddressBaseline(
        taken_at=taken_at,
        mac=nic.mac,
        addresses=tuple(network.addresses) if network is not None else (),
        is_leased=None if nic.mode is NodeAddressMode.UNKNOWN else nic.mode is NodeAddressMode.DHCP,
    )


def find_moved_node(
    inventory: Inventory, facts: SiteFacts, name: str, baseline: NodeAddressBaseline
) -> MovedNode | None:
    """Return a node's new address, if it is silent and has leased another since the baseline."""
    if name in facts.hosts and facts.hosts[name].boot_id.known:
        return None
    declared = str(inventory.nodes[name].address)
    mac = baseline.mac or node_nic(inventory, name, facts).mac
    for server in facts.dhcp.values():
        leases = [*_leases_since(server, baseline.taken_at, facts.taken_at)]
        by_name = [
            lease for lease in leases if (lease.hostname or "").lower().partition(".")[0] == name
        ]
        # Firmware that boots from the network also takes a lease, but it sends no host name.
        usable = by_name if baseline.is_leased is False else leases
        matches = [lease for lease in usable if mac and lease.mac == mac] or by_name
        if not matches or matches[-1].address in (declared, *baseline.addresses):
            continue
        lease = matches[-1]
        reason = _explain_move(server, declared, lease) if baseline.is_leased else ""
        return MovedNode(
            name,
            declared,
            lease.address,
            lease.mac or "",
            server.leases.source,
            reason if lease.mac == mac else "",
        )
    return None


def other_address(guest: GuestFacts, mac: str, old: str, before: GuestFacts | None = None) -> str:
    """Return the address that a guest's NIC has instead of ``old``, or an empty string.

    Addresses that the NIC already had in ``before`` are ignored.
    """
    addresses = addresses_of_mac(guest.interfaces.value or {}, mac)
    earlier = addresses_of_mac(before.interfaces.value or {}, mac) if before else ()
    others = (new for new in addresses if family(new) == family(old) and new not in earlier)
    usable = (address for address in others if not ip_address(address).is_link_local)
    return "" if old in addresses else next(usable, "")


def new_address_of(facts: SiteFacts, mac: str, old: str, since: float) -> str:
    """Return the address that a NIC has had instead of ``old`` since a Unix time, or nothing."""
    for guest in facts.guests.values():
        if addresses_of_mac(guest.interfaces.value or {}, mac):
            return other_address(guest, mac, old)
    leases = (
        lease
        for server in facts.dhcp.values()
        for lease in _leases_since(server, since, facts.taken_at)
    )
    return {lease.mac: lease.address for lease in leases if lease.address != old}.get(mac, "")


def _leases_since(server: DhcpFacts, since: float, now: float) -> Iterator[DhcpLease]:
    """Yield the active IPv4 leases that began after a Unix time, oldest first."""
    active = [
        (began, lease)
        for lease in server.leases.value or ()
        if lease.held_at(now) and family(lease.address) == 4
        if (began := _start_of(server, lease)) is not None and began >= math.floor(since)
    ]
    for _, lease in sorted(active, key=lambda pair: pair[0]):
        yield lease


def _start_of(server: DhcpFacts, lease: DhcpLease) -> float | None:
    """Return when a lease began. dnsmasq records only its end."""
    if lease.starts is None and lease.ends is not None and server.lease_s.value is not None:
        return lease.ends - server.lease_s.value
    return lease.starts


def _explain_move(server: DhcpFacts, declared: str, lease: DhcpLease) -> str:
    """Explain why a client that had leased the declared address got another one."""
    fixed, ranges = fixed_addresses(server).value, server.ranges.value
    if fixed is None or not ranges or any(declared in addresses for addresses in fixed.values()):
        return ""
    if lease.address in fixed.get(lease.mac or "", ()):
        return "DHCP now reserves that address for it"
    if any(declared in pool for pool in ranges):
        return f"{declared} was only a lease from the dynamic range"
    return "its reservation is gone"  # only a reservation assigns an address outside the ranges
