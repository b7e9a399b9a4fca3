"""The state of a simulated host that faults can change: units, memory and exports."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from blackstart.drills.faults.memory_fill import CHUNK_MIB, FillMemoryStep
from blackstart.model.faults.steps import Export, FaultStep, UndoStep
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.clock import SimulatedClock
lazy from blackstart.drills.faults.unit_hold import AllowUnitStartStep

RETURNS_S = 2.0
"""Seconds until a unit that was restarted is active again."""


@dataclass
class SimulatedSystemdUnit:
    """A simulated systemd unit; ``invocation`` counts its starts.

    It stops and restarts together with the unit that it is ``part_of``.
    """

    active: bool = True
    invocation: int = 1
    returns_at: float | None = None
    part_of: str | None = None
    named: bool = False
    """Whether the unit exists only because a scenario named it, so its purpose is unknown."""


@dataclass
class SimulatedHost:
    """The state of one simulated node or guest; memory is in MiB.

    ``wiped`` has the directories of Compose projects that have lost their containers. A healthy
    site redeploys them at boot; on a node, also when Docker starts.
    """

    inventory: Inventory = field(repr=False, compare=False)
    clock: SimulatedClock = field(repr=False, compare=False)
    on_out_of_memory: Callable[[], None] = field(repr=False, compare=False)
    name: str
    memory_mib: int
    units: dict[str, SimulatedSystemdUnit] = field(default_factory=dict)
    exported: set[Export] = field(default_factory=set)
    declared_exports: frozenset[Export] = frozenset()
    pending: dict[UndoStep, FaultStep] = field(default_factory=dict)
    """Maps each undo action that has not run yet to the change that it undoes."""
    returning: set[str] = field(default_factory=set)
    redeploys: bool = True
    wiped: set[str] = field(default_factory=set)
    kernel_log: list[str] = field(default_factory=list)
    own_faults: set[str] = field(default_factory=set)
    """The names of the custom faults that are active."""
    restored: dict[str, float] = field(default_factory=dict)
    """The directories that a user's restore command is writing to, with its start time."""
    others: dict[str, object] = field(default_factory=dict)
    """Other objects that faults have created on the host, keyed by a description."""
    in_memory: set[str] = field(default_factory=set)
    """Descriptions of objects that faults have created and that a reboot removes."""

    def boot(self) -> None:
        """Simulate a boot: drop volatile state and start every unit."""
        self.pending = {undo: it for undo, it in self.pending.items() if it.survives_boot}
        self.returning.clear()
        self.in_memory.clear()
        self.kernel_log.clear()
        if self.redeploys:
            self.wiped.clear()
        self.exported = set(self.declared_exports)
        for name in self.units:
            self.start(name)

    def in_effect[C: FaultStep](self, kind: type[C]) -> tuple[C, ...]:
        """Return the changes of this class that have not been undone."""
        return tuple(it for it in dict.fromkeys(self.pending.values()) if isinstance(it, kind))

    def drops(self, peer: str | None, port: int) -> bool:
        """Return whether a fault drops packets to a port of ``peer``, or of this host."""
        return any(change.drops(peer, port) for change in self.pending.values())

    def run_out_of_memory(self) -> None:
        """Simulate the OOM killer killing one of this host's guests."""
        self.on_out_of_memory()

    def active(self, *names: str) -> bool:
        """Return whether any of these units is active."""
        return any(unit.active for name in names if (unit := self.units.get(name)) is not None)

    def ensure_unit_exists(self, name: str) -> None:
        """Create an active unit with this name if there is none, so that scenarios can use any."""
        if name not in self.units:
            self.units[name] = SimulatedSystemdUnit(named=True)

    def ensure_any_unit_exists(self, names: Sequence[str]) -> None:
        """Create the first of several alternative units, unless one of them exists."""
        if self.units.keys().isdisjoint(names):
            self.ensure_unit_exists(names[0])

    @property
    def named_units_run(self) -> bool:
        """Whether all the units that were created for a scenario are active."""
        return all(unit.active for unit in self.units.values() if unit.named)

    def start(self, name: str) -> bool:
        """Start a unit unless it is active, and return whether it exists."""
        unit = self.units.get(name)
        if unit is None:
            return False
        unit.returns_at = None
        if not unit.active:
            unit.active, unit.invocation = True, unit.invocation + 1
            if name == "docker.service" and self.redeploys and self.name in self.inventory.nodes:
                self.wiped.clear()
        return True

    def stop(self, name: str) -> bool:
        """Stop a unit and its parts, and return whether it exists."""
        unit = self.units.get(name)
        if unit is None:
            return False
        unit.active, unit.returns_at = False, None
        for part in self.part_of_units(name):
            self.stop(part)
        return True

    def part_of_units(self, name: str) -> tuple[str, ...]:
        """Return the units that are ``PartOf`` this unit and stop with it."""
        return tuple(part for part, unit in self.units.items() if unit.part_of == name)

    def tick(self, now: float) -> None:
        """Start the units whose automatic restart is due."""
        for name in tuple(self.returning):
            unit = self.units[name]
            if unit.returns_at is None:
                self.returning.discard(name)
            elif now >= unit.returns_at and AllowUnitStartStep(unit=name) not in self.pending:
                self.start(name)

    def restart(self, name: str) -> None:
        """Stop a unit and its parts, and schedule their start unless it is in ``stays_down``."""
        for unit in (name, *self.part_of_units(name)):
            self.units[unit].active = False
            if name not in self.clock.lies.stays_down:
                self.units[unit].returns_at = self.clock.now + RETURNS_S
                self.returning.add(unit)

    @property
    def available_mib(self) -> int:
        """The available memory: three quarters of the total, minus what faults have filled."""
        held_mib = sum(fill.mib + CHUNK_MIB for fill in self.in_effect(FillMemoryStep))
        return max(self.memory_mib * 3 // 4 - held_mib, 64)

    @property
    def failed_units(self) -> tuple[str, ...]:
        """The units that should be active but are not, as in ``systemctl --failed``."""
        return tuple(name for name, unit in self.units.items() if not unit.active)
