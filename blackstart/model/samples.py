"""Samples of the probes, and the outages that follow from them.

An outage is an interval, so that its resolution shows: the lower bound covers consecutive failed
samples, the upper bound runs from the last good sample before to the first good one after. A
silence between two failed samples counts only for the upper bound: while nothing was asked, nothing
was seen down.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise

from pydantic import BaseModel, ConfigDict

MIN_COVERAGE = 0.5
"""Below this share of the expected samples, a series proves nothing."""


FROM_CACHE = "only from its cache"
"""First words of the detail when a name server would give the good answer only from its cache: it
forwards, and does not answer what is not cached."""


class Sample(BaseModel):
    """One answer. ``at`` and ``latency_s`` in seconds on the drill's monotonic clock."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    at: float
    ok: bool
    latency_s: float = 0.0
    detail: str = ""


class Series(BaseModel):
    """All answers of one probe. ``period_s`` is the sampling period in seconds.

    ``subject`` is the guest, host, server or service whose recovery it measures. ``broken`` says
    why the probe itself could not ask, which says nothing about its target; ``skipped`` counts the
    questions that were due and not asked, ``asked`` the others, so that lost answers are noticed.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    probe: str
    kind: str
    subject: str
    period_s: float
    samples: tuple[Sample, ...] = ()
    broken: str | None = None
    skipped: int = 0
    asked: int | None = None


class Outage(BaseModel):
    """Seconds of one outage as bounds. ``ended_at`` is ``None`` while it has not ended.

    ``upper_s`` is also ``None`` when the outage was there at the first sample: it has no upper
    bound.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    began_at: float
    ended_at: float | None
    lower_s: float
    upper_s: float | None


class Gap(BaseModel):
    """A period (seconds on the drill's clock) in which nothing was asked."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    began_at: float
    ended_at: float


def outages(samples: Sequence[Sample], max_gap_s: float) -> tuple[Outage, ...]:
    """Every run of failed samples, in order; ``samples`` must be sorted by time.

    ``max_gap_s``: the most seconds between consecutive samples; more is a silence.
    """
    found: list[Outage] = []
    last_good: float | None = None
    failed: list[Sample] = []
    for sample in samples:
        if not sample.ok:
            failed.append(sample)
            continue
        if failed:
            found.append(_outage(last_good, failed, sample, max_gap_s))
            failed = []
        last_good = sample.at
    if failed:
        found.append(_outage(last_good, failed, None, max_gap_s))
    return tuple(found)


def _outage(
    last_good: float | None, failed: Sequence[Sample], good: Sample | None, max_gap_s: float
) -> Outage:
    began = failed[0].at if last_good is None else last_good
    # Up is known from when the answer came: the kernel repeats a SYN, so that a connection begun
    # while
    # the target was down can still succeed a second later.
    ended = None if good is None else good.at + good.latency_s
    return Outage(
        began_at=began,
        ended_at=ended,
        lower_s=max(last - first for first, last in surely_down(failed, max_gap_s)),
        upper_s=None if ended is None or last_good is None else ended - last_good,
    )


def surely_down(samples: Sequence[Sample], max_gap_s: float) -> tuple[tuple[float, float], ...]:
    """The times of consecutive failed samples (drill's clock, s).

    A good sample ends such a period, and so does a silence of more than ``max_gap_s``.
    """
    runs: list[list[Sample]] = []
    going_on = False
    for sample in samples:
        if sample.ok:
            going_on = False
        elif going_on and sample.at - runs[-1][-1].at <= max_gap_s:
            runs[-1].append(sample)
        else:
            runs.append([sample])
            going_on = True
    return tuple((_down_since(run), run[-1].at) for run in runs)


def _down_since(failed: Sequence[Sample]) -> float:
    """When the first one had failed, or when the second one was asked.

    Not when the first one was asked: on a busy machine it may have been sent much later, and the
    target was up until then.
    """
    first, second = failed[0], failed[min(1, len(failed) - 1)]
    return min(first.at + first.latency_s, second.at)


def held_since(samples: Sequence[Sample], max_gap_s: float | None = None) -> float | None:
    """When the present unbroken run of good samples began; ``None`` when the last one failed.

    With ``max_gap_s`` (seconds), a longer silence between two samples breaks the run too.
    """
    since: float | None = None
    later: float | None = None
    for sample in reversed(samples):
        silent = later is not None and max_gap_s is not None and later - sample.at > max_gap_s
        if not sample.ok or silent:
            break
        since = sample.at
        later = sample.at
    return since


def longest_silence_s(period_s: float) -> float:
    """The most seconds between two samples that still count as regular.

    Three periods, and at least one period and a second: at 10 Hz a busy machine is late by a few
    periods without having missed anything.
    """
    return max(3 * period_s, period_s + 1.0)


def gaps(series: Series, began_at: float, ended_at: float) -> tuple[Gap, ...]:
    """Periods between two instants in which the probe did not ask: its machine was paused."""
    seen = [sample.at for sample in series.samples if began_at <= sample.at <= ended_at]
    edges = [began_at, *seen, ended_at]
    limit = longest_silence_s(series.period_s)
    return tuple(
        Gap(began_at=one, ended_at=other) for one, other in pairwise(edges) if other - one > limit
    )


def coverage(series: Series, began_at: float, ended_at: float) -> float:
    """The share (0 to 1) of the expected samples between two instants that exists."""
    promised = max(1.0, (ended_at - began_at) / series.period_s)
    seen = sum(1 for sample in series.samples if began_at <= sample.at <= ended_at)
    return min(1.0, seen / promised)


def distrust(series: Series, began_at: float, ended_at: float) -> str | None:
    """Why a series proves nothing between two instants; ``None`` when it does.

    Reasons: a broken probe, lost answers, no samples, or less than ``MIN_COVERAGE`` of them.
    """
    if series.broken is not None:
        return f"probe {series.probe} could not run: {series.broken}"
    if series.asked is not None and len(series.samples) < series.asked:
        lost = series.asked - len(series.samples)
        return f"probe {series.probe} lost {lost} of its {series.asked} samples"
    covered = coverage(series, began_at, ended_at)
    if covered < MIN_COVERAGE:
        return f"probe {series.probe} took only {covered:.0%} of the expected samples"
    return None
