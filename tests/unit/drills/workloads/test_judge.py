"""Judge constructed records of workloads. The fault begins at 100 s and ends at 130 s."""

from dataclasses import replace

import pytest

from blackstart.drills.workloads.definitions import CallSchedule, RequestWorkload, WriteWorkload
from blackstart.drills.workloads.judge import (
    Acknowledgement,
    FaultWindow,
    judge_data,
    judge_outage,
    judge_recovery,
    outage_bounds,
)
from blackstart.model.outages.samples import ProbeSample, ProbeSeries

WINDOW = FaultWindow(began_at=100, ended_at=130, counted_from=100, budget_s=60, hold_s=10)
SCHEDULE = CallSchedule(1.0, 5.0)
OUTAGE = range(102, 120)


def series(failing=OUTAGE, until=150, absent=()):
    samples = (
        ProbeSample(at=at, ok=at not in failing, detail="refused" if at in failing else "")
        for at in range(70, until)
        if at not in absent
    )
    return ProbeSeries(probe="p", kind="k", subject="s", period_s=1, samples=tuple(samples))


@pytest.mark.parametrize(
    ("lost", "limit_s", "verdict", "text"),
    [
        ((), 0, "pass", "0 of 62 writes lost"),
        (range(97, 102), 0, "fail", "5 of 62 writes lost, the last 4.0s before the fault"),
        ([101], 0, "fail", "1 of 62 writes lost, the last 0.1s before the fault"),
        (range(96, 102), 5, "pass", "the last 5.0s before the fault (within 5s)"),
        (range(95, 102), 5, "fail", "the last 6.0s before the fault (limit 5s)"),
        ([80], 5, "fail", "1 of 62 writes lost, the oldest 20s before the fault"),
        (range(70, 102), 0, "fail", "at least the last 31s before the fault"),
        ([120, 121], 5, "fail", "2 of 62 writes lost, 2 of them after the fault"),
        (OUTAGE, 0, "pass", "0 of 62 writes lost"),  # these were never acknowledged
    ],
)
def test_lost_writes(lost, limit_s, verdict, text):
    outcome, loss = judge_writes(series(), lost, limit_s)
    assert outcome.verdict == verdict
    assert text in outcome.text
    assert (loss.acknowledged, loss.lost) == (62, len({*lost} - {*OUTAGE}))


def judge_writes(record, lost, limit_s=0):
    workload = WriteWorkload("orders", print, list, SCHEDULE, limit_s)
    writes = [Acknowledgement(str(int(item.at)), item.at) for item in record.samples if item.ok]
    return judge_data(workload, writes, {*map(str, lost)}, record.samples, WINDOW)


@pytest.mark.parametrize(("lost", "verdict"), [([110, 111], "pass"), ([131], "fail")])
def test_without_a_failed_write_the_limit_covers_only_the_length_of_the_fault(lost, verdict):
    assert judge_writes(series(failing=()), lost, 5)[0].verdict == verdict


@pytest.mark.parametrize(("lost", "verdict"), [((), "unproven"), ([80], "fail")])
def test_writes_that_stopped_long_before_the_fault_cannot_pass(lost, verdict):
    outcome, loss = judge_writes(series(failing=range(90, 120)), lost)
    assert outcome.verdict == verdict
    assert (loss is None) == (not lost)


@pytest.mark.parametrize(
    ("record", "ended_at", "verdict"),
    [
        (series(), 150, "pass"),
        (series(failing=range(102, 170), until=170), 170, "fail"),
        (series(failing=range(102, 150)), 150, "unproven"),  # the budget has not ended
        (series(failing=range(102, 170), until=190), 190, "fail"),
        (series(failing=range(102, 161), until=190), 190, "unproven"),  # back after 60 to 61 s
        (series(failing=range(102, 145)), 150, "unproven"),  # the hold time is incomplete
        (series(failing=(), until=125), 150, "unproven"),  # no call followed the undo
        (series(absent=range(100, 135)), 150, "unproven"),
    ],
)
def test_recovery(record, ended_at, verdict):
    assert judge_recovery(record, WINDOW, ended_at).verdict == verdict


@pytest.mark.parametrize(
    ("failing", "limit_s", "verdict"),
    [
        (OUTAGE, None, "pass"),
        (OUTAGE, 19, "pass"),
        (OUTAGE, 18, "unproven"),
        (OUTAGE, 16, "fail"),
        ((), 0, "pass"),
        ([105], 0, "fail"),
        ([80], 0, "pass"),
        ([*range(102, 110), *range(112, 120)], 10, "fail"),
    ],
)
def test_outage(failing, limit_s, verdict):
    workload = RequestWorkload("basket", print, SCHEDULE, limit_s)
    assert judge_outage(workload, series(failing), WINDOW).verdict == verdict


def test_outage_is_an_interval():
    assert outage_bounds(series(), 100) == (17, 19)
    assert outage_bounds(series(failing=range(102, 150)), 100) == (47, None)


def test_time_limits_do_not_apply_to_twins():
    window = replace(WINDOW, is_timed=False)
    record = series(failing=range(102, 170), until=190)
    assert judge_recovery(record, window, 190).verdict == "pass"
    assert judge_outage(RequestWorkload("a", print, SCHEDULE, 5), record, window).verdict == "pass"
