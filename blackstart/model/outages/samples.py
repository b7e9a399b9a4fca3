"""Probe samples, and the outages that are derived from them.

An outage's length is an interval, which shows the sampling resolution. The lower bound covers
consecutive failed samples; the upper bound runs from the last good sample before to the first good
one after. A pause between two failed samples counts only for the upper bound, since nothing was
observed during it.
"""

from collections.abc import Sequence
from itertools import pairwise

from pydantic import BaseModel, ConfigDict, Field

MIN_COVERAGE = 0.5
"""The fraction of its expected samples that a series needs in order to count as evidence."""


class ProbeSample(BaseModel):
    """One result of a probe; ``at`` and ``latency_s`` are seconds on the drill's clock."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    at: float
    ok: bool
    latency_s: float = 0.0
    detail: str = ""
    from_cache: bool = Field(default=False, exclude=True)
    """Whether a forwarding DNS server answers only from its cache. It is not stored."""


class ProbeSeries(BaseModel):
    """All samples of one probe, taken every ``period_s`` seconds.

    ``subject`` is the guest, host, server or service whose recovery it measures. ``broken`` says
    why the probe itself could not run, which says nothing about its target. ``skipped`` counts the
    requests that were due but not sent, and ``asked`` those that were sent, so that lost samples
    are noticed. ``resumed_at`` is when sampling continued after a reboot of the probing machine.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    probe: str
    kind: str
    subject: str
    period_s: float
    samples: tuple[ProbeSample, ...] = ()
    broken: str | None = None
    skipped: int = 0
    asked: int | None = None
    resumed_at: float | None = Field(default=None, exclude_if=lambda at: at is None)

    def resuming(self, earlier: Sequence[ProbeSample]) -> ProbeSeries:
        """Return this series as the continuation of samples from before such a reboot."""
        update = {
            "samples": (*earlier, *self.samples),
            "asked": self.asked and self.asked + len(earlier),
            "resumed_at": self.samples[0].at if self.samples else None,
        }
        return self.model_copy(update=update)


class ProbeOutage(BaseModel):
    """One outage, with lower and upper bounds on its length; ``ended_at`` is ``None`` if ongoing.

    ``upper_s`` is also ``None`` if the target was already down at the first sample.
    """

    model_config = ConfigDict(frozen=True, extra="forbid")

    began_at: float
    ended_at: float | None
    lower_s: float
    upper_s: float | None


class SamplingGap(BaseModel):
    """A period on the drill's clock in which a probe took no samples."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    began_at: float
    ended_at: float


def outages(samples: Sequence[ProbeSample], max_gap_s: float) -> tuple[ProbeOutage, ...]:
    """Return an outage for each run of failed samples; ``samples`` must be sorted by time.

    A pause of more than ``max_gap_s`` between samples does not count towards the lower bound.
    """
    found: list[ProbeOutage] = []
    last_good: float | None = None
    failed: list[ProbeSample] = []
    for sample in samples:
        if not sample.ok:
            failed.append(sample)
            continue
        if failed:
            found.append(_build_outage(last_good, failed, sample, max_gap_s))
            failed = []
        last_good = sample.at
    if failed:
        found.append(_build_outage(last_good, failed, None, max_gap_s))
    return tuple(found)


def _build_outage(
    last_good: float | None,
    failed: Sequence[ProbeSample],
    good: ProbeSample | None,
    max_gap_s: float,
) -> ProbeOutage:
    began = failed[0].at if last_good is None else last_good
    # The target is known to be up only from when the answer arrived: the kernel repeats a SYN, so a
    # connection begun while the target was down can still succeed a second later.
    ended = None if good is None else good.at + good.latency_s
    return ProbeOutage(
        began_at=began,
        ended_at=ended,
        lower_s=max(last - first for first, last in certain_downtime_periods(failed, max_gap_s)),
        upper_s=None if ended is None or last_good is None else ended - last_good,
    )


def certain_downtime_periods(
    samples: Sequence[ProbeSample], max_gap_s: float
) -> tuple[tuple[float, float], ...]:
    """Return the start and end of each period in which consecutive samples failed.

    A good sample ends such a period, and so does a pause of more than ``max_gap_s``.
    """
    runs: list[list[ProbeSample]] = []
    going_on = False
    for sample in samples:
        if sample.ok:
            going_on = False
        elif going_on and sample.at - runs[-1][-1].at <= max_gap_s:
            runs[-1].append(sample)
        else:
            runs.append([sample])
            going_on = True
    return tuple((_first_certain_downtime(run), run[-1].at) for run in runs)


def _first_certain_downtime(failed: Sequence[ProbeSample]) -> float:
    """Return the earliest time at which the target of these failed samples was certainly down.

    That is when the first sample completed or the second began, whichever is earlier. The start of
    the first sample proves nothing: a busy machine may have sent the request much later.
    """
    first, second = failed[0], failed[min(1, len(failed) - 1)]
    return min(first.at + first.latency_s, second.at)


def healthy_since(samples: Sequence[ProbeSample], max_gap_s: float | None = None) -> float | None:
    """Return when the current run of good samples began; ``None`` if the last sample failed.

    With ``max_gap_s``, a longer pause between two samples also ends a run.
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
    """Return the longest pause between two samples that does not count as a gap.

    It is three sampling periods, but at least one period plus a second. At 10 Hz, a busy machine
    can be several periods late without missing an outage.
    """
    return max(3 * period_s, period_s + 1.0)


def gaps(series: ProbeSeries, began_at: float, ended_at: float) -> tuple[SamplingGap, ...]:
    """Return the periods between two times in which a probe took no samples."""
    seen = [sample.at for sample in series.samples if began_at <= sample.at <= ended_at]
    edges = [began_at, *seen, ended_at]
    limit = longest_silence_s(series.period_s)
    return tuple(
        SamplingGap(began_at=one, ended_at=other)
        for one, other in pairwise(edges)
        if other - one > limit
    )


def coverage(series: ProbeSeries, began_at: float, ended_at: float) -> float:
    """Return the fraction of the expected samples that a probe took between two times."""
    began_at = max(began_at, series.resumed_at or began_at)
    promised = max(1.0, (ended_at - began_at) / series.period_s)
    seen = sum(1 for sample in series.samples if began_at <= sample.at <= ended_at)
    return min(1.0, seen / promised)


def why_samples_are_unreliable(series: ProbeSeries, began_at: float, ended_at: float) -> str | None:
    """Return why a probe's samples between two times are unreliable; ``None`` if they are fine.

    The reasons are a broken probe, lost samples, or less than ``MIN_COVERAGE`` of the expected
    samples.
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
