"""Distinguish the database servers on one machine, and find those that are each other's peers.

Other machines know a server only by its host and port. That is not enough on the machine itself:
containers share their inner port, and a standby shares the system identifier of its primary.
"""

from collections.abc import Iterator, Sequence
from ipaddress import IPv4Address, IPv4Network

from blackstart.model.snapshots.cluster import ClusterMember, ClusterMemberHealth
from blackstart.model.values.ip_addresses import address_or_none
from blackstart.observe.clusters.replication import ReplicationMember

_LOOPBACK = frozenset({"localhost", "127.0.0.1", "::1"})
_Link = tuple[ClusterMember, list[ReplicationMember]]
"""A peer, and the servers on this machine that it may be."""


def link_servers(servers: Sequence[ReplicationMember]) -> None:
    """Give each server of a machine a unique ``instance``, and use it in its peers' reports."""
    for name in {server.name for server in servers}:
        group = [server for server in servers if server.name == name]
        replicas = {server: [*_find_replicas(server, group)] for server in group}
        sources = {server: [*_find_sources(server, replicas)] for server in group}
        _rename({server: sources[server] + replicas[server] for server in group})
        for server in group:
            server.sources = [*_as_members(server, sources[server])]
            server.replicas = [*_as_members(server, replicas[server])]


def _find_replicas(
    server: ReplicationMember, group: Sequence[ReplicationMember]
) -> Iterator[_Link]:
    followers = [other for other in group if other is not server and other.sources]
    for peer in server.replicas:
        yield peer, [other for other in followers if _reaches(server, peer, other)]


def _find_sources(
    server: ReplicationMember, replicas: dict[ReplicationMember, list[_Link]]
) -> Iterator[_Link]:
    leaders = [
        other for other, links in replicas.items() if any(server in found for _, found in links)
    ]
    for peer in server.sources:
        matches = [other for other in replicas if _reaches(server, peer, other)]
        if len(matches) != 1 and len(server.sources) == 1:
            others = [other for other in matches if other is not server]
            matches = [other for other in others if other.is_primary and other.replicas] or others
        yield peer, matches or (leaders if len(server.sources) == 1 else [])


def _reaches(server: ReplicationMember, peer: ClusterMember, other: ReplicationMember) -> bool:
    """Return whether the address and port that a server has for a peer are those of ``other``."""
    own, target = server.output, other.output
    names = {*target.all("address")} - _LOOPBACK
    if own.all("address") == target.all("address"):
        names |= _LOOPBACK
    if not {*own.all("network")}.isdisjoint(target.all("network")):
        names |= {target.container_name, *target.last("aliases").split()}
    if peer.instance == other.instance and not names.isdisjoint(peer.addresses):
        return True
    of_host = {*own.all("host-address")}
    of_host = of_host - _LOOPBACK if "network" in own else of_host | _LOOPBACK
    return peer.instance in other.published and not of_host.isdisjoint(peer.addresses)


def _is_on_container_network(server: ReplicationMember, peer: ClusterMember) -> bool:
    """Return whether a peer is a neighbour of the server's container, and so not a machine."""
    networks = [*map(_parse_network, server.output.all("network"))]
    addresses = filter(None, map(address_or_none, peer.addresses))
    return any(address in network for address in addresses for network in networks)


def _parse_network(route: str) -> IPv4Network:
    """Parse the destination and mask of a line in /proc/net/route, of a little-endian host."""
    address, mask = (IPv4Address(bytes.fromhex(word)[::-1]) for word in route.split())
    return IPv4Network(f"{address}/{mask}", strict=False)


def _rename(links: dict[ReplicationMember, list[_Link]]) -> None:
    """Leave each port to the server that other machines mean, and name the rest by service."""

    def rank(server: ReplicationMember) -> tuple[bool, bool, bool]:
        unmatched = (peer for peer, found in links[server] if not found)
        has_remote_peer = any(not _is_on_container_network(server, peer) for peer in unmatched)
        is_native = "container" not in server.output
        return has_remote_peer, is_native, server.instance in server.published

    ranks = [(server, server.instance, rank(server)) for server in links]
    for server, instance, own in ranks:
        has_remote_peer, is_native, _ = own
        is_private = any(found for _, found in links[server]) and not (has_remote_peer or is_native)
        if is_private or sum(port == instance and other >= own for _, port, other in ranks) > 1:
            server.instance = next(iter(server.output.services), instance)


def _as_members(server: ReplicationMember, links: Sequence[_Link]) -> Iterator[ClusterMember]:
    for peer, found in links:
        if not found and (peer.is_impaired or not _is_on_container_network(server, peer)):
            yield peer
        # A container's name identifies it while it is stopped, whereas its address is reused.
        names = [name for name in peer.addresses if address_or_none(name) is None]
        report = peer if len(found) == 1 else ClusterMember(health=ClusterMemberHealth.UNKNOWN)
        for other in found:
            identity = {"instance": other.instance, "units": other.output.services}
            yield report.model_copy(update=identity | {"addresses": ("localhost", *names)})
