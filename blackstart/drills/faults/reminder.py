"""Progress messages for waits that would otherwise be silent for minutes."""

from collections.abc import Callable
from typing import Protocol, runtime_checkable

from blackstart.drivers.base import Clock

EVERY_S = 30.0


@runtime_checkable
class FaultHoldCondition(Protocol):
    """An object that supplies a ``Drill.hold_until`` condition and can describe its progress."""

    def waiting_for(self) -> str:
        """Describe what is still missing, from the last poll; must not query the site."""


def describe_wait_condition(condition: Callable[[], object]) -> str:
    """Describe what a ``hold_until`` condition is waiting for, or else give its name."""
    owner = getattr(condition, "__self__", condition)
    if isinstance(owner, FaultHoldCondition) and (described := owner.waiting_for()):
        return described
    name = getattr(condition, "__name__", "")
    return f"{name}()" if name.isidentifier() else "the scenario's condition"


class MessageThrottle:
    """Rate-limits messages to one every ``EVERY_S`` seconds.

    The first is shown after one interval, unless ``at_once`` is set.
    """

    def __init__(self, clock: Clock, show: Callable[[str], None], *, at_once: bool = False) -> None:
        self._clock = clock
        self._show = show
        self._due_at = clock.monotonic() + (0.0 if at_once else EVERY_S)

    def __call__(self, text: str) -> None:
        """Show the text unless a message was shown too recently."""
        now = self._clock.monotonic()
        if now >= self._due_at:
            self._due_at = now + EVERY_S
            self._show(text)


def wait_reporter(clock: Clock, show: Callable[[str], None]) -> Callable[[str], None]:
    """Return a function that shows what a wait is for, at once and then at intervals."""
    remind = MessageThrottle(clock, show, at_once=True)
    return lambda subject: remind(f"still waiting for {subject}")
