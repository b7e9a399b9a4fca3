"""Outage bounds hold whatever the truth was; gaps, coverage and distrust."""

from itertools import pairwise

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from blackstart.model.outages.samples import (
    ProbeSample,
    ProbeSeries,
    certain_downtime_periods,
    coverage,
    gaps,
    healthy_since,
    longest_silence_s,
    outages,
    why_samples_are_unreliable,
)

PERIOD_S = 0.1
SILENCE_S = longest_silence_s(PERIOD_S)
GRACE_S = 1e-6


def series(samples: list[ProbeSample], *, broken: str | None = None) -> ProbeSeries:
    return ProbeSeries(
        probe="icmp a",
        kind="icmp",
        subject="guest/a",
        period_s=PERIOD_S,
        samples=tuple(samples),
        broken=broken,
    )


def regular(pattern: str, began_at: float = 0.0) -> list[ProbeSample]:
    """``+`` good, ``-`` failed, ``.`` nothing asked; one character a period."""
    return [
        ProbeSample(at=began_at + PERIOD_S * index, ok=mark == "+")
        for index, mark in enumerate(pattern)
        if mark != "."
    ]


@st.composite
def truths(draw: st.DrawFn) -> tuple[list[tuple[float, float]], list[ProbeSample]]:
    """Down intervals, and what a prober sees that repeats its question for a second.

    A question asked while the target is down succeeds when the target is back at one of
    its repetitions, as the kernel's SYN is; its answer then comes that much later. The target
    stays up for longer than that second: overlapping samples cannot tell closer outages apart.
    """
    edges = sorted(draw(st.lists(st.integers(1, 400), max_size=6, unique=True)))
    downs = [(a / 10, b / 10) for a, b in zip(edges[::2], edges[1::2], strict=False)]
    assume(all(later[0] - earlier[1] > 1.0 for earlier, later in pairwise(downs)))
    asked = sorted(draw(st.lists(st.integers(0, 420), min_size=1, max_size=80, unique=True)))

    def is_down(at: float) -> bool:
        return any(began <= at < ended for began, ended in downs)

    seen = []
    for at in (tenths / 10 for tenths in asked):
        tries = [at + wait for wait in (0.0, 0.3, 1.0) if not is_down(at + wait)]
        seen.append(ProbeSample(at=at, ok=bool(tries), latency_s=tries[0] - at if tries else 1.0))
    return downs, seen


@pytest.mark.extended
@given(truths())
def test_estimated_maximum_downtime_is_never_shorter_than_the_true_outage(
    truth: tuple[list[tuple[float, float]], list[ProbeSample]],
) -> None:
    downs, samples = truth
    for outage in outages(samples, SILENCE_S):
        if outage.upper_s is None or outage.ended_at is None:
            continue
        inside = [
            (began, ended)
            for began, ended in downs
            if began >= outage.began_at - GRACE_S and began < outage.ended_at
        ]
        assert inside, "an outage was reported where none was"
        longest = max(ended - began for began, ended in inside)
        assert outage.upper_s >= longest - GRACE_S


@pytest.mark.extended
@given(truths())
def test_estimated_minimum_downtime_is_never_longer_than_the_true_outage(
    truth: tuple[list[tuple[float, float]], list[ProbeSample]],
) -> None:
    """Whoever comes back stays for longer than the probes may be silent; else none could see it."""
    downs, samples = truth
    assume(all(later[0] - earlier[1] > SILENCE_S for earlier, later in pairwise(downs)))
    for outage in outages(samples, SILENCE_S):
        ended_at = samples[-1].at if outage.ended_at is None else outage.ended_at
        during = [
            ended - began
            for began, ended in downs
            if began <= ended_at and ended >= outage.began_at
        ]
        assert 0 <= outage.lower_s <= max(during) + GRACE_S
        assert outage.upper_s is None or outage.lower_s < outage.upper_s


def test_sampling_gap_between_two_failed_probes_does_not_count_as_confirmed_downtime() -> None:
    """A harness that was suspended for a minute: one lost answer before, and one after it."""
    samples = [
        ProbeSample(at=float(at), ok=at not in (100, 160)) for at in (*range(101), *range(160, 201))
    ]
    (outage,) = outages(samples, longest_silence_s(1.0))
    assert (outage.lower_s, outage.upper_s) == (0.0, 62.0)


def test_estimated_minimum_downtime_is_the_longest_unbroken_run_of_failed_probes() -> None:
    samples = regular("+---" + "." * 20 + "------" + "." * 20 + "--+")
    assert [ended - began for began, ended in certain_downtime_periods(samples, SILENCE_S)] == [
        pytest.approx(length * PERIOD_S) for length in (2, 5, 1)
    ]
    (outage,) = outages(samples, SILENCE_S)
    assert outage.lower_s == pytest.approx(5 * PERIOD_S)


