"""Find a site's monitors, read them, and assign what they watch to nodes and guests."""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import takewhile
from pathlib import Path

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.guest_shell import GuestRunnerViaHypervisor
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.behaviour.site_addresses import site_map
from blackstart.observe.hoststate.model import HostState, StateReadError
from blackstart.observe.hoststate.reading.agent_runner import RemoteAgentRunner
from blackstart.observe.hoststate.reading.cluster_states import states_by_machine
from blackstart.observe.monitors import alertmanager, prometheus, uptime_kuma
from blackstart.observe.monitors.client import (
    TIMEOUT_S,
    MonitorClient,
    MonitorRequestRefusedError,
    Relay,
    parsing,
)
from blackstart.observe.monitors.labels import LOOPBACK, split_endpoint
from blackstart.observe.monitors.model import (
    MetricOrigin,
    MonitorBackendProtocol,
    MonitoringServer,
    MonitorSnapshot,
)
from blackstart.observe.monitors.probe.main import LOCAL, PROGRAMS

VENDORS: dict[str, MonitorBackendProtocol] = {
    "prometheus": prometheus.read_snapshot,
    "alertmanager": alertmanager.read_snapshot,
    "uptime-kuma": uptime_kuma.read_snapshot,
}
PROBE = "blackstart.observe.monitors.probe"
_CANDIDATES = (*PROGRAMS, "node")
LIST_CANDIDATES = f"grep -shxE '{'|'.join(_CANDIDATES)}' /proc/[0-9]*/comm"


