"""The interface of a hypervisor driver; ``blackstart.drivers.hypervisors`` lists the drivers."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from blackstart.drivers.base import (
    BackupConfigReader,
    BackupLister,
    Clock,
    ClusterReaderProtocol,
    CommandRunner,
    GuestControl,
)
from blackstart.drivers.endpoint_results import Question
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hosts.survey import Domains
from blackstart.model.hypervisors.guest_ids import nodes_with_api
from blackstart.model.hypervisors.guest_tools import Api
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Record

DISCOVERY_PATIENCE = 5
"""The factor on timeouts in discovery, where a slow answer is better than a missing guest."""


class SecretResolver(Protocol):
    """A resolver of the inventory's secret references. Its methods raise ``UsageError``."""

    def text(self, reference: str) -> str:
        """Return the secret that a reference points to."""

    def ca_file(self, reference: str | None) -> Path | None:
        """Return the CA file that a reference points to; ``None`` means the system's CA store."""


@dataclass(frozen=True, slots=True)
class DriverDependencies:
    """The dependencies that a driver is built from. ``closing`` collects its cleanup callbacks."""

    inventory: Inventory
    runner: CommandRunner
    clock: Clock
    secrets: SecretResolver
    closing: ExitStack
    reachability: UnreachableEndpoints = field(default_factory=UnreachableEndpoints)


@dataclass(frozen=True, slots=True)
class ClusterDrivers:
    """What a cluster's API provides besides guest control; a site has at most one cluster."""

    view: ClusterReaderProtocol
    facts: Callable[[], ProxmoxFacts]
    archives: BackupConfigReader
    backups: BackupLister
    greetings: Mapping[str, Callable[[], object]]
    locate_guests: Callable[[], Mapping[str, str]]


@dataclass(frozen=True, slots=True)
class HypervisorDriverSet:
    """The ready-to-use drivers of one hypervisor, covering all of its nodes."""

    guests: GuestControl
    cluster: ClusterDrivers | None = None


class HypervisorDriver(ABC):
    """The base class of all hypervisor drivers."""

    api: Api
    signs: tuple[str, ...]
    """Path patterns by which discovery recognises a host with this hypervisor."""

    @abstractmethod
    def connect(self, wires: DriverDependencies) -> HypervisorDriverSet | None:
        """Build the drivers without connecting; ``None`` if the site lacks this hypervisor."""

    def doctor_tests(self, wires: DriverDependencies) -> Mapping[str, Question]:  # noqa: ARG002
        """Return the tests that ``blackstart doctor`` runs on this hypervisor's endpoints."""
        return {}


class SshHypervisorDriver[F: Record](HypervisorDriver):
    """A hypervisor that is managed by running its command-line tool on each node over ssh."""

    facts: type[F]
    """The record type that holds a host's facts for checks."""
    readiness_field: str
    """The field of ``HypervisorAndBmcFacts`` that holds those records, by host."""
    fixes: Mapping[str, str]
    """The fixes that the doctor suggests, keyed by a substring of the error.

    The last key is empty and matches every error. ``{user}`` stands for the login user.
    """
    program: str
    """The name of the command-line tool, shown as the source of facts."""

    def fix_for(self, error: str, user: str) -> str:
        """Return the advice for an error of the command-line tool."""
        fix = next(it for sign, it in self.fixes.items() if sign in error)
        return fix.format(user=user)

    def connect(self, wires: DriverDependencies) -> HypervisorDriverSet | None:
        """Build the guest control, if any node is declared with this hypervisor."""
        if not nodes_with_api(wires.inventory, self.api):
            return None
        return HypervisorDriverSet(self.build_guest_control(wires.runner, wires.inventory))

    @abstractmethod
    def build_guest_control(self, runner: CommandRunner, inventory: Inventory) -> GuestControl:
        """Build the control of the declared guests on all nodes with this hypervisor."""

    @abstractmethod
    def query_raw_output(
        self, runner: CommandRunner, inventory: Inventory, host: str
    ) -> Mapping[str, ScriptSectionOutput]:
        """Return a host's raw output without secrets, as ``blackstart look`` saves it.

        Raises ``DriverError``.
        """

    @abstractmethod
    def read(self, runner: CommandRunner, inventory: Inventory, host: str) -> F:
        """Read a host's hypervisor facts for checks. Never hangs or raises ``DriverError``."""

    @abstractmethod
    def private_names(
        self, answers: Mapping[str, ScriptSectionOutput], generic: frozenset[str]
    ) -> set[str]:
        """Return the site-specific names in a host's output, so that they can be anonymised.

        Names in ``generic`` identify nothing and are left out.
        """

    @abstractmethod
    def check_connection(self, runner: CommandRunner, inventory: Inventory, host: str) -> str:
        """Test that a host's hypervisor responds, and summarise it. Raises ``DriverError``."""

    @abstractmethod
    def discover_guests(self, runner: CommandRunner, host: str) -> Domains:
        """Read every guest of a host, for discovery. Never raises ``DriverError``."""

    @abstractmethod
    def read_undeclared_guests(
        self, runner: CommandRunner, inventory: Inventory, host: str
    ) -> Domains:
        """Read the guests of a host that the inventory omits; never raises ``DriverError``."""
