"""What drivers can do, as small protocols, so that a fault requires only what it needs.

The idea of tiny capability protocols is Jepsen's (``db.clj``); ``supports`` as the
way to choose among drivers is os-faults' (``power_management.py``).
"""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path
from typing import TYPE_CHECKING, Literal, Protocol

from blackstart.drivers.reachability import Reachability

if TYPE_CHECKING:  # pydantic takes a tenth of a second for these, and reports need none
    from blackstart.model.census import Census
    from blackstart.model.circumstances import (
        Here,
        HighAvailability,
        Memory,
        NewestFile,
        RunningTask,
        StorageHealth,
        Store,
        Vitals,
    )
    from blackstart.model.deadman import DeadMan
    from blackstart.model.dhcp_facts import LeaseTrial
    from blackstart.model.facts import CertificateFacts, GuestFacts, Mount, SiteFacts
    from blackstart.model.host_boot import HostBootFacts
    from blackstart.model.inventory import Inventory
    from blackstart.model.k3s_facts import K3sNode
    from blackstart.model.maas_facts import MaasFacts
    from blackstart.model.observed import Observed
    from blackstart.model.practice_ups import Course, Order
    from blackstart.model.proxmox_facts import Volume
    from blackstart.model.readiness import Readiness
    from blackstart.model.restore_points import ArchivedConfig
    from blackstart.model.samples import Series
    from blackstart.model.undo import Undo

# --- What drivers can do with backups, as small protocols.


class ArchiveLook(Protocol):
    """Reads the configuration of a guest out of its backup, without restoring anything."""

    def __call__(
        self, wanted: Mapping[str, tuple[str, str]]
    ) -> Mapping[str, Observed[ArchivedConfig]]:
        """By guest, given the host that reads and the archive's id; bounded, never raises."""


class BackupList(Protocol):
    """Lists the backups of guests, without opening one."""

    def __call__(self) -> Mapping[str, Observed[tuple[Volume, ...]]]:
        """By store (``NODE/STORE``, or ``STORE`` for a shared one), or by node where its stores are
        unknown; bounded, never raises. A list may have other volumes as well."""


# --- What drivers can do, as small protocols, so that a fault requires only what it needs.

PowerState = Literal["on", "off"]
BackOn = Literal["timer", "command"]
"""What ends a planned power-off: the controller's own timer, or a second command."""


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a remote command."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def ok(self) -> bool:
        """Whether it exited with 0."""
        return self.exit_code == 0


class Clock(Protocol):
    """Time, as an interface: a drill can run on a simulated clock."""

    def monotonic(self) -> float:
        """Seconds that only move forward."""

    def wall(self) -> float:
        """Seconds since the epoch."""

    def sleep(self, seconds: float) -> None:
        """Pause for this many seconds."""


class CommandRunner(Protocol):
    """Runs shell commands on hosts, over one persistent connection for each."""

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run ``command`` with a POSIX shell.

        Raises ``Unreachable`` when there is no connection and ``TimedOut`` when it
        has not ended within ``timeout_s`` seconds; a non-zero exit is no error.
        """

    def forget(self, host: str) -> None:
        """Drop the connection to a host, as after a reboot; the next ``run`` reconnects."""


class PowerControl(Protocol):
    """A management controller: switches power without the operating system."""

    def supports(self, host: str) -> bool:
        """Whether the inventory names a controller for this host."""

    def by_protocol(self, host: str) -> Mapping[str, PowerControl]:
        """The host's controllers one by one: ``redfish``, ``ipmi``; none where none is named."""

    def state(self, host: str) -> PowerState:
        """What the controller says now. Raises ``DriverError``."""

    def power_cycle(self, host: str) -> None:
        """One command that cuts power and restores it, without the harness in between."""

    def back_on_by(self, host: str) -> BackOn:
        """What can switch this machine on again after a planned power-off.

        The controller is asked; nothing is assumed. Raises ``Rejected`` when nothing can.
        """

    def off_for(self, host: str, seconds: float) -> None:
        """Power off now, and on again after ``seconds`` by the controller's timer: one command."""

    def off(self, host: str) -> None:
        """Cut the power until ``power_on`` is called; a fault needs a witness for that."""

    def power_on(self, host: str) -> None:
        """Switch on; no error when it is on already."""

    def restore_policy(self, host: str) -> str:
        """What the machine does when mains power returns, as a Redfish value."""


class PracticeUps(Protocol):
    """A UPS that plays histories of the mains: the rack's. Each call raises ``DriverError``."""

    def course(self) -> Course:
        """How the last history went, or goes."""

    def play(self, order: Order) -> None:
        """Begin a history, which goes on without the harness."""

    def restore(self) -> None:
        """End it, and begin to bring every machine back; no error when there is none."""


class ConsoleRecording(Protocol):
    """A machine's serial console while it boots."""

    def shown(self) -> str:
        """The text since the start, so far. Bounded, never raises."""

    def end(self) -> str:
        """Stop; the text since the start. Bounded, never raises."""


def no_console(_: str) -> ConsoleRecording | None:
    """For a site without consoles."""
    return None


