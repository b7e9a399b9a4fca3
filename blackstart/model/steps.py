"""The base classes of changes to a host and of their undo, both of which are data.

A step has its shell lines, and says what it does to a host of a simulated site. By default a
simulated host remembers a change until its undo has run, which is all that most faults need.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, ClassVar, Protocol, TypeVar

from pydantic import BaseModel, ConfigDict

if TYPE_CHECKING:
    from blackstart.model.inventory import Inventory

PATIENCE_S = 20
"""Seconds for which an undo waits for what it started; the start goes on afterwards."""


class Step(BaseModel):
    """Base of every undo and change: strict, immutable, and safe in a shell line."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    kind: str
    """Its name in journals."""


class Undo(Step, ABC):
    """Base of every undo action."""

    @abstractmethod
    def command(self) -> str:
        """The undo, safe to repeat."""

    @abstractmethod
    def proof(self) -> str:
        """Exits with 0 when the undo is complete."""

    def on(self, host: str) -> str:
        """The host on which it runs; by default the fault's own."""
        return host

    def under_way(self) -> str | None:
        """Exits with 0 while a started undo is still running; ``None`` for one that is quick."""
        return None

    def by_hand(self) -> str:
        """The undo for a person, who waits until it is complete."""
        return self.command()

    def simulate(self, host: Simulated) -> None:
        """What ``command`` does to a simulated host."""
        host.pending.pop(self, None)

    def simulate_proof(self, host: Simulated) -> bool:
        """Whether ``proof`` succeeds on a simulated host."""
        return self not in host.pending


class Change(Step, ABC):
    """Base of every change that a fault makes on a host."""

    survives_boot: ClassVar[bool] = False
    """Whether a simulated host still has it after a reboot."""

    @abstractmethod
    def cuts_network(self) -> bool:
        """Whether it may leave the management controller as the only way into its host."""

    @abstractmethod
    def possible(self) -> str:
        """Exits with 0 when the undo would restore the present state; otherwise no drill runs."""

    @abstractmethod
    def command(self) -> str:
        """The change."""

    @abstractmethod
    def undo(self) -> tuple[Undo, ...]:
        """The actions that undo it, in this order."""

    def simulate(self, host: Simulated) -> None:
        """What ``command`` does to a simulated host."""
        host.pending.update(dict.fromkeys(self.undo(), self))

    def drops(self, peer: str | None, port: int) -> bool:  # noqa: ARG002 - for subclasses
        """Whether its simulated host loses packets for a port of ``peer`` (``None``: its own)."""
        return False


C = TypeVar("C", bound=Change)
Export = tuple[str, str, str]
"""Path, client and options, as ``exportfs -s`` prints them."""


class Simulated(Protocol):
    """A host of a simulated site, as far as a fault's own file can read and change it."""

    name: str
    memory_mib: int
    exported: set[Export]
    declared_exports: frozenset[Export]
    pending: dict[Undo, Change]
    """Each undo that has yet to run, with its change."""

    @property
    def inventory(self) -> Inventory:
        """What is declared of its site."""

    def in_effect(self, kind: type[C]) -> tuple[C, ...]:
        """The changes of this class that are not undone yet."""

    def active(self, *names: str) -> bool:
        """Whether one of these units runs."""

    def restart(self, name: str) -> None:
        """A unit stops, and comes back unless the site says that it ``stays_down``."""

    def run_out_of_memory(self) -> None:
        """Its kernel kills a guest."""


Answers = Mapping[str, Callable[[Simulated], str]]
"""What a simulated host prints for each question of a fault."""
ANY = "ANY-WORD"
"""Stands for an argument in such a question."""
