"""Query one DNS server for every declared name and guest address, at a limited rate."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

from blackstart.drivers.base import AddressKind, Clock, DnsResolverProtocol
from blackstart.errors import DriverError
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed

# Resolvers limit a client's rate, so each gets at most 5 queries a second.
PAUSE_S = 0.2
# After this many unanswered queries in a row, the rest are skipped.
SILENT_AFTER = 2
SEE = "check that the DNS service is running, and that port 53 is reachable from this machine"

Answer = Observed[tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class DnsServerResponses:
    """The answers of one DNS server, keyed by ``SERVER/NAME`` and by ``SERVER/ADDRESS``."""

    names: dict[str, Answer] = field(default_factory=dict)
    reverse: dict[str, Answer] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _DnsQuery:
    """A DNS query for a name's addresses of one IP version, or for the names of an address."""

    server: str
    at: str
    subject: str
    kind: AddressKind | Literal["PTR"]

    def ask(self, names: DnsResolverProtocol) -> Answer:
        """Send the query and return the server's answer."""
        if self.kind == "PTR":
            return names.pointers(self.at, self.subject)
        return names.ask(self.at, self.subject, self.kind)

    def skipped_result(self, error: str) -> Answer:
        """Build the result to record for a query that was not sent."""
        return Observed(source=f"dns @{self.at}: {self.subject} {self.kind}", error=error)

    def record_answer(self, found: DnsServerResponses, answer: Answer) -> None:
        """Add the answer to ``found``, merged with the name's answer for the other IP version."""
        part = found.reverse if self.kind == "PTR" else found.names
        key = f"{self.server}/{self.subject}"
        part[key] = _merge_ip_versions(part[key], answer) if key in part else answer


def _merge_ip_versions(first: Answer, second: Answer) -> Answer:
    """Merge a name's IPv4 and IPv6 answers; the result is unknown if either is."""
    for answer in (first, second):
        if answer.value is None:
            return answer
    found = tuple(sorted({*(first.value or ()), *(second.value or ())}))
    return Observed(source=f"{first.source}, {second.source}", value=found)


def query_declared_names(
    inventory: Inventory,
    server: str,
    names: DnsResolverProtocol,
    clock: Clock,
    *,
    pause_s: float = PAUSE_S,
) -> DnsServerResponses:
    """Send all queries to one DNS server, pausing ``pause_s`` seconds between them."""
    found = DnsServerResponses()
    silent = 0
    for number, question in enumerate(_queries_for(inventory, server)):
        if silent >= SILENT_AFTER:
            error = f"query skipped: {server} did not answer the previous {silent} queries"
            question.record_answer(found, question.skipped_result(error))
            continue
        if number and pause_s:
            clock.sleep(pause_s)
        seen = question.ask(names)
        silent = 0 if seen.known else silent + 1
        question.record_answer(found, seen)
    return _blame_silent_server(server, found)


def _blame_silent_server(server: str, found: DnsServerResponses) -> DnsServerResponses:
    """If a DNS server answered no query, mark it as the common cause of all their errors."""
    answers = [*found.names.values(), *found.reverse.values()]
    if not answers or any(answer.known for answer in answers):
        return found
    message = f"{answers[0].source}: {answers[0].error}"
    cause = FindingRootCause(server, f"name server {server} does not answer ({message})", SEE)
    return DnsServerResponses(
        *(
            {key: answer.model_copy(update={"because": cause}) for key, answer in part.items()}
            for part in (found.names, found.reverse)
        )
    )


def skipped_queries(
    inventory: Inventory, server: str, error: str | DriverError
) -> DnsServerResponses:
    """Build the results for a server that could not be queried in time."""
    found = DnsServerResponses()
    for question in _queries_for(inventory, server):
        question.record_answer(found, question.skipped_result(str(error)))
    return found


def _queries_for(inventory: Inventory, server: str) -> Iterator[_DnsQuery]:
    """Yield a query for every declared name, and for the address of every guest with names."""
    dns = inventory.dns
    if dns is None:
        return
    at = str(dns.servers[server].address)
    for name, declared in dns.names.items():
        versions = {address.version for address in declared.addresses}
        if 4 in versions:
            yield _DnsQuery(server, at, name, "A")
        if 6 in versions:
            yield _DnsQuery(server, at, name, "AAAA")
    addresses = {str(item.address) for item in inventory.guests.values() if item.names}
    yield from (_DnsQuery(server, at, item, "PTR") for item in sorted(addresses))
