"""Parse host declarations, dynamic ranges and failover peers in dhcpd.conf(5).

Only statements that assign addresses are interpreted. All others must be known to dhcpd, so that a
mistyped keyword cannot hide a declaration.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network

from blackstart.drivers.dhcpd import values
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.drivers.dhcpd.grammar import MAX_DEPTH, DhcpdStatement, parse_statements
from blackstart.drivers.dhcpd.keywords import PARAMETERS
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpHostEntry

_CONTAINER_BLOCKS = frozenset({"group", "pool", "shared-network", "subnet"})
# Blocks that cannot contain a host or an IPv4 range.
_OPAQUE = frozenset(
    {"class", "else", "elsif", "failover", "if", "key", "on", "pool6"}
    | {"subclass", "subnet6", "switch", "zone"}
)


_DEFAULT_S = 43200
_QUOTE = '"'


@dataclass(frozen=True, slots=True)
class DhcpServerConfig:
    """The parts of a DHCP server's configuration that assign addresses.

    - ``partners``: the failover peers that some pool uses.
    - ``lease_s``: the longest lease that a client gets if it does not request a length.
    - ``lease_files``: the server's lease files, oldest first.
    - ``without_lease_file``: why the leases are unknown if none of those files exists. If this is
      empty, missing files mean that there are no leases.
    """

    hosts: tuple[DhcpHostEntry, ...]
    ranges: tuple[DhcpAddressRange, ...]
    partners: tuple[str, ...]
    lease_s: int
    lease_files: tuple[str, ...] = ()
    without_lease_file: str = ""


@dataclass(slots=True)
class _DhcpdParserState:
    """The parser's state: ``files`` can be included, and ``path`` is being parsed."""

    files: DhcpConfigFiles | None = None
    path: str = ""
    depth: int = 0
    hosts: dict[str, DhcpHostEntry] = field(default_factory=dict)
    networks: list[IPv4Network] = field(default_factory=list)
    ranges: list[tuple[DhcpAddressRange, int]] = field(default_factory=list)
    peers: set[str] = field(default_factory=set)
    used_peers: set[str] = field(default_factory=set)
    lease_times: list[int] = field(default_factory=list)
    """The lease time of each completely parsed block that sets one."""
    lease_limits: list[int] = field(default_factory=list)
    block_lease_s: int | None = None
    """The last lease time in the current block. A MAAS snippet overrides the default this way."""
    untimed_ranges: int = 0
    """The number of ranges for which no completely parsed block sets a lease time."""


def read_configuration(text: str, files: DhcpConfigFiles | None = None) -> DhcpServerConfig:
    """Parse ``dhcpd.conf``. Raises ``Malformed`` for a statement that dhcpd would reject.

    An ``include`` without ``files`` is an error too, as the other file may have hosts and ranges.
    """
    found = _DhcpdParserState(files)
    for statement in parse_statements(text):
        _parse_statement(statement, found)
    for item, line in found.ranges:
        _require_range_in_subnet(item, line, found.networks)
    return DhcpServerConfig(
        hosts=tuple(found.hosts.values()),
        ranges=tuple(item for item, _ in found.ranges),
        partners=tuple(sorted(found.peers & found.used_peers)),
        lease_s=_longest_lease(found),
    )


def _longest_lease(found: _DhcpdParserState) -> int:
    """Return the longest lease time of any range, in seconds.

    A range that sets none gets dhcpd's default, capped by ``max-lease-time``.
    """
    if found.block_lease_s is not None:
        return max([found.block_lease_s, *found.lease_times])
    if found.lease_times and not found.untimed_ranges:
        return max(found.lease_times)
    limit = max(found.lease_limits, default=_DEFAULT_S)
    return max([min(_DEFAULT_S, limit), *found.lease_times])


def _parse_statement(statement: DhcpdStatement, found: _DhcpdParserState) -> None:
    keyword = statement.keyword
    if keyword == "host":
        _parse_host(statement, found)
    elif keyword == "failover":
        _parse_failover(statement, found)
    elif keyword == "range":
        found.ranges.append((_parse_range(statement), statement.line))
        found.untimed_ranges += 1
    elif keyword == "default-lease-time":
        found.block_lease_s = values.parse_seconds(statement)
    elif keyword == "max-lease-time" and statement.block is None:
        with suppress(Malformed):  # such as -1, for no limit
            found.lease_limits.append(values.parse_seconds(statement))
    elif keyword == "include":
        _parse_include(statement, found)
    elif statement.block is not None and keyword in _CONTAINER_BLOCKS:
        _parse_block(statement, found)
    elif keyword not in (_OPAQUE if statement.block is not None else PARAMETERS):
        raise Malformed(statement.line, "unknown dhcpd statement")


