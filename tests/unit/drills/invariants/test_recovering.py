"""Recovery times from probe samples, at the edges of the budget, the hold and the blast radius."""

import pytest

from blackstart.drills.invariants.blast_radius import (
    HICCUP_S,
    is_in_blast_radius,
    longest_outage,
    outages_outside_radius,
)
from blackstart.drills.invariants.findings import TargetFindingCollector
from blackstart.drills.invariants.recovering import (
    ProbeRecoveryTime,
    check_recovery_budget,
    describe_slowest_recovery,
    measure_recovery,
)
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from tests.support.common.matchers import Ending
from tests.support.invariants.drill_evidence import good, series, site, with_series


def sampled(pattern, latency_s=0.0):
    """Return one sample for each second from 0: ``+`` succeeds, ``-`` fails, a space is a gap."""
    samples = (
        ProbeSample(at=at, ok=it == "+", latency_s=latency_s)
        for at, it in enumerate(pattern)
        if it != " "
    )
    return ProbeSeries(probe="p", kind="icmp", subject="a", period_s=1, samples=tuple(samples))


@pytest.mark.parametrize(
    ("pattern", "fault_duration_s", "expected"),
    [
        ("+++++++++++", 0, ProbeRecoveryTime(0, 0, 10, fell=False)),
        ("+-+++++++++", 0, ProbeRecoveryTime(0, 0, 8, fell=False)),
        ("++-++++++++", 0, ProbeRecoveryTime(0, 1.5, 7, fell=True)),
        ("+++---+++++", 0, ProbeRecoveryTime(3, 4.5, 4, fell=True)),
        ("+++---+++++", 2, ProbeRecoveryTime(1, 2.5, 4, fell=True)),
        ("+++---+++++", 9, ProbeRecoveryTime(0, 0, 4, fell=True)),
        ("+++----++++", 0, ProbeRecoveryTime(4, 5.5, 3, fell=True)),
        ("+++-----+++", 0, ProbeRecoveryTime(5, None, 2, fell=True)),
        ("+++-+-+++++-", 0, ProbeRecoveryTime(3, 4.5, 4, fell=True)),
        ("+++--------", 0, ProbeRecoveryTime(8, None, None, fell=True)),
        ("+++--------", 9, ProbeRecoveryTime(0, None, None, fell=True)),
        ("++++++++", 0, ProbeRecoveryTime(0, 0, 10, fell=False)),
        ("+++++++", 0, ProbeRecoveryTime(0, None, None, fell=False)),
        ("+++    ++++", 0, ProbeRecoveryTime(0, 5.5, 3, fell=False)),
    ],
)
def test_recovery_time_is_bounded_by_the_last_failed_probe_and_the_start_of_stable_uptime(
    pattern, fault_duration_s, expected
):
    assert measure_recovery(sampled(pattern, 0.5), 2, 10, 3, fault_duration_s) == expected


def judged(*probes, budget_s=30, **changes):
    findings, subject = TargetFindingCollector("a", "b"), probes[0].subject
    seen = check_recovery_budget(findings, good(probe_series=probes, **changes), subject, budget_s)
    return findings.judgement(describe_slowest_recovery(seen))


def box(until):
    return series("guest/box", (101.0, until))


FAR = series("guest/far", (101.0, 141.0))
SILENT = series("guest/box", ended=190.0)


@pytest.mark.parametrize(
    ("probe", "changes", "verdict", "reason"),
    [
        (series("guest/box"), {}, "pass", "no probe failed"),
        (box(130), {}, "pass", "recovered after 29s to 30s"),
        (box(131), {}, "unproven", "recovered after 30s to 31s...of 30s"),
        (box(132), {}, "fail", "late, 31s after the fault; its budget is 30s"),
        (box(140), {"fault_duration_s": 10}, "pass", "29s to 30s..."),
        (
            box(140),
            {"fault_duration_s": 6, "extra_downtime_s": {"guest/box": 4}},
            "pass",
            "29s to 30s...",
        ),
        (box(140), {"ran_on_twins": True}, "pass", "39s to 40s, no budget applies to a twin"),
        (box(999), {"ran_on_twins": True}, "fail", "still failing when the drill ended"),
        (box(195), {"ran_on_twins": True}, "unproven", "only 5.0s of the 10s hold time..."),
        (SILENT, {}, "unproven", "stopped reporting results before the drill ended"),
        (FAR, {"ran_on_twins": True}, "fail", "its budget is 30s"),
        (FAR, {"fault_duration_s": 50}, "fail", "late, 39s after the fault..."),
        (FAR, {"fault_duration_s": 50, "budget_s": 40}, "unproven", "39s to 41s..."),
        (series("guest/far", (101.0, 999.0)), {}, "fail", ""),
        (series("guest/far", (101.0, 195.0)), {"budget_s": 99}, "unproven", "hold time..."),
        (series("guest/far", (90.0, 111.0)), {}, "pass", "10s to 11s..."),
    ],
)
def test_recovery_passes_only_if_the_longest_possible_downtime_meets_the_recovery_time_objective(
    probe, changes, verdict, reason
):
    found = judged(probe, **changes)
    assert (found.verdict, found.reason) == (verdict, Ending(reason))


