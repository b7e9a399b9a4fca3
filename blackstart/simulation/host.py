"""What a simulated machine holds that a fault can change: units, memory, exports."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from blackstart.faults.memory import CHUNK_MIB, FillMemory
from blackstart.model.inventory import Inventory
from blackstart.model.steps import C, Change, Export, Undo
from blackstart.simulation.clock import SimulatedClock

RETURNS_S = 2.0
"""Seconds until a unit that was restarted is active again."""


@dataclass
class Unit:
    """One systemd unit: ``invocation`` counts its starts.

    It is stopped and restarted with the unit that it is ``part_of``.
    """

    active: bool = True
    invocation: int = 1
    returns_at: float | None = None
    part_of: str | None = None
    named: bool = False
    """Whether only a scenario has named it, so that nobody knows what it serves."""


@dataclass
class SimulatedHost:
    """The state of one machine that answers ssh; memory in MiB.

    ``wiped`` are directories of Compose projects that have lost their containers; a site
    that is well redeploys them at boot.
    """

    inventory: Inventory = field(repr=False, compare=False)
    clock: SimulatedClock = field(repr=False, compare=False)
    on_out_of_memory: Callable[[], None] = field(repr=False, compare=False)
    name: str
    memory_mib: int
    units: dict[str, Unit] = field(default_factory=dict)
    exported: set[Export] = field(default_factory=set)
    declared_exports: frozenset[Export] = frozenset()
    pending: dict[Undo, Change] = field(default_factory=dict)
    """Each undo that has yet to run, with its change."""
    returning: set[str] = field(default_factory=set)
    redeploys: bool = True
    wiped: set[str] = field(default_factory=set)
    kernel_log: list[str] = field(default_factory=list)
    own_faults: set[str] = field(default_factory=set)
    """An owner's own faults that are active, by name."""
    restored: dict[str, float] = field(default_factory=dict)
    """Directories into which an owner's command restores, and since when (s)."""
    others: dict[str, object] = field(default_factory=dict)
    """What else a fault has made on it, by a name that says what it is."""
    in_memory: set[str] = field(default_factory=set)
    """The same, until the next boot."""

    def boot(self) -> None:
        """Everything that lives in memory is gone, everything that is enabled starts."""
        self.pending = {undo: it for undo, it in self.pending.items() if it.survives_boot}
        self.returning.clear()
        self.in_memory.clear()
        self.kernel_log.clear()
        if self.redeploys:
            self.wiped.clear()
        self.exported = set(self.declared_exports)
        for name in self.units:
            self.start(name)

    def in_effect(self, kind: type[C]) -> tuple[C, ...]:
        """The changes of this class that are not undone yet."""
        return tuple(it for it in dict.fromkeys(self.pending.values()) if isinstance(it, kind))

    def drops(self, peer: str | None, port: int) -> bool:
        """Whether a change makes it lose all packets for a port of ``peer`` (``None``: its own)."""
        return any(change.drops(peer, port) for change in self.pending.values())

    def run_out_of_memory(self) -> None:
        """Its kernel kills a guest."""
        self.on_out_of_memory()

    def active(self, *names: str) -> bool:
        """Whether one of these units runs."""
        return any(unit.active for name in names if (unit := self.units.get(name)) is not None)

    def name_unit(self, name: str) -> None:
        """A scenario may name any unit: it is there, and runs."""
        if name not in self.units:
            self.units[name] = Unit(named=True)

    @property
    def named_units_run(self) -> bool:
        """Whether no unit is down that only a scenario has named."""
        return all(unit.active for unit in self.units.values() if unit.named)

    def start(self, name: str) -> bool:
        """Start a unit; one that runs is left alone. Whether there is such a unit."""
        unit = self.units.get(name)
        if unit is None:
            return False
        unit.returns_at = None
        if not unit.active:
            unit.active, unit.invocation = True, unit.invocation + 1
        return True

    def stop(self, name: str) -> bool:
        """Stop a unit. Whether there is such a unit."""
        unit = self.units.get(name)
        if unit is None:
            return False
        unit.active, unit.returns_at = False, None
        for part in self.parts(name):
            self.stop(part)
        return True

    def parts(self, name: str) -> tuple[str, ...]:
        """Units that fall with a unit."""
        return tuple(part for part, unit in self.units.items() if unit.part_of == name)

    def tick(self, now: float) -> None:
        """Units that come back by themselves do."""
        for name in tuple(self.returning):
            unit = self.units[name]
            if unit.returns_at is None:
                self.returning.discard(name)
            elif now >= unit.returns_at:
                self.start(name)

    def restart(self, name: str) -> None:
        """A unit stops with its parts, and comes back unless the site says that it stays down."""
        for unit in (name, *self.parts(name)):
            self.units[unit].active = False
            if name not in self.clock.lies.stays_down:
                self.units[unit].returns_at = self.clock.now + RETURNS_S
                self.returning.add(unit)

    @property
    def available_mib(self) -> int:
        """Three quarters of its memory, less what a tmpfs holds."""
        held_mib = sum(fill.mib + CHUNK_MIB for fill in self.in_effect(FillMemory))
        return max(self.memory_mib * 3 // 4 - held_mib, 64)

    @property
    def failed(self) -> tuple[str, ...]:
        """Units that should run and do not, as ``systemctl --failed`` has them."""
        return tuple(name for name, unit in self.units.items() if not unit.active)

    @property
    def ours(self) -> tuple[str, ...]:
        """Whatever is on it that only a fault of ours can have put there."""
        return (
            *(f"{change.kind} without its {undo.kind}" for undo, change in self.pending.items()),
            *(f"own fault {name}" for name in self.own_faults),
            *(f"directory {path}" for path in self.restored),
            *self.others,
            *self.in_memory,
        )
