"""Choose substitutes for the parts of a site's network that have no twin.

This computer joins every network of the twins. It takes the address that the real hosts see it at,
so that their firewalls treat it alike, and those of routers and name servers without a twin.

A subnet that has only guests is assumed to be a /24 or a /64, with its router at the first address.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Interface, ip_address, ip_interface, ip_network

from blackstart.copies.twin.site.lans import (
    BroadcastDomain,
    Interface,
    Ip,
    Subnet,
    find_lans,
    free_address,
)
from blackstart.copies.twin.site.survey import TwinCandidates
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.ip_addresses import address_or_none

GUEST_VLANS = "twin-guests"
"""This computer's interface on all VLANs in which only guests have addresses."""


@dataclass(frozen=True, slots=True)
class DhcpOffer:
    """What the substitute for a DHCP server offers to one MAC address."""

    address: IPv4Interface
    router: str | None
    name_servers: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class TwinNetworkLayout:
    """The twins' networks, and this computer's part in them.

    Attributes:
        twin_addresses: The addresses that belong to twins and to their guests.
        sources: This computer's interface and source address for each subnet.
        addresses: This computer's addresses, each with its interface; ``lo`` for a remote one.
        routes: The twin that routes to each guest behind its own bridge.
        gateways: The routers that this computer emulates.
        name_servers: The name servers that it emulates.
        resolvers: The name servers that it uses.
        leases: The leases that it offers, by interface and MAC address.
        assumed: The subnets of guests whose size and router had to be guessed.
    """

    lans: tuple[BroadcastDomain, ...]
    twin_addresses: frozenset[Ip]
    sources: Mapping[Subnet, tuple[str, Ip]]
    addresses: Mapping[Interface, str]
    routes: Mapping[Ip, Ip]
    gateways: tuple[Ip, ...]
    name_servers: tuple[Ip, ...]
    resolvers: tuple[Ip, ...]
    leases: Mapping[str, Mapping[str, DhcpOffer]]
    assumed: tuple[Subnet, ...]

    def interface_to(self, address: Ip) -> str | None:
        """Return this computer's interface on the network of an address."""
        return next((name for net, (name, _) in self.sources.items() if address in net), None)


def lay_out(inventory: Inventory, survey: TwinCandidates) -> TwinNetworkLayout:
    """Build the layout for the surveyed machines."""
    lans, guests = find_lans(survey.hosts), twin_guests(inventory, survey)
    own = {it.ip for lan in lans for _, segment in lan.segments for it in segment.addresses}
    twins = frozenset(own | _virtual_addresses(inventory, survey) | {*guests.values()})
    subnets = {net: lan.interface for lan in reversed(lans) for net in lan.subnets}
    stray = {name: it for name, it in guests.items() if not any(it in net for net in subnets)}
    routes = {it: via for name, it in stray.items() if (via := _router(inventory, survey, name))}
    assumed = tuple(dict.fromkeys(_guess_subnet(it) for it in stray.values() if it not in routes))
    subnets |= dict.fromkeys(assumed, GUEST_VLANS)
    routers = [*(it for lan in lans for it in lan.gateways), *(net[1] for net in assumed)]
    gateways = tuple(it for it in dict.fromkeys(routers) if it not in twins)
    resolvers = _resolvers(inventory, survey)
    name_servers = tuple(it for it in resolvers if it.is_private and it not in twins)
    declared = {it.address for it in (inventory.nodes | inventory.guests).values()}
    taken = twins | declared | {*routers, *resolvers}
    logins = (it.login.client for it in survey.hosts.values() if it.login)
    clients = [it for it in map(ip_address, logins) if it not in twins and not it.is_loopback]

    def source(net: Subnet) -> Ip | None:
        routed = [it for it in clients if it.version == net.version and it not in net]
        is_router = any(it in net for it in gateways)
        local = (it for it in clients if it in net)
        return next(local, routed[0] if routed and is_router else free_address(net, taken))

    sources = {net: (name, it) for net, name in subnets.items() if (it := source(net))}
    addresses: dict[Interface, str] = {}
    for address in (*(it for _, it in sources.values()), *gateways, *name_servers):
        net = next((it for it in subnets if address in it), None)
        if net is not None:
            addresses[ip_interface(f"{address}/{net.prefixlen}")] = subnets[net]
        elif not address.is_link_local:
            addresses[ip_interface(address)] = "lo"
    leases = {lan.interface: dict(_leases(inventory, survey, lan, twins)) for lan in lans}
    return TwinNetworkLayout(
        lans=lans,
        twin_addresses=twins,
        sources=sources,
        addresses=addresses,
        routes=routes,
        gateways=tuple(it for it in gateways if not it.is_link_local),
        name_servers=name_servers,
        resolvers=tuple(it for it in resolvers if it in twins or it in name_servers),
        leases={name: it for name, it in leases.items() if it},
        assumed=assumed,
    )


