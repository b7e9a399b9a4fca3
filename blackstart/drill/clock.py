"""Ends a drill early: conditions that are checked whenever the drill pauses.

Every wait of a drill goes through its clock, so that it can be aborted there; a running command is
bounded and ends first. The same pauses show whether a drill makes progress or hangs.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from blackstart.drivers.base import Clock, ProbeSession
from blackstart.errors import BlackstartError
from blackstart.model.inventory import NeverDown
from blackstart.model.reasons import Reason

SLICE_S = 1.0
STEP_S = 120.0
"""Seconds that one step of a drill may take without a mark. The longest step without its own bound
is a snapshot of the whole site, while a mount hangs and the harness is slow."""


class DrillAborted(BlackstartError):
    """The drill must end now; ``name`` is the cause.

    ``harm``: the site was seen to be damaged; without it the drill has only proven nothing.
    """

    exit_code = 3

    def __init__(self, name: Reason, target: str, reason: str, *, harm: bool = False) -> None:
        self.name = name
        self.target = target
        self.harm = harm
        super().__init__(reason)


Condition = Callable[[], DrillAborted | None]
"""Returns what aborts the drill, or ``None``."""


@dataclass
class InterruptibleClock:
    """A clock whose ``sleep`` raises ``DrillAborted`` once a watched condition applies.

    It also has the deadline of the drill's present step; only the drill's main thread uses it.
    """

    inner: Clock
    _conditions: Sequence[Condition] = field(default=())
    _step_ends_at: float = field(init=False)

    def __post_init__(self) -> None:
        self.mark()

    def mark(self, bound_s: float = 0.0) -> None:
        """Record progress; the next step may take ``bound_s`` longer than usual."""
        self._step_ends_at = self.inner.monotonic() + STEP_S + bound_s

    def is_hung(self) -> bool:
        """Whether the drill hangs: no progress for longer than a step may take."""
        return self.inner.monotonic() > self._step_ends_at

    def monotonic(self) -> float:
        """Seconds that only move forward."""
        return self.inner.monotonic()

    def wall(self) -> float:
        """Seconds since the epoch."""
        return self.inner.wall()

    def sleep(self, seconds: float) -> None:
        """Pause for this many seconds. Raises ``DrillAborted`` within a second of its cause."""
        until = self.inner.monotonic() + seconds
        while (left := until - self.inner.monotonic()) > 0:
            self.mark()
            self.inner.sleep(min(left, SLICE_S))
            self.check()
        self.mark()

    def check(self) -> None:
        """Raise ``DrillAborted`` if a condition applies."""
        for condition in self._conditions:
            cut = condition()
            if cut is not None:
                raise cut

    @contextmanager
    def watching(self, *conditions: Condition) -> Iterator[None]:
        """Check these conditions while the block runs."""
        before, self._conditions = self._conditions, conditions
        try:
            yield
        finally:
            self._conditions = before


@dataclass
class TwoReadingsClock:
    """A clock on which every wait ends after its first pause, whatever its bound.

    For a repeated proof: two readings decide.
    """

    inner: Clock
    _over: bool = False

    def monotonic(self) -> float:
        """Seconds that only move forward; after the first pause beyond every bound."""
        return math.inf if self._over else self.inner.monotonic()

    def wall(self) -> float:
        """Seconds since the epoch."""
        return self.inner.wall()

    def sleep(self, seconds: float) -> None:
        """Pause for this many seconds."""
        self.inner.sleep(seconds)
        self._over = True


@dataclass
class MustStayUp:
    """The condition that a declared group must never be down as a whole."""

    name: str
    declared: NeverDown
    probes: ProbeSession
    clock: Clock
    _down_since: float | None = None

    def __call__(self) -> DrillAborted | None:
        """``DrillAborted`` once no member has answered for longer than the group's grace (seconds).

        Also when no member could be asked: the drill must not go on unobserved. It counts as harm
        only when each member was asked all that time, and always failed.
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
            if not self.probes.seen_down(member, self._down_since)
        ]
        doubt = f" (not probed for the whole time: {', '.join(unseen)})" if unseen else ""
        return DrillAborted(
            Reason.STOP_CONDITION,
            self.name,
            f"drill aborted: the never_down group {self.name} must stay up, but none of {members} "
            f"responded for {self.declared.grace:.0f} s{doubt}",
            harm=not unseen,
        )