class DeadManControl(Protocol):
    """Dead-men on the hosts: they undo a fault when the harness cannot."""

    def arm(self, deadman: DeadMan, actions: Sequence[Undo]) -> None:
        """Install it and verify that it is armed.

        Raises ``DriverError`` when that is not proven.
        """

    def renew(self, deadman: DeadMan) -> None:
        """Renew its lease.

        Raises ``Rejected`` when it has fired, another ``DriverError`` without an answer.
        """

    def disarm(self, deadman: DeadMan) -> tuple[str, ...]:
        """Remove it; returns what is left of it. Raises ``DriverError``."""

    def traces(self, host: str) -> tuple[str, ...]:
        """Files and units of any dead-man on a host. Raises ``DriverError``."""


class GuestControl(Protocol):
    """Control of guests through the hypervisor's API."""

    def observe(self) -> Mapping[str, GuestFacts]:
        """Every declared guest, by name; an unreadable fact says why."""

    def status(self, guest: str) -> str:
        """``running`` or ``stopped``. Raises ``DriverError``."""

    def vitals(self, guest: str) -> Vitals:
        """Its present uptime and memory. Raises ``DriverError``."""

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Shut it down and start it again, both by the hypervisor; the task's exit status.

        Raises ``DriverError`` when that failed or took longer than ``timeout_s`` seconds.
        """

    def starts_finished(self, node: str, since_wall: float) -> bool:
        """Whether the node has finished starting its guests since a wall-clock time (seconds).

        After that, a guest that is stopped does not come back by itself, unless high
        availability starts it.
        Raises ``DriverError``.
        """


class ClusterView(Protocol):
    """Quorum and membership as the API shows them."""

    def quorate(self) -> Observed[bool]:
        """Whether the surviving side has quorum."""

    def online(self) -> Observed[tuple[str, ...]]:
        """Names of the nodes that are online."""

    def standalone(self) -> Observed[bool]:
        """Whether there is a single node without a cluster, so that there are no votes."""

    def tasks(self) -> Observed[tuple[RunningTask, ...]]:
        """Unfinished tasks on all nodes; unknown while a node is offline. Bounded, never raises."""

    def stores(self) -> Observed[tuple[Store, ...]]:
        """Every enabled store of every node; unknown while a node is offline.

        Bounded, never raises.
        """

    def high_availability(self) -> Observed[HighAvailability]:
        """Which guests start elsewhere when their node is lost; bounded, never raises."""

    def memory(self) -> Observed[Memory]:
        """Memory of nodes and guests; bounded, never raises."""


class Circumstances(Protocol):
    """Facts about hosts for guards; each question is bounded, and none of them raises."""

    def here(self) -> Observed[Here]:
        """The machine that the harness runs on."""

    def work(self, hosts: Iterable[str]) -> Mapping[str, Observed[tuple[str, ...]]]:
        """Running backups, scrubs, resyncs and upgrades, in words, by host."""

    def storage(self, hosts: Iterable[str]) -> Mapping[str, Observed[StorageHealth]]:
        """Damage of arrays and pools, by host."""

    def mounts(self, hosts: Iterable[str]) -> Mapping[str, Observed[tuple[Mount, ...]]]:
        """Everything mounted, and whether it answers, by host."""

    def newest_file(self, host: str, directory: str) -> Observed[NewestFile]:
        """The newest file below a directory, empty files left out; an error when there is none."""

    def ups(self, host: str, name: str) -> Observed[str]:
        """``ups.status`` of a power supply known to a host's NUT server, such as ``OL CHRG``."""

    def login_sources(self, hosts: Iterable[str]) -> Mapping[str, Observed[str]]:
        """Return the address that each host sees our login come from."""

    def carried(
        self, hosts: Iterable[str], addresses: Sequence[str]
    ) -> Mapping[str, Observed[tuple[str, ...]]]:
        """Return, for each host, the addresses that belong to it or to a guest on it."""

    def by_hand(self, hosts: Mapping[str, tuple[str, ...]]) -> Mapping[str, Observed[str]]:
        """Files and commands with which a person can restore a host, by host; no secrets.

        ``hosts`` maps each to the guests, by id, whose configurations to include.
        """


Tunnel = Callable[[int, float], socket.socket]
"""Connects to one address through a jump host, given a port and a timeout in seconds."""

AddressKind = Literal["A", "AAAA"]
"""DNS record types of IPv4 and IPv6 addresses."""


class NameLookup(Protocol):
    """Asks one DNS server for the addresses of one name, or for the names of one address."""

    def ask(self, server: str, name: str, kind: AddressKind = "A") -> Observed[tuple[str, ...]]:
        """Sorted addresses of a kind, or the error text; bounded, never raises."""

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        """Sorted names of an address, or the error text; bounded, never raises."""


class CertificateLook(Protocol):
    """Reads the certificate of a TLS endpoint."""

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        """Facts of the certificate at ``host:port``; bounded, never raises."""


class OfferLook(Protocol):
    """Asks for DHCP offers on an interface, without taking an address."""

    def look(self, interface: str) -> Observed[tuple[str, ...]]:
        """Addresses of all DHCP servers that offer there; bounded, never raises."""