def _parse_block(statement: DhcpdStatement, found: _DhcpdParserState) -> None:
    """Parse a block of statements; its lease time applies to all ranges in it."""
    if statement.keyword == "subnet":
        found.networks.append(_parse_subnet(statement))
    untimed, limits = found.untimed_ranges, len(found.lease_limits)
    if (lease_s := _parse_block_body(statement, found)) is not None:
        found.lease_times.append(lease_s)
        found.untimed_ranges = untimed
    if not limits:  # a limit in one block does not apply to the others
        found.lease_limits.clear()


def _parse_block_body(statement: DhcpdStatement, found: _DhcpdParserState) -> int | None:
    """Parse the statements of a block, and return the lease time that it sets itself."""
    outer_s, found.block_lease_s = found.block_lease_s, None
    for inner in statement.block or ():
        _parse_statement(inner, found)
    lease_s, found.block_lease_s = found.block_lease_s, outer_s
    return lease_s


def _parse_include(statement: DhcpdStatement, found: _DhcpdParserState) -> None:
    """Parse an included file. A relative path starts at ``/``, where systemd starts dhcpd."""
    if found.files is None:
        raise Malformed(statement.line, "the statement includes another file, which was not read")
    (given,) = values.require_arguments(statement, 1)
    path = f"/{given.strip(_QUOTE).lstrip('/')}"
    if found.depth >= MAX_DEPTH:
        raise Malformed(statement.line, f"includes are nested more than {MAX_DEPTH} levels deep")
    there = found.files.files_at_path(path)
    if not there and path not in found.files.wanted:
        raise Malformed(statement.line, f"the included file {path} does not exist")
    before, found.depth = found.path, found.depth + 1
    for name, text in there:
        found.path = name
        try:
            for inner in parse_statements(text):
                _parse_statement(inner, found)
        except Malformed as error:
            raise Malformed(error.line, error.message, path=error.path or name) from None
    found.path, found.depth = before, found.depth - 1


def _parse_host(statement: DhcpdStatement, found: _DhcpdParserState) -> None:
    entry = values.parse_host_entry(statement, other=PARAMETERS, names=True)
    entry = entry.model_copy(update={"file": found.path})
    if entry.dynamic or entry.deleted:
        raise Malformed(
            entry.line, "dynamic and deleted host entries are allowed only in the lease file"
        )
    if entry.name in found.hosts:
        raise Malformed(entry.line, "duplicate host name")
    found.hosts[entry.name] = entry


def _parse_failover(statement: DhcpdStatement, found: _DhcpdParserState) -> None:
    """Record a ``failover peer`` statement: with a block it declares the peer, else it uses it."""
    given = statement.arguments
    if len(given) != 2 or given[0].lower() != "peer":
        raise Malformed(statement.line, "expected `failover peer NAME`")
    (found.used_peers if statement.block is None else found.peers).add(given[1].strip('"'))


def _parse_range(statement: DhcpdStatement) -> DhcpAddressRange:
    """Parse ``range [dynamic-bootp] first [last];``."""
    given = statement.arguments
    given = given[1:] if given[:1] == ("dynamic-bootp",) else given
    if len(given) not in (1, 2) or statement.block is not None:
        raise Malformed(statement.line, "`range` takes one or two addresses")
    first, last = (values.parse_ipv4(item, statement.line) for item in (given[0], given[-1]))
    if IPv4Address(first) > IPv4Address(last):
        raise Malformed(statement.line, "the address range ends before it begins")
    return DhcpAddressRange(first=first, last=last)


def _parse_subnet(statement: DhcpdStatement) -> IPv4Network:
    given = statement.arguments
    if len(given) != 3 or given[1].lower() != "netmask":
        raise Malformed(statement.line, "expected `subnet ADDRESS netmask MASK`")
    network, mask = (values.parse_ipv4(item, statement.line) for item in (given[0], given[2]))
    try:
        return IPv4Network(f"{network}/{mask}")
    except ValueError:
        raise Malformed(
            statement.line, "invalid subnet: the address has bits set outside the netmask"
        ) from None


def _require_range_in_subnet(
    item: DhcpAddressRange, line: int, networks: list[IPv4Network]
) -> None:
    first, last = IPv4Address(item.first), IPv4Address(item.last)
    if not any(first in network and last in network for network in networks):
        raise Malformed(line, "the address range is outside every declared subnet")
