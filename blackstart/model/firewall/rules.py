"""Evaluate firewall rules for one packet, independently of their syntax.

A condition that is not understood may be true or false, so the result is the set of possible
verdicts. Callers draw conclusions only from a set with one member.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv6Address
from typing import Literal

Address = IPv4Address | IPv6Address
Verdict = Literal["accept", "drop"]
Action = Literal["accept", "drop", "return", "jump", "goto", "dnat", "unknown"]
ACCEPT: frozenset[Verdict] = frozenset({"accept"})
DROP: frozenset[Verdict] = frozenset({"drop"})
DEEPEST = 16
"""The kernel's limit for nested jumps."""


@dataclass(frozen=True, slots=True)
class FirewallPacket:
    """A TCP or UDP packet at one hook, such as ``input``.

    ``is_for_host`` says whether the host has the destination address, if that is known.
    """

    hook: str
    protocol: str
    source: Address
    destination: Address
    source_port: int
    port: int
    incoming: str = ""
    outgoing: str = ""
    state: str = "new"
    is_for_host: bool | None = None

    def reply(self) -> FirewallPacket:
        """Return the packet that answers this one."""
        return FirewallPacket(
            "output" if self.hook == "input" else self.hook,
            self.protocol,
            self.destination,
            self.source,
            self.port,
            self.source_port,
            incoming=self.outgoing,
            outgoing=self.incoming,
            state="established",
        )


Condition = Callable[[FirewallPacket], bool | None]
"""A test of a packet, which returns ``None`` if it cannot be evaluated."""


@dataclass(frozen=True, slots=True)
class FirewallRule:
    """An action for the packets that meet all conditions.

    ``target`` is the chain of a jump, or the ``ADDRESS PORT`` of ``dnat``; either may be empty.
    """

    conditions: tuple[Condition, ...]
    action: Action
    target: str = ""


@dataclass(slots=True)
class FirewallChain:
    """Rules in order. A base chain has a ``policy``, and a ``hook`` or a ``nat_hook``."""

    rules: list[FirewallRule] = field(default_factory=list)
    hook: str = ""
    policy: Verdict = "accept"
    nat_hook: str = ""


Table = dict[str, FirewallChain]
Ruleset = Mapping[tuple[str, str], Table]
"""Tables by family (``ip``, ``ip6``, ``inet``) and name."""


def all_of(results: Iterable[bool | None]) -> bool | None:
    """Combine results that may be unknown with "and"."""
    seen = set(results)
    return False if False in seen else None if None in seen else True


def any_of(results: Iterable[bool | None]) -> bool | None:
    """Combine results that may be unknown with "or"."""
    seen = set(results)
    return True if True in seen else None if None in seen else False


def negated(result: bool | None) -> bool | None:
    """Negate a result that may be unknown."""
    return None if result is None else not result


def evaluate_chain(
    table: Table, name: str, packet: FirewallPacket, trusted: Table | None = None, depth: int = 0
) -> set[str]:
    """Return the ways in which a chain can end: ``accept``, ``drop``, ``return`` or a target."""
    if name not in table or depth > DEEPEST:
        return {"accept", "drop", "return"}
    outcomes: set[str] = set()
    for rule in table[name].rules:
        applies = all_of(condition(packet) for condition in rule.conditions)
        if applies is False:
            continue
        if rule.action in ("jump", "goto", "unknown"):
            result = evaluate_chain(table, rule.target, packet, trusted, depth + 1)
        else:
            result = {rule.target if rule.action == "dnat" else rule.action}
        if "accept" in result and trusted is not None and name not in trusted:
            result = {*result, "drop"}
        continues = rule.action in ("jump", "unknown") and "return" in result
        outcomes |= result - {"return"} if continues else result
        if applies and not continues:
            return outcomes
    return outcomes | {"return"}


def possible_verdicts(
    table: Table, packet: FirewallPacket, trusted: Table | None = None
) -> frozenset[Verdict]:
    """Return the verdicts (accept, drop) that a firewall table might give a packet.

    The packet has to pass every base chain on its path. If ``trusted`` is given, an accept in a
    chain that ``trusted`` lacks counts as uncertain.
    """
    hooks = {packet.hook}
    hooks |= {"prerouting"} if packet.incoming else set()
    hooks |= {"postrouting"} if packet.outgoing else set()
    return combine_verdicts(
        frozenset(
            {"return": chain.policy, "accept": "accept"}.get(outcome, "drop")
            for outcome in evaluate_chain(table, name, packet, trusted)
        )
        for name, chain in table.items()
        if chain.hook in hooks
    )


def combine_verdicts(results: Iterable[frozenset[Verdict]]) -> frozenset[Verdict]:
    """Return the possible verdicts for a packet that has to pass all of several filters."""
    seen = set(results)
    return DROP if DROP in seen else ACCEPT.union(*seen)


def tables_for(ruleset: Ruleset, packet: FirewallPacket) -> Ruleset:
    """Return the tables that see packets of this IP version."""
    families = ("inet", "ip" if packet.source.version == 4 else "ip6")
    return {key: table for key, table in ruleset.items() if key[0] in families}


def ruleset_verdicts(ruleset: Ruleset, packet: FirewallPacket) -> frozenset[Verdict]:
    """Return the verdicts that all tables together might give a packet."""
    tables = tables_for(ruleset, packet).values()
    return combine_verdicts(possible_verdicts(table, packet) for table in tables)
