"""One timer ends all waits of an instant, each at its own bound."""

import asyncio

from blackstart.observe.probes.icmp import TICK_S, TimeoutWheel
from tests.support.common.timing import VirtualLoop, VirtualTime


def test_each_request_times_out_at_its_own_deadline_unless_answered() -> None:
    clock, wanted = VirtualTime(), [0.5, 2.0, 0.501, 0.5, 0.0, 1.0]
    late: dict[int, float] = {}

    async def run() -> None:
        began = clock.now
        bounds = TimeoutWheel(lambda number: late.setdefault(number, clock.now - began))
        waiting = [bounds.requests_expiring_after(seconds) for seconds in wanted]
        for number, bound in enumerate(waiting):
            bound.add(number)
        waiting[-1].discard(len(wanted) - 1)
        await asyncio.sleep(3.0)

    with asyncio.Runner(loop_factory=lambda: VirtualLoop(clock)) as running:
        running.run(run())
    assert sorted(late) == list(range(len(wanted) - 1))
    assert all(wanted[it] <= took <= wanted[it] + TICK_S + 1e-6 for it, took in late.items())