def twin_guests(inventory: Inventory, survey: TwinCandidates) -> dict[str, Ip]:
    """Return the address of each declared guest that is inside a twin."""
    return {
        name: guest.address
        for name, guest in inventory.guests.items()
        if guest.node in survey.hosts and name not in survey.missing
    }


def _virtual_addresses(inventory: Inventory, survey: TwinCandidates) -> set[Ip]:
    present = {*survey.hosts, *twin_guests(inventory, survey)}
    declared = inventory.virtual_addresses.values()
    found = {it.address for it in declared if not it.held_by or present & {*it.held_by}}
    for original in survey.originals.values():
        if original.host is None:
            found |= {ip_interface(it).ip for it in original.state.addresses.value or ()}
    return found


def _router(inventory: Inventory, survey: TwinCandidates, guest: str) -> Ip | None:
    """Return the address of a guest's node if the guest is on a bridge without a NIC."""
    declared = inventory.guests[guest]
    node = survey.originals[declared.node]
    assert node.host is not None
    if not any(
        declared.address in ip_interface(it).network for it in node.state.addresses.value or ()
    ):
        return None
    wired = (it.ip for segment in node.host.segments for it in segment.addresses)
    return next((it for it in wired if it.version == declared.address.version), None)


def _guess_subnet(address: Ip) -> Subnet:
    return ip_network(f"{address}/{24 if address.version == 4 else 64}", strict=False)


def _resolvers(inventory: Inventory, survey: TwinCandidates) -> tuple[Ip, ...]:
    used = [it.partition("%")[0] for host in survey.hosts.values() for it in host.name_servers]
    declared = [it.address for it in inventory.dns.servers.values()] if inventory.dns else []
    found = [*declared, *(it for it in map(address_or_none, used) if it is not None)]
    return tuple(it for it in dict.fromkeys(found) if not (it.is_loopback or it.is_link_local))


def _leases(
    inventory: Inventory, survey: TwinCandidates, lan: BroadcastDomain, twins: frozenset[Ip]
) -> Iterator[tuple[str, DhcpOffer]]:
    """Yield the present address of each machine on a network whose DHCP server has no twin."""
    servers: list[Ip] = [it.address for it in inventory.dhcp.values()]
    machines = inventory.nodes | inventory.guests
    if inventory.maas is not None and inventory.maas.host in machines:
        servers.append(machines[inventory.maas.host].address)
    if any(it in twins and lan.interface_for(it) for it in servers):
        return
    router = next((it.router for _, it in lan.segments if it.router), None)
    resolvers = tuple(str(it) for it in _resolvers(inventory, survey) if it.version == 4)
    for name, segment in lan.segments:
        if segment.lease is not None:
            own = [it for it in survey.hosts[name].name_servers if it in resolvers]
            yield segment.mac, DhcpOffer(segment.lease, segment.router, tuple(own))
    for name, address in twin_guests(inventory, survey).items():
        known, leased = survey.originals.get(name), lan.interface_for(address)
        if isinstance(leased, IPv4Interface) and (known is None or known.is_leased):
            yield inventory.guests[name].mac.lower(), DhcpOffer(leased, router, resolvers)
