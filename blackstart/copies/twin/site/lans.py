"""Work out which NICs and VLANs of a site's hosts lead to the same network.

The real switches cannot be read. Two wires are taken to be on one network if the hosts have
addresses of one subnet on them, or if they have the same VLAN tag. So a host on an access port
meets a host that gets the same VLAN tagged.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_address,
    ip_interface,
)

from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.segments import NetworkSegment

Ip = IPv4Address | IPv6Address
Subnet = IPv4Network | IPv6Network
Interface = IPv4Interface | IPv6Interface
Port = tuple[str, str, int]
"""A host, its NIC, and the VLAN tag on that NIC's cable (0 for untagged frames)."""


@dataclass(frozen=True, slots=True)
class BroadcastDomain:
    """One broadcast domain.

    Attributes:
        interface: The name of this computer's interface on it, inside the sandbox.
        segments: The hosts' interfaces on it, each with the name of its host.
    """

    interface: str
    segments: tuple[tuple[str, NetworkSegment], ...]

    @property
    def ports(self) -> frozenset[Port]:
        """The NICs and tags through which the hosts reach it."""
        return frozenset(
            (host, wire.nic, wire.vlan) for host, it in self.segments for wire in it.wires
        )

    @property
    def tags(self) -> tuple[int, ...]:
        """The VLAN tags with which some host uses it."""
        return tuple(sorted({tag for _, _, tag in self.ports if tag}))

    @property
    def subnets(self) -> tuple[Subnet, ...]:
        """The subnets of the hosts' addresses on it."""
        found = (own.network for _, it in self.segments for own in it.addresses)
        return tuple(dict.fromkeys(found))

    @property
    def gateways(self) -> tuple[Ip, ...]:
        """The routers that the hosts use on it."""
        found = (ip_address(gateway) for _, it in self.segments for gateway in it.gateways)
        return tuple(dict.fromkeys(found))

    def interface_for(self, address: Ip) -> Interface | None:
        """Return an address with the prefix length of its subnet; ``None`` if it is not on it."""
        subnet = next((it for it in self.subnets if address in it), None)
        return ip_interface(f"{address}/{subnet.prefixlen}") if subnet else None

    def __str__(self) -> str:
        tags = f" (VLAN {', '.join(map(str, self.tags))})" if self.tags else ""
        return ", ".join(map(str, self.subnets)) + tags


def find_lans(hosts: Mapping[str, HostHardwareProfile]) -> tuple[BroadcastDomain, ...]:
    """Group the interfaces of all hosts into networks."""
    groups: list[tuple[set[object], list[tuple[str, NetworkSegment]]]] = []
    for name, host in hosts.items():
        for segment in host.segments:
            traits, members = set(_traits(name, segment)), [(name, segment)]
            related = [group for group in groups if group[0] & traits]
            position = groups.index(related[0]) if related else len(groups)
            groups = [group for group in groups if group not in related]
            merged = [member for _, earlier in related for member in earlier] + members
            groups.insert(position, (traits.union(*(group[0] for group in related)), merged))
    return tuple(
        BroadcastDomain(f"twin{index}", tuple(group[1])) for index, group in enumerate(groups)
    )


def _traits(host: str, segment: NetworkSegment) -> Iterator[object]:
    """Yield the things that put two interfaces on one network if they share any of them."""
    yield from (own.network for own in segment.addresses)
    yield from ((host, wire) for wire in segment.wires)
    yield from (wire.vlan for wire in segment.wires if wire.vlan)


def free_address(subnet: Subnet, taken: Collection[Ip]) -> Ip | None:
    """Return the highest address of a subnet that is not taken."""
    count = min(subnet.num_addresses - 2, len(taken) + 1)
    return next((subnet[-2 - it] for it in range(count) if subnet[-2 - it] not in taken), None)
