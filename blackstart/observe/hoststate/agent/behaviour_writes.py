"""Watch the write counters of services for a few seconds, to find those that write steadily.

A service that stops its work is missed if it only listens, writes in bursts, or only sends to
sockets or changes mapped files. It is also missed if it keeps making other write calls, as for a
log.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from blackstart.observe.hoststate.agent.behaviour_roles import WriteCounters
from blackstart.observe.hoststate.agent.jobs import Json

POLL_S = 0.2
LONGEST_INTERVAL_S = 5.5
"""The longest pause between the writes of a steady writer."""
MIN_SPAN_S = 1.5
"""Writes that are closer together may be parts of one operation."""
MIN_WRITES = 3
WAKE_UP_SIZES = (1, 8)
"""The bytes with which a program wakes itself through a pipe or an eventfd."""
BURST_FACTOR, HEARTBEAT_FACTOR = 3, 10
"""How far the observed rate may be above or below the average since the service's start."""


@dataclass
class WriteWatch:
    """The ``changes`` of one service's write counter, each with its time and the new count."""

    start: float
    counters: WriteCounters
    changed_at: float
    changes: list[tuple[float, int]] = field(default_factory=list)
    interval_s: float = 0.0

    def add(self, now: float, counters: WriteCounters | None) -> None:
        """Record a reading of the counters. Writes that only wake an event loop are no change."""
        if counters is None:
            return
        calls = counters.calls - self.counters.calls
        size = counters.size - self.counters.size
        self.counters = counters
        if calls > 0 and size / calls not in WAKE_UP_SIZES:
            self.interval_s = max(self.interval_s, now - self.changed_at)
            self.changes.append((now, counters.calls))
            self.changed_at = now

    @property
    def span_s(self) -> float:
        """Return the time between the first and the last change."""
        return self.changed_at - self.changes[0][0] if self.changes else 0.0

    def is_finished(self, now: float) -> bool:
        """Return whether the service has written repeatedly, or has paused for too long."""
        return self.span_s >= MIN_SPAN_S or now - self.changed_at > LONGEST_INTERVAL_S

    def steady_rate(self) -> Json | None:
        """Return the fields of a ``SteadyWriteRate``, if the whole run had about the same rate."""
        if self.span_s < MIN_SPAN_S:
            return None
        per_second = (self.counters.calls - self.changes[0][1]) / self.span_s
        average = self.counters.calls / (self.changed_at - self.start)
        if not average / HEARTBEAT_FACTOR <= per_second <= average * BURST_FACTOR:
            return None
        return {"per_second": round(per_second, 2), "interval_s": round(self.interval_s, 1)}


def watch_writes(services: Json, read: Callable[[str], WriteCounters | None]) -> dict[str, Json]:
    """Return the rate of each steady writer among the described services, by owner.

    Only services whose average allows it are watched, for at most two of the longest intervals.
    """
    watches = {
        owner: WriteWatch(service["start"], counters, time.monotonic())
        for owner, service in services.items()
        if may_write_steadily(service) and (counters := read(owner))
    }
    while unfinished := _unfinished(watches):
        time.sleep(POLL_S)
        for owner in unfinished:
            watches[owner].add(time.monotonic(), read(owner))
    return {owner: rate for owner, watch in watches.items() if (rate := watch.steady_rate())}


def may_write_steadily(service: Json) -> bool:
    """Return whether a service has made enough write calls for its age to be worth watching.

    A server that only listens writes for its clients, and blackstart may be one of them.
    """
    if "writes" not in service or (service["listeners"] and not service["connections"]):
        return False
    age_s = service["writes"]["seen_at"] - service["start"]
    return bool(service["writes"]["count"] >= max(MIN_WRITES, age_s / LONGEST_INTERVAL_S))


def _unfinished(watches: Mapping[str, WriteWatch]) -> list[str]:
    now = time.monotonic()
    return [owner for owner, watch in watches.items() if not watch.is_finished(now)]
