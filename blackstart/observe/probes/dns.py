"""Probe whether a DNS server returns the declared addresses, or responds as it did before.

Each query is one UDP datagram without a retry, so that a result belongs to one instant. Resolvers
limit a client's rate (BIND: ``rate-limit``), and a probe must not cause an outage, so a server gets
at most 5 queries a second.

A forwarding server answers from its cache while its upstream is down, until the TTL ends. Such
answers are not authoritative (RFC 1035, AA), so every few seconds the probe also queries a name
that cannot be cached.
"""

import asyncio
import secrets
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import cycle

import dns.asyncbackend
import dns.asyncquery
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdatatype

from blackstart.drivers.base import Tunnel
from blackstart.drivers.names import query_through
from blackstart.errors import DriverError
from blackstart.model.values.ip_addresses import canonical_address, family
from blackstart.observe.probes.base import ProbeRequestSkippedError, ProbeResult, failure_from_error

MAX_QUERIES_HZ = 5.0
UNCACHED_EVERY_S = 2.0
MAX_REFUSALS = 3
"""The refused queries after which a resolver gets no more; fail2ban bans at the fifth."""
REFUSAL_PAUSE_S = 10.0
KINDS = {dns.rdatatype.A: 4, dns.rdatatype.AAAA: 6}
BACKEND = dns.asyncbackend.get_backend("asyncio")
"""dnspython's asyncio backend, loaded early so that this does not delay the first query."""


@dataclass(slots=True)
class DnsProbe:
    """A probe that queries one server for the declared names in rotation.

    Each name must resolve to exactly its declared addresses. A name with both IPv4 and IPv6
    addresses takes two queries.
    """

    name: str
    subject: str
    server: str
    names: Mapping[str, frozenset[str]]
    timeout_s: float
    port: int = 53
    kind: str = "dns"
    max_rate_hz: float | None = MAX_QUERIES_HZ
    tunnel: Tunnel | None = None
    _turn: cycle[tuple[str, dns.rdatatype.RdataType]] = field(init=False)
    _uncached_at: float = field(default=-UNCACHED_EVERY_S, init=False)
    _cached: str = field(default="", init=False)
    _missed: str = field(default="", init=False)

    def __post_init__(self) -> None:
        if not self.names:
            raise ValueError(f"{self.name}: the DNS probe has no names to query")
        self._turn = cycle(
            (name, kind)
            for name, addresses in self.names.items()
            for kind, version in KINDS.items()
            if any(family(address) == version for address in addresses)
        )

    async def probe_once(self) -> ProbeResult:
        """Query the next name. Raises ``ProbeBroken`` if this machine cannot send the query.

        A correct answer may come from the server's cache. The result's ``detail`` notes that if the
        server is currently failing for names that it cannot have cached.
        """
        name, kind = next(self._turn)
        deadline = asyncio.get_running_loop().time() + self.timeout_s
        try:
            async with asyncio.timeout_at(deadline):
                response = await self._query(name, kind)
        except TimeoutError, dns.exception.Timeout:
            return ProbeResult(False, f"{name}: no answer within {self.timeout_s:g} s")
        except (OSError, dns.exception.DNSException) as error:
            answer = failure_from_error(error)
            return ProbeResult(False, f"{name}: {answer.detail}")
        answer = self._check_response(name, kind, response)
        if not answer.ok or response.flags & dns.flags.AA:
            return answer
        if time.monotonic() - self._uncached_at >= UNCACHED_EVERY_S:
            self._uncached_at = time.monotonic()
            missed = await self._query_uncached_name(name, deadline)
            self._cached = missed if self._missed else ""  # one lost datagram proves nothing
            self._missed = missed
        return ProbeResult(True, self._cached, from_cache=bool(self._cached))

    async def _query(
        self, name: str, kind: dns.rdatatype.RdataType = dns.rdatatype.A
    ) -> dns.message.Message:
        query = dns.message.make_query(name, kind)
        if self.tunnel is not None:
            try:
                return await asyncio.to_thread(
                    query_through, self.tunnel, query, self.port, self.timeout_s
                )
            except (DriverError, EOFError) as error:
                raise OSError(str(error) or "the connection was closed") from None
        return await dns.asyncquery.udp(query, self.server, port=self.port, backend=BACKEND)

    async def _query_uncached_name(self, name: str, deadline: float) -> str:
        """Query a random name in the same zone; return why that failed, or an empty text.

        NXDOMAIN counts as success, because it comes from a server of the zone.
        """
        fresh = f"blackstart-{secrets.token_hex(6)}.{name.partition('.')[2]}".rstrip(".")
        try:
            async with asyncio.timeout_at(deadline):
                response = await self._query(fresh)
        except TimeoutError, OSError, dns.exception.DNSException:
            return f"only from its cache: no answer to {fresh}"
        code, asked = response.rcode(), dns.name.from_text(fresh)
        told = all(records.name == asked for records in response.answer[:1])
        if code == dns.rcode.NXDOMAIN or (code == dns.rcode.NOERROR and told):
            return ""
        return f"only from its cache: {dns.rcode.to_text(code)} to {fresh}"

    def _check_response(
        self, name: str, kind: dns.rdatatype.RdataType, response: dns.message.Message
    ) -> ProbeResult:
        if response.rcode() != dns.rcode.NOERROR:
            return ProbeResult(False, f"{name}: {dns.rcode.to_text(response.rcode())}")
        given: frozenset[str] = frozenset()
        if isinstance(response, dns.message.QueryMessage):
            records = response.resolve_chaining().answer
            given = frozenset(canonical_address(record.to_text()) for record in records or ())
        right = {address for address in self.names[name] if family(address) == KINDS[kind]}
        if given != right:
            shown = ", ".join(sorted(given)) or "no address"
            expected = ", ".join(sorted(right))
            return ProbeResult(False, f"{name}: {shown} instead of {expected}")
        return ProbeResult(True)

    async def close(self) -> None:
        """Do nothing, as this probe keeps nothing open."""


@dataclass(slots=True)
class DnsResolverProbe:
    """A probe for an undeclared resolver, which may return any address for the name ``query``.

    NXDOMAIN counts as a response unless the name has resolved before.
    """

    name: str
    subject: str
    server: str
    query: str
    timeout_s: float
    port: int = 53
    kind: str = "dns"
    max_rate_hz: float | None = MAX_QUERIES_HZ
    _has_resolved: bool = field(default=False, init=False)
    _refused_at: list[float] = field(default_factory=list, init=False)

    async def probe_once(self) -> ProbeResult:
        """Send one query.

        Raises ``ProbeBroken``, or ``ProbeRequestSkippedError`` after a refusal.
        """
        if len(self._refused_at) >= MAX_REFUSALS or any(
            time.monotonic() - at < REFUSAL_PAUSE_S for at in self._refused_at
        ):
            raise ProbeRequestSkippedError("the resolver has refused a query")
        query = dns.message.make_query(self.query, dns.rdatatype.A)
        try:
            response = await dns.asyncquery.udp(
                query, self.server, self.timeout_s, self.port, backend=BACKEND
            )
        except (OSError, dns.exception.DNSException) as error:
            return failure_from_error(error)
        code = response.rcode()
        if code == dns.rcode.REFUSED:
            self._refused_at.append(time.monotonic())
        self._has_resolved |= bool(response.answer)
        is_valid = code in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN)
        if is_valid and bool(response.answer) == self._has_resolved:
            return ProbeResult(True)
        return ProbeResult(False, f"{self.query}: {dns.rcode.to_text(code)} without an address")

    async def close(self) -> None:
        """Do nothing, as this probe keeps nothing open."""
