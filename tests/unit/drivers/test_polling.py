"""``poll_until`` ends with a call that begins at its deadline."""

import pytest

from blackstart.drivers.time import Deadline, poll_until
from tests.support.servers.fake_dns import Clock


def poll_times(deadline_s, call_s, done_at=None):
    clock, times = Clock(), []

    def poll():
        times.append(clock.monotonic())
        clock.sleep(call_s)
        return times[-1]

    deadline = Deadline.after(clock, deadline_s)
    assert poll_until(deadline, poll, lambda at: at == done_at, poll_s=2) == times[-1]
    return times


@pytest.mark.parametrize(
    ("deadline_s", "call_s", "expected"),
    [(5, 0, [0, 2, 4, 5]), (0, 0, [0]), (20, 6, [0, 8, 20]), (5, 9, [0, 9])],
    ids=["quick", "no-time", "slow", "slower-than-the-deadline"],
)
def test_last_call_begins_at_the_deadline(deadline_s, call_s, expected):
    assert poll_times(deadline_s, call_s) == expected


def test_polling_ends_at_the_first_accepted_value():
    assert poll_times(60, 0, done_at=4) == [0, 2, 4]


def test_error_is_not_retried():
    clock = Clock()
    with pytest.raises(ZeroDivisionError):
        poll_until(Deadline.after(clock, 60), lambda: 1 / 0, bool, poll_s=2)
    assert clock.slept == []
