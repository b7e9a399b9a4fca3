"""Test the thresholds for a service that writes steadily."""

import pytest

from blackstart.observe.hoststate.agent.behaviour_roles import WriteCounters
from blackstart.observe.hoststate.agent.behaviour_writes import WriteWatch, may_write_steadily


def counters(calls):
    return WriteCounters(calls, 100 * calls)


@pytest.mark.parametrize(
    ("count", "age_s", "expected"), [(3, 1, True), (2, 1, False), (10, 55, True), (10, 56, False)]
)
def test_service_is_watched_if_its_average_rate_is_high_enough(count, age_s, expected):
    writes = {"count": count, "seen_at": 100 + age_s}
    service = {"start": 100, "writes": writes, "listeners": {}, "connections": {}}
    assert may_write_steadily(service) is expected


@pytest.mark.parametrize(("new_calls", "per_second"), [(1, None), (2, 1), (60, 30), (61, None)])
def test_rate_is_steady_only_near_the_average_since_the_start(new_calls, per_second):
    watch = WriteWatch(start=50, counters=counters(900), changed_at=147)
    watch.add(148, counters(1000 - new_calls))
    watch.add(150, counters(1000))
    expected = {"per_second": per_second, "interval_s": 2} if per_second else None
    assert watch.steady_rate() == expected


@pytest.mark.parametrize(
    ("span_s", "rate"), [(1.25, None), (1.5, {"per_second": 1.33, "interval_s": 2.2})]
)
def test_writes_must_span_long_enough(span_s, rate):
    watch = WriteWatch(start=0, counters=counters(100), changed_at=97.76)
    watch.add(100, counters(101))
    watch.add(100 + span_s, counters(103))
    assert watch.steady_rate() == rate
    assert watch.is_finished(100 + span_s) is bool(rate)


@pytest.mark.parametrize(
    "reading", [None, counters(100), counters(40)], ids=["ended", "idle", "lower"]
)
def test_watch_ends_after_the_longest_interval_without_a_new_write(reading):
    watch = WriteWatch(start=0, counters=counters(100), changed_at=100)
    watch.add(103, reading)
    assert (watch.is_finished(105.5), watch.is_finished(105.6)) == (False, True)
    assert watch.steady_rate() is None
