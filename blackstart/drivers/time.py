"""The system clock, and polling with a timeout on any clock."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from tenacity import RetryCallState, RetryError, Retrying, retry_if_result, wait_fixed

from blackstart.drivers.base import Clock


class SystemClock:
    """The ``Clock`` for real time; tests and simulations use a virtual one."""

    def monotonic(self) -> float:
        """Return seconds that only increase, whatever NTP does to the wall clock.

        They include time in suspend (``CLOCK_BOOTTIME`` of clock_gettime(2)), because leases expire
        and outages continue meanwhile. ``CLOCK_MONOTONIC`` leaves that time out.
        """
        return time.clock_gettime(time.CLOCK_BOOTTIME)

    def wall(self) -> float:
        """Return the seconds since the epoch."""
        return time.time()

    def sleep(self, seconds: float) -> None:
        """Pause for this many seconds."""
        time.sleep(seconds)


@contextmanager
def every(seconds: float, action: Callable[[], None]) -> Iterator[None]:
    """Call ``action`` at an interval of ``seconds``, in its own thread, while the block runs.

    ``action`` must not hang, and must catch its expected errors. No call starts after the block has
    ended; a running one is not waited for.
    """
    over = threading.Event()

    def keep_calling() -> None:
        while not over.wait(seconds):
            action()

    threading.Thread(target=keep_calling, name="every", daemon=True).start()
    try:
        yield
    finally:
        over.set()


T = TypeVar("T")


def wait_for(
    clock: Clock, look: Callable[[], T | None], *, bound_s: float, poll_s: float = 1.0
) -> T | None:
    """Call ``look`` every ``poll_s`` seconds until it returns a value, and return that value.

    Returns ``None`` after ``bound_s`` seconds. Exceptions from ``look`` propagate.
    """
    deadline = clock.monotonic() + bound_s

    def is_past_deadline(_: RetryCallState) -> bool:
        return clock.monotonic() >= deadline

    attempts = Retrying(
        retry=retry_if_result(lambda seen: seen is None),
        stop=is_past_deadline,
        wait=wait_fixed(poll_s),
        sleep=clock.sleep,
    )
    try:
        return attempts(look)
    except RetryError:
        return None
