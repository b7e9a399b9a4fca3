"""What the driver of a hypervisor offers; ``blackstart.drivers.hypervisors`` lists them."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Generic, Protocol, TypeVar

from blackstart.drivers.base import (
    ArchiveLook,
    BackupList,
    Clock,
    ClusterView,
    CommandRunner,
    GuestControl,
)
from blackstart.drivers.reach import Question
from blackstart.drivers.reachability import Reachability
from blackstart.drivers.sections import Answer
from blackstart.model.guest_ids import nodes_with
from blackstart.model.guest_tools import Api
from blackstart.model.host_survey import Domains
from blackstart.model.inventory import Inventory
from blackstart.model.observed import Record
from blackstart.model.proxmox_facts import ProxmoxFacts

F_co = TypeVar("F_co", bound=Record, covariant=True)


class Secrets(Protocol):
    """Resolves the inventory's references. Both raise ``UsageError``."""

    def text(self, reference: str) -> str:
        """A secret."""

    def authority(self, reference: str | None) -> Path | None:
        """A CA file; ``None`` for the system's own store."""


@dataclass(frozen=True, slots=True)
class Wires:
    """What a driver is connected with. ``closing`` takes what must be closed at the end."""

    inventory: Inventory
    runner: CommandRunner
    clock: Clock
    secrets: Secrets
    closing: ExitStack
    reachability: Reachability = field(default_factory=Reachability)


@dataclass(frozen=True, slots=True)
class Cluster:
    """What the API of a cluster offers beside the control of guests; a site has at most one."""

    view: ClusterView
    facts: Callable[[], ProxmoxFacts]
    archives: ArchiveLook
    backups: BackupList
    greetings: Mapping[str, Callable[[], object]]


@dataclass(frozen=True, slots=True)
class Connected:
    """One hypervisor of a site, on all its nodes."""

    guests: GuestControl
    cluster: Cluster | None = None


class HypervisorDriver(ABC):
    """Any hypervisor."""

    api: Api
    signs: tuple[str, ...]
    """Paths (shell patterns) of which one exists on such a host; for discovery."""

    @abstractmethod
    def connect(self, wires: Wires) -> Connected | None:
        """Its drivers, without opening a connection; ``None`` where the site does not have it."""

    def questions(self, wires: Wires) -> Mapping[str, Question]:  # noqa: ARG002
        """What the doctor asks of its own endpoints, by their names."""
        return {}


class SshHypervisor(HypervisorDriver, Generic[F_co]):
    """A hypervisor whose command line is run on each node, over the ssh connection to it."""

    facts: type[F_co]
    """The record of a host, for checks."""
    readiness_field: str
    """The field of ``Readiness`` that has these records, by host."""
    fixes: Mapping[str, str]
    """The doctor's remedies, by a part of the error; the last key is empty. ``{user}`` logs in."""
    program: str
    """Its command line, as the source of facts."""

    def connect(self, wires: Wires) -> Connected | None:
        """The control of its guests, where a node is declared with it."""
        if not nodes_with(wires.inventory, self.api):
            return None
        return Connected(self.control(wires.runner, wires.inventory))

    @abstractmethod
    def control(self, runner: CommandRunner, inventory: Inventory) -> GuestControl:
        """The control of the declared guests on all its nodes."""

    @abstractmethod
    def ask(self, runner: CommandRunner, inventory: Inventory, host: str) -> Mapping[str, Answer]:
        """A host's answers, without secrets: ``blackstart look`` saves them.

        Raises ``DriverError``.
        """

    @abstractmethod
    def read(self, runner: CommandRunner, inventory: Inventory, host: str) -> F_co:
        """The facts in these answers, for checks; bounded, never raises ``DriverError``."""

    @abstractmethod
    def private_names(self, answers: Mapping[str, Answer], generic: frozenset[str]) -> set[str]:
        """The owner's names in these answers, except ``generic`` ones; a bug report hides them."""

    @abstractmethod
    def greet(self, runner: CommandRunner, inventory: Inventory, host: str) -> str:
        """A few words on a host whose hypervisor answers. Raises ``DriverError``."""

    @abstractmethod
    def survey(self, runner: CommandRunner, host: str) -> Domains:
        """Every guest of a host, for discovery; never raises ``DriverError``."""

    @abstractmethod
    def undeclared(self, runner: CommandRunner, inventory: Inventory, host: str) -> Domains:
        """Read the guests of a host that the inventory omits; never raises ``DriverError``."""
