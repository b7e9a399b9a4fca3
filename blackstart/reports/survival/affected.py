"""Decide from a drill's plan and the states before it which services its fault concerned."""

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property

from blackstart.drills.safety.journal_steps import StoredPlan
from blackstart.linux.mounts import PROTOCOL_OF_TYPE
from blackstart.model.faults.parameters import PROTOCOLS, UNITS
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.faults.table import kind_of
from blackstart.observe.hoststate.agent.mounts import is_below
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.reports.survival.machines import CONTAINER, GUEST, ObservedMachine
from blackstart.reports.survival.model import MEMORY, OOM_KILL, ServiceId

_HOST_WIDE = frozenset(
    {MEMORY, "disk-fill", "clock-step", "cpu-load", "packet-loss", "lease-renewal"}
    | {"internet-cut-off"}
)
"""The faults that affect every service of a host that keeps running."""
_SHUTDOWNS = frozenset({"guest-stop", "guest-reboot"})
_OF_SERVICES = frozenset({"service-restart", "service-stop", "service-kill", OOM_KILL})
_OF_SERVER = frozenset({"nas-stop", "nas-block", "nas-stale"})
_OF_CLIENT = "nas-cut-off"
_FILE_SERVERS = {
    "nfs-server.service": "nfs",
    "nfs-kernel-server.service": "nfs",
    "smbd.service": "smb",
    "smb.service": "smb",
    "ksmbd.service": "smb",
}
_SERVER = re.compile(r"(?://)?(?:\[(.+?)\]|([^:/]+))")


