"""Reduce the assessment of one read to what the rule for waiting needs."""

from __future__ import annotations

from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.diagnosing.persistent_losses import has_lasting_cause
from blackstart.observe.hoststate.waiting.idle_time import host_idle_s, idle_s
from blackstart.observe.hoststate.waiting.wait_policy import RecoverySample


def idle_s_of(loss: CauseWithRegressions, result: RecoveryAssessment) -> float:
    """Return for how many seconds nothing will restore a missing item; zero if something may."""
    if loss.status is not RecoveryPendingReason.MISSING:
        return 0.0
    if has_lasting_cause(loss.problem, result.before, result.after):
        return host_idle_s(result.before, result.after)
    return idle_s(loss.problem, result.before, result.after) if result.changes.rebooted else 0.0


def sample_of(
    result: RecoveryAssessment, began: float, at: float, *, has_retried: bool
) -> RecoverySample:
    """Return an assessment as one read of a wait."""
    tolerated = {problem.key for problem, _ in result.tolerated}
    return RecoverySample(
        began,
        at,
        {problem.key: status for problem, status in reversed(result.awaited)},
        {key: age_s for key, age_s in result.changes.ages.items() if key not in tolerated},
        {problem.key: problem.due_s for problem, _ in result.awaited if problem.due_s},
        has_retried,
        {loss.problem.key: wait_s for loss in result.losses if (wait_s := idle_s_of(loss, result))},
        frozenset(
            loss.problem.key
            for loss in result.losses
            if all(problem.is_unconfirmed for problem in (loss.problem, *loss.consequences))
        ),
    )
