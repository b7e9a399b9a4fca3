"""Which addresses of a subnet are taken, and by what."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from ipaddress import AddressValueError, IPv4Address, IPv4Network

from .store import Record, State, allocate_id, by_id, select

AUTO, STATIC, USER_RESERVED = 0, 1, 4
ALLOC_TYPES = {0: "Auto", 1: "Static", 4: "User reserved", 5: "DHCP", 6: "Discovered"}
"""IPADDRESS_TYPE of maasserver/enum.py, as the API names them."""


@dataclass(frozen=True, slots=True)
class IpRange:
    """An inclusive range of IP addresses, and what MAAS uses it for."""

    first: IPv4Address
    last: IPv4Address
    purposes: frozenset[str] = frozenset()

    @property
    def count(self) -> int:
        """The number of addresses in the range."""
        return int(self.last) - int(self.first) + 1

    def __contains__(self, address: IPv4Address) -> bool:
        return self.first <= address <= self.last


def read_address(text: str) -> IPv4Address | None:
    """Parse an IPv4 address; return ``None`` for invalid text."""
    try:
        return IPv4Address(text)
    except AddressValueError:
        return None


def subnet_of(state: State, address: IPv4Address) -> Record | None:
    """Return the subnet that an address belongs to."""
    fitting = (each for each in state["subnets"] if address in IPv4Network(each["cidr"]))
    return next(fitting, None)


def find_address_record(state: State, ip: str) -> Record | None:
    """Return the record of an assigned or reserved IP address; ``None`` if it is free."""
    return next(iter(select(state, "addresses", ip=ip)), None)


def ranges_of(state: State, subnet: Record, kind: str) -> list[IpRange]:
    """Return a subnet's IP ranges of one kind, ``dynamic`` or ``reserved``."""
    return [
        IpRange(IPv4Address(each["start_ip"]), IPv4Address(each["end_ip"]), frozenset({kind}))
        for each in select(state, "ipranges", subnet=subnet["id"], type=kind)
    ]


def dynamic_range(state: State, subnet: Record, address: IPv4Address) -> IpRange | None:
    """Return the dynamic range that an address is in."""
    found = (each for each in ranges_of(state, subnet, "dynamic") if address in each)
    return next(found, None)


def used_address_ranges(state: State, subnet: Record) -> list[IpRange]:
    """Return the used address ranges of a subnet, as MAAS's ``op=reserved_ip_ranges`` does.

    Reserved IPs are not included. Overlapping ranges are merged and get the purposes of both;
    adjacent ranges are merged if they have the same purposes.
    """
    whole: list[IpRange] = []
    for each in sorted(_used_ranges(state, subnet), key=lambda item: (item.first, -int(item.last))):
        last = whole[-1] if whole else None
        if last is not None and each.first <= last.last:
            end = max(last.last, each.last)
            whole[-1] = IpRange(last.first, end, last.purposes | each.purposes)
        elif last is not None and each.first == last.last + 1 and each.purposes == last.purposes:
            whole[-1] = IpRange(last.first, each.last, each.purposes)
        else:
            whole.append(each)
    return whole


def _used_ranges(state: State, subnet: Record) -> Iterator[IpRange]:
    network = IPv4Network(subnet["cidr"])
    if subnet["gateway_ip"]:
        yield _single_address_range(subnet["gateway_ip"], "gateway-ip")
    for server in subnet["dns_servers"]:
        if IPv4Address(server) in network:
            yield _single_address_range(server, "dns-server")
    for held in select(state, "addresses", subnet=subnet["id"]):
        if held["ip"]:
            yield _single_address_range(held["ip"], "assigned-ip")
    yield from ranges_of(state, subnet, "dynamic")
    yield from ranges_of(state, subnet, "reserved")


def _single_address_range(text: str, purpose: str) -> IpRange:
    address = IPv4Address(text)
    return IpRange(address, address, frozenset({purpose}))


def add_address(state: State, now: float, **fields: object) -> Record:
    """Add an address record to the state and return it; omitted fields are empty."""
    empty = {"ip": None, "subnet": None, "user": None, "interface": None}
    record: Record = {**empty, "created": now, "updated": now, **fields}
    record["id"] = allocate_id(state, "addresses")
    state["addresses"].append(record)
    return record


def linked_interfaces(state: State, held: Record) -> list[Record]:
    """Return the interface that an address is linked to, as a list of at most one."""
    card = by_id(state, "interfaces", held["interface"])
    return [card] if card is not None else []
