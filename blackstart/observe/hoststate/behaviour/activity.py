"""Find a service that was writing steadily, reported the fault, and has been idle ever since."""

from collections.abc import Iterator

from blackstart.observe.hoststate.fault_window import CLOCK_ERROR_S
lazy from blackstart.observe.hoststate.behaviour.exposure import fault_of, names_interruption
lazy from blackstart.observe.hoststate.behaviour.signs import (
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)

MAX_INTERVAL_S = 15.0
"""The longest average time between the writes of a steady writer."""
RECENT_WRITE_S = 120.0
"""How long before the baseline a steady writer must have been seen to write."""
IDLE_S = 60.0
"""For how long a steady writer may stay idle after the fault has ended."""


def idle_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign if a steady writer has written nothing since an error about the fault.

    Such a service still runs and responds, but has paused its work until someone resumes it.
    """
    fault, was, now = fault_of(pair), pair.was.writes, pair.now.writes
    if fault is None or was is None or now is None or pair.restarted:
        return
    was_writing = was.last_after is not None and pair.old.now - was.last_after <= RECENT_WRITE_S
    is_steady = was_writing and pair.earlier_age_s <= MAX_INTERVAL_S * was.count
    if not is_steady or pair.new.unix_time(now.last_after or 0.0) >= fault.ended_at:
        return
    errors = [
        (key, error)
        for key, error in pair.now.errors.items()
        if pair.new.unix_time(error.first_at) >= fault.began_at - CLOCK_ERROR_S
        and (error.is_severe or error.category)
        and not error.is_of_client
        and names_interruption(pair, error)
    ]
    if not errors:
        return
    key, error = max(errors, key=lambda item: item[1].times[-1])
    left_s = max(pair.new.unix_time(now.seen_at), fault.ended_at) + IDLE_S - pair.new.taken_at
    if left_s > 0:
        text = "may have stopped working after an error"
        yield ServiceBehaviourChange(
            "errors",
            key,
            EvidenceStrength.WEAK,
            text,
            error=error,
            has_ended=True,
            due_s=left_s + 1,
        )
    else:
        text = "was writing steadily, and has written nothing since this error"
        yield ServiceBehaviourChange(
            "errors",
            key,
            EvidenceStrength.STRONG,
            text,
            "writing",
            "idle",
            error=error,
            has_ended=True,
        )
