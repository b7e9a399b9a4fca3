"""Decide when to read a recovering host again, and when its latest read is the result.

Drills, twins, rehearsals, the watch and ``verify --after`` all use ``next_step``. They differ only
in their ``RecoveryWaitPolicy``. Nothing here reads a host or a clock; times are on the caller's
clock.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise, takewhile
from math import inf

from blackstart.observe.hoststate.changes import LONGEST_DUE_S, RecoveryPendingReason

POLL_S, LONGEST_POLL_S = 3.0, 15.0
AGE_ERROR_S = 2.0
"""Hosts report ages in whole seconds."""
_TIMER_ERROR_S = 0.01


@dataclass(frozen=True, slots=True)
class RecoveryWaitPolicy:
    """The limits of one wait.

    Attributes:
        deadline: When everything must be back. The hold may last beyond it.
        hold_s: How long each service must have been healthy, counted from its own start.
        settle_s: How long a problem must last to count, even after the deadline.
        warm_up_s: How long after the first read a missing item may still return.
        patience_s: How long the problems may stay exactly the same before the wait ends.
        holds_from_first_read: Whether the hold begins no earlier than the first read. In a slow
            copy of a machine, a service's age says little about how far it has got.
        item_deadlines: An earlier deadline for each item that has used up its budget already.
    """

    deadline: float
    hold_s: float
    settle_s: float
    warm_up_s: float = inf
    patience_s: float = inf
    holds_from_first_read: bool = False
    item_deadlines: Mapping[str, float] = field(default_factory=dict)

    @property
    def overtime_s(self) -> float:
        """Return the longest that a wait can last beyond its deadline, without the last read."""
        return LONGEST_DUE_S + 2 * (self.hold_s + self.settle_s)


@dataclass(frozen=True, slots=True)
class RecoverySample:
    """One read, which lasted from ``began`` to ``at``. All mappings are keyed by item.

    Attributes:
        ages: For how many seconds each service has been running. An age is negative if the
            host's clock was set back after the start.
        due_s: Within how many seconds an item's present or next attempt will have ended.
        has_retried: Whether the read repeated the requests that had been refused.
        idle_s: For how many seconds nothing on the host will bring a missing item back.
        unconfirmed: The problems that may turn out to be none, and then need no hold time.
    """

    began: float
    at: float
    problems: Mapping[str, RecoveryPendingReason] = field(default_factory=dict)
    ages: Mapping[str, float] = field(default_factory=dict)
    due_s: Mapping[str, float] = field(default_factory=dict)
    has_retried: bool = False
    idle_s: Mapping[str, float] = field(default_factory=dict)
    unconfirmed: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class PollAgainDecision:
    """Read again ``at`` this time. If nothing changes, the wait lasts ``until`` that one.

    A refused request can earn a ban, so only one read of a wait ``retries`` those.
    """

    at: float
    until: float
    retries: bool = False


@dataclass(frozen=True, slots=True)
class StopPollingDecision:
    """The latest read is the result. The ``restarting`` services ran in it, but are lost too."""

    restarting: tuple[str, ...] = ()


def next_step(
    samples: Sequence[RecoverySample], policy: RecoveryWaitPolicy
) -> PollAgainDecision | StopPollingDecision:
    """Return when to read again, or that the wait is over. ``samples`` must not be empty."""
    last = samples[-1]
    now, deadline = last.began + _TIMER_ERROR_S, max(policy.deadline, samples[0].at)
    limit = deadline + policy.overtime_s
    restarting = _find_restarting(samples, policy)
    holds = _ends_of_holds(samples, policy)
    first_hold = samples[0].at + policy.hold_s if policy.holds_from_first_read else -inf
    held_at = max([first_hold, *holds.values()])
    if not last.problems:
        if now >= held_at or (restarting and now >= deadline):
            return StopPollingDecision(restarting)
        if now >= limit:
            return StopPollingDecision(tuple(key for key, end in holds.items() if end > now))
        return PollAgainDecision(max(min(held_at, limit), last.at), held_at)
    # The other services complete their hold, so that one result names every loss.
    ends = (_end_of_wait(key, samples, policy, deadline) for key in last.problems)
    until = min(max(min(held_at, deadline), *ends), limit)
    has_retried = any(sample.has_retried for sample in samples)
    if now >= until and has_retried:
        return StopPollingDecision(restarting)
    pause_s = min(max((last.at - samples[0].began) / 10, POLL_S), LONGEST_POLL_S)
    at = max(min(last.at + pause_s, until), last.at)
    if at < until < at + last.at - last.began:  # that read would only delay the deciding one
        at = until
    return PollAgainDecision(at, until, retries=at >= until and not has_retried)


def certain_losses(samples: Sequence[RecoverySample], policy: RecoveryWaitPolicy) -> set[str]:
    """Return the items of the latest read that nothing on the host will bring back in time."""
    return {
        key
        for key, status in samples[-1].problems.items()
        if status is RecoveryPendingReason.FINAL
        or sum(
            sample.began + sample.idle_s.get(key, -inf) > policy.deadline for sample in samples[-2:]
        )
        == 2
    }


def unchanged_since(samples: Sequence[RecoverySample]) -> float:
    """Return the time from which all reads have had the problems of the latest one."""
    same = takewhile(lambda sample: sample.problems == samples[-1].problems, reversed(samples))
    return min(sample.at for sample in same)


def _end_of_wait(
    key: str, samples: Sequence[RecoverySample], policy: RecoveryWaitPolicy, deadline: float
) -> float:
    """Return until when one problem of the latest read is awaited."""
    last = samples[-1]
    status = last.problems[key]
    deadline = min(deadline, policy.item_deadlines.get(key, inf))
    outage = [*takewhile(lambda sample: key in sample.problems, reversed(samples))]
    is_relapse = any(key in sample.problems for sample in samples[: -len(outage)])
    settled_at = outage[-1].at + policy.settle_s
    if is_relapse and status is not RecoveryPendingReason.UNREAD:
        settled_at = min(settled_at, deadline)
    if status in (RecoveryPendingReason.FINAL, RecoveryPendingReason.DOUBTFUL):
        return settled_at
    if status not in (RecoveryPendingReason.STARTING, RecoveryPendingReason.RECOVERING):
        deadline = min(deadline, samples[0].began + policy.warm_up_s)
    in_time = (sample for sample in outage if sample.began <= deadline)
    due = (sample.at + sample.due_s[key] for sample in in_time if key in sample.due_s)
    until = max(deadline, next(due, deadline))
    if key in last.unconfirmed and key in last.due_s:  # by then, it is confirmed or gone
        until = min(until, last.at + last.due_s[key])
    # Whatever has just finished, or has just come back, gets the settle time to take effect.
    idle = [*takewhile(lambda sample: sample.began + sample.idle_s.get(key, -inf) > until, outage)]
    if len(idle) > 1:
        until = min(until, max(idle[-1].at, unchanged_since(samples)) + policy.settle_s)
    return max(settled_at, min(until, unchanged_since(samples) + policy.patience_s))


def _ends_of_holds(
    samples: Sequence[RecoverySample], policy: RecoveryWaitPolicy
) -> dict[str, float]:
    """Return when each item that is back now will have been healthy for the hold time."""
    last = samples[-1]
    # An item without an age, such as an answer, starts with the first read that shows it again.
    starts = {
        key: later.began
        for earlier, later in pairwise(samples)
        for key, status in earlier.problems.items()
        if status is not RecoveryPendingReason.UNREAD and key not in earlier.unconfirmed
    }
    starts |= {key: _start_of(key, samples) for key in last.ages}
    return {key: at + policy.hold_s for key, at in starts.items() if key not in last.problems}


def _start_of(key: str, samples: Sequence[RecoverySample]) -> float:
    """Return when a running service started; for a time in the future, its first read."""
    last = samples[-1]
    started_at = last.began - last.ages[key]

    def is_same_run(sample: RecoverySample) -> bool:
        error_s = AGE_ERROR_S + max(sample.at - sample.began, last.at - last.began)
        return key in sample.ages and abs(sample.began - sample.ages[key] - started_at) <= error_s

    run = takewhile(is_same_run, reversed(samples))
    return min([started_at, *(sample.at for sample in run if sample.ages[key] < 0)])


def _find_restarting(
    samples: Sequence[RecoverySample], policy: RecoveryWaitPolicy
) -> tuple[str, ...]:
    """Return the services that restarted twice during the wait, and have not completed a hold."""

    def count_restarts(key: str) -> int:
        running = (sample for sample in samples if key in sample.ages)
        return sum(
            later.began - later.ages[key] > earlier.at - earlier.ages[key] + AGE_ERROR_S
            for earlier, later in pairwise(running)
        )

    young = (key for key, age_s in samples[-1].ages.items() if age_s < policy.hold_s)
    return tuple(key for key in young if count_restarts(key) > 1)
