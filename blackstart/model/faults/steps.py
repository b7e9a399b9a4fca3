"""The base classes of changes to a host and of their undo actions; both are plain data.

A step provides its shell commands, and its effect on a simulated host. By default, a simulated host
remembers a change until its undo has run, which is all that most faults need.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from typing import ClassVar, NamedTuple, Protocol

from pydantic import BaseModel, ConfigDict

lazy from blackstart.model.site.inventory import Inventory

PATIENCE_S = 20
"""The seconds that an undo waits for something it started; the start continues afterwards."""


class HostCommandStep(BaseModel):
    """Base of every change and undo action: strict, immutable, and safe in a shell command."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)

    kind: str
    """The step's name in journals."""
    computed_text: ClassVar[str] = "(?!)"
    """Matches the parts of its commands that are computed from its fields, for the simulation."""


class LeftoverCheck(NamedTuple):
    """A check for something that outlasts an undo, and changes what the next boot does.

    ``command`` prints a line for each such item, which replaces the ``{}`` in ``problem``.
    ``advice`` may name the plan's parameters in braces.
    """

    command: str
    problem: str
    advice: str


class UndoStep(HostCommandStep, ABC):
    """Base of every undo action."""

    is_replaced_by_reboot: ClassVar[bool] = False
    """Whether a reboot leaves the host as it would have without the fault."""

    @abstractmethod
    def command(self) -> str:
        """Return the shell command that performs the undo; it is safe to repeat."""

    @abstractmethod
    def proof(self) -> str:
        """Return a shell test that succeeds once the undo is complete."""

    def on(self, host: str) -> str:
        """Return the host on which the undo runs; by default, the fault's target ``host``."""
        return host

    def under_way(self) -> str | None:
        """Return a shell test that succeeds while the undo is running; ``None`` if it is quick."""
        return None

    def reboot_suffices(self) -> str:
        """Return a shell test that succeeds if a reboot would make this undo unnecessary."""
        return "true" if self.is_replaced_by_reboot else "false"

    def leftover_check(self) -> LeftoverCheck | None:
        """Return the check for what may remain after the undo, if anything can."""
        return None

    def by_hand(self) -> str:
        """Return the undo command for a user to run manually, which waits until it is complete."""
        return self.command()

    def simulate(self, host: SimulatedHostProtocol) -> None:
        """Apply the undo to a simulated host."""
        host.pending.pop(self, None)

    def simulate_proof(self, host: SimulatedHostProtocol) -> bool:
        """Return whether the undo is complete on a simulated host."""
        return self not in host.pending


class FaultStep(HostCommandStep, ABC):
    """Base of every change that a fault makes on a host."""

    survives_boot: ClassVar[bool] = False
    """Whether the change persists on a simulated host after a reboot."""

    @abstractmethod
    def cuts_network(self) -> bool:
        """Return whether the change may leave the BMC as the only way to reach its host."""

    @abstractmethod
    def possible(self) -> str:
        """Return a shell test of whether the change can be made and then undone exactly.

        A drill is refused unless the test succeeds.
        """

    @abstractmethod
    def command(self) -> str:
        """Return the shell command that makes the change."""

    @abstractmethod
    def undo(self) -> tuple[UndoStep, ...]:
        """Return the actions that undo the change, in the order in which they run."""

    def simulate(self, host: SimulatedHostProtocol) -> None:
        """Apply the change to a simulated host."""
        host.pending.update(dict.fromkeys(self.undo(), self))

    def drops(self, peer: str | None, port: int) -> bool:  # noqa: ARG002 - for subclasses
        """In a simulation, return whether this change drops packets to ``port`` on ``peer``.

        A ``peer`` of ``None`` means the changed host itself.
        """
        return False


Export = tuple[str, str, str]
"""Path, client and options, as ``exportfs -s`` prints them."""


class SimulatedHostProtocol(Protocol):
    """The interface of a simulated host that faults may read and change."""

    name: str
    memory_mib: int
    exported: set[Export]
    declared_exports: frozenset[Export]
    pending: dict[UndoStep, FaultStep]
    """Each undo action that has yet to run, with its change."""

    @property
    def inventory(self) -> Inventory:
        """The inventory of the host's site."""

    def in_effect[C: FaultStep](self, kind: type[C]) -> tuple[C, ...]:
        """Return the changes of this class that have not been undone yet."""

    def active(self, *names: str) -> bool:
        """Return whether any of these units is running."""

    def start(self, name: str) -> bool:
        """Start a unit unless it is active, and return whether it exists."""

    def restart(self, name: str) -> None:
        """Restart a unit; it stays down if the simulated site lists it in ``stays_down``."""

    def run_out_of_memory(self) -> None:
        """Simulate the OOM killer ending a guest."""


Answers = Mapping[str, Callable[[SimulatedHostProtocol], str]]
"""The output of a simulated host for each shell command that a fault runs."""
ANY = "ANY-WORD"
"""A wildcard for one argument in the commands of ``Answers``."""