def test_crashed_probe_does_not_hide_a_failure_that_another_probe_detects():
    assert judged(box(110).model_copy(update={"broken": "x"}), box(150)).verdict == "fail"


def test_passing_recovery_check_reports_the_longest_recovery_time_among_its_probes():
    assert judged(series("guest/box"), box(101.5), box(120), box(110)).reason == Ending("to 20s...")


def test_evidence_for_an_unrecovered_target_includes_the_last_probe_error():
    assert judged(box(999)).evidence[-1] == Ending("not recovered, last failure 1m40s...budget 30s")


def test_recovery_budget_of_an_unprobed_target_is_unproven():
    findings = TargetFindingCollector("a", "b")
    assert check_recovery_budget(findings, good(), "guest/lab", 30) == ()
    assert findings.judgement("").verdict == "unproven"


def mount(host, server="nas"):
    return {"host": host, "path": "/mnt/a", "server": server, "export": "/a"}


SITE = site(
    mounts={"media": mount("box"), "vms": mount("a2")},
    services={
        "shop": {"http": "http://192.0.2.61/", "guest": "box"},
        "outside": {"http": "http://192.0.2.200/"},
    },
)


@pytest.mark.parametrize(
    ("affected", "subject", "expected"),
    [
        ("node/a2", "node/a2", True),
        ("a2", "node/a2", True),
        ("a1", "node/a2", False),
        ("box", "guest/box", True),
        ("a1", "guest/box", True),
        ("a2", "guest/box", False),
        ("nas", "mount/media", True),
        ("box", "mount/media", True),
        ("a2", "mount/media", False),
        ("a1", "mount/vms", True),
        ("a2", "service/outside", True),
        ("a1", "service/shop", True),
        ("a2", "service/shop", False),
        ("mount/media", "service/shop", True),
        ("mount/vms", "service/shop", False),
        ("mount/media", "guest/box", False),
        ("compose/shop", "service/shop", True),
        ("compose/shop", "dns/ns", False),
    ],
)
def test_blast_radius_includes_the_fault_target_and_its_possible_dependents(
    affected, subject, expected
):
    evidence = good(inventory=SITE, target=affected, blast_radius=())
    assert is_in_blast_radius(evidence, subject) is expected


@pytest.mark.parametrize(
    ("down", "lower_s"), [((90.0, 106.0), 5), ((195.0, 999.0), 5), ((90.0, 100.0), None)]
)
def test_outage_counts_only_between_the_injection_and_the_end_of_the_drill(down, lower_s):
    outage = longest_outage(series("guest/far", down, ended=220.0), good())
    assert (outage and outage.lower_s) == lower_s


@pytest.mark.parametrize(
    ("subject", "down_s", "fault_duration_s", "is_reported"),
    [
        ("guest/far", HICCUP_S + 1, 0.5, True),
        ("node/a2", HICCUP_S + 1, 9, True),
        ("guest/far", HICCUP_S, 9, False),
        ("guest/far", HICCUP_S + 1, 0, False),
        ("guest/box", HICCUP_S + 1, 9, False),
        ("dns/ns", HICCUP_S + 1, 9, False),
    ],
)
def test_host_outside_the_blast_radius_is_reported_if_it_was_down_for_more_than_a_moment(
    subject, down_s, fault_duration_s, is_reported
):
    evidence = with_series(
        good(fault_duration_s=fault_duration_s), series(subject, (110.0, 111 + down_s))
    )
    assert [*outages_outside_radius(evidence)] == [(subject, down_s)] * is_reported


def test_recovery_time_includes_the_latency_of_the_first_stable_successful_probe():
    probe = sampled("+++-+++++++")
    slow = tuple(it.model_copy(update={"latency_s": 0.5 * (it.at == 4)}) for it in probe.samples)
    assert measure_recovery(probe.model_copy(update={"samples": slow}), 2, 10, 3).upper_s == 2.5


def test_recovery_within_a_second_is_reported_rather_than_a_probe_that_never_failed():
    recoveries = (
        ProbeRecoveryTime(0, 0, 10, fell=False),
        ProbeRecoveryTime(0.2, 0.4, 10, fell=True),
    )
    assert describe_slowest_recovery(recoveries) == "recovered after 0.2s to 0.4s"
