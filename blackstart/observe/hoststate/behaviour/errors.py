"""Find the kinds of errors that a service logs now, and did not log before."""

from collections.abc import Iterator
from itertools import pairwise

from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour, LoggedError
from blackstart.observe.hoststate.fault_window import CLOCK_ERROR_S
from blackstart.observe.hoststate.model import YOUNG_S
lazy from blackstart.observe.hoststate.agent.behaviour_processes import generalise
lazy from blackstart.observe.hoststate.behaviour.exposure import fault_of, was_exposed
lazy from blackstart.observe.hoststate.behaviour.signs import (
    LASTING_S,
    START_S,
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)
lazy from blackstart.observe.hoststate.behaviour.templates import digest

LEAST_REPEATS = 3
SLOWER_S = 5
"""How much longer a step of a start may take during a boot."""
RETRY_S = 12
"""The time within which a program that has just failed usually tries again."""


def new_errors(
    old: HostServiceBehaviour, new: HostServiceBehaviour, owner: str
) -> dict[str, LoggedError]:
    """Return the errors of a service that its earlier run did not log, the oldest first."""
    if owner not in old.services or owner not in new.services:
        return {}
    known = {key for service in old.sharing_work_with(owner) for key in service.errors}
    ordered = sorted(new.services[owner].errors.items(), key=lambda item: item[1].first_at)
    return {key: error for key, error in ordered if key not in known}


def error_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign for each new kind of error that no client has caused."""
    for key, error in new_errors(pair.old, pair.new, pair.owner).items():
        times = _unprompted_times(pair, error)
        if not times:
            continue
        if sign := _sign_after_fault(pair, key, error, times):
            yield sign
            continue
        persists = _persists(times, pair.new.now)
        is_of_start = pair.restarted and times[0] - pair.now.start < 2 * START_S
        log = pair.was.logs.get(error.source)
        if _is_beyond_baseline(pair, error):
            strength = EvidenceStrength.WEAK
        elif persists:
            strength = _strength_of_persistent(pair, error)
        elif is_of_start and log is not None and log.has_start:
            strength = _strength_at_start(pair, error)
        elif key in pair.was.earlier_errors:
            continue
        elif is_of_start or pair.new.now - times[-1] < LASTING_S:
            strength = EvidenceStrength.WEAK
        else:
            continue
        text = "keeps logging a new error" if persists else "has logged a new error"
        yield ServiceBehaviourChange(
            "errors", key, strength, text, after="logged", error=error, has_ended=not persists
        )


def _sign_after_fault(
    pair: ServiceBeforeAfter, key: str, error: LoggedError, times: list[float]
) -> ServiceBehaviourChange | None:
    """Weigh an error that began with a fault, in a service that used what the fault took away.

    It is a loss once a whole interval has passed since the site could recover, and it still
    repeats. Until then the sign only asks for another read.
    """
    fault, now = fault_of(pair), pair.new.now
    intervals = [later - earlier for earlier, later in pairwise(times)]
    interval_s = max((seconds for seconds in intervals if seconds < 2 * START_S), default=0)
    if fault is None or not interval_s or not (error.is_severe or error.category):
        return None
    is_new = pair.new.unix_time(error.first_at) >= fault.began_at - CLOCK_ERROR_S
    if not (is_new and error.source in pair.was.logs and was_exposed(pair, error)):
        return None
    patience_s = 1.5 * interval_s + SLOWER_S
    if now - times[-1] > patience_s:
        text = "has logged a new error"
        return ServiceBehaviourChange(
            "errors", key, EvidenceStrength.WEAK, text, after="logged", error=error, has_ended=True
        )
    decided_at = now + fault.recovered_at - pair.new.taken_at + interval_s
    if times[-1] > decided_at and len(times) >= LEAST_REPEATS:
        text = "keeps logging a new error"
        return ServiceBehaviourChange(
            "errors", key, EvidenceStrength.STRONG, text, after="logged", error=error
        )
    due_s = max(decided_at, times[-1]) + patience_s - now + 1
    text = "may still be logging a new error"
    return ServiceBehaviourChange(
        "errors", key, EvidenceStrength.WEAK, text, after="logged", error=error, due_s=due_s
    )


def _is_beyond_baseline(pair: ServiceBeforeAfter, error: LoggedError) -> bool:
    """Return whether the earlier run was read too soon after its start to have logged an error."""
    return pair.earlier_age_s < min(error.first_at - pair.now.start, LASTING_S) - SLOWER_S


def _strength_of_persistent(pair: ServiceBeforeAfter, error: LoggedError) -> EvidenceStrength:
    log = pair.was.logs.get(error.source)
    # A log that had just been rotated cannot show that an error is new.
    if log is None or not (log.has_start or log.since < pair.old.now - 2 * START_S):
        return EvidenceStrength.WEAK
    if error.is_severe and error.category and pair.restarted and pair.is_recent:
        return EvidenceStrength.STRONG
    return EvidenceStrength.MODERATE if error.is_severe or error.category else EvidenceStrength.WEAK


def _strength_at_start(pair: ServiceBeforeAfter, error: LoggedError) -> EvidenceStrength:
    """Weigh an error that the previous start did not have. One that has ended is often a race."""
    if not error.is_severe:
        return EvidenceStrength.MODERATE if error.gives_up else EvidenceStrength.WEAK
    edited = (digest(generalise(path)) for path in pair.comparison.before.edited.value or ())
    if error.gives_up or any(name in error.mentions for name in edited):
        return EvidenceStrength.STRONG if pair.is_recent else EvidenceStrength.MODERATE
    return EvidenceStrength.WEAK if error.category == "network" else EvidenceStrength.MODERATE


def may_repeat(pair: ServiceBeforeAfter, error: LoggedError) -> bool:
    """Return whether a service has only just started, and may go on logging an error."""
    is_fresh = pair.new.now - error.times[-1] < RETRY_S and pair.age_s < YOUNG_S
    return is_fresh and error.is_severe and bool(error.category)


def _unprompted_times(pair: ServiceBeforeAfter, error: LoggedError) -> list[float]:
    """Return when an error was logged without a request, at most once for each second."""
    if error.is_of_client:
        return []
    times = error.times
    if pair.was.listeners:
        # A read may coincide with the start of a service, before it can be asked anything.
        is_first = len(times) == 1 and (error.gives_up or times[0] < pair.now.start + 2)
        times = tuple(time for time in times if is_first or not pair.new.is_during_requests(time))
    return [time for last, time in pairwise((float("-inf"), *times)) if time - last >= 0.9]


def _persists(times: list[float], now: float) -> bool:
    """Return whether an error repeats, and its next repetition is not overdue."""
    if len(times) < LEAST_REPEATS:
        return False
    longest_s = max(later - earlier for earlier, later in pairwise(times[-8:]))
    return longest_s < 2 * START_S and now - times[-1] <= 2 * longest_s + 5
