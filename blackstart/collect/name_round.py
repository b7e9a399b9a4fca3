"""Asks one server for every declared name and guest's address, at a limited rate."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Literal

from blackstart.drivers.base import AddressKind, Clock, NameLookup
from blackstart.errors import DriverError
from blackstart.model.cause import Cause
from blackstart.model.facts import Observed
from blackstart.model.inventory import Inventory

# Resolvers limit a client's rate: at most 5 questions a second go to one of them.
PAUSE_S = 0.2
# After so many unanswered questions in a row the rest are not asked.
SILENT_AFTER = 2
SEE = "check that the DNS service is running, and that port 53 is reachable from this machine"

Answer = Observed[tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class Round:
    """The answers of one server, by ``SERVER/NAME`` and by ``SERVER/ADDRESS``."""

    names: dict[str, Answer] = field(default_factory=dict)
    reverse: dict[str, Answer] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class _Question:
    """A question for a name's addresses of one family, or for the names of an address."""

    server: str
    at: str
    subject: str
    kind: AddressKind | Literal["PTR"]

    def ask(self, names: NameLookup) -> Answer:
        """The server's answer."""
        if self.kind == "PTR":
            return names.pointers(self.at, self.subject)
        return names.ask(self.at, self.subject, self.kind)

    def unanswered(self, error: str) -> Answer:
        """The answer to record when it was not asked."""
        return Observed(source=f"dns @{self.at}: {self.subject} {self.kind}", error=error)

    def put(self, found: Round, answer: Answer) -> None:
        """Add the answer to the round, joined with that for the name's other family."""
        part = found.reverse if self.kind == "PTR" else found.names
        key = f"{self.server}/{self.subject}"
        part[key] = _both(part[key], answer) if key in part else answer


def _both(first: Answer, second: Answer) -> Answer:
    """The addresses of both families of a name; unknown when one of them is."""
    for answer in (first, second):
        if answer.value is None:
            return answer
    found = tuple(sorted({*(first.value or ()), *(second.value or ())}))
    return Observed(source=f"{first.source}, {second.source}", value=found)


def look_at_names(
    inventory: Inventory,
    server: str,
    names: NameLookup,
    clock: Clock,
    *,
    pause_s: float = PAUSE_S,
) -> Round:
    """The answers of one server; ``pause_s`` seconds between questions."""
    found = Round()
    silent = 0
    for number, question in enumerate(_questions(inventory, server)):
        if silent >= SILENT_AFTER:
            error = f"query skipped: {server} did not answer the previous {silent} queries"
            question.put(found, question.unanswered(error))
            continue
        if number and pause_s:
            clock.sleep(pause_s)
        seen = question.ask(names)
        silent = 0 if seen.known else silent + 1
        question.put(found, seen)
    return _silent(server, found)


def _silent(server: str, found: Round) -> Round:
    """The same; where the server answered nothing at all, each answer names it as the cause."""
    answers = [*found.names.values(), *found.reverse.values()]
    if not answers or any(answer.known for answer in answers):
        return found
    said = f"{answers[0].source}: {answers[0].error}"
    cause = Cause(server, f"name server {server} does not answer ({said})", SEE)
    return Round(
        *(
            {key: answer.model_copy(update={"because": cause}) for key, answer in part.items()}
            for part in (found.names, found.reverse)
        )
    )


def unasked(inventory: Inventory, server: str, error: str | DriverError) -> Round:
    """The answers of a server that was not asked in time."""
    found = Round()
    for question in _questions(inventory, server):
        question.put(found, question.unanswered(str(error)))
    return found


def _questions(inventory: Inventory, server: str) -> Iterator[_Question]:
    """Every declared name, and the address of every guest with names in DNS."""
    dns = inventory.dns
    if dns is None:
        return
    at = str(dns.servers[server].address)
    for name, declared in dns.names.items():
        versions = {address.version for address in declared.addresses}
        if 4 in versions:
            yield _Question(server, at, name, "A")
        if 6 in versions:
            yield _Question(server, at, name, "AAAA")
    addresses = {str(item.address) for item in inventory.guests.values() if item.names}
    yield from (_Question(server, at, item, "PTR") for item in sorted(addresses))
