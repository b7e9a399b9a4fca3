"""Recognise a restart loop of any speed from the counter that systemd or Docker keeps."""

from __future__ import annotations

from dataclasses import dataclass

from blackstart.observe.hoststate.comparison import HostStateChangesBuilder
from blackstart.observe.hoststate.model import LOOP, YOUNG_S, HostState
from blackstart.observe.hoststate.recovery import LONGEST_DUE_S

SLOWEST_LOOP_S = 900
"""A service that has run for this long is not in a loop."""
_MARGIN = 1.5


@dataclass(frozen=True, slots=True)
class ServiceRestartCount:
    """A service that was restarted ``count`` times in ``span_s``, and has now run for ``age_s``."""

    count: int
    age_s: int | None
    span_s: float

    @property
    def _proof_s(self) -> float:
        """Return the age at which the present run has clearly outlasted the earlier ones."""
        return _MARGIN * (self.span_s - (self.age_s or 0)) / self.count

    def _left_s(self, longest_s: float) -> float:
        if self.count <= 0 or self.age_s is None or self.age_s < 0:
            return 0.0
        proof_s = self._proof_s if self._proof_s <= longest_s else 0.0
        return max(max(proof_s, YOUNG_S) - self.age_s, 0.0)

    @property
    def doubtful_s(self) -> float:
        """Return how much longer it must run to show that the restarts have ended."""
        return self._left_s(LONGEST_DUE_S)

    @property
    def is_loop(self) -> bool:
        """Return whether it has restarted often, and is likely to do so again."""
        return self.count >= LOOP and self._left_s(SLOWEST_LOOP_S) > 0

    @property
    def is_habit(self) -> bool:
        """Return whether it seems to restart regularly, as a script with a restart policy does."""
        if self.count < 2 or self.age_s is None or self.age_s < 0:
            return False
        return self.age_s < min(self._proof_s, SLOWEST_LOOP_S)


def uptime_s(state: HostState) -> int:
    """Return the age of a state's boot, or zero if it is not known."""
    return state.units.value.age_s if state.units.value else 0


def observed_s(comparison: HostStateChangesBuilder) -> float:
    """Return the time in which the restarts of a comparison happened."""
    if comparison.rebooted:
        return uptime_s(comparison.after)
    if fault := comparison.rules.fault:  # a drill's preparation may take minutes
        return comparison.after.taken_at - fault.began_at
    return uptime_s(comparison.after) - uptime_s(comparison.before)
