"""Find the overlapping subnets for which MAAS 3.4.0 declares a reverse zone twice.

MAAS splits each subnet into zones at octet boundaries (nibbles for IPv6). Version 3.4.0 skips a
zone that begins inside a smaller subnet, but does not reliably test the zone after it. Later
versions merge the zones of overlapping subnets.
"""

import re
from collections.abc import Iterable, Iterator
from ipaddress import IPv4Network, IPv6Network, ip_network
from itertools import pairwise

from blackstart.model.network.maas_facts import MaasSubnet, MaasVersion

Network = IPv4Network | IPv6Network
_FIRST_FIXED = (3, 4, 1)


def merges_reverse_zones(version: MaasVersion) -> bool:
    """Return whether this version of MAAS copes with any overlap of subnets."""
    return tuple(map(int, re.findall(r"\d+", version.text)[:3])) >= _FIRST_FIXED


def subnets_sharing_reverse_zone(
    subnets: Iterable[MaasSubnet],
) -> Iterator[tuple[MaasSubnet, MaasSubnet]]:
    """Yield each subnet and a subnet inside it for which MAAS 3.4.0 can declare the same zone."""
    networks = [(subnet, ip_network(subnet.cidr)) for subnet in subnets]
    for outer, outer_network in networks:
        inside = [
            (subnet, network)
            for subnet, network in networks
            if network.prefixlen > outer_network.prefixlen
            and network.network_address in outer_network
        ]
        if not inside:
            continue
        after_skipped = {
            zone
            for previous, zone in pairwise(_zones(outer_network))
            if any(previous.network_address in network for _, network in inside)
        }
        for inner, network in inside:
            if not after_skipped.isdisjoint(_zones(network)):
                yield outer, inner


def _zones(network: Network) -> list[Network]:
    """Split a network into its reverse zones. One below the last boundary is a single zone."""
    step = 8 if network.version == 4 else 4
    prefix = -(-network.prefixlen // step) * step
    if prefix == network.max_prefixlen:
        return [network]
    return list(network.subnets(new_prefix=prefix))