@dataclass
class MonitorReader:
    """Reads the monitors of one site. ``inventory`` includes the undeclared guests.

    Attributes:
        states: The states of the hosts, if the caller has read them.
        skipped: The machines that are known not to answer.
        confirmed: The checks that were seen to recover from an outage of this run.
    """

    inventory: Inventory
    runner: CommandRunner
    rack_secrets: Path | None = None
    states: Mapping[str, HostState] = field(default_factory=dict)
    skipped: Collection[str] = ()
    confirmed: set[str] = field(default_factory=set)
    _found: dict[str, list[MonitoringServer]] = field(default_factory=dict)
    _clients: dict[str, MonitorClient] = field(default_factory=dict)

    @property
    def machine_states(self) -> dict[str, HostState]:
        """The states of the hosts, and of the guests that were read through them."""
        nested = (states_by_machine(self.inventory, *item) for item in self.states.items())
        return {name: state for own in nested for name, state in own.items()}

    def servers(self) -> list[MonitoringServer]:
        """Return the declared servers, and those that were found and that no entry describes."""
        found, declared = self._discover(), [*self._declared]
        described = {(server.kind, server.machine) for server in declared}
        return declared + [
            server
            for server in found
            if server.index
            or described.isdisjoint({(server.kind, server.machine), (server.kind, "")})
        ]

    @cached_property
    def _declared(self) -> list[MonitoringServer]:
        servers = []
        for name, entry in self.inventory.monitors.servers.items():
            server = MonitoringServer(kind=entry.kind, machine=entry.host or "", entry=name)
            if entry.url and (host := split_endpoint(entry.url)[0]) not in LOOPBACK:
                source = MetricOrigin(hosts=(host,))
                self._assign_machines(server, [source])
                server = server.model_copy(update={"machine": source.machine})
            servers.append(server)
        return servers

    def _discover(self) -> list[MonitoringServer]:
        inventory, states = self.inventory, self.machine_states
        if not (inventory.monitors.discover and inventory.compare.requests):
            return []
        logins = hosts_with_login(inventory)
        # A guest that its hypervisor's state lacks cannot be entered.
        guests = (
            name
            for name, guest in inventory.guests.items()
            if guest.running and (name in states or not states) and guest.node not in self.skipped
        )
        searches = {
            name: partial(self._find_on, name)
            for name in (*logins, *guests)
            if name not in self._found and name not in self.skipped
            if name not in states or _may_run_monitor(states[name])
        }
        timeout_s = 3 * TIMEOUT_S * (1 + len(searches) // AT_ONCE)
        for name, result in gather(searches, workers=AT_ONCE, timeout_s=timeout_s).items():
            if not isinstance(result, DriverError):
                self._found[name] = result
            elif name not in logins:
                self._found[name] = []
        return [server for servers in self._found.values() for server in servers]

    def _find_on(self, machine: str) -> list[MonitoringServer]:
        output = self._runner_of(machine).run(machine, LIST_CANDIDATES, timeout_s=TIMEOUT_S).stdout
        if not (programs := {*output.split()}.intersection(_CANDIDATES)):
            return []
        report = self._relay(machine)({"action": "find"})
        if isinstance(report, StateReadError):  # reading the server will report the same error
            report = {PROGRAMS[name]: [""] for name in programs if name in PROGRAMS}
        return [
            MonitoringServer.model_validate(
                {"kind": kind, "machine": machine, "index": index, "unit": unit}
            )
            for kind in VENDORS
            for index, unit in enumerate(report.get(kind, ()))
        ]

    @cached_property
    def _guest_runner(self) -> CommandRunner:
        return GuestRunnerViaHypervisor(self.inventory, self.runner)

    def _runner_of(self, machine: str) -> CommandRunner:
        has_login = machine in hosts_with_login(self.inventory)
        return (
            self._guest_runner
            if machine in self.inventory.guests and not has_login
            else self.runner
        )

    def _relay(self, machine: str) -> Relay:
        if machine in self.skipped:
            return lambda _: StateReadError(f"{machine} does not answer")
        return partial(RemoteAgentRunner(PROBE).run, self._runner_of(machine), machine)

    def client(self, server: MonitoringServer) -> MonitorClient:
        """Return a server's client, which remembers a refusal."""
        key = server.entry or str(server)
        if key not in self._clients:
            entry = self.inventory.monitors.servers.get(server.entry)
            host = entry.host if entry else server.machine
            relay = self._relay(host) if host else None
            options = self.inventory.compare
            self._clients[key] = MonitorClient(server, options, relay, entry, self.rack_secrets)
        return self._clients[key]

    def read(
        self,
        servers: Iterable[MonitoringServer],
        previous: Iterable[MonitorSnapshot] = (),
        since: float | None = None,
    ) -> list[MonitorSnapshot]:
        """Read servers in parallel, continuing their ``previous`` reads. It raises nothing."""
        earlier = {str(snapshot.server): snapshot for snapshot in previous if not snapshot.error}
        reads = {
            server: partial(self._read, server, earlier.get(str(server)), since or time.time())
            for server in servers
        }
        return [
            _failed(server, result) if isinstance(result, DriverError) else result
            for server, result in gather(reads, workers=AT_ONCE, timeout_s=6 * TIMEOUT_S).items()
        ]

    def _read(
        self, server: MonitoringServer, previous: MonitorSnapshot | None, since: float
    ) -> MonitorSnapshot:
        with parsing():
            snapshot = VENDORS[server.kind](self.client(server), previous, since)
        snapshot.server = server
        snapshot.first_read_at = previous.first_read_at if previous else snapshot.at
        selected = (source for rule in snapshot.rules for source in rule.sources)
        sources = [*snapshot.checks.values(), *snapshot.alerts, *snapshot.fired, *selected]
        self._assign_machines(server, sources)
        return snapshot

    def _assign_machines(self, server: MonitoringServer, sources: Collection[MetricOrigin]) -> None:
        """Set each source's machine, resolving unknown names as the server would."""
        addresses, client = site_map(self.inventory, self.states), self.client(server)
        known = dict.fromkeys(LOOPBACK, server.machine) | {
            state.system.value.hostname.lower(): name
            for name, state in self.machine_states.items()
            if state.system.value and state.system.value.hostname not in LOOPBACK
        }
        for host in {host for source in sources for host in source.hosts}:
            known[host] = addresses.machine_at(host) or known.get(host, "")
        unknown = {
            host
            for source in sources
            for host in takewhile(lambda name: not known[name], source.hosts)
        }
        resolved = client.resolve(unknown if self.inventory.compare.requests else ())

        def candidates(hosts: Collection[str]) -> Iterator[str | None]:
            results = [resolved.get(host, {}) for host in hosts]
            for host, result in zip(hosts, results, strict=True):
                yield known[host]
                for address in result.get("addresses", ()):
                    yield server.machine if address == LOCAL else addresses.machine_at(address)
            if not any(result.get("addresses") for result in results):
                yield from (addresses.machine_at(host.partition(".")[0]) for host in hosts)
                yield from (server.machine for result in results if result.get("may_be_container"))

        for source in sources:
            source.machine = next(filter(None, candidates(source.hosts)), "")


def _may_run_monitor(state: HostState) -> bool:
    """Return false if a state already shows that the machine has no monitor."""
    if (
        state.ports.value is None
        or state.containers.value
        or state.engines.value
        or state.podman.value
    ):
        return True
    programs = {listener.program for listener in state.ports.value.listeners.values()}
    return not programs.isdisjoint((*_CANDIDATES, "rootlesskit"))


def _failed(server: MonitoringServer, error: DriverError) -> MonitorSnapshot:
    snapshot = MonitorSnapshot(server=server, at=time.time(), error=str(error))
    if isinstance(error, MonitorRequestRefusedError):
        snapshot.fix, snapshot.is_excluded = error.fix, error.is_excluded
    return snapshot
