"""The capabilities of drivers, as small protocols, so that a fault requires only what it needs.

Tiny capability protocols are Jepsen's idea (``db.clj``); choosing among drivers with ``supports``
comes from os-faults (``power_management.py``).
"""

import socket
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Literal, Protocol

from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.model.site.site_kind import SiteKind
lazy from blackstart.drivers.dhcp.refusals import DhcpRefusalListener
lazy from blackstart.model.faults.deadman import DeadManTimer
lazy from blackstart.model.faults.practice_ups import PowerSequenceProgress, PowerSequenceRequest
lazy from blackstart.model.faults.undo import UndoStep
lazy from blackstart.model.hosts.boot import HostBootFacts
lazy from blackstart.model.hosts.open_writes import FileServerQuery, HostShareWrites
lazy from blackstart.model.hypervisors.proxmox_facts import ClusterVotes, ProxmoxVolume
lazy from blackstart.model.hypervisors.restore_points import BackedUpGuestConfig
lazy from blackstart.model.network.dhcp_facts import DhcpLeaseTestResult
lazy from blackstart.model.network.dhcp_offer import DhcpOffer
lazy from blackstart.model.network.maas_facts import MaasFacts
lazy from blackstart.model.outages.samples import ProbeSample, ProbeSeries
lazy from blackstart.model.site.census import UndeclaredSiteWorkloads
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
lazy from blackstart.model.snapshots.facts import CertificateFacts, GuestFacts, Mount, SiteFacts
lazy from blackstart.model.snapshots.k3s_facts import K3sNode
lazy from blackstart.model.snapshots.precondition_facts import (
    ClusterMemory,
    GuestRuntimeStatus,
    HaManagerState,
    LocalMachineFacts,
    NewestFile,
    NodeStorage,
    RunningHostJob,
    RunningProxmoxTask,
    StorageHealth,
)
lazy from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
lazy from blackstart.model.values.observed import Observed
lazy from blackstart.runtime.failures import describe_failure

# --- Backups


class BackupConfigReader(Protocol):
    """A callable that reads guests' configurations from their backups, without restoring."""

    def __call__(
        self, wanted: Mapping[str, tuple[str, str]]
    ) -> Mapping[str, Observed[BackedUpGuestConfig]]:
        """Return each guest's archived configuration. Never raises or hangs.

        ``wanted`` maps each guest to the host that reads the archive, and the archive's id.
        """


class BackupLister(Protocol):
    """A callable that lists the backups of guests, without opening them."""

    def __call__(self) -> Mapping[str, Observed[tuple[ProxmoxVolume, ...]]]:
        """Return the volumes on each backup storage. Never raises or hangs.

        Keys are ``NODE/STORE``, ``STORE`` for shared storage, or ``NODE`` if that node's storage
        could not be listed. A list may include volumes that are not backups.
        """


# --- Commands, power, guests and probes

PowerState = Literal["on", "off"]
BackOn = Literal["timer", "command"]
"""How a machine is switched on after a planned power-off: by BMC timer or by a command."""


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a remote command."""

    exit_code: int
    stdout: str
    stderr: str

    @property
    def ok(self) -> bool:
        """Return whether the command exited with status 0."""
        return self.exit_code == 0

    def describe_failure(self) -> str:
        """Describe the exit code and the error output, or its absence, for an error message."""
        return describe_failure(self.exit_code, self.stderr)


class RunningProgram(Protocol):
    """A program that was started on this machine."""

    def wait(self, timeout_s: float) -> CommandResult | None:
        """Return the program's result, or ``None`` if it still runs after the timeout."""

    def partial_output(self) -> Sequence[str]:
        """Return the stdout and stderr of a program that has not finished."""

    def terminate(self, grace_s: float) -> bool:
        """Send SIGTERM to the process group; return false if it needed SIGKILL as well."""


class Clock(Protocol):
    """A source of time, so that a drill can run on a simulated clock."""

    def monotonic(self) -> float:
        """Return the seconds on a clock that never goes backwards."""

    def wall(self) -> float:
        """Return the seconds since the epoch."""

    def sleep(self, seconds: float) -> None:
        """Pause for this many seconds."""