class LeaseAttempt(Protocol):
    """Takes a DHCP lease on an interface, has it renewed, and releases it."""

    def attempt(self, interface: str, server: IPv4Address) -> Observed[LeaseTrial]:
        """The result at one server; bounded, never raises."""


class K3sApi(Protocol):
    """The API of a k3s cluster. ``servers`` maps names to address and port."""

    @property
    def servers(self) -> Mapping[str, tuple[str, int]]:
        """Every declared server."""

    @property
    def ca(self) -> Path:
        """The CA file with which the servers are verified."""

    def version(self) -> str:
        """The cluster's version, from any server. Raises ``DriverError``."""

    def nodes(self) -> tuple[K3sNode, ...]:
        """Every node of the cluster, from any server. Raises ``DriverError``."""

    def failing(self, server: str) -> tuple[str, ...]:
        """The checks that make one server not ready. Raises ``DriverError``."""


class AddressSource(Protocol):
    """What assigns the site's addresses."""

    def observe(self) -> MaasFacts:
        """Every fact, or why it is unknown; bounded, never raises."""


class ImageSync(Protocol):
    """Imports of boot images, which cost their machine memory, CPU and disk."""

    def start_import(self) -> None:
        """Begin one; it may fail later without an error. Raises ``DriverError``."""

    def stop_import(self) -> None:
        """End it; no error when none runs. Raises ``DriverError``."""

    def importing(self) -> bool:
        """Whether one runs; ``False`` proves nothing (``docs/maas.md``). Raises ``DriverError``."""

    def last_import(self) -> int:
        """A number that grows with every import that really starts. Raises ``DriverError``."""

    def incomplete(self) -> tuple[str, ...]:
        """Names of the images whose newest version is incomplete. Raises ``DriverError``."""


class FactsSource(Protocol):
    """Takes a snapshot of the whole site."""

    def __call__(self) -> SiteFacts:
        """All facts now; a silent host is an error in its facts and delays no other."""


class ProbeSession(Protocol):
    """Probes that ask repeatedly while a drill runs."""

    def start(self) -> None:
        """Start asking, in the background."""

    def held(self, subject: str) -> float | None:
        """Seconds for which every probe of ``subject`` has been good without interruption.

        ``None`` while one of them fails or has not answered yet.
        """

    def seen_down(self, subject: str, since: float) -> bool:
        """Whether a working probe of ``subject`` failed at every question from ``since`` (seconds
        on the drill's clock) until now, without a silence between them.

        Not the opposite of ``held``: while nothing could be asked, neither is true.
        """

    def subjects(self) -> frozenset[str]:
        """Names of everything that is probed."""

    def stop(self) -> tuple[Series, ...]:
        """End asking; returns all samples."""


@dataclass(frozen=True, slots=True)
class Site:
    """A site's drivers, behind protocols. Only ``blackstart.wiring`` connects them."""

    inventory: Inventory
    clock: Clock
    runner: CommandRunner
    power: PowerControl
    guests: GuestControl
    cluster: ClusterView
    names: NameLookup
    certificates: CertificateLook
    facts: FactsSource
    probes: Callable[[], ProbeSession]
    """Makes a new session of the site's probes."""
    leases: Callable[[], Mapping[str, Observed[LeaseTrial]]]
    """Tries a lease at each DHCP server that allows it; only for drills, see ``docs/dhcp.md``."""
    deadmen: DeadManControl
    circumstances: Circumstances
    every: Callable[[float, Callable[[], None]], AbstractContextManager[None]]
    """Calls a function every so many seconds, in the background, while a block runs."""
    host_boots: Callable[[], Mapping[str, HostBootFacts]] = dict
    """Facts of hosts about their next boot, by name; for checks, not for drills."""
    images: ImageSync | None = None
    """Set where the inventory declares a MAAS."""
    readiness: Callable[[], Readiness] | None = None
    """Facts for checks only; bounded, never raises ``DriverError``."""
    archives: ArchiveLook | None = None
    """Set where the hypervisors can read backups of their guests."""
    backups: BackupList | None = None
    """Set with ``archives``."""
    greetings: Mapping[str, Callable[[], object]] = field(default_factory=dict)
    """The first question to each endpoint, by its name in ``reachability``."""
    reachability: Reachability = field(default_factory=Reachability)
    record_console: Callable[[str], ConsoleRecording | None] = no_console
    """Starts to record a host's serial console; ``None`` where it cannot be had."""
    made_at: float = 0.0
    """When its machines were made, in seconds since the epoch, where they are a rack's: an older
    fault was on others, and has ended with them."""
    simulated: bool = False
    """Whether it exists only in memory, so that its drills prove nothing."""
    ups: PracticeUps | None = None
    """Set on the rack alone: no order ever goes to an owner's UPS."""
    host_power: Callable[[], Mapping[str, HostBootFacts]] | None = None
    """As ``host_boots``, but only what nodes do when the mains fail: it takes far less time."""
    poll_s: float = 1.0
    """Seconds between two looks at the probes while a wait for steady state is about to end."""
    census: Census | None = None
    """What its hosts run that the inventory omits; ``None`` where no census was taken."""
