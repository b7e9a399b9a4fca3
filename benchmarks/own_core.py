"""A clock that stands still while other programs have the processor.

It counts the processor time of the thread that runs the event loop, and the time that this thread
has nothing to do. So a busy computer measures the lateness that a core of its own would give.
"""

import asyncio
import math
import selectors
import threading
import time
from collections.abc import Callable

ANSWER_S = 1.0
"""Real seconds that the kernel has for an answer."""


class OwnCore(asyncio.DefaultEventLoopPolicy):
    """A ``Clock``, and the policy that gives event loops its time. For one loop.

    ``over`` is set once ``seconds`` have passed on it. ``under_way`` says whether an answer is
    still to come: on a busy computer the kernel is late, too, and the clock waits for it.
    """

    def __init__(self, seconds: float, under_way: Callable[[], bool]) -> None:
        super().__init__()
        self.idle_s = 0.0
        self.over = threading.Event()
        self.under_way = under_way
        self._seconds = seconds

    def monotonic(self) -> float:
        """Seconds, for the thread of the loop."""
        return time.thread_time() + self.idle_s

    wall = monotonic

    def sleep(self, seconds: float) -> None:
        """Only for the loop, which does not sleep."""
        raise NotImplementedError

    def new_event_loop(self) -> asyncio.AbstractEventLoop:
        """A loop that goes on to its next timer where it would wait for it."""
        return _Loop(self)

    def wait(self, seconds: float) -> None:
        """Nothing to do for so long."""
        self.idle_s += math.ceil(seconds * 1000) / 1000  # as epoll_wait(2)

    def look(self) -> None:
        """Whether it is over; the loop calls this in every turn."""
        if self.monotonic() >= self._seconds:
            self.over.set()


class _Selector(selectors.EpollSelector):
    def __init__(self, core: OwnCore) -> None:
        super().__init__()
        self._core = core

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._core.look()
        ready = super().select(ANSWER_S if timeout and self._core.under_way() else 0)
        if not ready and timeout:
            self._core.wait(timeout)
        return ready


class _Loop(asyncio.SelectorEventLoop):
    def __init__(self, core: OwnCore) -> None:
        self._core = core
        super().__init__(_Selector(core))

    def time(self) -> float:
        return self._core.monotonic()
