"""Choose the connections with which two sets of firewall rules are compared. None is ever made."""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface, IPv6Interface, ip_address, ip_network
from itertools import islice

from blackstart.model.firewall.rules import Address, FirewallPacket

Interface = IPv4Interface | IPv6Interface
EPHEMERAL = 32768
"""The first ephemeral port; these are assigned at random and differ after a boot."""
INTERNET = IPv4Address("203.0.113.1")
"""An example address beyond the router."""
ANY_ADDRESS = "*"
MOST_SOURCES = 8
_ADDRESS = re.compile(r"\d+\.\d+\.\d+\.\d+(?:/\d+)?|[\da-f]+:[\da-f:]*:[\da-f]*(?:/\d+)?")


@dataclass(frozen=True, slots=True)
class ServerSocket:
    """A listening socket. ``address`` is ``ANY_ADDRESS`` if it serves both IP versions."""

    protocol: str
    port: int
    address: str
    program: str = ""
    device: str = ""

    def __str__(self) -> str:
        return f"{self.protocol}/{self.port}" + (f" ({self.program})" if self.program else "")

    def listens_on(self, name: str, own: Interface) -> bool:
        """Return whether it accepts connections to this address of this interface."""
        wildcard = "0.0.0.0" if own.version == 4 else "::"  # noqa: S104
        return self.address in (ANY_ADDRESS, wildcard, str(own.ip)) and self.device in ("", name)


@dataclass(frozen=True, slots=True)
class InterfaceAddresses:
    """A host's addresses with their interfaces. ``uplinks`` are those with a default route."""

    addresses: Sequence[tuple[str, Interface]]
    uplinks: Collection[str]
    servers: Sequence[ServerSocket]

    def inbound(self, clients: Sequence[Address]) -> Iterator[tuple[ServerSocket, FirewallPacket]]:
        """Yield the first packet to each server, from two neighbours and from ``clients``.

        A client that is on none of the host's networks arrives through the uplinks.
        """
        remote = [it for it in clients if not any(it in at.network for _, at in self.addresses)]
        for name, own in self.addresses:
            sources = [*_neighbours(own), *(it for it in clients if it in own.network)]
            sources += [it for it in remote if name in self.uplinks and it.version == own.version]
            for server in (it for it in self.servers if it.listens_on(name, own)):
                protocol, port = server.protocol, server.port
                for source in (it for it in dict.fromkeys(sources) if it != own.ip):
                    yield (
                        server,
                        FirewallPacket("input", protocol, source, own.ip, EPHEMERAL, port, name),
                    )

    def forwarded(self) -> Iterator[FirewallPacket]:
        """Yield the first packet from a client on each inner IPv4 network to the internet."""
        for inner, own in self.addresses:
            is_inner = own.version == 4 and inner not in self.uplinks
            for client in _neighbours(own)[:1] if is_inner else ():
                for outer in self.uplinks:
                    yield FirewallPacket(
                        "forward", "tcp", client, INTERNET, EPHEMERAL, 443, inner, outer
                    )

    def to_forwarded_port(
        self, protocol: str, target: Address, port: int
    ) -> Iterator[FirewallPacket]:
        """Yield the first packet from a client on each uplink to a server behind the host."""
        for name, own in self.addresses:
            is_uplink = name in self.uplinks and own.version == target.version
            for client in _neighbours(own)[:1] if is_uplink else ():
                yield FirewallPacket("forward", protocol, client, target, EPHEMERAL, port, name)


def _neighbours(own: Interface) -> list[Address]:
    candidates = (ip_address(str(it)) for it in islice(own.network.hosts(), 3))
    return [it for it in candidates if it != own.ip][:2]


def named_addresses(rules: Iterable[str]) -> list[Address]:
    """Return an example of each address and network that the rules name."""
    found: list[Address] = []
    for text in (it for rule in rules for it in _ADDRESS.findall(rule)):
        with suppress(ValueError):
            network = ip_network(text, strict=False)
            if not (network.is_loopback or network.is_multicast or network[0].is_unspecified):
                found.append(network[min(2, network.num_addresses - 1)])
    return list(dict.fromkeys(found))
