"""The interface of every fault: plan, inject, prove active, revert, prove reverted.

The plan is data and is on disk before anything is touched, so that another process can undo it.
(krkn stores the undo as source code and counts a swallowed failure as done.)
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Annotated, Any, ClassVar, Protocol, runtime_checkable

from pydantic import BeforeValidator, ConfigDict, SerializeAsAny, TypeAdapter

from blackstart.drivers.base import Site
from blackstart.drivers.time import wait_for
from blackstart.errors import DriverError
from blackstart.faults.steps import read_undo
from blackstart.invocation import program
from blackstart.model.deadman import DeadMan
from blackstart.model.inventory import Inventory
from blackstart.model.ssh_access import ssh_command
from blackstart.model.steps import Undo


class Reversibility(StrEnum):
    """How a fault ends."""

    REVERSIBLE = "reversible"
    SELF_HEALING = "self-healing"
    IRREVERSIBLE = "irreversible"


@dataclass(frozen=True, slots=True)
class Plan:
    """What a fault will do, and the actions that undo it. ``parameters`` and ``prior`` are data."""

    # An unknown field from another version may belong to the undo, so it is an error.
    __pydantic_config__: ClassVar[ConfigDict] = ConfigDict(extra="forbid")

    fault: str
    """The name of the fault."""
    target: str
    """Its target."""
    reversibility: Reversibility
    """Whether it is reverted, or ends by itself."""
    blast_radius: tuple[str, ...]
    """Everything that is expected to go down."""
    rescue: tuple[str, ...]
    """Commands for a person, safe to run at any time."""
    needs_out_of_band: bool = False
    """Whether a management controller must be able to switch the target on again."""
    nodes_down: tuple[str, ...] = ()
    """The nodes that will boot."""
    consents: tuple[str, ...] = ()
    """The nodes and guests that must consent; if empty, only the target."""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    """The changes to make, and any other data that the fault needs."""
    prior: Mapping[str, Any] = field(default_factory=dict)
    """The state before the fault, used to prove that it took effect."""
    undo: tuple[Annotated[SerializeAsAny[Undo], BeforeValidator(read_undo)], ...] = ()
    """The actions that undo it, in this order."""
    undo_host: str | None = None
    """The host on which the undo runs; ``None`` means the target."""
    deadman: DeadMan | None = None
    """The timer that runs the undo if blackstart dies."""
    off_s: float = 0.0
    """Planned downtime in seconds of a fault that ends by itself. Budgets do not count it."""
    later_s: Mapping[str, float] = field(default_factory=dict)
    """Extra planned downtime in seconds for individual subjects, such as ``node/nas1``."""
    unheard_s: float = 0.0
    """Seconds for which the target may be unreachable. The dead-man waits at least this long."""
    needs: tuple[str, ...] = ()
    """For a follow-up fault, the subjects (such as ``dhcp/lan``) that must respond first."""


PLAN: TypeAdapter[Plan] = TypeAdapter(Plan)
"""Plans as the journal keeps them; raises ``pydantic.ValidationError`` on anything else."""


@dataclass(frozen=True, slots=True)
class Proof:
    """Whether something really happened, with the evidence."""

    holds: bool
    detail: str


class Final(Proof):
    """An answer that waiting cannot change: it ends ``until`` even if it does not hold."""


@dataclass(frozen=True, slots=True)
class Stop(Proof):
    """The effect of a shutdown: the node was off after ``stop_s`` seconds; ``None``: it hangs."""

    stop_s: float | None


def until(
    site: Site,
    ask: Callable[[], Proof],
    *,
    bound_s: float,
    host: str | None = None,
    otherwise: str = "",
) -> Proof:
    """Ask every second until the answer holds, for at most ``bound_s`` seconds.

    A ``DriverError`` counts as a no, and drops the connection to ``host``. When the time is up,
    the result is ``otherwise``, followed by the last answer.
    """
    last = ""

    def once() -> Proof | None:
        nonlocal last
        try:
            proof = ask()
        except DriverError as error:
            if host is not None:
                site.runner.forget(host)
            proof = Proof(False, str(error))
        last = proof.detail
        return Proof(proof.holds, last) if proof.holds or isinstance(proof, Final) else None

    proof = wait_for(site.clock, once, bound_s=bound_s)
    return proof or Proof(False, f"{otherwise}: {last}" if otherwise else last)


def by_hand(inventory: Inventory, host: str, command: str) -> str:
    """The line with which a person runs a command on a host, with or without the harness."""
    words = shlex.quote(command)
    if inventory.rack is not None:
        return f"{program()} rack ssh {host} -- {words}"
    node, access = inventory.nodes.get(host), inventory.ssh_of(host)
    address = node.address if node else inventory.guests[host].address
    if access is None:
        return f"{command}  # on the console of {host} ({address})"
    if access.user != "root" and access.sudo:  # -t: sudo may prompt for a password
        return (
            f"{ssh_command(access, str(address), 'ssh', '-t')} {shlex.quote(f'sudo sh -c {words}')}"
        )
    return f"{ssh_command(access, str(address), 'ssh')} {words}"


class Reverter(Protocol):
    """Reverts a fault, also from a process that did not inject it."""

    def revert(self, site: Site, plan: Plan) -> None:
        """Undo only our own change. Safe to repeat."""

    def prove_reverted(self, site: Site, plan: Plan) -> Proof:
        """Whether the target is as before."""


class Fault(Reverter, Protocol):
    """A fault family applied to one target. Every method is bounded in time."""

    @property
    def name(self) -> str:
        """The name under which a target consents to it."""

    @property
    def target(self) -> str:
        """The inventory's name of the target."""

    def plan(self, site: Site) -> Plan:
        """Read what the undo needs; changes nothing. Raises ``DriverError``."""

    def inject(self, site: Site, plan: Plan) -> None:
        """Inject the fault. Raises ``DriverError`` when a command was refused."""

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """Whether the fault had an effect: an accepted command proves nothing."""


@runtime_checkable
class Lasting(Protocol):
    """A fault that can tell whether it lasted; asked once more at the end of its time.

    Other faults that must be undone are asked for ``prove_active`` again.
    """

    def prove_lasting(self, site: Site, plan: Plan) -> Proof:
        """Whether it is still as injected. Raises ``DriverError``."""


@runtime_checkable
class Healing(Protocol):
    """A fault from which the site must recover before our undo does that for it."""

    def prove_healed(self, site: Site, plan: Plan) -> Proof:
        """Whether it has, within a time limit; the drill fails otherwise."""
