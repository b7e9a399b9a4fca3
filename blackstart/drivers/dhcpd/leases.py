"""Parse ``dhcpd.leases``, ISC dhcpd's log of leases and of host entries created at run time.

The last record of each address and each name is the valid one. An update of a host entry is a
deletion followed by a new entry (dhcpd.leases(5); server/db.c of ISC DHCP 4.4.3-P1).
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.drivers.dhcpd import values
from blackstart.drivers.dhcpd.grammar import DhcpdStatement, parse_statements
from blackstart.drivers.dhcpd.keywords import EXECUTABLE
from blackstart.errors import Malformed
from blackstart.model.network.dhcp_facts import DhcpFailoverState, DhcpHostEntry, DhcpLease

STATES = frozenset({"free", "active", "expired", "released", "abandoned", "reset", "backup"})
_TIMES = frozenset({"starts", "ends", "tstp", "tsfp", "atsfp", "cltt"})
_BINDINGS = frozenset({"binding", "next", "rewind"})
_TAKEN = frozenset({"hardware", "uid", "client-hostname", *_TIMES, *_BINDINGS})
_OTHERS_OF_LEASE = EXECUTABLE | {"billing", "bootp", "dynamic-bootp", "reserved"}
_OTHERS_OF_HOST = EXECUTABLE | {"group", "uid"}
_OTHER_RECORDS = frozenset(
    {"authoring-byte-order", "class", "group", "server-duid", "subclass"}
    | {"ia-na", "ia-pd", "ia-ta"}
)
# failover.c, dhcp_failover_state_name_print.
FAILOVER_STATES = frozenset(
    {"unknown-state", "partner-down", "normal", "communications-interrupted"}
    | {"resolution-interrupted", "potential-conflict", "recover", "recover-done", "recover-wait"}
    | {"conflict-done", "shutdown", "paused", "startup"}
)
# What db.c writes for values set by a client's request: a string, a number, octets.
_SET = re.compile(r"""[\w.-]+ = (?:".*"|%?[\w:-]+)""", re.ASCII)


# A record as db.c writes it: only its first and last lines are not indented.
_LEASE = re.compile(r"^lease ([0-9.]{7,15}) \{\n(?:[ \t].*\n)+\}\n", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class DhcpLeaseFile:
    """The contents of a lease file: the last record of each address, host and failover peer.

    Deleted hosts are included, marked as deleted.
    """

    leases: tuple[DhcpLease, ...]
    hosts: tuple[DhcpHostEntry, ...]
    failover: Mapping[str, DhcpFailoverState] = field(default_factory=dict)


def read_leases(text: str) -> DhcpLeaseFile:
    """Parse a lease file. Raises ``Malformed`` with the line at which it is damaged.

    A file that is truncated between two records reads as an older state.
    """
    leases: dict[str, DhcpLease] = {}
    hosts: dict[str, DhcpHostEntry] = {}
    peers: dict[str, DhcpFailoverState] = {}
    for record in parse_statements(_drop_superseded_leases(text)):
        if record.keyword == "lease":
            lease = _parse_lease(record)
            leases[lease.address] = lease
        elif record.keyword == "host":
            host = _parse_host(record)
            _validate_host_update(hosts.get(host.name), host)
            hosts[host.name] = host
        elif record.keyword == "failover":
            name, state = _parse_failover(record)
            peers[name] = state
        elif record.keyword not in _OTHER_RECORDS:
            raise Malformed(record.line, "unknown record type in the lease file")
    return DhcpLeaseFile(tuple(leases.values()), tuple(hosts.values()), peers)


def _drop_superseded_leases(text: str) -> str:
    """Blank out the lease records that later ones supersede, keeping the line numbers.

    Clients that renew every few minutes leave thousands of them, and each is slow to parse.
    """
    last = {found[1]: found.start() for found in _LEASE.finditer(text)}
    return _LEASE.sub(
        lambda found: found[0] if last[found[1]] == found.start() else "\n" * found[0].count("\n"),
        text,
    )


def _parse_host(record: DhcpdStatement) -> DhcpHostEntry:
    host = values.parse_host_entry(record, other=_OTHERS_OF_HOST, names=False)
    identified = host.mac is not None or any(
        item.keyword in ("uid", "hardware") for item in record.block or ()
    )
    if host.deleted and (identified or host.addresses):
        raise Malformed(host.line, "a deleted host entry still has an address")
    if not host.deleted and not host.dynamic:
        raise Malformed(host.line, "a host entry is marked neither `dynamic` nor `deleted`")
    if not host.deleted and not identified:
        raise Malformed(host.line, "a host entry has neither `hardware` nor `uid`")
    return host


def _validate_host_update(was: DhcpHostEntry | None, now: DhcpHostEntry) -> None:
    """Raise ``Malformed`` if a host record contradicts the previous record of the same name.

    dhcpd deletes a host entry before it reuses the name, and would ignore a second live entry
    (mdb.c, ``enter_host``). A deletion needs an earlier record only if it is ``dynamic``; other
    deletions refer to entries in ``dhcpd.conf``.
    """
    if was is None and now.deleted and now.dynamic:
        raise Malformed(
            now.line, "the record deletes a host entry that the lease file never created"
        )
    if was is None or was.deleted or now.deleted:
        return
    if (was.mac, was.addresses) != (now.mac, now.addresses):
        raise Malformed(
            now.line, f"duplicate host entry; the first one with this name is in line {was.line}"
        )


def _parse_lease(record: DhcpdStatement) -> DhcpLease:
    if record.block is None or len(record.arguments) != 1:
        raise Malformed(record.line, "expected `lease ADDRESS` and a block")
    found: dict[str, DhcpdStatement] = {}
    for item in record.block:
        if item.keyword in _TAKEN:
            found[item.keyword] = values.reject_duplicate(found.get(item.keyword), item)
        elif item.keyword not in _OTHERS_OF_LEASE:
            raise Malformed(item.line, "unknown dhcpd statement in a lease block")
        elif item.keyword == "set":
            _validate_set_statement(item)
    times = {name: values.parse_timestamp(found[name]) for name in _TIMES & found.keys()}
    states = {name: _parse_binding_state(found[name]) for name in _BINDINGS & found.keys()}
    if "binding" not in states:
        raise Malformed(record.line, "the lease has no binding state")
    if states["binding"] == "active" and not ("ends" in times and {"hardware", "uid"} & {*found}):
        raise Malformed(record.line, "an active lease has no end time or no client")
    return DhcpLease(
        address=values.parse_ipv4(record.arguments[0], record.line),
        mac=values.parse_hardware_address(found["hardware"]) if "hardware" in found else None,
        hostname=_parse_string_argument(found["client-hostname"])
        if "client-hostname" in found
        else None,
        starts=times.get("starts"),
        ends=times.get("ends"),
        state=states["binding"],
    )


def _parse_failover(record: DhcpdStatement) -> tuple[str, DhcpFailoverState]:
    """Parse ``failover peer "NAME" state { my state S at TIME; partner state S at TIME; }``."""
    given = record.arguments
    if len(given) != 3 or (given[0].lower(), given[2].lower()) != ("peer", "state"):
        raise Malformed(record.line, "expected `failover peer NAME state`")
    states: dict[str, str] = {}
    for item in record.block or ():
        if item.keyword not in ("my", "partner"):
            continue
        word, state, at = (*(word.lower() for word in item.arguments[:3]), "", "", "")[:3]
        if (word, at) != ("state", "at") or state not in FAILOVER_STATES:
            raise Malformed(item.line, "unknown failover state")
        states[item.keyword] = state
    if len(states) != 2:
        raise Malformed(record.line, "the failover record lacks `my state` or `partner state`")
    return given[1].strip('"'), DhcpFailoverState(mine=states["my"], partner=states["partner"])


def _validate_set_statement(statement: DhcpdStatement) -> None:
    """Validate a ``set`` statement; dhcpd discards the whole lease if one is damaged."""
    given = statement.arguments
    if len(given) != 3 or not _SET.fullmatch(" ".join(given)):
        raise Malformed(statement.line, "expected `set NAME = VALUE`")


def _parse_binding_state(statement: DhcpdStatement) -> str:
    before = ("state",) if statement.keyword == "binding" else ("binding", "state")
    given = tuple(word.lower() for word in statement.arguments)
    if given[:-1] != before or given[-1] not in STATES or statement.block is not None:
        raise Malformed(statement.line, "unknown binding state")
    return given[-1]


def _parse_string_argument(statement: DhcpdStatement) -> str:
    (text,) = values.require_arguments(statement, 1)
    return text.strip('"')
