"""Name a guest whose read is slow, as that of an emulated machine can be for minutes."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from threading import Timer

SLOW_READ_S = 15.0


@contextmanager
def reporting_slow_read(report: Callable[[str], None], guest: str) -> Iterator[None]:
    """Report the guest once, from another thread, if the block outlasts ``SLOW_READ_S``."""
    timer = Timer(SLOW_READ_S, report, [f"reading {guest} through its hypervisor"])
    timer.daemon = True
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        timer.join()
