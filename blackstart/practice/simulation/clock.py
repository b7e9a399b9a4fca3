"""The virtual clock of a simulated site."""

from collections.abc import Callable
from dataclasses import dataclass, field

from blackstart.practice.simulation.failure_modes import SimulatedFailures

TICK_S = 0.5
BEGAN_AT = 1000.0
EPOCH = 1_800_000_000.0


@dataclass
class SimulatedClock:
    """A clock that advances only in ``sleep``, calling the ``on_tick`` callbacks at each step.

    It can simulate a suspend of the machine that runs blackstart: the simulated site then goes on,
    but the callbacks do not run. The clock counts that time, like ``CLOCK_BOOTTIME``.
    """

    lies: SimulatedFailures
    now: float = BEGAN_AT
    epoch: float = EPOCH
    world: Callable[[], None] = lambda: None
    on_tick: list[Callable[[], None]] = field(default_factory=list)

    def monotonic(self) -> float:
        return self.now

    def wall(self) -> float:
        jumped = sum(by for at, by in self.lies.wall_jumps if self.now - BEGAN_AT >= at)
        return self.epoch + self.now + jumped

    def sleep(self, seconds: float) -> None:
        until = self.now + seconds
        while self.now < until:
            self.now = min(self.now + TICK_S, until)
            self.world()
            for tick in tuple(self.on_tick):
                tick()
            if self.lies.suspended and self.now - BEGAN_AT >= self.lies.suspended[0]:
                (_, length), self.lies.suspended = self.lies.suspended, None
                self.pass_without_harness(length)
                until += length

    def pass_without_harness(self, seconds: float) -> None:
        """Advance the world without running the callbacks, as while blackstart is suspended."""
        until = self.now + seconds
        while self.now < until:
            self.now = min(self.now + TICK_S, until)
            self.world()
