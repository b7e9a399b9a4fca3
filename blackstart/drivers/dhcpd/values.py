"""Parse the values of single statements in ISC dhcpd's files, raising ``Malformed``."""

import re
from datetime import UTC, datetime
from ipaddress import AddressValueError, IPv4Address

from blackstart.drivers.dhcpd.grammar import DhcpdStatement
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpHostEntry

_HARDWARE_TYPES = ("ethernet", "token-ring", "fddi", "infiniband")
_OCTETS = re.compile(r"[0-9a-f]{1,2}(:[0-9a-f]{1,2})*", re.IGNORECASE)
# A name begins with a letter (confpars.c, parse_ip_addr_or_hostname), so that a damaged address
# is not read as one.
_HOST = re.compile(r"[a-z]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9])?)*", re.IGNORECASE)
_ENTRY_NAME = re.compile(r"[a-z0-9_]([a-z0-9_.-]*[a-z0-9_])?", re.IGNORECASE)
_TIME = re.compile(r"([0-9]{4})/([0-9]{1,2})/([0-9]{1,2}) ([0-9]{1,2}):([0-9]{2}):([0-9]{2})")
_NEVER = "never"
WITHOUT_END_S = 2**32 - 1
"""The duration of an infinite lease, also written as -1 (parse.c, parse_lease_time)."""


def reject_duplicate(found: DhcpdStatement | None, statement: DhcpdStatement) -> DhcpdStatement:
    """Return ``statement``. Raises ``Malformed`` if an earlier one of its kind was ``found``."""
    if found is not None:
        raise Malformed(statement.line, f"`{statement.keyword}` appears twice in one block")
    return statement


def require_no_arguments(statement: DhcpdStatement) -> DhcpdStatement:
    """Return a statement that must be a single keyword, or raise ``Malformed``."""
    if statement.arguments or statement.block is not None:
        raise Malformed(statement.line, f"`{statement.keyword}` takes no value")
    return statement


def require_arguments(statement: DhcpdStatement, count: int) -> tuple[str, ...]:
    """Return a statement's arguments. Raises ``Malformed`` unless there are ``count``."""
    if len(statement.arguments) != count or statement.block is not None:
        raise Malformed(statement.line, f"`{statement.keyword}` takes {count} argument(s)")
    return statement.arguments


def parse_seconds(statement: DhcpdStatement) -> int:
    """Parse a statement's argument as a duration in seconds. Raises ``Malformed``."""
    (text,) = require_arguments(statement, 1)
    if text in ("-1", "infinite"):
        return WITHOUT_END_S
    if not re.fullmatch(r"[1-9][0-9]{0,9}", text):
        raise Malformed(statement.line, f"`{statement.keyword}` takes a number of seconds")
    return int(text)


def parse_ipv4(text: str, line: int) -> str:
    """Parse a dotted-decimal IPv4 address. Raises ``Malformed``."""
    try:
        return str(IPv4Address(text))
    except AddressValueError:
        raise Malformed(line, "invalid IPv4 address") from None


def parse_hardware_address(statement: DhcpdStatement) -> str | None:
    """Return the lower-case MAC address of a ``hardware`` statement; ``None`` unless Ethernet."""
    kind, octets = require_arguments(statement, 2)
    # db.c writes unknown types as unknown-N.
    if kind.lower() not in _HARDWARE_TYPES and not re.fullmatch(r"unknown-[0-9]{1,3}", kind):
        raise Malformed(statement.line, "unknown hardware type")
    if not _OCTETS.fullmatch(octets):
        raise Malformed(statement.line, "invalid hardware address")
    if kind.lower() != "ethernet":
        return None
    parts = [part.zfill(2) for part in octets.lower().split(":")]
    if len(parts) != 6:
        raise Malformed(statement.line, "invalid MAC address: it does not have six octets")
    return ":".join(parts)


def parse_fixed_addresses(statement: DhcpdStatement, *, names: bool) -> tuple[str, ...]:
    """Parse the addresses of ``fixed-address``; host names are accepted only with ``names``."""
    given = statement.arguments
    if not given or statement.block is not None or any(item != "," for item in given[1::2]):
        raise Malformed(statement.line, "`fixed-address` takes a comma-separated list of addresses")
    if len(given) % 2 == 0:
        raise Malformed(statement.line, "`fixed-address` ends with a comma")
    return tuple(
        item.lower() if names and _HOST.fullmatch(item) else parse_ipv4(item, statement.line)
        for item in given[::2]
    )


def parse_host_name(statement: DhcpdStatement) -> str:
    """Return the name of a ``host`` block. Raises ``Malformed`` if it is invalid."""
    given = statement.arguments
    if len(given) != 1:
        raise Malformed(statement.line, "`host` takes exactly one name")
    name = given[0].strip('"')
    if not _ENTRY_NAME.fullmatch(name):
        raise Malformed(statement.line, "invalid host name")
    return name


def parse_timestamp(statement: DhcpdStatement) -> float | None:
    """Parse a time of dhcpd.leases(5) into seconds since the epoch; ``None`` for ``never``.

    ``W YYYY/MM/DD HH:MM:SS`` is always UTC; ``epoch N`` comes from ``db-time-format local``.
    """
    given = statement.arguments
    if given == (_NEVER,) and statement.block is None:
        return None
    if len(given) == 2 and given[0].lower() == "epoch" and re.fullmatch(r"[0-9]{1,11}", given[1]):
        return float(given[1])
    found = _TIME.fullmatch(" ".join(given[1:]))
    if found is None or not re.fullmatch("[0-6]", given[0]) or statement.block is not None:
        raise Malformed(statement.line, f"invalid time after `{statement.keyword}`")
    try:
        year, month, day, hour, minute, second = map(int, found.groups())
        when = datetime(year, month, day, hour, minute, second, tzinfo=UTC)
    except ValueError:
        raise Malformed(statement.line, f"invalid time after `{statement.keyword}`") from None
    if when.isoweekday() % 7 != int(given[0]):
        raise Malformed(
            statement.line, f"{statement.keyword}: the date has the wrong day of the week"
        )
    return when.timestamp()


def parse_host_entry(
    statement: DhcpdStatement, *, other: frozenset[str], names: bool
) -> DhcpHostEntry:
    """Parse a ``host`` block. ``other`` lists the allowed keywords that set no address.

    Raises ``Malformed`` for any other keyword, so that a typo cannot hide an address.
    """
    if statement.block is None:
        raise Malformed(statement.line, "the `host` statement has no block")
    name = parse_host_name(statement)
    found: dict[str, DhcpdStatement] = {}
    for inner in statement.block:
        if inner.keyword in ("hardware", "fixed-address", "dynamic", "deleted"):
            found[inner.keyword] = reject_duplicate(found.get(inner.keyword), inner)
        elif inner.keyword not in other:
            raise Malformed(inner.line, "unknown dhcpd statement in a host block")
    for flag in ("dynamic", "deleted"):
        if flag in found:
            require_no_arguments(found[flag])
    mac, fixed = found.get("hardware"), found.get("fixed-address")
    return DhcpHostEntry(
        name=name,
        mac=parse_hardware_address(mac) if mac else None,
        addresses=parse_fixed_addresses(fixed, names=names) if fixed else (),
        dynamic="dynamic" in found,
        deleted="deleted" in found,
        line=statement.line,
    )
