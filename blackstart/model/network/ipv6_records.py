"""Compares a name's AAAA records before and after a fault."""

from collections.abc import Collection
from dataclasses import dataclass
from ipaddress import IPv6Address, IPv6Network

_GLOBAL_UNICAST = IPv6Network("2000::/3")


@dataclass(frozen=True, slots=True)
class Ipv6RecordChanges:
    """The addresses that are gone: ``renumbered`` into a new delegated prefix, or else ``lost``."""

    lost: tuple[str, ...]
    renumbered: tuple[str, ...]


def _global_prefixes(addresses: Collection[str]) -> set[IPv6Network]:
    routed = (it for it in addresses if IPv6Address(it) in _GLOBAL_UNICAST)
    return {IPv6Network((it, 64), strict=False) for it in routed}


def compare_records(before: Collection[str], after: Collection[str]) -> Ipv6RecordChanges:
    """Classify the addresses that a name no longer has.

    A provider may delegate another prefix after an outage. The rest of the address can change with
    it (RFC 7217), so only the prefixes are matched.
    """
    old, new = _global_prefixes(before), _global_prefixes(after)
    replaced = old - new if new - old else set()
    gone = [it for it in before if it not in after]
    renumbered = tuple(it for it in gone if _global_prefixes([it]) & replaced)
    return Ipv6RecordChanges(tuple(it for it in gone if it not in renumbered), renumbered)
