"""Find the declared services that their owner has removed from a Compose file or unit directory.

A service counts as removed only if its definition can be read, and lacks it. A port or a name in
``units:`` has no definition of its own, so an earlier drill must show which service it stood for.
"""

import shlex
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from pathlib import Path
from typing import NamedTuple

from blackstart.drills.safety.journal import first_entries, journals
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.errors import JournalError
from blackstart.model.faults.parameters import ALL
from blackstart.model.outages.subjects import AT_ONCE, host_batch_count, hosts_with_login, subject
from blackstart.model.site.hosting import endpoint_of
from blackstart.model.site.inventory import ComposeProject, Inventory
from blackstart.model.site.removed_services import RemovedServices
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.containers import DOCKER_RUNS
from blackstart.pace import paced
lazy from blackstart.reports.findings.drill_losses import stored_states

TIMEOUT_S = paced(30.0)
_SH = sections.ShellScriptFile(__file__)


class _Container(NamedTuple):
    name: str
    state: str
    ports: str
    service: str
    directory: str
    files: str


def find_removed_services(
    inventory: Inventory, runner: CommandRunner, drills: Path
) -> RemovedServices:
    """Return what has been removed. A host that cannot be read has lost nothing."""
    finders = {
        host: _RemovalFinder(inventory, runner, drills, host).find
        for host in hosts_with_declared_services(inventory)
    }
    results = gather(
        finders, workers=AT_ONCE, timeout_s=4 * TIMEOUT_S * host_batch_count(inventory)
    )
    removals = [result for result in results.values() if isinstance(result, RemovedServices)]
    return RemovedServices(
        compose={name: gone for removal in removals for name, gone in removal.compose.items()},
        services=tuple(name for removal in removals for name in removal.services),
        units={host: gone for removal in removals for host, gone in removal.units.items()},
    )


def hosts_with_declared_services(inventory: Inventory) -> list[str]:
    """Return the hosts with a login for which the inventory names a service."""
    with_projects = {project.host for project in inventory.compose.values()}
    return [
        host
        for host in hosts_with_login(inventory)
        if host in with_projects or _ports_of(inventory, host) or _units_of(inventory, host)
    ]


def _ports_of(inventory: Inventory, host: str) -> dict[str, int]:
    """Return the port of each declared service of a host, unless ``never_down`` relies on it."""
    address = str((inventory.nodes.get(host) or inventory.guests[host]).address)
    members = {member for group in inventory.never_down.values() for member in group.any_of}
    return {
        name: endpoint_of(service)[1]
        for name, service in inventory.services.items()
        if service.host == host or endpoint_of(service)[0] == address
        if subject("service", name) not in members
    }


def _units_of(inventory: Inventory, host: str) -> list[str]:
    consents = inventory.may_break(host).values()
    return sorted({name for consent in consents for name in consent.units} - {ALL})


@dataclass
class _RemovalFinder:
    """Finds the removed services of one host. Its methods raise ``DriverError``."""

    inventory: Inventory
    runner: CommandRunner
    drills: Path
    host: str

    def find(self) -> RemovedServices:
        ports, names = _ports_of(self.inventory, self.host), _units_of(self.inventory, self.host)
        listeners = self._run("ss -Hltn") if ports else ()
        services = (
            name
            for name, port in ports.items()
            if listeners is not None and not any(f":{port} " in line for line in listeners)
            if not any(f":{port}->" in container.ports for container in self._containers or ())
            if self._is_removed(self._owner_of_port(name, port))
        )
        units = tuple(
            name
            for name in self._missing_units(names)
            if name not in {item.name for item in self._containers or () if item.state == "running"}
            if self._is_removed(self._owner_of_name(name))
        )
        return RemovedServices(
            compose=self._compose,
            services=tuple(services),
            units={self.host: units} if units else {},
        )

    def _run(self, script: str) -> Sequence[str] | None:
        """Return the lines that a script prints, or ``None`` if it fails."""
        result = self.runner.run(self.host, script, timeout_s=TIMEOUT_S)
        return result.stdout.splitlines() if result.ok else None

    @cached_property
    def _containers(self) -> list[_Container] | None:
        if (lines := self._run(_SH("containers", DOCKER_RUNS=DOCKER_RUNS))) is None:
            return None
        rows = (line.split("|") for line in lines)
        return [_Container(*row) for row in rows if len(row) == len(_Container._fields)]

    @cached_property
    def _compose(self) -> dict[str, tuple[str, ...]]:
        return {
            name: removed
            for name, project in self.inventory.compose.items()
            if project.host == self.host and (removed := self._removed_from(project))
        }

    def _removed_from(self, project: ComposeProject) -> tuple[str, ...]:
        if self._containers is None:
            return ()
        directory = project.directory.rstrip("/")
        script = partial(_SH, DIRECTORY=shlex.quote(directory))
        containers = [item for item in self._containers if item.directory == directory]
        running = {container.service for container in containers if container.state == "running"}
        if running.issuperset(project.services):
            return ()
        if not containers:
            return () if self._run(script("is_project_deleted")) is None else project.services
        files = dict.fromkeys(file for item in containers for file in item.files.split(","))
        options = shlex.join(f"--file={file}" for file in files)
        if (defined := self._run(script("defined_services", FILES=options))) is None:
            return ()
        return tuple(name for name in project.services if name not in (*running, *defined))

    def _missing_units(self, names: Iterable[str]) -> Sequence[str]:
        units = shlex.join(names)
        return (self._run(_SH("missing_units", UNITS=units)) or ()) if units else ()

    def _is_removed(self, owner: str) -> bool:
        """Return whether a unit, or the container ``PROJECT/SERVICE[/NUMBER]``, is gone."""
        if "/" in owner:
            return any(owner.split("/")[1] in removed for removed in self._compose.values())
        return owner.endswith(".service") and bool(self._missing_units([owner]))

    def _owner_of_port(self, service: str, port: int) -> str:
        """Return what had a service's port in the latest drill that probed it."""
        for state in self._earlier_states(subject("service", service)):
            for key, container in (state.engines.value or {}).items():
                bindings = (binding for group in container.published.values() for binding in group)
                if any(published == port for _, published in bindings):
                    return key
            listener = state.ports.value and state.ports.value.listeners.get(f"{port}/tcp")
            return listener.unit if listener else ""
        return ""

    def _owner_of_name(self, name: str) -> str:
        """Return what a name in ``units:`` stood for. A misspelled one never stood for anything."""
        unit = f"{name.removesuffix('.service')}.service"
        for state in self._earlier_states():
            for key, container in (state.containers.value or {}).items():
                if container.name == name:
                    return key
            if state.units.value and unit in state.units.value.units:
                return unit
        return ""

    def _earlier_states(self, probed: str = "") -> Iterator[HostState]:
        """Yield the host's state before each of its drills, newest first."""
        guest = self.inventory.guests.get(self.host)
        targets = {self.host, guest.node if guest else self.inventory.site}
        with suppress(JournalError, ValueError):  # the first entries are not verified
            for journal, begin in first_entries(reversed(tuple(journals(self.drills)))):
                if begin.site != self.inventory.site or targets.isdisjoint(begin.targets):
                    continue
                if not probed or any(subject.name == probed for subject in begin.subjects):
                    before, _ = stored_states(self.drills, journal.parent.name, self.host)
                    yield from filter(None, [before])
