"""Call a workload's functions in the background, and record the results on the controller.

Every call has a daemon thread, and its ssh commands use a connection of the workload's own. A call
that hangs therefore delays neither the drill, nor another workload, nor the exit.

While 16 calls of a workload hang (``MAX_PENDING``), it makes no further call, and counts as down.
"""

import threading
from bisect import bisect_left
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass

from blackstart.drills.workloads.definitions import MAX_PENDING, CallSchedule
from blackstart.drivers.base import Clock
from blackstart.drivers.connection_groups import separate_connections
from blackstart.errors import describe_error
from blackstart.model.outages.samples import (
    ProbeSample,
    healthy_since,
    longest_silence_s,
)
from blackstart.model.values.durations import format_duration
from blackstart.runtime.redaction import mask

MAX_ERROR_LENGTH = 300


@dataclass(eq=False, slots=True)
class _Call:
    began_at: float
    ended_at: float | None = None
    error: str = ""


class CallLoop:
    """Calls ``function`` with a running number at an interval, from ``start`` until ``stop``.

    A call that is due while ``max_pending`` are running is not made, and its sample has the result
    of the latest of those. ``on_success`` receives the number and the end of each successful call.
    """

    def __init__(
        self,
        name: str,
        function: Callable[[int], object],
        schedule: CallSchedule,
        clock: Clock,
        on_success: Callable[[int, float], None] = lambda _number, _at: None,
    ) -> None:
        self.name = name
        self.schedule = schedule
        self.samples: list[ProbeSample] = []
        self.calls = 0
        self.failed = 0
        self._function = function
        self._clock = clock
        self._on_success = on_success
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._started = 0
        self._pending: list[_Call] = []
        self._unsettled: deque[tuple[float, _Call]] = deque()

    def start(self) -> None:
        """Make the first call now."""
        threading.Thread(target=self._run, name=f"workload-{self.name}", daemon=True).start()

    def stop(self) -> None:
        """Start no further call, and ignore the results of those that are running."""
        with self._lock:
            self._stopped.set()

    def update(self) -> None:
        """Add to ``samples`` the results before the first call that may still succeed."""
        now = self._clock.monotonic()
        with self._lock:
            while self._unsettled and not self._stopped.is_set():
                due_at, call = self._unsettled[0]
                deadline = call.began_at + self.schedule.timeout_s
                if call.ended_at is None and now <= deadline:
                    return
                ended_at = now if call.ended_at is None else call.ended_at
                error = call.error if ended_at <= deadline else self._describe_timeout()
                latency_s = max(min(ended_at, deadline) - due_at, 0.0)
                self.samples.append(
                    ProbeSample(at=due_at, ok=not error, latency_s=latency_s, detail=error)
                )
                if due_at == call.began_at:
                    self.calls += 1
                    self.failed += bool(error)
                self._unsettled.popleft()

    @property
    def last_error(self) -> str:
        """The reason of the latest failure."""
        return next((sample.detail for sample in reversed(self.samples) if not sample.ok), "")

    def healthy_s(self, since: float) -> float | None:
        """Return for how long after ``since`` the calls have succeeded; ``None`` if they fail."""
        began_at = healthy_since(self.samples, longest_silence_s(self.schedule.interval_s))
        if began_at is None:
            return None
        first = self.samples[bisect_left(self.samples, began_at, key=lambda sample: sample.at)]
        return self.samples[-1].at - max(first.at + first.latency_s, since)

    def _describe_timeout(self) -> str:
        text = f"no response within {format_duration(self.schedule.timeout_s)}"
        if len(self._pending) >= MAX_PENDING:
            text += f", and {len(self._pending)} calls hang; give the client a timeout"
        return text

    def _run(self) -> None:
        due_at = self._clock.monotonic()
        while not self._stopped.wait(max(due_at - self._clock.monotonic(), 0.0)):
            now = self._clock.monotonic()
            # After a pause of this computer, leave a gap instead of making a burst of calls.
            due_at = max(due_at, now - self.schedule.interval_s / 2) + self.schedule.interval_s
            self.dispatch()

    def dispatch(self) -> threading.Thread | None:
        """Make one call, and return its thread; ``None`` if too many calls are pending."""
        thread = None
        with self._lock:
            if self._stopped.is_set():
                return None
            now = self._clock.monotonic()
            if len(self._pending) < self.schedule.max_pending:
                self._pending.append(_Call(now))
                arguments = (self._started, self._pending[-1])
                self._started += 1
                thread = threading.Thread(target=self._call, args=arguments, daemon=True)
                thread.start()
            self._unsettled.append((now, self._pending[-1]))
        return thread

    def _call(self, number: int, call: _Call) -> None:
        error = ""
        try:
            with separate_connections(self.name):
                self._function(number)
        except BaseException as exception:  # pytest.fail and sys.exit too
            text = " ".join(mask(describe_error(exception)).split()).removesuffix(":")
            error = text.encode(errors="backslashreplace").decode()[:MAX_ERROR_LENGTH] or "failed"
        with self._lock:
            call.ended_at = self._clock.monotonic()
            call.error = error
            self._pending.remove(call)
            is_in_time = call.ended_at <= call.began_at + self.schedule.timeout_s
            if is_in_time and not (error or self._stopped.is_set()):
                self._on_success(number, call.ended_at)
