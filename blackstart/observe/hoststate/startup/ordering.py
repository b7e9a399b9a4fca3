"""Read which units systemd starts only after which others."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.linux.systemd import listed_units, parse_blocks
from blackstart.model.hosts.races import NAMES, NETWORK
from blackstart.model.outages.boot_graph import reachable_parts

ORDERING = sections.shell_section(
    "ordering",
    60,
    "exec systemctl show --all -p Id,After,TriggeredBy,ActiveState,"
    "InactiveExitTimestampMonotonic,ConditionTimestampMonotonic -- "
    "'*.service' '*.socket' '*.target' '*.mount' '*.automount' '*.path' '*.timer'",
)
_TARGETS = {NETWORK: "network-online.target", NAMES: "nss-lookup.target"}
_ENGINES = ("docker.service", "snap.docker.dockerd.service", "podman-restart.service")


@dataclass(frozen=True, slots=True)
class SystemdUnitOrdering:
    """The declared start order of a host's units.

    Attributes:
        after: The units that each one directly waits for. Units that were never started are not
            among those, because systemd orders jobs: nothing waits through a unit without one.
        activators: The active sockets and automounts that make the clients of a unit wait.
    """

    after: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    activators: Mapping[str, tuple[str, ...]] = field(default_factory=dict)

    def predecessors(self, name: str) -> frozenset[str]:
        """Return every unit that a unit, container or provider waits for, directly or not."""
        if not name.startswith("container "):
            return reachable_parts(_TARGETS.get(name, name), self.after)
        engine = next((unit for unit in _ENGINES if unit in self.after), None)
        return self.predecessors(engine) | {engine} if engine else frozenset()

    def waits_for(self, consumer: str, provider: str) -> bool:
        """Return whether a consumer starts only after a provider. None waits for a container."""
        return _TARGETS.get(provider, provider) in self.predecessors(consumer)

    def is_ordered(self, consumer: str, provider: str) -> bool:
        """Return whether a consumer waits for a provider, or for its socket or automount."""
        units = (provider, *self.activators.get(provider, ()))
        return any(self.waits_for(consumer, unit) for unit in units)


def read_ordering(runner: CommandRunner, host: str) -> SystemdUnitOrdering:
    """Read a host's ordering; it is empty without systemd. Raises ``DriverError``."""
    timeout_s = sections.max_duration_s([ORDERING]) + sections.LOGIN_S
    answers = sections.run(runner, host, [ORDERING], timeout_s=timeout_s)
    return parse_ordering(answers[ORDERING.name].lines)


def parse_ordering(lines: Iterable[str]) -> SystemdUnitOrdering:
    """Parse the output of ``ORDERING``."""
    units = {unit["Id"]: unit for unit in parse_blocks(lines) if "Id" in unit}
    active = {name for name, unit in units.items() if unit.get("ActiveState") == "active"}
    started = active | {
        name
        for name, unit in units.items()
        if any(key.endswith("Monotonic") and value != "0" for key, value in unit.items())
    }
    blocking = {name for name in active if name.endswith((".socket", ".automount"))}
    return SystemdUnitOrdering(
        {name: _names(units[name], "After", started) for name in started},
        {name: _names(units[name], "TriggeredBy", blocking) for name in started},
    )


def _names(unit: Mapping[str, str], key: str, among: set[str]) -> tuple[str, ...]:
    return tuple(name for name in listed_units(unit, key) if name in among)
