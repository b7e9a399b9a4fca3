"""The waiting rule, driven by timelines of instant reads."""

from dataclasses import replace

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.waiting.wait_policy import (
    PollAgainDecision,
    RecoverySample,
    RecoveryWaitPolicy,
    StopPollingDecision,
    next_step,
)

POLICY = RecoveryWaitPolicy(deadline=300, hold_s=60, settle_s=30)


def wait(timeline, start=0, **policy):
    """Return the samples and the result. ``timeline`` gives the fields of a sample at a time."""
    samples, step = [], PollAgainDecision(start, start)
    while isinstance(step, PollAgainDecision):
        samples.append(
            RecoverySample(step.at, step.at, has_retried=step.retries, **timeline(step.at))
        )
        step = next_step(samples, replace(POLICY, **policy))
        assert len(samples) < 200
    return samples, step


def times(timeline, **policy):
    return [sample.at for sample in wait(timeline, **policy)[0]]


@pytest.mark.parametrize(("age_s", "reads"), [(60, [0]), (59, [0, 1]), (10, [0, 50])])
def test_stability_period_counts_from_the_start_of_the_most_recently_started_service(age_s, reads):
    assert times(lambda now: {"ages": {"old": 900 + now, "young": age_s + now}}) == reads


def test_service_whose_start_time_is_in_the_future_is_held_from_its_first_read():
    samples, result = wait(lambda now: {"ages": {"a": now - 3600}})
    assert ([sample.at for sample in samples], result) == ([0, 60], StopPollingDecision())


def test_hold_begins_again_if_a_service_with_a_start_time_in_the_future_restarts():
    assert times(lambda now: {"ages": {"a": now - (40 if now else 3600)}}) == [0, 60, 100]


def test_service_stability_period_can_be_set_to_start_at_the_first_poll_regardless_of_uptime():
    assert times(lambda now: {"ages": {"a": 900 + now}}, holds_from_first_read=True) == [0, 60]


def test_recovery_wait_monitors_a_started_service_for_60_seconds_even_past_the_deadline():
    assert times(lambda now: {"ages": {"a": now}}, deadline=-100) == [0, 60]


@pytest.mark.parametrize(
    ("status", "reads"),
    [(RecoveryPendingReason.MISSING, [0, 3, 63]), (RecoveryPendingReason.UNREAD, [0, 3])],
)
def test_recovery_wait_is_extended_after_a_transient_outage_but_not_after_a_read_error(
    status, reads
):
    assert times(lambda now: {"problems": {} if now else {"answer": status}}) == reads


@pytest.mark.parametrize(
    ("status", "policy", "ends_at"),
    [
        (RecoveryPendingReason.FINAL, {}, 30),
        (RecoveryPendingReason.MISSING, {}, 300),
        (RecoveryPendingReason.MISSING, {"warm_up_s": 100}, 100),
        (RecoveryPendingReason.MISSING, {"deadline": -100}, 30),
        (RecoveryPendingReason.UNREAD, {"warm_up_s": 100}, 100),
        (RecoveryPendingReason.STARTING, {"warm_up_s": 100}, 300),
        (RecoveryPendingReason.STARTING, {"patience_s": 80}, 80),
    ],
)
def test_recovery_polling_ends_with_one_retry_at_a_timeout_that_depends_on_the_problem_status(
    status, policy, ends_at
):
    samples, result = wait(lambda _: {"problems": {"a": status}}, **policy)
    assert [sample.at for sample in samples if sample.has_retried] == [samples[-1].at] == [ends_at]
    assert result == StopPollingDecision()


def test_recovery_polling_interval_grows_from_3_to_15_seconds():
    reads = times(lambda _: {"problems": {"a": RecoveryPendingReason.MISSING}})
    assert (reads[:4], reads[-2] - reads[-3]) == ([0, 3, 6, 9], pytest.approx(15))


@pytest.mark.parametrize("status", RecoveryPendingReason)
def test_recovery_polling_schedule_does_not_depend_on_the_origin_of_the_clock(status):
    from_zero, shifted = (
        times(
            lambda _: {"problems": {"a": status}}, start=start, deadline=start + 300, warm_up_s=100
        )
        for start in (0, 5000)
    )
    assert [at - 5000 for at in shifted] == pytest.approx(from_zero)


