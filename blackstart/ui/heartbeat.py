"""Progress lines for logs and pipes, during steps that print nothing themselves."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from threading import Event, Thread

SILENCE_S = 20.0


@dataclass
class ProgressHeartbeat:
    """Calls ``report`` from a thread whenever there was no output for ``silence_s`` seconds."""

    report: Callable[[], None]
    silence_s: float = SILENCE_S
    _due_at: float = 0.0

    def postpone(self) -> None:
        """Record that a line was printed just now."""
        self._due_at = time.monotonic() + self.silence_s

    @contextmanager
    def running(self) -> Iterator[None]:
        """Report during the block."""
        stopped = Event()
        thread = Thread(target=self._report_until, args=(stopped,), name="heartbeat", daemon=True)
        self.postpone()
        thread.start()
        try:
            yield
        finally:
            stopped.set()
            thread.join()

    def _report_until(self, stopped: Event) -> None:
        while not stopped.wait(max(self._due_at - time.monotonic(), 0.0)):
            if time.monotonic() >= self._due_at:
                self.postpone()
                with suppress(OSError, ValueError):  # a closed pipe must not end the step
                    self.report()
