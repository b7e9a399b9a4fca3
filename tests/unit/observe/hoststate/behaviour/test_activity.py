"""A service that pauses its work after an error, and keeps running."""

import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent.behaviour_roles import count_writes
from blackstart.observe.hoststate.behaviour.history import with_history
from blackstart.observe.hoststate.waiting.wait_policy import (
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)
from blackstart.observe.hoststate.waiting.waiter import sample_of
from tests.support.states.after_fault import AGE, ON_SHARE, after_fault
from tests.support.states.behaviour_states import APP, NOW, host, outcome, service

PAUSED = {"log": [("An I/O error occurred, paused. [Errno 112] Host is down: '/mnt/a/x'", 731)]}
UNRELATED = {"log": [("An I/O error occurred, paused. No space left: '/var/x'", 731)]}


def writes(count, seen_at, last_after):
    """Return a counter with Unix times; the fault lasts from 700 to 820."""
    offset = NOW - AGE
    return {
        "writes": {
            "count": count,
            "seen_at": offset + seen_at,
            "last_after": last_after and offset + last_after,
        }
    }


STEADY = writes(200, 1000, 995)
"""A baseline, whose host clock also stands at 1000."""
IDLE = writes(201, 830, 600)


@pytest.mark.parametrize(
    ("was", "now", "expected"),
    [
        pytest.param(STEADY, IDLE | PAUSED, "loss", id="paused"),
        pytest.param(STEADY, writes(201, 990, 600) | PAUSED, "pending", id="just read"),
        pytest.param(STEADY, writes(210, 900, 890) | PAUSED, "quiet", id="resumed"),
        pytest.param(STEADY, IDLE, "quiet", id="finished without an error"),
        pytest.param(STEADY, IDLE | UNRELATED, "quiet", id="another error"),
        pytest.param(writes(200, 995, None), IDLE | PAUSED, "quiet", id="was idle"),
        pytest.param(writes(200, 500, 495), IDLE | PAUSED, "quiet", id="wrote long ago"),
        pytest.param(writes(9, 1000, 995), IDLE | PAUSED, "quiet", id="writes rarely"),
        pytest.param({}, IDLE | PAUSED, "quiet", id="baseline of an earlier version"),
    ],
)
def test_steady_writer_is_lost_if_it_stays_idle_after_an_error_about_the_fault(was, now, expected):
    assert outcome(after_fault(was, now, ON_SHARE)) == expected


@pytest.mark.parametrize(
    ("first", "is_finished"),
    [
        pytest.param(writes(240, 990, 600) | PAUSED, True, id="its writes were only undated"),
        pytest.param(IDLE | PAUSED, False, id="it was seen to be idle"),
    ],
)
def test_writer_needs_a_hold_time_only_if_it_had_stopped(first, is_finished):
    samples = [
        sample_of(after_fault(STEADY, now, ON_SHARE), at, at + 1, has_retried=False)
        for at, now in ((0, first), (4, writes(250, 995, 990) | PAUSED))
    ]
    assert samples[0].problems
    step = next_step(samples, RecoveryWaitPolicy(deadline=300, hold_s=30, settle_s=30))
    assert isinstance(step, StopPollingDecision) is is_finished


def test_loss_quotes_the_error():
    (loss,) = after_fault(STEADY, IDLE | PAUSED, ON_SHARE).losses
    assert (
        "app was writing steadily, and has written nothing since this error: “An I/O" in loss.reason
    )


def test_history_keeps_the_time_of_the_last_change():
    def read(count, seen_at, previous=None):
        state = host({APP: service(writes={"count": count, "seen_at": seen_at})})
        return with_history(state, previous)

    unchanged = read(7, 30, read(7, 20, read(5, 10)))
    counter = unchanged.behaviour.value.services[APP].writes
    assert (counter.count, counter.seen_at, counter.last_after) == (7, 20, NOW)


def test_agent_counts_the_writes_of_a_real_process(tmp_path):
    holders = [SimpleNamespace(pid=os.getpid())]
    before = count_writes(holders)
    (tmp_path / "file").write_text("x")
    after = count_writes(holders)
    assert after > before if Path("/proc/self/io").exists() else after is None
    assert count_writes([SimpleNamespace(pid=0)]) is None
