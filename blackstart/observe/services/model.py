"""What a host runs, with the evidence of what each service is for."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from blackstart.model.faults.service_target import (
    Manager,
    Namespace,
    ServiceKind,
    ServiceTarget,
    service_key,
)

RUNNING = frozenset({"active", "reloading", "activating"})
_PREFIXED_KINDS: Mapping[Manager, ServiceKind] = {"podman": "podman", "kubelet": "pod"}
NAME_PREFIXES = tuple(f"{kind}:" for kind in _PREFIXED_KINDS.values())
"""The prefixes in ``units:`` of the containers that get no drill of their own."""


@dataclass(frozen=True, slots=True)
class HostService:
    """A systemd unit of any type, or a running container.

    Attributes:
        other_names: The names that results also use for a container, such as its Compose service.
        programs: The command names of its processes.
        pids: The IDs of its processes.
        files: The devices that it has open or was given, and the files that it has open to write.
        carries_login: Whether it relays a connection to the host's ssh server.
        dependents: The keys of the services that go down with it.
        triggers: The sockets, timers and paths that start it.
        wants: The units that systemd starts with it.
        needed_by: For a unit with ``StopWhenUnneeded=``, the units that keep it running.
        restarts_after_kill: Whether systemd restarts the unit after SIGKILL.
        was_stopped: Whether it is a daemon that has run in this boot, and is inactive now.
        ends_host: Whether systemd reboots or powers off the host when the unit ends.
        is_temporary: Whether it disappears when it stops.
        controller: The cluster manager that decides where it runs, such as Pacemaker or Swarm.
        runner: The unit that runs this container, and ends with it.
        joins: The namespaces that a sidecar shares, each with the container that owns it.
        is_job: Whether it does a piece of work once, so that a second start would repeat it.
        hosts_guests: Whether its cgroup contains a guest or pod.
        has_unknown_container: Whether it runs a container that could not be identified.
        administers_network: Whether the container may configure the host's own interfaces.
        uses_host_network: Whether the container is in the host's network namespace.
    """

    name: str
    manager: Manager = "systemd"
    state: str = "active"
    aliases: tuple[str, ...] = ()
    other_names: tuple[str, ...] = ()
    programs: frozenset[str] = frozenset()
    files: frozenset[str] = frozenset()
    carries_login: bool = False
    dependents: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    wants: tuple[str, ...] = ()
    needed_by: tuple[str, ...] = ()
    restarts_after_kill: bool = False
    was_stopped: bool = False
    has_main_process: bool = True
    is_oneshot: bool = False
    is_temporary: bool = False
    starts_on_demand: bool = False
    refuses_stop: bool = False
    ends_host: bool = False
    image: str = ""
    is_privileged: bool = False
    controller: str = ""
    runner: str = ""
    joins: tuple[tuple[Namespace, str], ...] = ()
    is_job: bool = False
    hosts_guests: bool = False
    has_unknown_container: bool = False
    administers_network: bool = False
    uses_host_network: bool = False
    pids: frozenset[str] = field(default=frozenset(), compare=False)

    @property
    def kind(self) -> ServiceKind:
        """Whether it is a unit or a container."""
        return "unit" if self.manager == "systemd" else "container"

    @property
    def key(self) -> str:
        """The name that is unique among the units and containers of a host."""
        return service_key(self.name, self.manager)

    @property
    def short_name(self) -> str:
        """The name without ``.service``."""
        return self.target_on("").short_name

    @property
    def is_running(self) -> bool:
        """Whether it is active, or about to be."""
        return self.state in RUNNING

    def target_on(self, host: str) -> ServiceTarget:
        """Return the service as the target of a fault."""
        return ServiceTarget(host, self.name, _PREFIXED_KINDS.get(self.manager, self.kind))


def key_of(name: str, kind: str) -> str:
    """Return the key of a unit or Docker container in ``HostServices.by_key``."""
    return service_key(name, "docker" if kind == "container" else "systemd")


@dataclass(frozen=True, slots=True)
class HostServices:
    """The loaded units and the running containers of one host."""

    host: str
    by_key: Mapping[str, HostService]

    @classmethod
    def of(cls, host: str, services: Iterable[HostService]) -> HostServices:
        """Index the services of a host."""
        return cls(host, {service.key: service for service in services})

    @property
    def running(self) -> list[HostService]:
        """The running service units and containers, sorted by name."""
        services = (
            service
            for service in self.by_key.values()
            if service.kind == "container" or service.name.endswith(".service")
        )
        running = (service for service in services if service.is_running)
        return sorted(running, key=lambda service: (service.short_name, service.key))

    @property
    def auxiliary_units(self) -> list[HostService]:
        """The active units that are not services, such as sockets, timers and mounts."""
        units = (service for service in self.by_key.values() if service.kind == "unit")
        return [unit for unit in units if unit.is_running and not unit.name.endswith(".service")]

    def find(self, key: str) -> HostService | None:
        """Return the service with this key or alias."""
        aliased = (service for service in self.by_key.values() if key in service.aliases)
        return self.by_key.get(key) or next(aliased, None)

    def consent_name(self, service: HostService) -> str:
        """Return the shortest name that stands for a service in ``units:``."""
        if service.manager in _PREFIXED_KINDS:
            return service.target_on(self.host).consent_name
        is_shadowed = key_of(service.short_name, "container") in self.by_key
        return service.name if is_shadowed or service.short_name == "all" else service.short_name
