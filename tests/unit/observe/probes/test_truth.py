"""Reported outages against the truth: a service that stops and starts at known instants.

The service, its sockets and the prober are real; only time is virtual, so that two minutes pass in
seconds and a slow computer measures the same.
"""

import asyncio
import random
import selectors
import socket
import threading
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any

import pytest

from blackstart.model.outages.samples import longest_silence_s, outages
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.observe.probes.tcp import TcpProbe

RATE_HZ = 10.0
PERIOD_S = 1 / RATE_HZ
OUTAGES = 50
ANSWER_S = 5.0
"""Real seconds that the kernel has to answer before virtual time goes on."""
GRACE_S = 1e-6


class VirtualLoop(asyncio.SelectorEventLoop):
    """Goes on to the next deadline at once, unless a connection is under way.

    ``idle`` counts the sockets that may wait for ever: its own, and that of a running service.
    """

    def __init__(self) -> None:
        self.now, self.idle = 1000.0, 1
        super().__init__(_Selector(self))

    def time(self) -> float:
        return self.now


class _Selector(selectors.EpollSelector):
    def __init__(self, loop: VirtualLoop) -> None:
        super().__init__()
        self._of = loop

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        under_way = len(self.get_map()) > self._of.idle
        ready = super().select(ANSWER_S if timeout and under_way else 0)
        if not ready and timeout:
            self._of.now += timeout
        return ready


class VirtualClock:
    def __init__(self, loop: VirtualLoop) -> None:
        self._loop = loop

    def monotonic(self) -> float:
        return self._loop.now

    wall = monotonic

    def sleep(self, seconds: float) -> None:
        raise NotImplementedError


def free_port() -> int:
    """Below those of clients (ip(7)): one of them may connect to itself while all is down."""
    for port in random.sample(range(20000, 32000), 100):
        with socket.socket() as tried, suppress(OSError):
            tried.bind(("127.0.0.1", port))
            return port
    raise OSError("no port is free")


async def _greet(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.close()


def test_every_reported_outage_range_contains_the_real_downtime(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """And the report is as narrow as two sampling periods."""
    loop, chosen = VirtualLoop(), random.Random(1)
    truth: list[tuple[float, float]] = []
    port, over = free_port(), threading.Event()

    async def started() -> asyncio.Server:
        loop.idle = 2
        return await asyncio.start_server(_greet, "127.0.0.1", port)

    async def stop_and_start(server: asyncio.Server) -> None:
        for _ in range(OUTAGES):
            await asyncio.sleep(chosen.uniform(3 * PERIOD_S, 2.0))
            server.close()
            loop.idle, stopped = 1, loop.time()
            await asyncio.sleep(chosen.uniform(PERIOD_S, 3.0))
            server = await started()
            truth.append((stopped, loop.time()))
        await asyncio.sleep(1.0)
        server.close()
        loop.idle = 1
        over.set()

    first = loop.run_until_complete(started())
    running = loop.create_task(stop_and_start(first))

    def run(main: Coroutine[Any, Any, None]) -> None:
        with asyncio.Runner(loop_factory=lambda: loop) as runner:
            runner.run(main)

    monkeypatch.setattr(asyncio, "run", run)
    probe = TcpProbe("tcp web", "service/web", "127.0.0.1", port, timeout_s=1.0)
    prober = ProbeRunner([probe], VirtualClock(loop), RATE_HZ)
    prober.start()
    assert over.wait(60)
    (series,) = prober.stop()
    assert running.done()
    assert (series.broken, series.skipped) == (None, 0)
    seen = [item for item in outages(series.samples, longest_silence_s(PERIOD_S)) if item.upper_s]
    assert len(seen) == len(truth) == OUTAGES
    for (stopped, back), found in zip(truth, seen, strict=True):
        assert found.upper_s is not None
        assert found.ended_at is not None
        assert found.lower_s - GRACE_S <= back - stopped <= found.upper_s + GRACE_S
        assert found.began_at - GRACE_S <= stopped < back <= found.ended_at + GRACE_S
        assert found.upper_s - found.lower_s <= 2 * PERIOD_S + GRACE_S
