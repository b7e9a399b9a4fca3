"""Parse the network settings in the options of a DHCP reply.

A malformed option counts as absent, because clients ignore it too.
"""

from collections.abc import Iterator, Mapping
from ipaddress import IPv4Address, IPv4Network

import dns.exception
import dns.name

from blackstart.model.network.dhcp_offer import DhcpOfferOptions

_MASK, _ROUTERS, _NAME_SERVERS, _DOMAIN_NAME, _DOMAIN_SEARCH, _ROUTES = 1, 3, 6, 15, 119, 121
REQUESTED_OPTIONS = bytes([_MASK, _ROUTES, _ROUTERS, _NAME_SERVERS, _DOMAIN_NAME, _DOMAIN_SEARCH])
"""The parameter request list. Without one, some servers omit the search list and the routes."""
_ADDRESS_BYTES = 4
_ADDRESS_BITS = 32


def parse_network_options(options: Mapping[int, bytes]) -> DhcpOfferOptions:
    """Return the settings in the options of a reply, which are given by code."""
    return DhcpOfferOptions(
        name_servers=_parse_addresses(options.get(_NAME_SERVERS, b"")),
        routers=_parse_addresses(options.get(_ROUTERS, b"")),
        mask=next(iter(_parse_addresses(options.get(_MASK, b""))), ""),
        search_domains=_parse_search_list(options.get(_DOMAIN_SEARCH, b""))
        or _parse_domain_names(options.get(_DOMAIN_NAME, b"")),
        routes=_parse_routes(options.get(_ROUTES, b"")),
    )


def _parse_addresses(value: bytes) -> tuple[str, ...]:
    if len(value) % _ADDRESS_BYTES:
        return ()
    starts = range(0, len(value), _ADDRESS_BYTES)
    addresses = (str(IPv4Address(value[start : start + _ADDRESS_BYTES])) for start in starts)
    return tuple(dict.fromkeys(addresses))


def _format_domains(names: Iterator[dns.name.Name]) -> tuple[str, ...]:
    """Return the names as text, in which dnspython escapes all unprintable bytes."""
    try:
        domains = [name.to_text(omit_final_dot=True) for name in names if name != dns.name.root]
    except dns.exception.DNSException:
        return ()
    return tuple(dict.fromkeys(domain.lower() for domain in domains))


def _parse_domain_names(value: bytes) -> tuple[str, ...]:
    """Parse option 15, in which some servers list several domains."""
    return _format_domains(map(dns.name.from_text, value.rstrip(b"\0").split()))


def _parse_search_list(value: bytes) -> tuple[str, ...]:
    """Parse option 119, whose names may be compressed (RFC 3397)."""

    def names() -> Iterator[dns.name.Name]:
        offset = 0
        while offset < len(value):
            name, length = dns.name.from_wire(value, offset)
            offset += length
            yield name

    return _format_domains(names())


def _parse_routes(value: bytes) -> dict[str, str]:
    """Parse option 121: a prefix length, the significant bytes of a network, and a gateway."""
    routes = {}
    while value:
        prefix = value[0]
        gateway_at = 1 + (prefix + 7) // 8
        gateway = value[gateway_at : gateway_at + _ADDRESS_BYTES]
        if prefix > _ADDRESS_BITS or len(gateway) != _ADDRESS_BYTES:
            return {}
        network = IPv4Network((value[1:gateway_at].ljust(_ADDRESS_BYTES, b"\0"), prefix), False)
        routes[str(network)] = str(IPv4Address(gateway))
        value = value[gateway_at + _ADDRESS_BYTES :]
    return routes
