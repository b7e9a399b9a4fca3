"""Work out from a service's packets which of its connections and DNS lookups failed."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from ipaddress import ip_address

import dns.exception
import dns.name
import dns.rcode
import dns.rdatatype

from blackstart.copies.twin.blame.usage import PeerAddress
from blackstart.copies.twin.packets import ICMP, ICMPV6, IPV4, IPV6, TCP, UDP, IpPacket

DNS_PORT = 53
_DOCKER_RESOLVER = "127.0.0.11"
"""Docker redirects the queries for this address to a random port before they are recorded."""
_ECHO = {(ICMP, 8), (ICMP, 0), (ICMPV6, 128), (ICMPV6, 129)}
_SYN, _ACK = 0x02, 0x10
_HOST_NAME = re.compile(r"\w[\w.-]*", re.ASCII)


@dataclass(frozen=True, slots=True, order=True)
class CapturedDnsQuery:
    """A DNS query. ``is_address`` is true for A and AAAA, the types that getent(1) can query."""

    name: str
    server: str
    is_address: bool = True


@dataclass(frozen=True, slots=True)
class UnansweredTraffic:
    """What a service asked for in vain.

    Attributes:
        peers: Those that accepted no connection, and sent no reply.
        lookups: Those with no reply, or with a server error. "No such name" is a reply.
    """

    peers: frozenset[PeerAddress] = frozenset()
    lookups: frozenset[CapturedDnsQuery] = frozenset()


def failed_traffic(packets: Iterable[tuple[bool, bytes]]) -> UnansweredTraffic:
    """Pair the requests with their replies, given whether each IP packet was outgoing."""
    asked: set[PeerAddress] = set()
    answered: set[PeerAddress] = set()
    lookups: set[CapturedDnsQuery] = set()
    resolved: set[str] = set()
    for is_outgoing, data in packets:
        packet = IpPacket.parse(IPV4 if data[:1] < b"\x50" else IPV6, data)
        if packet is None or (peer := _remote_end(packet, is_outgoing=is_outgoing)) is None:
            continue
        is_dns = peer.port == DNS_PORT or peer.address == _DOCKER_RESOLVER
        if packet.protocol != UDP or not is_dns:
            (asked if is_outgoing else answered).add(peer)
        elif (lookup := _question(packet.payload[8:], peer.address)) is None:
            continue
        elif is_outgoing:
            lookups.add(lookup)
        elif packet.payload[11] & 15 in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN):
            resolved.add(lookup.name)
    failed = (it for it in lookups if it.name not in resolved)
    return UnansweredTraffic(frozenset(asked - answered), frozenset(failed))


def _remote_end(packet: IpPacket, *, is_outgoing: bool) -> PeerAddress | None:
    """Return the other end of a request, or of a reply to one."""
    address = ip_address(packet.destination if is_outgoing else packet.source)
    payload = packet.payload
    if len(payload) < 8 or address.is_multicast or address.packed == b"\xff" * 4:
        return None
    if (packet.protocol, payload[0]) in _ECHO:
        return PeerAddress(str(address))
    handshake = _SYN if is_outgoing else _SYN | _ACK
    opens = packet.protocol == TCP and int.from_bytes(payload[13:14]) & (_SYN | _ACK) == handshake
    port = int.from_bytes(payload[2:4] if is_outgoing else payload[:2])
    return PeerAddress(str(address), port) if opens or packet.protocol == UDP else None


def _question(message: bytes, server: str) -> CapturedDnsQuery | None:
    try:
        name, length = dns.name.from_wire(message, 12)
    except dns.exception.DNSException:
        return None
    text, kind = name.to_text(omit_final_dot=True).lower(), message[12 + length : 14 + length]
    # Reverse lookups are for logs, and nss-mdns asks for the SOA record of "local".
    is_incidental = int.from_bytes(kind) in (dns.rdatatype.PTR, dns.rdatatype.SOA)
    if is_incidental or not _HOST_NAME.fullmatch(text):
        return None
    return CapturedDnsQuery(
        text, server, int.from_bytes(kind) in (dns.rdatatype.A, dns.rdatatype.AAAA)
    )