class CommandRunner(Protocol):
    """An interface that runs shell commands on hosts, over one persistent connection per host."""

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run ``command`` with a POSIX shell.

        Raises ``Unreachable`` if there is no connection, and ``TimedOut`` if the command does not
        end within ``timeout_s`` seconds. A non-zero exit status is not an error.
        """

    def forget(self, host: str) -> None:
        """Drop the connection to a host, as after a reboot; the next ``run`` reconnects."""


class PowerControl(Protocol):
    """Out-of-band power control, such as a BMC, that works without the host's operating system."""

    def supports(self, host: str) -> bool:
        """Return whether the inventory declares power control for this host."""

    def by_protocol(self, host: str) -> Mapping[str, PowerControl]:
        """Return the host's power controls by protocol (``redfish``, ``ipmi``); may be empty."""

    def state(self, host: str) -> PowerState:
        """Return the power state that the BMC reports. Raises ``DriverError``."""

    def power_cycle(self, host: str) -> None:
        """Cut and restore power with a single command, so the harness is not needed in between."""

    def back_on_by(self, host: str) -> BackOn:
        """Return how the BMC would power the machine on again: by timer or by command.

        Raises ``Rejected`` if it can do neither.
        """

    def off_for(self, host: str, seconds: float) -> None:
        """Power off now, and have the BMC's timer power on after ``seconds``, in one command."""

    def off(self, host: str) -> None:
        """Cut the power until ``power_on`` is called; a fault that does so needs a witness host."""

    def power_on(self, host: str) -> None:
        """Switch the machine on. It is not an error if it is on already."""

    def restore_policy(self, host: str) -> str:
        """Return what the machine does when mains power returns, as a Redfish value."""


class EmulatedUpsControl(Protocol):
    """The rack's emulated UPS, which plays scripted outages. Methods raise ``DriverError``."""

    def outage_progress(self) -> PowerSequenceProgress:
        """Return the progress of the latest simulated outage."""

    def start_outage(self, order: PowerSequenceRequest) -> None:
        """Start a simulated outage, which continues even if the harness disappears."""

    def end_outage(self) -> None:
        """End the simulated outage, if there is one, and start powering every machine on."""


class ConsoleRecorderProtocol(Protocol):
    """A recording of a machine's serial console while it boots."""

    def shown(self) -> str:
        """Return the text recorded so far. Never raises or hangs."""

    def end(self) -> str:
        """Stop recording and return the recorded text. Never raises or hangs."""


def no_console(_: str) -> ConsoleRecorderProtocol | None:
    """Return no recording; this is the default for sites without serial consoles."""
    return None


class DeadManTimerControl(Protocol):
    """Control of dead-man timers, which revert a fault on its host if the harness cannot."""

    def arm(self, deadman: DeadManTimer, actions: Sequence[UndoStep]) -> None:
        """Install a dead-man timer and verify that it is armed.

        Raises ``DriverError`` if that cannot be verified.
        """

    def renew(self, deadman: DeadManTimer) -> None:
        """Postpone the expiry of a dead-man timer.

        Raises ``Rejected`` if it has already fired, and another ``DriverError`` if its host does
        not answer.
        """

    def fire(self, deadman: DeadManTimer) -> None:
        """Make a dead-man timer undo its fault now. Raises ``DriverError``."""

    def storage_problems(self, host: str, actions: Sequence[UndoStep] = ()) -> tuple[str, ...]:
        """Describe why a host could not store a timer for these actions. Raises ``DriverError``."""

    def disarm(self, deadman: DeadManTimer) -> tuple[str, ...]:
        """Remove a dead-man timer and return any leftovers. Raises ``DriverError``."""

    def traces(self, host: str) -> tuple[str, ...]:
        """List the files and units of dead-man timers on a host. Raises ``DriverError``."""


class GuestControl(Protocol):
    """Control of guests through the hypervisor's API."""

    def observe(self) -> Mapping[str, GuestFacts]:
        """Return the facts of every declared guest by name; an unreadable fact has an error."""

    def status(self, guest: str) -> str:
        """Return the guest's status, ``running`` or ``stopped``. Raises ``DriverError``."""

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return the guest's current uptime and memory use. Raises ``DriverError``."""

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Have the hypervisor shut the guest down and start it; return the task's exit status.

        Raises ``DriverError`` if that fails or takes longer than ``timeout_s`` seconds.
        """

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether the node has finished autostarting guests since a wall-clock time.

        After that, a stopped guest will not start by itself, unless high availability starts it.
        Raises ``DriverError``.
        """


