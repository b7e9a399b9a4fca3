"""A guard's question and answer, and helpers for several guards."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol

from blackstart.drivers.base import Site
from blackstart.faults.base import Plan
from blackstart.model.closed import is_seen_by_clients
from blackstart.model.facts import Observed, SiteFacts
from blackstart.model.guest_ids import cluster_members
from blackstart.safety.terms import Terms


@dataclass(frozen=True, slots=True)
class Request:
    """The planned fault, its terms, and the present facts."""

    site: Site
    terms: Terms
    plan: Plan
    facts: SiteFacts

    @property
    def expected_down(self) -> frozenset[str]:
        """Names of nodes and guests that are expected to go down, without their kind."""
        inventory, plan = self.site.inventory, self.plan
        known = {*inventory.nodes, *inventory.guests}
        named = {name.removeprefix("node/").removeprefix("guest/") for name in plan.blast_radius}
        return frozenset((named | set(plan.nodes_down)) & known)

    @property
    def touched(self) -> tuple[str, ...]:
        """Nodes that the fault or its undo touches, in the inventory's order."""
        guests = self.site.inventory.guests
        concerned = {
            *self.plan.nodes_down,
            *self.expected_down,
            self.plan.target,
            self.plan.undo_host,
        }
        concerned |= {guests[name].node for name in guests if name in concerned}
        return tuple(name for name in self.site.inventory.nodes if name in concerned)

    @property
    def by_clients(self) -> tuple[str, ...]:
        """Every NAS without a login that the drill leaves alone: judged by what clients mount."""
        nodes, touched = self.site.inventory.nodes, self.touched
        closed = (name for name in nodes if is_seen_by_clients(self.site.inventory, name))
        return tuple(name for name in closed if name not in touched)

    @property
    def members_down(self) -> tuple[str, ...]:
        """Members of the cluster that the fault takes down."""
        return cluster_members(self.site.inventory, self.plan.nodes_down)


@dataclass(frozen=True, slots=True)
class Pass:
    """No objection, with the evidence."""

    because: str


class AsksOwner(str):
    """A refusal that only the owner's word lifts: a simulated drill reports it, and goes on."""

    __slots__ = ()


IN_MEMORY = "nothing real is broken: simulated"
"""Why a refusal does not stop a simulated drill, in the place of an owner's reason."""
Said = str | Pass | None
"""A refusal in words, or no objection with or without evidence."""


class Guard(Protocol):
    """One condition for a drill."""

    name: str

    def refuse(self, request: Request) -> Said:
        """The reason to refuse with the remedy, or no objection. May raise ``DriverError``."""


@dataclass(frozen=True, slots=True)
class Answer:
    """One guard's answer: ``refusal`` is ``None`` when it has no objection.

    ``waived`` is the reason for which it is overruled in this run; the journal records who did
    that. ``because`` is the evidence for no objection.
    """

    guard: str
    refusal: str | None
    waived: str | None = None
    because: str = ""

    @property
    def stands(self) -> bool:
        """Whether it prevents the drill."""
        return self.refusal is not None and self.waived is None

    @property
    def wording(self) -> str:
        """The answer for people."""
        if self.refusal is None:
            return f"passed: {self.because}" if self.because else "passed"
        if self.waived == IN_MEMORY:
            return f"{self.refusal} (ignored in a simulated drill)"
        return f"{self.refusal}" + (f" (waived: {self.waived})" if self.waived else "")


def unseen(what: str, seen: Observed[Any]) -> str:
    """The refusal for an unreadable fact."""
    return f"could not determine {what} ({seen.source}: {seen.error or 'no value'})"


def not_looked_into(what: str, hosts: tuple[str, ...]) -> str:
    """What the evidence must say of every NAS without a login; empty where there is none."""
    return f"; not checked: {what} {', '.join(hosts)} (`ssh: none`)" if hosts else ""


def unseen_hosts(what: str, answers: Mapping[str, Observed[Any]]) -> list[str]:
    """The same by host, for those that could not be read."""
    return [unseen(f"{what} on {host}", seen) for host, seen in answers.items() if not seen.known]
