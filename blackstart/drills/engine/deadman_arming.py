"""Arm the dead-man timer of a plan, and keep renewing it."""

from __future__ import annotations

from contextlib import ExitStack

from blackstart.drills.engine.clock import Condition, DrillAborted
from blackstart.drills.engine.context import DrillContext
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.deadman import RETRY_S, DeadManTimerRenewer
from blackstart.model.results.reasons import EngineVerdictReason


def arm_deadman(drill: DrillContext, plan: FaultPlan, stack: ExitStack) -> Condition:
    """Arm the timer, renew it until ``stack`` closes, and return a check for its firing."""
    site = drill.site
    deadman = plan.deadman
    assert deadman is not None
    drill.log.write("deadman.arming", id=deadman.id, host=deadman.host)
    # The timer would retry forever an action for another host, such as a stopped guest.
    actions = [action for action in plan.undo if action.on(deadman.host) == deadman.host]
    site.deadmen.arm(deadman, actions)
    drill.log.write("deadman.armed", id=deadman.id, lease_s=deadman.lease_s)
    renewal = DeadManTimerRenewer(site.deadmen, deadman, drill.clock.inner, drill.clock.is_hung)
    stack.enter_context(site.every(renewal.period_s, renewal.renew))
    stack.enter_context(site.every(RETRY_S, renewal.retry))

    def abort_if_fired() -> DrillAborted | None:
        trouble = renewal.trouble()
        return (
            DrillAborted(EngineVerdictReason.DEAD_MAN, deadman.host, trouble) if trouble else None
        )

    return abort_if_fired
