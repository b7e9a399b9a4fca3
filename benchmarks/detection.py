"""How soon a service that is back counts as back, and whether outages keep their bounds.

    tox -e bench -- detection

A TCP server on loopback stops and starts at known instants, 50 times, while ``ProbeRunner`` asks at
10 Hz: once in real time, and once on a clock that stands still while other programs have the
processor (``own core``). A violation is a true outage outside of the reported bounds, or bounds
that are wider than two sampling periods and the lateness of the questions around them. The results
are written as JSON.
"""

import asyncio
import json
import math
import random
import socket
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from itertools import pairwise
from statistics import median, quantiles
from typing import Any

import results
from own_core import OwnCore

from blackstart.drivers.time import SystemClock
from blackstart.model.outages.samples import ProbeSample, longest_silence_s, outages
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.observe.probes.tcp import TcpProbe

OUTAGES = 5 if results.SHORT else 50
RATE_HZ = 10.0
PERIOD_S = 1 / RATE_HZ
GOAL_MS = 200.0
LOOK_S = 0.001
BOUND_S = 150.0
"""For all outages; they take 40 s where nothing else runs."""
GRACE_S = 1e-6
SUBJECT = "service/web"
Span = tuple[float, float]
"""An instant lies between the two."""


class Server:
    """While it is up, the kernel accepts connections for it; they are never read."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        with socket.socket() as tried:
            # Below the ports of clients (ip(7)): one may connect to itself while all is down.
            for port in random.sample(range(20000, 32000), 100):
                with suppress(OSError):
                    tried.bind(("127.0.0.1", port))
                    break
            self.port: int = tried.getsockname()[1]
        self._listening = socket.socket()

    def start(self) -> Span:
        """When it came up."""
        self._listening = socket.socket()
        self._listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self._listening.bind(("127.0.0.1", self.port))
        before = self._now()
        self._listening.listen(128)
        return before, self._now()

    def stop(self) -> Span:
        """When it went down."""
        before = self._now()
        self._listening.close()
        return before, self._now()


def violations(truth: Sequence[tuple[Span, Span]], samples: Sequence[ProbeSample]) -> list[str]:
    """What the reported outages get wrong."""
    found = outages(samples, longest_silence_s(PERIOD_S))
    wrong = [] if len(found) == len(truth) else [f"{len(found)} outages, not {len(truth)}"]
    for (stopped, back), seen in zip(truth, found, strict=False):
        if seen.ended_at is None or seen.upper_s is None:
            wrong.append("an outage without an end")
            continue
        shortest, longest = back[0] - stopped[1], back[1] - stopped[0]
        if seen.lower_s > longest + GRACE_S:
            wrong.append(f"lower bound {(seen.lower_s - longest) * 1000:.1f} ms too high")
        if seen.upper_s < shortest - GRACE_S:
            wrong.append(f"upper bound {(shortest - seen.upper_s) * 1000:.1f} ms too low")
        if seen.began_at > stopped[1] + GRACE_S or seen.ended_at < back[0] - GRACE_S:
            wrong.append("an outage at another time")
        bad = [each for each in samples if seen.began_at < each.at < seen.ended_at and not each.ok]
        good = next(each for each in samples if each.ok and each.at > bad[-1].at)
        late_s = [bad[0].at - seen.began_at - PERIOD_S, good.at - bad[-1].at - PERIOD_S]
        late_s += [bad[0].latency_s, good.latency_s]
        width_s = seen.upper_s - seen.lower_s
        if width_s > 2 * PERIOD_S + sum(max(0.0, each) for each in late_s) + GRACE_S:
            wrong.append(f"{width_s * 1000:.0f} ms between the bounds")
    return wrong


def hosted(policy: Any, work: Callable[[], Awaitable[None]]) -> None:
    """Do some work on the event loop that the runner makes, so that both have one clock."""
    make = policy.new_event_loop

    def new_event_loop() -> asyncio.AbstractEventLoop:
        loop = make()
        policy.working = loop.create_task(work())
        return loop

    policy.new_event_loop = new_event_loop
    asyncio.set_event_loop_policy(policy)


def measure(own: bool) -> dict[str, Any]:
    """All outages, one after the other."""
    # The first question also waits for a greeting, which never comes.
    core = OwnCore(
        math.inf, under_way=lambda: probe._greeting_known and bool(runner._tracks[0].open)
    )
    clock = core if own else SystemClock()
    server, chosen = Server(clock.monotonic), random.Random(1)  # noqa: S311
    probe = TcpProbe("tcp web", SUBJECT, "127.0.0.1", server.port, timeout_s=1.0)
    runner = ProbeRunner([probe], clock, RATE_HZ)
    truth: list[tuple[Span, Span]] = []
    took: list[float] = []

    async def seen(up: bool) -> float:
        while (runner.held(SUBJECT) is not None) != up:
            await asyncio.sleep(LOOK_S)
        return clock.monotonic()

    async def stop_and_start() -> None:
        server.start()
        await seen(up=True)
        for _ in range(OUTAGES):
            await asyncio.sleep(chosen.uniform(2 * PERIOD_S, 4 * PERIOD_S))
            stopped = server.stop()
            await seen(up=False)
            await asyncio.sleep(chosen.uniform(2 * PERIOD_S, 4 * PERIOD_S))
            back = server.start()
            took.append((await seen(up=True) - back[1]) * 1000)
            truth.append((stopped, back))
        core.over.set()

    hosted(core if own else asyncio.DefaultEventLoopPolicy(), stop_and_start)
    runner.start()
    core.over.wait(BOUND_S)
    (series,) = runner.stop()
    server.stop()
    steps = [later.at - one.at for one, later in pairwise(series.samples)]
    return {
        "outages": len(truth),
        "p50_ms": round(median(took), 1),
        "p99_ms": round(quantiles(took, n=100, method="inclusive")[-1], 1),
        "longest_step_ms": round(max(steps) * 1000, 1),
        "violations": violations(truth, series.samples),
    }


def main() -> None:
    """Print the results, and keep them."""
    result: dict[str, Any] = {
        "goal_ms": GOAL_MS,
        "own core": measure(own=True),
        "real time": measure(own=False),
    }
    print(json.dumps(result, indent=1))
    found = result["real time"]
    results.keep("detection", result, {"back after, ms": (found["p50_ms"], found["p99_ms"])})


if __name__ == "__main__":
    main()
