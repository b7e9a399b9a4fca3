"""Say how far into an outage a loss began, from the times that the host recorded."""

from collections.abc import Iterator
from dataclasses import replace

from blackstart.observe.hoststate.behaviour.errors import new_errors
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.fault_window import CLOCK_ERROR_S, FaultWindow
from blackstart.observe.hoststate.losses.grouping import owner_of


def with_onsets(result: RecoveryAssessment, fault: FaultWindow | None) -> RecoveryAssessment:
    """Return an assessment in which each loss has its onset, if the host recorded one."""
    if fault is None or not fault.was_held or result.changes.rebooted:
        return result
    losses = (replace(loss, onset=_describe_onset(loss, result, fault)) for loss in result.losses)
    return replace(result, losses=tuple(losses))


def _describe_onset(
    loss: CauseWithRegressions, result: RecoveryAssessment, fault: FaultWindow
) -> str:
    events = (
        (event, time)
        for problem in (loss.problem, *loss.consequences)
        if owner_of(problem) not in fault.units and not (problem.looping or loss.is_pending)
        for event, time in _events(problem, result, fault)
        if time >= fault.began_at - CLOCK_ERROR_S
    )
    event, time = next(events, ("", 0.0))
    if not event:
        return ""
    if time > fault.ended_at + CLOCK_ERROR_S:
        text = f"{event} {time - fault.ended_at:.0f} s after the outage had ended"
    else:
        text = f"{event} after {max(time - fault.began_at, 0):.0f} s of the outage"
    return f"{text}; {fault.context}" if fault.context else text


def _events(
    problem: StateRegression, result: RecoveryAssessment, fault: FaultWindow
) -> Iterator[tuple[str, float]]:
    """Yield the recorded events that may mark the start of a problem, the most direct first."""
    after, owner = result.after, owner_of(problem)
    name = display_name(owner)
    if problem.began_at is not None:
        yield f"{problem.subject} gave up", problem.began_at
    if problem.ended_s is not None and problem.part in ("units", "user_units"):
        verb = "gave up" if problem.after == "failed" else "stopped"
        yield f"{name} {verb}", after.taken_at - problem.ended_s
    if problem.ended_s is not None and problem.part == "containers" and after.containers_read_at:
        yield f"{name} gave up", after.containers_read_at - problem.ended_s
    old, new = result.before.behaviour.value, after.behaviour.value
    if old is None or new is None:
        return
    for key, error in new_errors(old, new, owner).items():
        time = new.unix_time(error.first_at)
        # A request after the outage provokes an error, but does not show when the loss began.
        is_timely = time <= fault.ended_at or problem.subject.endswith(key)
        if is_timely and (error.is_severe or error.category):
            yield f"{name} began to log errors", time
