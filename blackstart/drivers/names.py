"""Send single forward and reverse DNS queries to a given server."""

import time
from collections.abc import Mapping

lazy import dns.exception
lazy import dns.flags
lazy import dns.message
lazy import dns.name
lazy import dns.query
lazy import dns.rcode
lazy import dns.rdatatype
lazy import dns.reversename

from blackstart.drivers.base import AddressKind, Tunnel
from blackstart.errors import DriverError
from blackstart.model.snapshots.facts import Observed
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.pace import paced

TIMEOUT_S = paced(2.0)
ATTEMPTS = 2


class DnsQueryClient:
    """A DNS client that uses UDP, with TCP for truncated answers (RFC 7766)."""

    def __init__(
        self,
        *,
        timeout_s: float = TIMEOUT_S,
        port: int = 53,
        tunnels: Mapping[str, Tunnel] | None = None,
    ) -> None:
        """Set the timeout of each of two attempts; a single lost datagram proves nothing.

        A server whose address is in ``tunnels`` is queried over TCP through its jump host.
        """
        self._tunnels = tunnels or {}
        self._timeout_s = timeout_s
        self._port = port

    def ask(self, server: str, name: str, kind: AddressKind = "A") -> Observed[tuple[str, ...]]:
        """Return the sorted addresses of a name from the DNS server at ``server``.

        CNAMEs are followed. A response without an address gives an empty value, and the source then
        ends with the response code (``NXDOMAIN``, ``SERVFAIL``, ``REFUSED``, ... of RFC 1035, or
        ``NODATA`` for a name with other records). The fact is unknown only if there is no response;
        its error is then ``timeout`` or the connection's error.
        """
        source = f"dns @{server}: {name} {kind}"
        asked = dns.rdatatype.from_text(kind)
        return self._query(server, dns.name.from_text(name), asked, source)

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        """Return the sorted PTR names of an address, in lower case and without the final dot.

        Errors are reported as in ``ask``.
        """
        name = dns.reversename.from_address(address)
        return self._query(server, name, dns.rdatatype.PTR, f"dns @{server}: {address} PTR")

    def _query(
        self, server: str, name: dns.name.Name, kind: dns.rdatatype.RdataType, source: str
    ) -> Observed[tuple[str, ...]]:
        query = dns.message.make_query(name, kind)
        deadline = time.monotonic() + ATTEMPTS * self._timeout_s
        error = "timeout"
        while time.monotonic() < deadline:
            try:
                if server in self._tunnels:
                    left = deadline - time.monotonic()
                    return _parse_response(
                        query_through(self._tunnels[server], query, self._port, left), kind, source
                    )
                response, _ = dns.query.udp_with_fallback(
                    query,
                    server,
                    timeout=min(self._timeout_s, deadline - time.monotonic()),
                    port=self._port,
                    ignore_unexpected=True,
                    ignore_errors=True,
                )
            except dns.exception.Timeout:
                continue
            except (dns.exception.DNSException, OSError, EOFError, DriverError) as failure:
                error = getattr(failure, "strerror", None) or str(failure)
                break
            return _parse_response(response, kind, source)
        return Observed(source=source, error=error)


def is_refusal(answer: Observed[tuple[str, ...]]) -> bool:
    """Return whether a server has refused a query of ``DnsQueryClient``."""
    return answer.source.endswith(f": {dns.rcode.to_text(dns.rcode.REFUSED)}")


def query_through(
    tunnel: Tunnel, query: dns.message.Message, port: int, timeout_s: float
) -> dns.message.Message:
    """Send a query over TCP through a jump host, which cannot forward UDP."""
    with tunnel(port, timeout_s) as stream:
        stream.setblocking(False)
        return dns.query.tcp(query, "", timeout_s, sock=stream)


def _parse_response(
    response: dns.message.Message, kind: dns.rdatatype.RdataType, source: str
) -> Observed[tuple[str, ...]]:
    found = {
        canonical_address(record.to_text().rstrip(".").lower())
        for rrset in response.answer
        if rrset.rdtype == kind
        for record in rrset
    }
    if response.rcode() != dns.rcode.NOERROR:
        return Observed(source=f"{source}: {dns.rcode.to_text(response.rcode())}", value=())
    if not found:
        return Observed(source=f"{source}: NODATA", value=())
    return Observed(source=source, value=tuple(sorted(found)))
