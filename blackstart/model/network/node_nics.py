"""Find the NIC that has a node's declared address. The inventory declares no MAC for a node.

An address counts as leased if it has a lifetime, and as static if the saved configuration sets it.
BusyBox's DHCP client sets no lifetime, so its addresses are unconfirmed.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, auto
from ipaddress import IPv4Address, IPv6Address

from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import family


class NodeAddressMode(Enum):
    """How a node gets its declared address."""

    DHCP = auto()
    STATIC = auto()
    UNCONFIRMED = auto()
    """The address has no lifetime, and no saved configuration is known to set it."""
    FORWARDED = auto()
    """No NIC of the node has the address, which reaches it through NAT, a tunnel or loopback."""
    UNKNOWN = auto()
    """The node's interfaces were not read."""


@dataclass(frozen=True, slots=True)
class NodeNic:
    """The NIC with a node's declared address; ``mac`` is empty if it is unknown or has none.

    ``other_leases`` are the addresses that DHCP has given to the NIC beside an unconfirmed one.
    """

    address: IPv4Address | IPv6Address
    names: tuple[str, ...]
    mode: NodeAddressMode
    mac: str = ""
    other_leases: tuple[str, ...] = ()


def node_nic(inventory: Inventory, name: str, facts: SiteFacts | None = None) -> NodeNic:
    """Return a node's NIC as it was read over ssh, or else as MAAS and DHCP servers know it."""
    address = inventory.nodes[name].address
    declared = inventory.dns.names if inventory.dns is not None else {}
    names = tuple(fqdn for fqdn, record in declared.items() if address in record.addresses)
    network = inventory.observed_network.hosts.get(name)
    if network is not None and network.addresses:
        interface = network.addresses.get(str(address))
        if interface is None:
            return NodeNic(address, names, NodeAddressMode.FORWARDED)
        mac, is_saved = network.macs.get(interface, ""), network.is_address_saved
        if str(address) in network.leased:
            return NodeNic(address, names, NodeAddressMode.DHCP, mac)
        if is_saved is None or is_saved.value:
            return NodeNic(address, names, NodeAddressMode.STATIC, mac)
        leased = {*network.leased, *(_active_leases(facts, mac) if facts else ())}
        others = tuple(
            other
            for other in sorted(leased)
            if other != str(address) and network.addresses.get(other) == interface
        )
        # A client that sets no lifetime may hold several leases.
        if address.version != 4 or (
            str(address) in leased and {*others}.isdisjoint(network.leased)
        ):
            others = ()
        return NodeNic(address, names, NodeAddressMode.UNCONFIRMED, mac, others)
    macs = _recorded_macs(facts, str(address)) if facts is not None else ()
    return NodeNic(address, names, NodeAddressMode.UNKNOWN, next(filter(None, macs), ""))


def _active_leases(facts: SiteFacts, mac: str) -> Iterator[str]:
    """Yield the IPv4 addresses that the DHCP servers have leased to a MAC address."""
    for server in facts.dhcp.values():
        for lease in server.leases.value or ():
            if lease.mac == mac and lease.held_at(facts.taken_at) and family(lease.address) == 4:
                yield lease.address


def _recorded_macs(facts: SiteFacts, address: str) -> Iterator[str | None]:
    """Yield the MAC addresses that MAAS and the DHCP servers associate with an address."""
    if facts.maas is not None:
        for reservation in facts.maas.reservations.value or ():
            if reservation.ip == address:
                yield reservation.mac
        for machine in facts.maas.nodes.value or ():
            for nic in machine.interfaces:
                if any(link.address == address for link in nic.links):
                    yield nic.mac
    for server in facts.dhcp.values():
        for entries in (server.configured_host_entries, server.lease_file_host_entries):
            for entry in entries.value or ():
                if address in entry.addresses and not entry.deleted:
                    yield entry.mac
        for lease in server.leases.value or ():
            if lease.address == address and lease.held_at(facts.taken_at):
                yield lease.mac
