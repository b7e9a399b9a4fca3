"""What must never go down: judged over the whole drill, also while nobody can cut it short."""

from dataclasses import replace

import pytest

from blackstart.drills.invariants.never_down import (
    _longest_common_outage_s,
    _possible_outages,
    never_all_down,
)
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.results.verdict import Verdict
from tests.support.invariants.drill_evidence import BEGAN, ENDED, series
from tests.support.invariants.never_down import MEMBERS, evidence, judged

Down = tuple[float, float] | None


@pytest.mark.parametrize(
    ("box", "far", "verdict"),
    [
        (None, None, Verdict.PASS),
        ((110.0, 140.0), None, Verdict.PASS),
        ((110.0, 140.0), (140.0, 150.0), Verdict.PASS),
        ((110.0, 140.0), (137.0, 150.0), Verdict.PASS),  # together for less than the grace
        ((110.0, 140.0), (135.0, 150.0), Verdict.UNPROVEN),  # 4 s for certain, 6 s perhaps
        ((110.0, 140.0), (130.0, 150.0), Verdict.FAIL),
        ((110.0, 140.0), (115.0, 125.0), Verdict.FAIL),
        ((110.0, 500.0), (190.0, 500.0), Verdict.FAIL),  # to the very end
        ((80.0, 99.0), (80.0, 99.0), Verdict.PASS),  # before the fault
    ],
)
def test_redundant_group_counts_as_down_only_while_all_its_members_are_down(
    box: Down, far: Down, verdict: Verdict
) -> None:
    members = [series(name, down) for name, down in zip(MEMBERS, (box, far), strict=True)]
    assert judged(evidence(*members)).verdict is verdict


def test_redundant_group_outage_message_states_the_downtime_and_the_allowed_limit() -> None:
    both = [series(name, (120.0, 137.0)) for name in MEMBERS]
    assert judged(evidence(*both)).reason == (
        "guest/box, guest/far were all down at once for 16s; at most 5.0s is allowed"
    )


def answering(whole: ProbeSeries, at: float, *, ok: bool) -> ProbeSeries:
    """The same with another answer at one instant."""
    samples = tuple(
        sample.model_copy(update={"ok": ok}) if sample.at == at else sample
        for sample in whole.samples
    )
    return whole.model_copy(update={"samples": samples})


def test_redundant_group_passes_when_a_successful_probe_splits_an_outage_into_short_ones() -> None:
    once = series("guest/far", (110.0, 118.0))
    far = answering(once, 114.0, ok=True)  # 3 s, an answer, 2 s
    assert judged(evidence(series("guest/box", (110.0, 118.0)), far)).verdict is Verdict.PASS


def silent(subject: str, began: float, ended: float) -> ProbeSeries:
    """Nobody asked in between."""
    whole = series(subject)
    kept = tuple(sample for sample in whole.samples if not began < sample.at < ended)
    return whole.model_copy(update={"samples": kept, "asked": len(kept)})


def test_redundant_group_uptime_is_unproven_when_all_members_have_a_sampling_gap() -> None:
    found = judged(evidence(*(silent(name, 120.0, 130.0) for name in MEMBERS)))
    assert found.verdict is Verdict.UNPROVEN
    assert "guest/box, guest/far may all have been down at once for 10s" in found.reason


def test_redundant_group_uptime_is_unproven_when_one_member_is_down_and_one_unsampled() -> None:
    far = series("guest/far", (119.0, 131.0))
    found = judged(evidence(silent("guest/box", 120.0, 130.0), far))
    assert found.verdict is Verdict.UNPROVEN


def test_redundant_group_uptime_is_unproven_for_a_sampling_gap_between_failed_probes() -> None:
    members = (silent(name, 120.0, 140.0) for name in MEMBERS)
    both = (answering(answering(it, 120.0, ok=False), 140.0, ok=False) for it in members)
    found = judged(evidence(*both))
    assert found.verdict is Verdict.UNPROVEN
    assert "may all have been down" in found.reason


def test_redundant_group_uptime_is_unproven_when_a_gap_plus_an_outage_exceed_the_limit() -> None:
    box = silent("guest/box", 120.0, 124.0)
    for at in (124.0, 125.0, 126.0, 127.0, 128.0):
        box = answering(box, at, ok=False)
    assert judged(evidence(box, series("guest/far", (118.0, 132.0)))).verdict is Verdict.UNPROVEN


def test_redundant_group_uptime_is_unproven_when_a_member_was_not_probed() -> None:
    found = judged(evidence(series("guest/box")))
    assert found.verdict is Verdict.UNPROVEN
    assert "guest/far was not probed" in found.reason


def test_redundant_group_uptime_is_unproven_when_one_member_is_down_and_one_unprobed() -> None:
    found = judged(evidence(series("guest/box", (120.0, 140.0))))
    assert found.verdict is Verdict.UNPROVEN
    assert "guest/far was not probed" in found.reason


def test_redundant_group_uptime_is_unproven_when_a_probe_crashed() -> None:
    broken = series("guest/far").model_copy(update={"broken": "no such program"})
    assert judged(evidence(series("guest/box"), broken)).verdict is Verdict.UNPROVEN


def test_redundant_group_uptime_is_not_checked_when_the_whole_site_is_powered_off() -> None:
    both = [series(name, (BEGAN, ENDED)) for name in MEMBERS]
    assert never_all_down().judge(replace(evidence(*both), fault="cold-start")) == ()


def test_short_interval_inside_a_later_outage_does_not_shorten_that_outage() -> None:
    assert _longest_common_outage_s([[(0, 1), (10, 40), (12, 13)], [(0, 50)]]) == 30


def test_only_the_first_of_two_outages_is_extended_to_the_start_of_the_drill() -> None:
    results = [False, True, True, False, True]
    samples = tuple(
        ProbeSample(at=at, ok=ok, latency_s=0) for at, ok in enumerate(results, start=1)
    )
    probe = ProbeSeries(probe="box", kind="tcp", subject="guest/box", period_s=1.0, samples=samples)
    assert _possible_outages(probe, samples, 0.5, 5.0) == [(0.5, 2), (3, 5)]
