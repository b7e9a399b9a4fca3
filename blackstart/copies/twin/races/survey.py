"""Find the providers of a host that a twin can hold back, and the services that may use them."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from blackstart.copies.twin.races.fixes import ONLINE
from blackstart.copies.twin.races.model import (
    DelayableDependency,
    DependencyProviderKind,
    Pair,
    ServiceDependencyGraph,
)
from blackstart.copies.twin.upgrade.session import TwinSshSession
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Unproven
from blackstart.linux.mounts import is_remote as is_remote_type
from blackstart.model.hosts.races import NETWORK, ObservedDependency
from blackstart.model.hosts.units import mount_unit
from blackstart.observe.hoststate.behaviour.blame import peers_of
from blackstart.observe.hoststate.behaviour.connections import is_remote
from blackstart.observe.hoststate.behaviour.model import ServiceBehaviour
from blackstart.observe.hoststate.model import HostState, SystemdUnit
from blackstart.observe.hoststate.service_fixes import is_ordinary_in, retry_has_side_effects
from blackstart.observe.hoststate.startup import dependencies
from blackstart.observe.hoststate.startup.ordering import SystemdUnitOrdering, read_ordering
from blackstart.observe.hoststate.subjects.owners import may_be_stopped
from blackstart.observe.hoststate.subjects.units import should_stay_active

SH = ShellScriptFile(__file__)
ENGINES = ("docker.service", "snap.docker.dockerd.service")
_SYSTEM = re.compile(
    r"(systemd-.*|dbus(-broker)?|polkit|.*getty.*|user(-runtime-dir)?@.*)\.service"
)
_DATABASE_PORTS = {
    f"{port}/tcp" for port in (389, 1883, 3306, 4222, 5432, 5672, 6379, 8086, 9200, 11211, 27017)
}
_REPORTS_READINESS = ("notify", "notify-reload", "forking", "oneshot", "dbus")
References = Mapping[tuple[str, str], Sequence[str]]
"""The words of each line that ``survey.sh`` prints, by its first two."""


def read_topology(
    session: TwinSshSession, state: HostState, lost: Collection[str]
) -> ServiceDependencyGraph:
    """Read a twin's ordering and settings. ``state`` is its host's, and the twin has ``lost`` some.

    Raises ``Unproven`` or ``DriverError``.
    """
    ordering = read_ordering(session.runner, session.name)
    if not ordering.after or state.units.value is None:
        raise Unproven("the order of systemd's units could not be read")
    addresses = ["127.0.0.1", *dependencies.address_providers(state)]
    functions = SH("functions", ADDRESSES="|".join(map(re.escape, addresses)))
    units = state.units.value.units
    local = (name for name, unit in units.items() if unit.local and name.endswith(".service"))
    output = session.run(functions + SH("units"), *local)
    if containers := state.containers.value:
        names = [container.name for container in containers.values()]
        services = (key.split("/")[1] for key in containers if "/" in key)
        output += session.run(functions + SH("containers"), "\n".join([*names, *services]), *names)
    rows = (line.split() for line in output.splitlines())
    references = {(row[0], row[1]): row[2:] for row in rows if len(row) > 1}
    return StartupRaceHostFacts(state, ordering, references, lost).topology()


@dataclass(frozen=True)
class StartupRaceHostFacts:
    """What is known about a host. The ``lost`` units and containers do not run in its twin."""

    state: HostState
    ordering: SystemdUnitOrdering
    references: References
    lost: Collection[str] = ()

    def topology(self) -> ServiceDependencyGraph:
        """Return the providers, the consumers, and the relations between them."""
        consumers = sorted(set(self._consumers()) - set(self.lost))
        uses = {
            (consumer, self._holder(provider))
            for consumer, provider in self._uses()
            if consumer in consumers and consumer not in (provider, self._holder(provider))
        }
        kinds = {provider: DependencyProviderKind.SERVICE for _, provider in uses} | dict(
            self._kinds()
        )
        kinds = {name: kind for name, kind in kinds.items() if not _SYSTEM.fullmatch(name)}
        providers = {
            name: DelayableDependency(kind, self._is_silent(name, kind))
            for name, kind in sorted(kinds.items())
            if self._can_hold(name)
        }
        units, unheld = self._units, kinds.keys() - providers.keys()
        oneshots = frozenset(name for name, unit in units.items() if unit.type == "oneshot")
        active = {name for name, unit in units.items() if unit.is_up and unit.type}
        topology = ServiceDependencyGraph(
            providers=providers,
            consumers=tuple(consumers),
            uses=frozenset(pair for pair in uses if pair[1] in providers),
            after=self.ordering.after,
            managers=self._managers,
            containers=self._containers,
            setup_units=frozenset(name for name in units if not is_ordinary_in(name, self.state)),
            unsafe_to_retry=frozenset(
                name for name in units if retry_has_side_effects(name, self.state)
            ),
            oneshots=oneshots,
            gaps=(*self._gaps(unheld), *self._weak_orderings(uses, providers)),
            helpers=frozenset(name for name in oneshots if not units[name].local),
            bystanders=frozenset(active - {*consumers, *self.lost}),
        )
        return topology.with_orderings(self._implied_orderings(providers))

    @cached_property
    def _units(self) -> Mapping[str, SystemdUnit]:
        return self.state.units.value.units if self.state.units.value else {}

    @cached_property
    def _services(self) -> Mapping[str, ServiceBehaviour]:
        return self.state.behaviour.value.services if self.state.behaviour.value else {}

    @cached_property
    def _observed(self) -> list[ObservedDependency]:
        return dependencies.dependencies_of(self.state)

    @cached_property
    def _containers(self) -> dict[str, str]:
        return {
            f"container {key}": container.name
            for key, container in (self.state.containers.value or {}).items()
            if container.status == "running" and not container.temporary
        }

    @cached_property
    def _managers(self) -> dict[str, str]:
        engine = next((name for name in ENGINES if name in self._units), ENGINES[0])
        managers = dict.fromkeys(self._containers, engine)
        for user, own in (self.state.user_units.value or {}).items():
            for uid in self.references.get(("user", user), ()):
                running = (name for name, unit in own.units.items() if unit.sub == "running")
                managers |= dict.fromkeys({*running} - {*self._units}, f"user@{uid}.service")
        for name, unit in (self.state.podman.value or {}).items():
            managers[f"container {name}"] = managers.get(unit, unit) or "podman-restart.service"
        return managers

    def _holder(self, name: str) -> str:
        """Return the system unit in place of a Podman container that it runs."""
        unit = (self.state.podman.value or {}).get(name.removeprefix("container "), "")
        return unit if unit in self._units else name

    def _consumers(self) -> Iterator[str]:
        """Yield the services that start at boot, and are not part of the base system."""
        triggers = self.state.units.value.triggers if self.state.units.value else {}
        for name, unit in self._units.items():
            if not name.endswith(".service") or _SYSTEM.fullmatch(name):
                continue
            is_enabled = unit.file == "enabled"
            is_daemon = unit.sub == "running" and should_stay_active(name, self._units)
            is_job = unit.type == "oneshot" and is_enabled and unit.active != "failed"
            is_job &= "basic.target" in self.ordering.after.get(name, ())
            is_on_demand = name in triggers and not is_enabled
            if (is_daemon or (is_job and not unit.skipped)) and not is_on_demand:
                yield name
        yield from (name for name in self._managers if not may_be_stopped(self.state, name))

    def _uses(self) -> Iterator[Pair]:
        yield from ((use.consumer, use.provider) for use in self._observed)
        owners = dependencies.port_owners(self.state)
        for name in (*self._units, *self._containers):
            key = f"/{self._containers[name]}" if name in self._containers else name
            ports = (f"{port}/tcp" for port in self.references.get(("ports", key), ()))
            yield from ((name, owners[port]) for port in ports if port in owners)
        for name, own in self._containers.items():
            words = self.references.get(("names", f"/{own}"), ())
            named = {f"{name.partition('/')[0]}/{word}" for word in words}
            named.update(peers_of(name, self.state))
            for other, alias in self._containers.items():
                if other in named or alias in words:
                    yield name, other

    def _kinds(self) -> Iterator[tuple[str, DependencyProviderKind]]:
        """Yield the providers that may have unknown consumers. A later kind replaces an earlier."""
        state, early = self.state, self.ordering.predecessors("network.target")
        for name, unit in self._units.items():
            is_setup = unit.local and unit.sub == "exited" and name not in early
            if is_setup and ("starter", name) not in self.references:
                yield name, DependencyProviderKind.SETUP
        databases = [server.owner for server in (state.databases.value or {}).values()]
        databases += (name for name in self._services if _DATABASE_PORTS & {*self._listeners(name)})
        yield from (
            (self._holder(name), DependencyProviderKind.DATABASE) for name in databases if name
        )
        for point in state.mounts.value or {}:
            unit_name = mount_unit(point)
            is_data = dependencies.mount_holding(point, state) and not point.startswith("/boot")
            if is_data and unit_name in self._units and self._units[unit_name].file:
                yield unit_name, DependencyProviderKind.MOUNT
        creators = dependencies.address_providers(state).values()
        yield from (
            (name, DependencyProviderKind.ADDRESS) for name in creators if name not in ENGINES
        )
        yield from (
            (self._holder(name), DependencyProviderKind.DNS)
            for name in dependencies.name_servers(state)
        )
        yield NETWORK, DependencyProviderKind.NETWORK

    def _can_hold(self, name: str) -> bool:
        if name in self.lost:
            return False
        if name.endswith(".mount") and not (name in self._units and self._units[name].file):
            return False  # a script mounts it, so systemd has no job to delay
        return name == NETWORK or name in self._containers or name in self.ordering.after

    def _implied_orderings(self, providers: Collection[str]) -> Iterator[Pair]:
        # Whether these targets wait for the link depends on the network manager.
        yield from (("network.target", NETWORK), (ONLINE, NETWORK))
        yield from self._managers.items()
        yield from ((_waiting_unit(name), name) for name in providers)

    def _listeners(self, name: str) -> list[str]:
        """Return a provider's ports and Unix sockets."""
        listeners = self._services[name].listeners if name in self._services else {}
        return [key for key in listeners if re.fullmatch(r"\d+/(tcp|udp)|/[\w./-]+", key)]

    def _is_silent(self, name: str, kind: DependencyProviderKind) -> bool:
        unit_type = self._units[name].type if name in self._units else ""
        if kind in (DependencyProviderKind.NETWORK, DependencyProviderKind.ADDRESS):
            return unit_type != "oneshot"
        is_server = name in self._containers or bool(self._listeners(name))
        return is_server and unit_type not in _REPORTS_READINESS

    def _weak_orderings(
        self, uses: set[Pair], providers: Mapping[str, DelayableDependency]
    ) -> Iterator[str]:
        """Yield the pairs whose ``After=`` waits for a provider's start, and not for its port."""
        for consumer, name in sorted(uses):
            earlier = self.ordering.predecessors(consumer)
            is_silent = name in providers and providers[name].is_silent
            if is_silent and name in earlier and _waiting_unit(name) not in earlier:
                yield f"{consumer} while {name} initialises (it does not report its readiness)"

    def _gaps(self, unheld: Collection[str]) -> Iterator[str]:
        for name, service in sorted(self._services.items()):
            remote = filter(is_remote, service.connections.values())
            if peers := sorted({f"{peer.address} port {peer.port}" for peer in remote}):
                yield f"{name} with providers on other machines ({', '.join(peers[:3])})"
        for point, mount in (self.state.mounts.value or {}).items():
            if is_remote_type(mount.type):
                yield f"{point} (on another machine)"
        yield from (f"{name} (does not run in the twin)" for name in sorted(self.lost))
        yield from (f"{name} (cannot be held back)" for name in sorted({*unheld} - {*self.lost}))


def _waiting_unit(provider: str) -> str:
    """Return the name of the unit that, if the host has it, waits until a provider is usable."""
    stem = re.sub(r"^the |\.(service|mount)$", "", provider)
    return f"wait-for-{re.sub(r'[^A-Za-z0-9_.]+', '-', stem)}.service"
