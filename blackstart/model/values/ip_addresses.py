"""Helpers for parsing, comparing and formatting IPv4 and IPv6 addresses.

A dual-stack machine has one declared address; an address of the other family does not contradict
it.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address

Ip = IPv4Address | IPv6Address


def family(address: object) -> int | None:
    """Return the IP version of an address, 4 or 6; ``None`` for anything that is not an address."""
    try:
        return ip_address(str(address).partition("/")[0]).version
    except ValueError:
        return None


def same_family_addresses(addresses: Iterable[str], to: object) -> tuple[str, ...]:
    """Return the addresses that have the same IP version as ``to``."""
    wanted = family(to)
    return tuple(address for address in addresses if family(address) == wanted)


def canonical_address(text: str) -> str:
    """Return an IP address in its canonical form, and any other text unchanged."""
    try:
        return str(ip_address(text))
    except ValueError:
        return text


def bracket_ipv6(address: object) -> str:
    """Format an address or name for use before a port, with IPv6 in brackets (RFC 3986)."""
    return f"[{address}]" if family(address) == 6 else str(address)


def endpoint_parts(text: str) -> tuple[str, int]:
    """Split ``192.0.2.10:443`` or ``[2001:db8::10]:443`` into host and port."""
    host, _, port = text.rpartition(":")
    return host.strip("[]"), int(port)


def parse_proc_net_address(text: str) -> Ip:
    """Parse an address from /proc/net, which consists of little-endian 32-bit words."""
    words = bytes.fromhex(text)
    address = ip_address(b"".join(words[i : i + 4][::-1] for i in range(0, len(words), 4)))
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return mapped or address


@lru_cache(maxsize=4096)
def address_or_none(text: str) -> Ip | None:
    """Parse an IP address; return ``None`` for any other text, such as a host name."""
    try:
        return ip_address(text)
    except ValueError:
        return None


def without_port(server: str) -> str:
    """Return the host of ``HOST``, ``HOST:PORT``, ``[IPV6]:PORT`` or a bare IPv6 address."""
    if server.startswith("["):
        return server[1:].partition("]")[0]
    return server.partition(":")[0] if server.count(":") == 1 else server


def format_addresses(addresses: Iterable[str]) -> str:
    """List addresses in a message."""
    return ", ".join(sorted(addresses)) or "no address"


def addresses_of_mac(interfaces: Mapping[str, Iterable[str]], mac: str) -> tuple[str, ...]:
    """Return the addresses of the NIC with this lower-case MAC address, without their prefixes."""
    matches = (addresses for nic_mac, addresses in interfaces.items() if nic_mac.lower() == mac)
    return tuple(address.partition("/")[0] for addresses in matches for address in addresses)
