"""Recognise a restart loop of any speed from the counter that systemd or Docker keeps."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import pairwise
from math import ceil
from statistics import median_high

from blackstart.observe.hoststate.changes import LONGEST_DUE_S
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import LOOP, YOUNG_S, HostState

SLOWEST_LOOP_S = 900
"""A service that has run for this long is not in a loop."""
RESTARTED = "Restarted="
"""The prefix of the journal's lines in the output of the units' script."""
_MARGIN = 1.5
_RESTART_LINE = re.compile(rf"{RESTARTED}\[ *([\d.]+)\] .*?\]: (\S+): ")


@dataclass(frozen=True, slots=True)
class ServiceRestartCount:
    """A service that was restarted ``count`` times in ``span_s``, and has now run for ``age_s``.

    ``interval_s`` is the usual time between its latest restarts, if that is known.
    """

    count: int
    age_s: int | None
    span_s: float
    interval_s: int | None = None

    @property
    def _proof_s(self) -> float:
        """Return the age at which the present run has clearly outlasted the earlier ones."""
        average_s = (self.span_s - (self.age_s or 0)) / self.count
        return _MARGIN * (average_s if self.interval_s is None else min(self.interval_s, average_s))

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


def restart_gaps(lines: Iterable[str]) -> dict[str, int]:
    """Return the median time between the latest restarts of each unit that had three or more."""
    times: dict[str, list[float]] = {}
    for match in filter(None, map(_RESTART_LINE.match, lines)):
        times.setdefault(match[2], []).append(float(match[1]))
    return {
        unit: ceil(median_high(later - earlier for earlier, later in pairwise(moments[-LOOP:])))
        for unit, moments in times.items()
        if len(moments) >= 3
    }


def uptime_s(state: HostState) -> int:
    """Return the age of a state's boot, or zero if it is not known."""
    return state.units.value.age_s if state.units.value else 0


def observed_s(comparison: HostStateChangesBuilder, age_s: int | None) -> float:
    """Return the time in which the restarts of a service with this age happened.

    That is zero if it has run since an earlier drill, which caused and judged those restarts, or
    since the end of a fault that was held.
    """
    drills = comparison.rules.recent_drills
    if age_s is not None and any(ended_s <= age_s <= began_s for began_s, ended_s in drills):
        return 0.0
    if comparison.rebooted:
        return uptime_s(comparison.after)
    if fault := comparison.rules.fault:  # a drill's preparation may take minutes
        started_at = comparison.after.taken_at - (age_s or 0)
        if fault.was_held and age_s is not None and started_at <= fault.recovered_at:
            return 0.0
        return comparison.after.taken_at - fault.began_at
    return uptime_s(comparison.after) - uptime_s(comparison.before)