def test_recovery_wait_lasts_until_a_healthy_service_is_stable_even_if_another_failed_for_good():
    assert (
        times(lambda now: {"problems": {"a": RecoveryPendingReason.FINAL}, "ages": {"b": now}})[-1]
        == 60
    )


def test_recovery_wait_runs_past_the_deadline_until_a_services_expected_start_time():
    starting = {"problems": {"a": RecoveryPendingReason.STARTING}, "due_s": {"a": 100}}
    assert times(lambda _: starting, deadline=0)[-1] == 100


def test_missing_item_is_awaited_until_its_next_attempt_after_the_deadline():
    missing = {"problems": {"a": RecoveryPendingReason.MISSING}, "due_s": {"a": 60}}
    assert times(lambda _: missing, deadline=40)[-1] == pytest.approx(100, abs=4)


def test_recovery_polling_is_not_extended_when_a_problem_recurs_after_the_deadline():
    reads = times(
        lambda now: {"problems": {} if now == 3 else {"a": RecoveryPendingReason.MISSING}},
        deadline=10,
    )
    assert reads == [0, 3, 63, 63]


def test_service_that_never_stays_up_for_the_stability_period_is_reported_as_a_restart_loop():
    samples, result = wait(lambda now: {"ages": {"a": now % 45, "b": now}})
    assert (result, samples[-1].at) == (StopPollingDecision(("a",)), 330)


@pytest.mark.parametrize(
    ("ages", "is_loop"),
    [((5, 15, 25), False), ((5, 13, 21), False), ((5, 5, 15), False), ((5, 5, 5), True)],
    ids=["steady", "rounded ages", "one restart", "two restarts"],
)
def test_young_service_is_in_a_restart_loop_only_if_its_start_time_moved_twice(ages, is_loop):
    samples = [
        RecoverySample(at, at, ages={"a": age_s})
        for at, age_s in zip((300, 310, 320), ages, strict=True)
    ]
    assert (next_step(samples, POLICY) == StopPollingDecision(("a",))) is is_loop


def test_stability_period_starts_again_for_a_service_that_restarts_once_after_the_deadline():
    samples, result = wait(lambda now: {"ages": {"a": now - 45 if now else 0}}, deadline=0)
    assert (result, samples[-1].at) == (StopPollingDecision(), 105)


def test_host_does_not_pass_if_different_services_keep_restarting_in_turn():
    samples, result = wait(lambda now: {"ages": {f"{now:.0f}": 0, "old": 900 + now}})
    assert (samples[-1].at, result) == (780, StopPollingDecision(("780",)))


def test_verdict_at_recovery_timeout_is_configurable_only_for_the_starting_status():
    unproven = {
        status for status in RecoveryPendingReason if status.verdict(Verdict.FAIL) != "fail"
    }
    assert unproven == {
        RecoveryPendingReason.UNREAD,
        RecoveryPendingReason.RECOVERING,
        RecoveryPendingReason.DOUBTFUL,
    }
    assert RecoveryPendingReason.STARTING.verdict(Verdict.UNPROVEN) is Verdict.UNPROVEN


@pytest.mark.parametrize(
    ("idle_s", "ends_at"),
    [
        (lambda now: 900 - now, 30),
        (lambda now: 200 - now if now < 200 else 0, 300),
        (lambda now: 0 if now < 12 else 900, 42),
    ],
    ids=["nothing left to do", "timer before the deadline", "script that ends"],
)
def test_missing_item_has_only_the_settle_time_once_nothing_can_restore_it(idle_s, ends_at):
    missing = {"problems": {"a": RecoveryPendingReason.MISSING}}
    assert times(lambda now: missing | {"idle_s": {"a": idle_s(now)}})[-1] == ends_at


def test_idle_host_is_awaited_while_another_service_is_starting():
    def timeline(now):
        starting = {"b": RecoveryPendingReason.STARTING} if now < 12 else {}
        return {"problems": {"a": RecoveryPendingReason.MISSING, **starting}, "idle_s": {"a": 900}}

    assert times(timeline, hold_s=0)[-1] == 42