class ClusterReaderProtocol(Protocol):
    """Read-only access to the cluster's quorum, membership, tasks and storage."""

    def quorate(self) -> Observed[bool]:
        """Return whether the reachable part of the cluster has quorum."""

    def online(self) -> Observed[tuple[str, ...]]:
        """Return the names of the nodes that are online."""

    def is_standalone(self) -> Observed[bool]:
        """Return whether this is a single node without a cluster, and so without votes."""

    def running_tasks(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Return the unfinished tasks of all nodes. Never raises or hangs.

        The result is unknown while a node is offline.
        """

    def tasks_of_online_nodes(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        """Return the unfinished tasks of the nodes that are up, with their targets."""

    def stores(self) -> Observed[tuple[NodeStorage, ...]]:
        """Return the enabled storage of every node. Never raises or hangs.

        The result is unknown while a node is offline.
        """

    def high_availability(self) -> Observed[HaManagerState]:
        """Return which guests move to another node when theirs fails. Never raises or hangs."""

    def votes(self) -> Observed[ClusterVotes]:
        """Return the votes of each node, and the quorum device. Never raises or hangs."""

    def memory(self) -> Observed[ClusterMemory]:
        """Return the memory of nodes and guests. Never raises or hangs."""


class ClusterReportSource(Protocol):
    """Reads what nodes and guests report about their clusters. No method raises or hangs."""

    inventory: Inventory
    """The inventory with the undeclared guests, which names the machines."""

    @property
    def machines(self) -> tuple[str, ...]:
        """The nodes and guests that may be read."""

    def read(
        self, machines: Collection[str], known: Sequence[Cluster] = ()
    ) -> dict[str, MachineClusterReport]:
        """Read some machines now. Those that run a member of a ``known`` cluster report on it."""

    def read_members(self, known: Sequence[Cluster]) -> dict[str, MachineClusterReport]:
        """Read the machines that have reported on these clusters."""

    def survey(
        self,
        views: Mapping[str, MachineClusterReport] | None = None,
        earlier: Sequence[Cluster] = (),
    ) -> tuple[dict[str, MachineClusterReport], list[Cluster]]:
        """Complete the views of a site; also return the ``earlier`` clusters that still matter."""


class GuardFactsSource(Protocol):
    """The facts about hosts that safety guards need. No method raises or hangs."""

    def describe_local_machine(self) -> Observed[LocalMachineFacts]:
        """Describe the machine that the harness runs on."""

    def running_maintenance(
        self, hosts: Iterable[str]
    ) -> Mapping[str, Observed[tuple[RunningHostJob, ...]]]:
        """Return the backups, scrubs, resyncs and upgrades that are running on each host."""

    def lasting_work(self, host: str, clock: Clock) -> Observed[tuple[RunningHostJob, ...]]:
        """Return a host's work for a planned reboot, without programs that run for a moment."""

    def storage_health(self, hosts: Iterable[str]) -> Mapping[str, Observed[StorageHealth]]:
        """Return the health of the RAID arrays and storage pools of each host."""

    def mounts(self, hosts: Iterable[str]) -> Mapping[str, Observed[tuple[Mount, ...]]]:
        """Return each host's mounts, and whether they respond."""

    def open_writes(
        self, hosts: Iterable[str], server: FileServerQuery | None
    ) -> Mapping[str, Observed[HostShareWrites]]:
        """Return what each host has open for writing on shares, and what ``server`` reports."""

    def newest_file(self, host: str, directory: str) -> Observed[NewestFile]:
        """Find the newest non-empty file below a directory; the fact is an error without one."""

    def ups_status(self, host: str, name: str) -> Observed[str]:
        """Return ``ups.status``, such as ``OL CHRG``, of a UPS that a host's NUT server knows."""

    def login_sources(self, hosts: Iterable[str]) -> Mapping[str, Observed[str]]:
        """Return the address that each host sees our login come from."""

    def hosted_addresses(
        self, hosts: Iterable[str], addresses: Sequence[str]
    ) -> Mapping[str, Observed[tuple[str, ...]]]:
        """Return, for each host, the addresses that belong to it or to a guest on it."""

    def rescue_notes(self, hosts: Mapping[str, tuple[str, ...]]) -> Mapping[str, Observed[str]]:
        """Return notes for each host on how to restore it manually; they contain no secrets.

        ``hosts`` maps each host to the ids of the guests whose configurations to include.
        """


Tunnel = Callable[[int, float], socket.socket]
"""A callable that connects through a jump host, given a port and a timeout in seconds."""

AddressKind = Literal["A", "AAAA"]
"""DNS record types of IPv4 and IPv6 addresses."""


class DnsResolverProtocol(Protocol):
    """An interface for forward and reverse lookups at a given DNS server."""

    def ask(self, server: str, name: str, kind: AddressKind = "A") -> Observed[tuple[str, ...]]:
        """Return a name's sorted addresses of one record type, or an error. Never raises."""

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        """Return the sorted PTR names of an address, or an error. Never raises or hangs."""


class CertificateReader(Protocol):
    """An interface that reads the certificate of a TLS endpoint."""

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        """Describe the certificate presented at ``host:port``. Never raises or hangs."""


class DhcpScannerProtocol(Protocol):
    """An interface that discovers DHCP servers without taking a lease."""

    def scan(self, interface: str) -> Observed[tuple[DhcpOffer, ...]]:
        """Return the offer of each DHCP server on an interface. Never raises or hangs."""


class LocalLinkProtocol(Protocol):
    """An interface to this computer's routes and neighbours."""

    def source_address(self, destination: str) -> str | None:
        """Return the address from which this computer reaches another; ``None`` without a route."""

    def answers_arp(self, address: str) -> bool | None:
        """Return whether a machine on the link has an address, or ``None`` if that is unknown."""


class DhcpOfferTesterProtocol(Protocol):
    """An interface that tests the name servers and gateways in DHCP offers."""

    def test_declared(
        self, interface: str, offers: Observed[tuple[DhcpOffer, ...]]
    ) -> dict[str, DhcpOffer]:
        """Test the offers of the servers that are declared on an interface, by server name."""

    def test_change(self, old: DhcpOffer, new: DhcpOffer) -> DhcpOffer:
        """Return the new offer with the further tests that a comparison with the old one needs."""

    def retest(self, old: DhcpOffer, new: DhcpOffer) -> DhcpOffer:
        """Test the new offer again, for a comparison with the old one."""


class EarlyDhcpScannerProtocol(DhcpScannerProtocol, Protocol):
    """A ``DhcpScannerProtocol`` that can start listening before it is asked."""

    def start(self) -> None:
        """Start listening in the background; the next snapshot uses the result."""

    def discard(self) -> None:
        """Make the next snapshot listen again."""


class DhcpLeaseTesterProtocol(Protocol):
    """An interface that tests a DHCP server by taking, renewing and releasing a lease."""

    def test_lease_cycle(
        self, interface: str, server: IPv4Address
    ) -> Observed[DhcpLeaseTestResult]:
        """Take, renew and release a lease at one server. Never raises or hangs."""


class K3sClientProtocol(Protocol):
    """A client of a k3s cluster's API."""

    @property
    def servers(self) -> Mapping[str, tuple[str, int]]:
        """Return the address and port of every declared server, by name."""

    @property
    def ca(self) -> Path:
        """Return the CA file that verifies the servers' certificates."""

    def version(self) -> str:
        """Return the cluster's version, from any server. Raises ``DriverError``."""

    def nodes(self) -> tuple[K3sNode, ...]:
        """Return all nodes of the cluster, from any server. Raises ``DriverError``."""

    def failing(self, server: str) -> tuple[str, ...]:
        """Return the readiness checks that fail on one server. Raises ``DriverError``."""


class IpamProtocol(Protocol):
    """The system that assigns the site's IP addresses, such as MAAS."""

    def observe(self) -> MaasFacts:
        """Read all facts; an unreadable fact has an error. Never raises or hangs."""


class ImageImportControl(Protocol):
    """Control of boot image imports, which load their machine's memory, CPU and disk."""

    def start_import(self) -> None:
        """Start an image import, which may later fail silently. Raises ``DriverError``."""

    def stop_import(self) -> None:
        """Stop the running image import, if there is one. Raises ``DriverError``."""

    def is_importing(self) -> bool:
        """Return whether an import is reported as running. Raises ``DriverError``.

        ``False`` does not prove that none is running; see ``docs/how-to/maas.md``.
        """

    def last_import_id(self) -> int:
        """Return a number that grows with every import that starts. Raises ``DriverError``."""

    def incomplete_images(self) -> tuple[str, ...]:
        """Name the images whose newest version is incomplete. Raises ``DriverError``."""


class FactsSource(Protocol):
    """A callable that takes a snapshot of the whole site."""

    def __call__(self) -> SiteFacts:
        """Read all facts now. A silent host gets errors in its facts and delays no other host."""


class ProbeRunnerProtocol(Protocol):
    """A set of probes that sample their targets repeatedly while a drill runs."""

    def start(self) -> None:
        """Start probing in the background."""

    def held(self, subject: str) -> float | None:
        """Return for how many seconds every probe of ``subject`` has succeeded continuously.

        Returns ``None`` while one of the probes fails or has no sample yet.
        """

    def was_down_since(self, subject: str, since: float) -> bool:
        """Return whether ``subject`` was observed to be down for the whole time since ``since``.

        ``since`` is in seconds on the drill's clock. One of its probes must have been sent and have
        failed throughout, without a gap in the samples. So while no probe can be sent, the subject
        is neither down by this test nor up according to ``held``.
        """

    def samples(self, subject: str) -> tuple[ProbeSample, ...]:
        """Return the samples that the first probe of ``subject`` has taken so far."""

    def subjects(self) -> frozenset[str]:
        """Return the names of all probed subjects."""

    def stop(self) -> tuple[ProbeSeries, ...]:
        """Stop probing and return all samples."""


# A dataclass evaluates the annotations of its fields. These aliases keep their imports lazy.
type LeaseTester = Callable[[], Mapping[str, Observed[DhcpLeaseTestResult]]]
type BootFactsSource = Callable[[], Mapping[str, HostBootFacts]]
type HypervisorFactsSource = Callable[[], HypervisorAndBmcFacts]
type RefusalListenerSource = Callable[[str], DhcpRefusalListener]
type Census = UndeclaredSiteWorkloads


@dataclass(frozen=True, slots=True)
class SiteDrivers:
    """A site's drivers, behind protocols. Only ``blackstart.connect.wiring`` constructs them."""

    inventory: Inventory
    clock: Clock
    runner: CommandRunner
    power: PowerControl
    guests: GuestControl
    cluster: ClusterReaderProtocol
    names: DnsResolverProtocol
    certificates: CertificateReader
    facts: FactsSource
    probes: Callable[[], ProbeRunnerProtocol]
    """Creates a new session of the site's probes."""
    pings: Callable[[Mapping[str, str]], ProbeRunnerProtocol]
    """Creates a session that only pings, once a second. It takes the address of each subject."""
    start_reboot_command: Callable[[str], RunningProgram]
    """Starts a node's ``reboot_command``. Raises ``DriverError``."""
    leases: LeaseTester
    """Tests a lease at each DHCP server that allows it. For drills only (docs/how-to/dhcp.md)."""
    deadmen: DeadManTimerControl
    circumstances: GuardFactsSource
    every: Callable[[float, Callable[[], None]], AbstractContextManager[None]]
    """Calls a function at an interval of seconds, in the background, while a block runs."""
    host_boots: BootFactsSource = dict
    """Reads each host's facts about its next boot. For checks, not for drills."""
    images: ImageImportControl | None = None
    """Control of MAAS image imports, if the inventory declares a MAAS."""
    readiness: HypervisorFactsSource | None = None
    """Reads the facts that only checks need. Never hangs or raises ``DriverError``."""
    archives: BackupConfigReader | None = None
    """Reads guest configurations from backups, if the hypervisor supports that."""
    backups: BackupLister | None = None
    """Lists the backups of guests; present whenever ``archives`` is."""
    greetings: Mapping[str, Callable[[], object]] = field(default_factory=dict)
    """A first, cheap request that tests each endpoint, keyed by its name in ``reachability``."""
    reachability: UnreachableEndpoints = field(default_factory=UnreachableEndpoints)
    record_console: Callable[[str], ConsoleRecorderProtocol | None] = no_console
    """Starts recording a host's serial console; returns ``None`` if it has none."""
    made_at: float = 0.0
    """When the rack's machines were created, in seconds since the epoch.

    A fault older than this was injected on previous machines and ended with them.
    """
    simulated: bool = False
    """Whether the site exists only in memory, so that its drills prove nothing."""
    lists_services: bool = True
    """Whether hosts can list their processes and containers; simulated hosts cannot."""
    assume_unit: Callable[[str, Sequence[str]], None] = lambda *_: None
    """Gives a simulated host the first of the units that a scenario names, if it has none."""
    thread_safe: bool = True
    """Whether several threads may use the runner; the virtual clock of a simulation has one."""
    twin: bool = False
    """Whether the drivers lead to copies of the machines in QEMU (``drill --twin``)."""
    ups: EmulatedUpsControl | None = None
    """The emulated UPS, on the rack only: a user's real UPS never receives commands."""
    host_power: BootFactsSource | None = None
    """Reads only what nodes do when mains power fails; a much faster ``host_boots``."""
    poll_s: float = 1.0
    """Seconds between polls of the probes near the end of a wait for steady state."""
    state_readers: Mapping[str, Any] | None = None
    """A ``HostStateReader`` for each host that drills compare; ``None`` if simulated."""
    guest_readers: Mapping[str, Any] | None = None
    """The same for guests without an ssh login, which are compared only if they can be entered."""
    kubernetes_reader: Any = None
    """A ``ClusterStateReader`` for the cluster in ``k3s:``; ``None`` also if simulated."""
    offer_listener: EarlyDhcpScannerProtocol | None = None
    """Starts the longest part of ``facts`` ahead of time; ``None`` if simulated."""
    offer_tester: DhcpOfferTesterProtocol | None = None
    """Tests the settings that DHCP servers offer; ``None`` if simulated."""
    dhcp_refusals: RefusalListenerSource | None = None
    """Starts listening for refused leases on an interface; ``None`` if simulated."""
    rejected_configs: Callable[[str, Sequence[str]], Mapping[str, str]] | None = None
    """Tests the configurations of some units on a host, and returns the error of each that fails.

    Raises ``DriverError``. It is ``None`` if simulated.
    """
    surveyed_states: dict[str, Any] = field(default_factory=dict)
    """The state or error of each host, which all plans of a session share."""
    recent_services: Callable[[str], Any] | None = None
    """Returns a host's recent ``HostServices``, while a drill is planned and its guards run."""
    cluster_views: ClusterReportSource | None = None
    """Reads the members of clusters; ``None`` if simulated."""
    monitors: Any = None
    """A ``observe.monitors.reader.MonitorReader``; ``None`` for twins and simulations."""
    missing_passwords: Callable[[], Mapping[str, str]] = dict
    """Returns the problem and its remedy for each host on which sudo has lacked a password."""
    connect_for_checks: Callable[[], AbstractContextManager[SiteDrivers]] | None = None
    """Connects again, as ``verify`` does: with the undeclared guests. ``None`` if simulated."""
    census: Census | None = None
    """What the hosts run that the inventory omits; ``None`` if that was not looked up."""
    locate_guests: Callable[[], Mapping[str, str]] | None = None
    """Returns each declared guest's present node, if guests can move. Raises ``DriverError``."""
    api_tests: Callable[[Collection[str]], Mapping[str, Callable[[], object]]] = lambda _hosts: {}
    """Returns a request for each API that a boot of these hosts may interrupt, by its name."""
    report_wait: Callable[[str], None] = lambda _text: None
    """Shows what a fault is waiting for, during a drill and ``recover``."""
    slowness_notice: str = ""
    """A line that names the hosts whose timeouts are longer than normal, if there are any."""
    background_runner: CommandRunner | None = None
    """A runner with separate connections, whose hung commands cannot delay those of ``runner``.

    It renews the lease on the hosts; a site without one, such as a simulation, has no such lease.
    """
    stream: Callable[..., AbstractContextManager[Any]] | None = None
    """Starts a command and yields its ssh channel, as ``SshRunner.stream``; ``None`` if simulated.
    """
    drill_notice: str = ""
    """A line that names a drill that was running when the checks connected, if there was one."""
    kubernetes_boot_id: Callable[[str], str | None] = lambda _machine: None
    """Returns the boot ID of the Kubernetes Node of a declared node or guest.

    It is ``None`` without ``k3s:`` or without such a Node. Raises ``DriverError`` while the API
    is unavailable.
    """

    @property
    def kind(self) -> SiteKind:
        """Whether the drivers lead to the real machines, to their twins or to a simulation."""
        if self.twin:
            return SiteKind.TWIN
        return SiteKind.SIMULATED if self.simulated else SiteKind.REAL

    @property
    def qualified_name(self) -> str:
        """The site's name in journals and locks, which differs for its twins."""
        return self.kind.qualify(self.inventory.site)
