"""Read the stored states of a site's machines, and list the services in them."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.model import HostState, SystemdUnit
from blackstart.observe.hoststate.subjects.owners import may_be_stopped
from blackstart.observe.hoststate.subjects.units import should_stay_active
from blackstart.reports.findings.drill_losses import STATES_FILE

CONTAINER, GUEST = "container ", "guest "
_PLUMBING = re.compile(
    r"(systemd-|blackstart-|user[@-]|.*getty|.*wait-online|dbus|polkit|cloud-|ifup@|rpc-).*"
    r"|(sshd?|dropbear|crond?|cronie|atd|r?syslog|syslog-ng|auditd|networking|NetworkManager"
    r"|networkd-dispatcher|ModemManager|wpa_supplicant|dhcpcd|chronyd?|ntpd?|ntpsec|irqbalance"
    r"|acpid|udisks2|upower|thermald|multipathd|lvm2-.*|dm-event|rpcbind|snapd|packagekit|lxcfs"
    r"|unattended-upgrades|qemu-guest-agent|accounts-daemon|haveged|rng-tools)\.service"
)
_UNREADABLE = (OSError, ValueError, LookupError, TypeError, AttributeError)


@dataclass(frozen=True)
class ObservedMachine:
    """A host, or a guest that was read through its ``parent``.

    ``compared_at`` is the Unix time on its clock at which a drill read it after the fault.
    """

    name: str
    state: HostState
    parent: str = ""
    compared_at: int = 0

    @cached_property
    def units(self) -> dict[str, SystemdUnit]:
        """The loaded services of the system and of its users."""
        managers = (*(self.state.user_units.value or {}).values(), self.state.units.value)
        return {
            name: unit
            for manager in filter(None, managers)
            for name, unit in manager.units.items()
            if name.endswith(".service")
        }

    @cached_property
    def compared(self) -> frozenset[str]:
        """The units, containers and undeclared guests whose loss a comparison would report."""
        state = self.state
        units = (
            name
            for name, unit in self.units.items()
            if unit.is_up and should_stay_active(name, self.units)
        )
        docker = (
            key for key, item in (state.containers.value or {}).items() if item.status == "running"
        )
        containers = (CONTAINER + key for key in (*docker, *(state.engines.value or ())))
        guests = (
            GUEST + (guest.name or guest.id)
            for guest in guests_of(state).values()
            if guest.runs_here and not (guest.is_temporary or guest.declared_as)
        )
        owners = (name for name in (*units, *containers) if not may_be_stopped(state, name))
        return frozenset((*owners, *guests))

    @cached_property
    def services(self) -> frozenset[str]:
        """The compared services, without the operating system's own and those that only set up."""
        serving = {directory.owner for directory in (self.state.directories.value or {}).values()}
        return frozenset(
            name
            for name in self.compared
            if name not in self.units
            or (
                not _PLUMBING.fullmatch(name)
                and (self.units[name].sub == "running" or name in serving)
            )
        )

    def has(self, name: str) -> bool:
        """Return whether a service still exists, even if it does not run."""
        if name.startswith(GUEST):
            guests = guests_of(self.state).values()
            return any(GUEST + (guest.name or guest.id) == name for guest in guests)
        if name.startswith(CONTAINER):
            known = {*(self.state.containers.value or ()), *(self.state.engines.value or ())}
            return name.removeprefix(CONTAINER) in known
        units = self.state.units.value
        return name in self.units or (units is not None and units.is_installed(name))

    def local_name(self, service: str) -> str:
        """Return the name by which the machine and its findings know a unit or container."""
        containers = (self.state.engines.value or {}) | (self.state.containers.value or {})
        container = containers.get(service.removeprefix(CONTAINER))
        return container.name if container and service.startswith(CONTAINER) else service

    def container_named(self, name: str) -> str:
        """Return the service for a container's name, which differs from its key with Compose."""
        containers = (self.state.containers.value or {}) | (self.state.engines.value or {})
        return CONTAINER + next((key for key, own in containers.items() if own.name == name), name)


def machines_of_drill(directory: Path) -> dict[str, ObservedMachine]:
    """Return the machines as they were before a drill's fault; none if they cannot be read."""
    machines: dict[str, ObservedMachine] = {}
    with suppress(*_UNREADABLE):
        for host, stored in json.loads((directory / STATES_FILE).read_bytes())["hosts"].items():
            with suppress(*_UNREADABLE):
                state = HostState.model_validate(stored["before"])
                found = _with_guests(host, state, stored.get("after", {}).get("taken_at", 0))
                machines |= {machine.name: machine for machine in found}
    return machines


def machines_of_verify(states: Path) -> Iterator[ObservedMachine]:
    """Yield the machines in a site's directory of ``verify`` states, each latest state last."""
    for file in sorted(states.glob("*.json")):
        with suppress(*_UNREADABLE):
            memory = json.loads(file.read_bytes())
            earlier = (good["snapshot"] for good in memory.get("good", ()))
            for snapshot in filter(None, (*earlier, memory.get("latest"))):
                yield from _with_guests(file.stem, HostState.model_validate(snapshot["state"]), 0)


def _with_guests(host: str, state: HostState, compared_at: int) -> Iterator[ObservedMachine]:
    yield ObservedMachine(host, state, compared_at=compared_at)
    for guest in guests_of(state).values():
        if guest.key in state.guest_states and not (guest.has_reader or guest.is_temporary):
            name = guest.declared_as or guest.name or guest.id
            yield ObservedMachine(name, state.guest_states[guest.key], host, compared_at)
