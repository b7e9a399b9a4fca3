"""Track which endpoints failed their first request, and the deadline for the others.

An endpoint that hangs then costs its timeout only once, not in every snapshot of the site.
"""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from blackstart.errors import DriverError
from blackstart.pace import scaled_monotonic

LEAST_S = 0.1


class UnreachableEndpoints:
    """The endpoints that are known to be down, shared by a site's drivers and collectors.

    Every endpoint counts as up outside ``marked_down``. Thread-safe, as drivers only read it.
    """

    def __init__(self) -> None:
        self._down: Mapping[str, DriverError] = {}
        self._until: float | None = None
        self.down_at_snapshot: Mapping[str, DriverError] = {}
        """The endpoints that were down for the last snapshots, for the reads that complete them."""

    @contextmanager
    def marked_down(self, down: Mapping[str, DriverError]) -> Iterator[None]:
        """Mark these endpoints as down within the block, each with the error that it first gave."""
        self._down = dict(down)
        try:
            yield
        finally:
            self._down, self._until = {}, None

    def set_deadline(self, until: float) -> None:
        """Set the time (of ``scaled_monotonic``) by which all requests must end."""
        self._until = until

    def raise_if_down(self, name: str) -> None:
        """Raise the first ``DriverError`` of an endpoint that is down."""
        if name in self._down:
            raise self._down[name]

    def is_down(self, name: str) -> bool:
        """Return whether this endpoint failed its first request."""
        return name in self._down

    def cap_timeout(self, seconds: float) -> float:
        """Return ``seconds``, or the time left until the deadline if that is shorter."""
        if self._until is None:
            return seconds
        return max(min(seconds, self._until - scaled_monotonic()), LEAST_S)