@pytest.mark.extended
@given(st.text("+-", max_size=60))
def test_every_run_of_consecutive_failed_probes_is_reported_as_one_outage(pattern: str) -> None:
    found = outages(regular(pattern), SILENCE_S)
    runs = [run for run in pattern.replace("+", " ").split() if run]
    assert len(found) == len(runs)
    for outage, run in zip(found, runs, strict=True):
        assert outage.lower_s == pytest.approx((len(run) - 1) * PERIOD_S)
    for earlier, later in pairwise(found):
        assert earlier.ended_at is not None
        assert earlier.ended_at <= later.began_at + GRACE_S
    ends_down = pattern.endswith("-")
    assert [outage.ended_at is None for outage in found] == [False] * (len(found) - ends_down) + [
        True
    ] * ends_down


@pytest.mark.extended
@given(st.text("+-", max_size=60))
def test_service_counts_as_healthy_from_the_start_of_its_last_run_of_successful_probes(
    pattern: str,
) -> None:
    tail = len(pattern) - len(pattern.rstrip("+"))
    expected = None if tail == 0 else pytest.approx((len(pattern) - tail) * PERIOD_S)
    assert healthy_since(regular(pattern)) == expected


def test_outage_already_under_way_at_the_first_probe_has_no_known_maximum_duration() -> None:
    (outage,) = outages(regular("--++"), SILENCE_S)
    assert outage.ended_at == pytest.approx(0.2)
    assert outage.upper_s is None


def test_outage_ends_when_a_slow_probe_reply_arrives_not_when_the_probe_was_sent() -> None:
    samples = [
        ProbeSample(at=0.0, ok=True),
        ProbeSample(at=0.1, ok=False, latency_s=1.0),
        ProbeSample(at=0.2, ok=True, latency_s=1.01),
    ]
    (outage,) = outages(samples, SILENCE_S)
    assert outage.ended_at == pytest.approx(1.21)
    assert outage.upper_s == pytest.approx(1.21)


def test_gap_in_probing_resets_the_time_since_which_a_service_counts_as_healthy() -> None:
    samples = regular("+++" + "." * 20 + "++")
    assert healthy_since(samples) == pytest.approx(0.0)
    assert healthy_since(samples, longest_silence_s(PERIOD_S)) == pytest.approx(2.3)


def test_gaps_in_probing_are_found_at_the_start_middle_and_end_of_a_series() -> None:
    seen = series(regular("." * 20 + "+++" + "." * 20 + "++" + "." * 20))
    found = [(gap.began_at, gap.ended_at) for gap in gaps(seen, 0.0, 6.5)]
    assert found == [
        (pytest.approx(0.0), pytest.approx(2.0)),
        (pytest.approx(2.2), pytest.approx(4.3)),
        (pytest.approx(4.4), pytest.approx(6.5)),
    ]


def test_evenly_spaced_probe_samples_have_no_sampling_gaps() -> None:
    assert gaps(series(regular("+" * 50)), 0.0, 5.0) == ()


@pytest.mark.parametrize(
    ("pattern", "part"), [("+" * 10, 1.0), ("+.+.+.+.+.", 0.5), (".........+", 0.1), ("", 0.0)]
)
def test_probe_coverage_is_the_fraction_of_expected_samples_that_were_taken(
    pattern: str, part: float
) -> None:
    assert coverage(series(regular(pattern)), 0.0, 1.0) == pytest.approx(part)


def test_sparse_or_broken_probe_series_is_reported_as_unreliable_with_the_reason() -> None:
    assert why_samples_are_unreliable(series(regular("+" * 10)), 0.0, 1.0) is None
    assert "10%" in (why_samples_are_unreliable(series(regular("+")), 0.0, 1.0) or "")
    assert "0%" in (why_samples_are_unreliable(series([]), 0.0, 1.0) or "")
    broken = series(regular("+" * 10), broken="no route")
    assert "could not run: no route" in (why_samples_are_unreliable(broken, 0.0, 1.0) or "")


def test_delay_in_sending_a_probe_does_not_inflate_the_estimated_minimum_downtime() -> None:
    """Asked at 0.1 s, but sent half a second later, when the server had gone for 0.05 s."""
    seen = [
        ProbeSample(at=0.0, ok=True),
        ProbeSample(at=0.1, ok=False, latency_s=0.5),
        *(ProbeSample(at=at, ok=False) for at in (0.61, 0.7, 0.8, 0.9)),
        ProbeSample(at=1.0, ok=True),
    ]
    (found,) = outages(seen, 1.1)
    went, back = 0.55, 0.95
    assert found.lower_s <= back - went
    assert found.upper_s is not None
    assert found.upper_s >= back - went


def test_probe_timeouts_shorten_confirmed_downtime_by_at_most_one_probe_interval() -> None:
    seen = [ProbeSample(at=at, ok=False, latency_s=2.0) for at in (1.0, 2.0, 3.0, 4.0)]
    assert certain_downtime_periods(seen, 3.0) == ((2.0, 4.0),)
