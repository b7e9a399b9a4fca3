"""Find a service that was seen to write steadily, and has stopped since a fault or a reboot.

The comparison waits up to 60 s for the service to resume, even if ``hold`` is shorter. There is no
sign if the service has fewer clients than before, if the earlier state is over an hour old, or
in twins and rehearsals.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations

from blackstart.observe.hoststate.behaviour.activity import IDLE_S
from blackstart.observe.hoststate.behaviour.model import (
    SteadyWriteRate,
    WriteCallCount,
    WriteCountPeriod,
)
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.behaviour.history import MAX_EARLIER_COUNTS
lazy from blackstart.observe.hoststate.behaviour.signs import (
    EvidenceStrength,
    ServiceBeforeAfter,
    ServiceBehaviourChange,
)

STARTUP_S = 5.0
"""What a service writes this soon after its start does not show that it works."""
MIN_WORK_S = 3.0
"""Fewer writes than a service used to make in this time may be a log line or a keep-alive."""
MIN_RATE_SHARE = 0.2


def has_steady_writer(baseline: HostState) -> bool:
    """Return whether any service of a host was seen to write steadily."""
    services = baseline.behaviour.value.services if baseline.behaviour.value else {}
    return any(service.writes and service.writes.steady for service in services.values())


def silence_signs(pair: ServiceBeforeAfter) -> Iterator[ServiceBehaviourChange]:
    """Yield a sign until a steady writer is seen to write again.

    The sign asks for more reads at first, and becomes a doubt after ``IDLE_S``.
    """
    rate = _earlier_rate(pair)
    since = _expected_since(pair)
    if rate is None or since is None or pair.now.writes is None:
        return
    periods = _periods_since(pair.now.writes, since)
    if _has_resumed(periods, rate):
        return
    silent_s = pair.new.now - (periods[0].first_at if periods else since)
    text = f"wrote about every {max(round(rate.interval_s), 1)}s before"
    sign = ServiceBehaviourChange(
        "writes",
        "steady",
        EvidenceStrength.WEAK,
        f"{text}, and has not been seen to resume",
        before="writing",
        after="idle",
        is_essential=True,
        has_ended=True,
    )
    if silent_s >= IDLE_S:
        amount = "nothing" if len(periods) == 1 else "almost nothing"
        event = "reboot" if pair.comparison.rebooted else "fault"
        text += f" the {event}, and has now written {amount} for {silent_s:.0f}s"
        yield replace(sign, strength=EvidenceStrength.MODERATE, text=text, fix=_advice(pair))
    elif not any(problem.final for problem in pair.comparison.lost):  # that verdict must not wait
        yield replace(sign, due_s=IDLE_S - silent_s + 1)


def _earlier_rate(pair: ServiceBeforeAfter) -> SteadyWriteRate | None:
    """Return the rate of a service that was still writing at the baseline, and not for a client."""
    writes = pair.was.writes
    if writes is None or writes.steady is None or pair.now.clients < pair.was.clients:
        return None
    is_overdue = writes.period.last_at - writes.seen_at > writes.steady.interval_s + 1
    return None if is_overdue else writes.steady


def _expected_since(pair: ServiceBeforeAfter) -> float | None:
    """Return the time on the host's monotonic clock from which a service should write again."""
    rules = pair.comparison.rules
    if rules.isolated or rules.older or not pair.is_recent:
        return None
    started_at = pair.now.start + STARTUP_S
    if pair.comparison.rebooted:
        return started_at
    if rules.fault is None:
        return None
    return max(started_at, rules.fault.ended_at - pair.new.unix_time(0))


def _periods_since(writes: WriteCallCount, since: float) -> list[WriteCountPeriod]:
    """Return the counts that were read after a time, the oldest first."""
    return [
        period.model_copy(update={"first_at": max(period.first_at, since)})
        for period in (*writes.earlier, writes.period)
        if period.last_at >= since
    ]


def _has_resumed(periods: Sequence[WriteCountPeriod], rate: SteadyWriteRate) -> bool:
    """Return whether the count keeps changing, or has grown at a fair share of the earlier rate."""
    if len(periods) > MAX_EARLIER_COUNTS:
        return True
    for first, second in combinations(periods, 2):
        work_s = max(MIN_WORK_S, MIN_RATE_SHARE * (second.first_at - first.last_at))
        # The count falls when a process ends that no other process of the service waits for.
        if not 0 <= second.count - first.count < int(rate.per_second * work_s):
            return True
    return False


def _advice(pair: ServiceBeforeAfter) -> str:
    comparison = pair.comparison
    note = "if it should be working, restart it, and make it reconnect or exit when it loses a peer"
    return comparison.log_command(pair.owner).with_note(note)
