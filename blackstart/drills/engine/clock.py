"""The drill's clock, which checks abort conditions whenever the drill sleeps.

Every wait goes through this clock, so a drill can be aborted in any wait; a running command
finishes or times out first. The same sleeps show whether the drill is making progress or has hung.
"""

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from blackstart.drivers.base import Clock, ProbeRunnerProtocol
from blackstart.errors import BlackstartError
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.site.inventory import NeverDown

SLICE_S = 1.0
STEP_S = 120.0
"""Seconds without progress after which a drill counts as hung. The longest step without its own
timeout is a snapshot of the whole site, on a slow machine and with a hung mount.
"""


class DrillAborted(BlackstartError):
    """Raised when a drill must stop immediately; ``name`` is the reason code.

    ``harm`` means that damage to the site was observed, so the drill fails instead of being
    unproven.
    """

    exit_code = 3

    def __init__(
        self, name: EngineVerdictReason, target: str, reason: str, *, harm: bool = False
    ) -> None:
        self.name = name
        self.target = target
        self.harm = harm
        super().__init__(reason)


Condition = Callable[[], DrillAborted | None]
"""An abort condition: a function that returns the error that ends the drill, or ``None``."""


@dataclass
class InterruptibleClock:
    """A clock whose ``sleep`` raises ``DrillAborted`` when a watched abort condition is met.

    It also tracks the deadline of the drill's current step. Only the main thread may use it.
    """

    inner: Clock
    _conditions: Sequence[Condition] = field(default=())
    _step_ends_at: float = field(init=False)

    def __post_init__(self) -> None:
        self.mark_progress()

    def mark_progress(self, timeout_s: float = 0.0) -> None:
        """Restart the hang timeout, extending it by ``timeout_s`` seconds for the next step."""
        self._step_ends_at = self.inner.monotonic() + STEP_S + timeout_s

    def is_hung(self) -> bool:
        """Return whether the drill has made no progress for longer than a step may take."""
        return self.inner.monotonic() > self._step_ends_at

    def monotonic(self) -> float:
        """Return monotonic time in seconds."""
        return self.inner.monotonic()

    def wall(self) -> float:
        """Return the seconds since the epoch."""
        return self.inner.wall()

    def sleep(self, seconds: float) -> None:
        """Sleep for ``seconds``. Raises ``DrillAborted`` within a second of an abort condition."""
        until = self.inner.monotonic() + seconds
        while (left := until - self.inner.monotonic()) > 0:
            self.mark_progress()
            self.inner.sleep(min(left, SLICE_S))
            self.raise_if_aborted()
        self.mark_progress()

    def raise_if_aborted(self) -> None:
        """Raise ``DrillAborted`` if a watched abort condition is met."""
        for condition in self._conditions:
            error = condition()
            if error is not None:
                raise error

    @contextmanager
    def watching_abort_conditions(self, *conditions: Condition) -> Iterator[None]:
        """Watch these abort conditions, instead of the current ones, while the block runs."""
        before, self._conditions = self._conditions, conditions
        try:
            yield
        finally:
            self._conditions = before


@dataclass
class SingleRetryClock:
    """A clock on which every timeout expires after the first sleep.

    It makes a polling loop poll at most twice, which is used to re-check a result quickly.
    """

    inner: Clock
    _over: bool = False

    def monotonic(self) -> float:
        """Return monotonic time in seconds, or infinity after the first sleep."""
        return math.inf if self._over else self.inner.monotonic()

    def wall(self) -> float:
        """Return the seconds since the epoch."""
        return self.inner.wall()

    def sleep(self, seconds: float) -> None:
        """Sleep for ``seconds``, then make every timeout expire."""
        self.inner.sleep(seconds)
        self._over = True


@dataclass
class NeverDownAbortCondition:
    """Abort condition: at least one member of a ``never_down`` group must keep responding."""

    name: str
    declared: NeverDown
    probes: ProbeRunnerProtocol
    clock: Clock
    _down_since: float | None = None

    def __call__(self) -> DrillAborted | None:
        """Return ``DrillAborted`` if no member has responded for longer than the grace period.

        This includes members that could not be probed, because a drill must not continue
        unobserved. The error is marked as ``harm``, which fails the drill, only if every member was
        probed and down for the whole period.
        """
        now = self.clock.monotonic()
        if any(self.probes.held(member) is not None for member in self.declared.any_of):
            self._down_since = None
            return None
        if self._down_since is None:
            self._down_since = now
        if now - self._down_since < self.declared.grace:
            return None
        members = ", ".join(self.declared.any_of)
        unseen = [
            member
            for member in self.declared.any_of
            if not self.probes.was_down_since(member, self._down_since)
        ]
        doubt = f" (not probed for the whole time: {', '.join(unseen)})" if unseen else ""
        return DrillAborted(
            EngineVerdictReason.STOP_CONDITION,
            self.name,
            f"drill aborted: the never_down group {self.name} must stay up, but none of {members} "
            f"responded for {self.declared.grace:.0f} s{doubt}",
            harm=not unseen,
        )
