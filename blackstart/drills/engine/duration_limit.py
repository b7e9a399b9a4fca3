"""Enforce the consent's ``max_duration`` while a scenario's block runs."""

import math
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drivers.base import Clock, SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.pace import paced

HOLD_SLACK_S = 1.0
"""Lets a scenario hold a fault for exactly its ``max_duration``."""
GRACE_S = paced(10.0)
"""Seconds that a block may take beyond the limit, for its assertions after such a hold."""
POLL_S = 1.0


@dataclass
class FaultDurationLimit:
    """Ends a fault through its dead-man timer if a block outlasts ``max_duration``.

    A block can sleep or wait in its own code, where the drill cannot interrupt it. So the limit is
    watched in the background, with a ``clock`` that any thread may read.
    """

    site: SiteDrivers
    plan: FaultPlan
    clock: Clock
    is_exceeded: bool = False
    _has_fired: bool = False
    _ends_at: float = math.inf
    _watcher: ExitStack = field(default_factory=ExitStack)

    def start(self) -> None:
        """Start to count, at the beginning of the block."""
        plan = self.plan
        consent = self.site.inventory.may_break(plan.target).get(plan.fault)
        if consent is None or consent.max_duration is None:
            return
        self._ends_at = self.clock.monotonic() + consent.max_duration + HOLD_SLACK_S
        if plan.deadman is not None and plan.reversibility is FaultReversibility.REVERSIBLE:
            self._watcher.enter_context(self.site.every(POLL_S, self._end_fault_if_overdue))

    def stop(self) -> None:
        """Stop watching, at the end of the block. Safe to repeat."""
        self._watcher.close()

    def remaining_s(self) -> float:
        """Return the seconds that are left of the limit."""
        return self._ends_at - self.clock.monotonic()

    def error(self) -> DrillAborted:
        """Return the error that ends a drill which needs more time than the consent allows."""
        plan = self.plan
        reason = (
            f"the scenario would keep {plan.fault} active for longer than {plan.target} allows; "
            "raise `max_duration:` in its consent"
        )
        return DrillAborted(EngineVerdictReason.SCENARIO, plan.target, reason)

    def abort_if_exceeded(self) -> DrillAborted | None:
        """Return the error once the limit has ended the fault."""
        return self.error() if self.is_exceeded else None

    def _end_fault_if_overdue(self) -> None:
        assert self.plan.deadman is not None
        if self._has_fired or self.remaining_s() >= -GRACE_S:
            return
        self.is_exceeded = True
        with suppress(DriverError):  # the next poll tries again
            self.site.deadmen.fire(self.plan.deadman)
            self._has_fired = True
