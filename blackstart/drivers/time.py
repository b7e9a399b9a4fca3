"""The system clock, and polling with a timeout on any clock."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tenacity import RetryCallState, Retrying, retry_if_result, wait_fixed

from blackstart.drivers.base import Clock


class SystemClock:
    """The ``Clock`` for real time; tests and simulations use a virtual one."""

    def monotonic(self) -> float:
        """Return seconds that only increase, whatever NTP does to the wall clock.

        They include time in suspend (``CLOCK_BOOTTIME`` of clock_gettime(2)), because leases expire
        and outages continue meanwhile. Linux's ``CLOCK_MONOTONIC`` leaves that time out; that of
        macOS, which has no ``CLOCK_BOOTTIME``, includes it.
        """
        return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))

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


@dataclass(frozen=True, slots=True)
class Deadline:
    """A time on a clock's monotonic scale."""

    clock: Clock
    at: float

    @classmethod
    def after(cls, clock: Clock, seconds: float) -> Deadline:
        """Return the deadline that is this many seconds from now."""
        return cls(clock, clock.monotonic() + seconds)

    def remaining_s(self) -> float:
        """Return the seconds until the deadline, or 0 once it has passed."""
        return max(self.at - self.clock.monotonic(), 0.0)


_ROUNDING_S = 1e-6


def wait_for[T](
    clock: Clock, poll: Callable[[], T | None], *, bound_s: float, poll_s: float = 1.0
) -> T | None:
    """Call ``poll`` every ``poll_s`` seconds until it returns a value, and return that value.

    Returns ``None`` after ``bound_s`` seconds. Exceptions from ``poll`` propagate.
    """
    deadline = clock.monotonic() + bound_s
    attempts = Retrying(
        retry=retry_if_result(lambda value: value is None),
        stop=lambda _: clock.monotonic() >= deadline,
        wait=wait_fixed(poll_s),
        sleep=clock.sleep,
        retry_error_callback=lambda _: None,
    )
    return attempts(poll)


def poll_until[T](
    deadline: Deadline, poll: Callable[[], T], is_done: Callable[[T], bool], *, poll_s: float
) -> T:
    """Call ``poll`` until its value ``is_done`` or the deadline is over, and return the last value.

    The last call begins at the deadline, so it sees every change before then. To keep slow calls
    from extending the wait, none begins earlier if it would probably still run at the deadline.
    """
    clock = deadline.clock
    began_at = clock.monotonic()

    def timed_poll() -> T:
        nonlocal began_at
        began_at = clock.monotonic()
        return poll()

    def pause_s(_: RetryCallState) -> float:
        call_s = clock.monotonic() - began_at
        return poll_s if poll_s + call_s <= deadline.remaining_s() else deadline.remaining_s()

    def should_retry(value: T) -> bool:
        return began_at < deadline.at - _ROUNDING_S and not is_done(value)

    attempts = Retrying(retry=retry_if_result(should_retry), wait=pause_s, sleep=clock.sleep)
    return attempts(timed_poll)
