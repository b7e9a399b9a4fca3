"""Waiting with a bound, and an event loop whose time costs nothing."""

import asyncio
import selectors
import time
from collections.abc import Callable, Sequence

from blackstart.model.outages.samples import ProbeSeries
from blackstart.observe.probes.base import Probe
from blackstart.observe.probes.runner import ProbeRunner


async def until(true: Callable[[], bool], bound_s: float) -> None:
    """Return as soon as it is true; fail after ``bound_s`` seconds."""
    deadline = time.monotonic() + bound_s
    while not true():
        assert time.monotonic() < deadline, f"not within {bound_s} s"
        await asyncio.sleep(0.01)


class VirtualTime:
    """A clock that moves when the loop would sleep, and when a test says so."""

    def __init__(self) -> None:
        self.now = 1000.0

    def monotonic(self) -> float:
        return self.now

    def wall(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        """As time.sleep() in a coroutine: the whole machine stands still."""
        self.now += seconds


class _Jumping(selectors.SelectSelector):
    """Jumps to the next timer where the loop would wait for it."""

    def __init__(self, clock: VirtualTime) -> None:
        super().__init__()
        self._clock = clock

    def select(self, timeout: float | None = None):
        ready = super().select(0)
        if not ready and timeout:
            self._clock.now += timeout
        return ready


class VirtualLoop(asyncio.SelectorEventLoop):
    def __init__(self, clock: VirtualTime) -> None:
        super().__init__(_Jumping(clock))
        self._virtual = clock

    def time(self) -> float:
        return self._virtual.now


def watch(
    probes: Sequence[Probe], for_s: float, rate_hz: float = 20.0, clock: VirtualTime | None = None
) -> dict[str, ProbeSeries]:
    """What a runner sees in so many seconds of virtual time."""
    clock = clock or VirtualTime()
    runner = ProbeRunner(probes, clock, rate_hz)

    async def run() -> None:
        asyncio.get_running_loop().call_later(for_s, runner._ended.set)
        await runner._run_until_stopped()

    with asyncio.Runner(loop_factory=lambda: VirtualLoop(clock)) as running:
        running.run(run())
    return {series.probe: series for series in runner.stop()}