@dataclass(frozen=True)
class FaultScope:
    """The reach of a drill's first fault, whose ``plan`` is given as the journal has it."""

    plan: StoredPlan
    strength: FaultStrength
    machines: Mapping[str, ObservedMachine]

    @cached_property
    def column(self) -> str:
        """The name of the fault in the table."""
        fault = self.plan.fault
        return OOM_KILL if fault == MEMORY and self._service else fault

    @property
    def target(self) -> str:
        """The host or site that the fault was applied to."""
        return self.plan.target

    @property
    def _service(self) -> Mapping[str, str]:
        return self.plan.parameters.get("service") or {}

    @property
    def is_shutdown(self) -> bool:
        """Whether the fault takes its ``hosts`` down."""
        return kind_of(self.column).reboots or self.column in _SHUTDOWNS

    @property
    def restarts_guests(self) -> bool:
        """Whether the drill itself starts the guests that the OOM killer has killed."""
        return self.column == MEMORY and "started_by" in self.plan.parameters

    @property
    def notes(self) -> tuple[str, ...]:
        """Describe the fault's strength, if that has no recorded values."""
        if self.column == MEMORY and "newest" in self.plan.prior:
            return ("until an OOM kill",)
        parameters = set(kind_of(self.plan.fault).parameters) - {UNITS}
        is_unrecorded = parameters and not self.strength.values
        return ("default strength",) if is_unrecorded and self.column != OOM_KILL else ()

    @cached_property
    def hosts(self) -> frozenset[str]:
        """The machines on which the fault affected every service."""
        if not (self.is_shutdown or self.column in _HOST_WIDE):
            return frozenset()
        names = (self.target, *self.plan.nodes_down, *self.plan.blast_radius)
        hosts = {name.removeprefix("node/").removeprefix("guest/") for name in names}
        if self.is_shutdown:
            hosts |= {name for name, machine in self.machines.items() if machine.parent in hosts}
        return frozenset(hosts)

    @cached_property
    def broken(self) -> tuple[str, ...]:
        """The services of the target that the fault stopped, restarted or killed."""
        if self._service.get("kind") == "container":
            name, machine = self._service["name"], self.machines.get(self.target)
            return (machine.container_named(name) if machine else CONTAINER + name,)
        if self._service:
            return (self._service["name"],)
        if self.column not in _OF_SERVICES | _OF_SERVER:
            return ()
        steps = (*self.plan.parameters.get("changes", ()), self.plan.prior)
        units = (str(step["unit"]) for step in steps if "unit" in step)
        return tuple(dict.fromkeys(unit for unit in units if unit.endswith(".service")))

    def is_broken(self, service: ServiceId) -> bool:
        """Return whether the fault was applied to this very service."""
        return service.host == self.target and service.name in self.broken

    def concerns(self, service: ServiceId) -> bool:
        """Return whether a service was a target, ran on one, or was a client or user of one."""
        if service.host in self.hosts or self.is_broken(service):
            return True
        if service.name.startswith(GUEST):
            return service.name.removeprefix(GUEST) in self.hosts
        if (
            service.name.startswith("dns/")
            and service.host == self.target
            and 53 in self._broken_ports
        ):
            return True  # a restart may fall between two queries
        return service.name in self.plan.blast_radius or service in self._users

    def target_for(self, service: ServiceId) -> str:
        """Name what the fault was applied to, unless that is the service itself or its host."""
        if self.is_broken(service) or kind_of(self.column).takes_all_down:
            return ""
        if self.column in _OF_SERVICES and self.broken:
            names = ", ".join(map(display_name, self.broken))
            return names if service.host == self.target else f"{names} on {self.target}"
        is_own = self.target == service.host or service.name == GUEST + self.target
        return "" if is_own else self.target

    @cached_property
    def _users(self) -> frozenset[ServiceId]:
        return frozenset(
            ServiceId(name, service)
            for name, machine in self.machines.items()
            for service in (
                *self._dependents_on(machine),
                *self._clients_on(machine),
                *self._mount_users_on(machine),
            )
        )

    def _dependents_on(self, machine: ObservedMachine) -> Iterator[str]:
        """Yield the units that require a broken one, and the containers of a broken engine."""
        if machine.name != self.target:
            return
        yield from (
            name for name, unit in machine.units.items() if {*unit.requires} & {*self.broken}
        )
        if {"docker.service", "containerd.service"} & {*self.broken}:
            yield from (CONTAINER + key for key in machine.state.containers.value or ())

    def _clients_on(self, machine: ObservedMachine) -> Iterator[str]:
        """Yield the services that had a connection to a broken service or to a stopped host."""
        behaviour = machine.state.behaviour.value
        for name, service in behaviour.services.items() if behaviour else ():
            for connection in service.connections.values():
                is_local = machine.name == self.target and connection.peer in self.broken
                is_remote = connection.address in self._addresses_of_servers and (
                    self.is_shutdown or connection.port in self._broken_ports
                )
                if is_local or is_remote:
                    yield name

    @cached_property
    def _addresses_of_servers(self) -> frozenset[str]:
        """The addresses and names of the machines that withdrew a service."""
        names = set(self.hosts) if self.is_shutdown else {self.target}
        for state in [self.machines[name].state for name in names if name in self.machines]:
            addresses = (state.addresses.value or {}).items()
            names |= {address.partition("/")[0] for address, nic in addresses if not nic.kind}
            names |= {*state.uplink_addresses}
            names |= {state.system.value.hostname} if state.system.value else set()
        return frozenset(names - {"", "127.0.0.1", "::1"})

    @cached_property
    def _broken_ports(self) -> frozenset[int]:
        if self.target not in self.machines:
            return frozenset()
        state = self.machines[self.target].state
        listeners = state.ports.value.listeners if state.ports.value else {}
        ports = {
            int(key.partition("/")[0])
            for key, listener in listeners.items()
            if listener.unit in self.broken and key.endswith("/tcp")
        }
        for key, container in (state.engines.value or {}).items():
            if CONTAINER + key in self.broken:
                ports |= {port for bindings in container.published.values() for _, port in bindings}
        return frozenset(ports)

    def _mount_users_on(self, machine: ObservedMachine) -> Iterator[str]:
        """Yield the services that use an interrupted network mount, or a disk image on one."""
        state = machine.state
        mounts = (state.mounts.value or {}).items()
        points = [point for point, mount in mounts if self._interrupts(machine, mount)]
        if not points:
            return

        def is_affected(path: str) -> bool:
            return any(is_below(path, point) for point in points)

        points += [point for point, mount in mounts if is_affected(mount.backing_file)]
        for directory in (state.directories.value or {}).values():
            if is_affected(directory.source or directory.path):
                yield directory.owner
        services = state.behaviour.value.services if state.behaviour.value else {}
        for name, service in services.items():
            # The paths of a container's open files are not those of its host.
            if name.endswith(".service") and any(map(is_affected, service.files)):
                yield name

    def _interrupts(self, machine: ObservedMachine, mount: MountedFilesystemState) -> bool:
        protocol, source = PROTOCOL_OF_TYPE.get(mount.type), _SERVER.match(mount.source)
        if protocol is None or source is None:
            return False
        if self.column == _OF_CLIENT:
            return machine.name == self.target
        server = source[1] or source[2]
        names = {server, server.partition(".")[0], mount.server}
        is_served = bool(names & self._addresses_of_servers)
        return is_served and (self.is_shutdown or protocol in self._stopped_protocols)

    @cached_property
    def _stopped_protocols(self) -> Collection[str]:
        if self.column not in _OF_SERVER:
            return {_FILE_SERVERS[unit] for unit in self.broken if unit in _FILE_SERVERS}
        protocols = self.strength.values.get(PROTOCOLS.name)
        return protocols if isinstance(protocols, tuple) else ("nfs",)
