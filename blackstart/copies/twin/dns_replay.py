"""Replay the DNS replies that a host has received, so that its twin can repeat the lookups."""

from collections.abc import Mapping, Sequence
from ipaddress import ip_address

import dns.exception
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset

from blackstart.observe.hoststate.clients.model import ClientConnectivity
from blackstart.observe.hoststate.clients.site import is_on_host
from blackstart.observe.hoststate.model import HostState

RecordedNames = Mapping[str, Sequence[str]]
"""The addresses of each name that one server was asked for. A name without any does not exist."""
_RECORD_TYPES = {4: dns.rdatatype.A, 6: dns.rdatatype.AAAA}
_TTL_S = 60


def recorded_replies(state: HostState) -> dict[str, RecordedNames]:
    """Return what each name server on another machine has told the host or its containers."""
    servers: dict[str, dict[str, Sequence[str]]] = {}
    for client in state.clients.value.clients.values() if state.clients.value else ():
        for server, results in client.replies.items():
            for name, result in () if is_on_host(state, server) else results.items():
                addresses = _addresses_of(client, name) if result == "NOERROR" else ()
                if addresses or result == "NXDOMAIN":
                    servers.setdefault(server, {}).setdefault(name, addresses)
    return dict(servers)


def _addresses_of(client: ClientConnectivity, name: str) -> tuple[str, ...]:
    """Return the result of the lookup that has led to a query, perhaps with a search domain."""
    for asked in (name, *(name.removesuffix(f".{domain}") for domain in client.settings.search)):
        lookup = client.lookups.get(asked)
        if lookup and lookup.addresses and not lookup.is_from_file:
            return lookup.addresses
    return ()


def replay(names: RecordedNames, message: bytes) -> bytes | None:
    """Return the reply to a query for an address; ``None`` if none was recorded."""
    try:
        query = dns.message.from_wire(message)
        (question,) = query.question
        reply = dns.message.make_response(query, recursion_available=True)
    except dns.exception.DNSException, ValueError:
        return None
    addresses = names.get(question.name.to_text(omit_final_dot=True).lower())
    if addresses is None or question.rdtype not in _RECORD_TYPES.values():
        return None
    matching = [
        address
        for address in addresses
        if _RECORD_TYPES[ip_address(address).version] == question.rdtype
    ]
    if matching:
        records = dns.rrset.from_text(question.name, _TTL_S, "IN", question.rdtype, *matching)
        reply.answer.append(records)
    elif not addresses:
        reply.set_rcode(dns.rcode.NXDOMAIN)
    return reply.to_wire()
