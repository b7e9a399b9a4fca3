"""Calculate a prediction interval for the next duration from a few past ones.

Durations are skewed and vary in proportion to their length, so the calculation uses logarithms. The
spread is that of the errors that the same method would have made in the past, so it includes drift,
and it is pooled over the site. One site repeats within 1% and another within 30%, so the prior
gives only the order of magnitude, and two or three repeats outweigh it.
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from math import exp, log, sqrt
from statistics import NormalDist, fmean
from typing import NamedTuple

from blackstart.predict.forecast.model import PredictionInterval

BELOW, ABOVE = NormalDist().inv_cdf(0.955), NormalDist().inv_cdf(0.97)
"""Quantiles for slightly over 90% coverage; wider above, as delays have a long tail even in logs.
"""
LEVEL_DECAY, SPREAD_DECAY = 0.65, 0.93
"""The weight of a sample relative to the next newer one, for the level and for the spread."""
FAR = 3.0
"""A sample beyond this many standard deviations is an outlier, or the first of a new level."""
TAILS = 4.0
"""Degrees of freedom of the errors, so that one stall among steady drills has little effect."""
DEVIATIONS = tuple(log(0.01) + step / 6 for step in range(28))
"""The grid of log standard deviations that a site may have, from 1% to 90%."""
ROUNDS = 3
POOL_WEIGHT = 6.0
"""The weight of the site's spread, measured in errors of a single series."""
LEAST_SHARE = 0.8
"""The minimum variance of a series, as a share of the site's, however steady it has been."""


class DurationSample(NamedTuple):
    """One measured duration, accurate to within ``resolution_s`` seconds.

    ``event`` numbers the drill or boot that it is from; later ones have higher numbers.
    """

    seconds: float
    event: int
    resolution_s: float = 0.0


class LogDurationVariance(NamedTuple):
    """How much durations scatter: the ``variance`` of their logarithms.

    ``uncertainty`` says how well that is known. It is the variance of the log of the standard
    deviation, so 1 means a factor of 2.7.

    ``offset_s`` is added to each duration before taking the log, because short durations vary by a
    few seconds rather than by a percentage.
    """

    variance: float
    uncertainty: float
    offset_s: float

    @property
    def variance_inflation(self) -> float:
        """Return a safety factor for the variance, which allows for long tails and uncertainty."""
        return 1.4 + 2 * self.uncertainty


class PredictionResidual(NamedTuple):
    """A prediction's ``squared`` error, and the variance from inexact measuring (``blur``)."""

    squared: float
    blur: float


@dataclass
class RunningLogMean:
    """A running weighted mean of log durations, which predicts the next duration.

    If the newest sample is an outlier, it is left out of the mean for now, and ``outlier`` is its
    distance from the mean. ``errors`` records, by event, how badly each sample was predicted.
    """

    mean: float
    newest: DurationSample
    weights: float = 1.0
    squared_weights: float = 1.0
    outlier: float = 0.0
    errors: dict[int, PredictionResidual] = field(default_factory=dict)

    @property
    def variance_inflation(self) -> float:
        """Return how much the uncertainty of the mean multiplies a prediction's variance."""
        return 1 + self.squared_weights / self.weights**2

    def add(self, sample: DurationSample, spread: LogDurationVariance) -> None:
        """Update the mean with the next sample.

        A single outlier is held back. A second one in the same direction means that the duration
        has really changed, and the mean restarts from there.
        """
        error = _log_duration(sample.seconds, spread) - self.mean
        blur = _resolution_variance(sample, spread)
        limit = FAR * sqrt(
            (spread.variance * spread.variance_inflation + blur) * self.variance_inflation
        )
        if self.outlier * error > 0 and abs(error) > min(limit, abs(error - self.outlier)):
            self.mean, self.weights, self.squared_weights = self.mean + self.outlier, 1.0, 1.0
            error, limit = error - self.outlier, max(limit, FAR * sqrt(2 * spread.variance))
        self.errors[sample.event] = PredictionResidual(error**2 / self.variance_inflation, blur)
        self.newest, self.outlier = sample, error if abs(error) > limit else 0.0
        if not self.outlier:
            self.weights = LEVEL_DECAY * self.weights + 1
            self.squared_weights = LEVEL_DECAY**2 * self.squared_weights + 1
            self.mean += error / self.weights


def _log_duration(seconds: float, spread: LogDurationVariance) -> float:
    return log(max(seconds, 0.0) + spread.offset_s)


def _resolution_variance(sample: DurationSample, spread: LogDurationVariance) -> float:
    """Return the variance that the probes' sampling interval adds to a measured log duration.

    The true time is taken to be uniformly distributed between two consecutive probes.
    """
    return (sample.resolution_s / (max(sample.seconds, 0.0) + spread.offset_s)) ** 2 / 12


def running_mean(samples: Sequence[DurationSample], spread: LogDurationVariance) -> RunningLogMean:
    """Return the running mean of a non-empty series of samples, given oldest first."""
    level = RunningLogMean(_log_duration(samples[0].seconds, spread), samples[0])
    for sample in samples[1:]:
        level.add(sample, spread)
    return level


def pool_spread(
    series: Iterable[Sequence[DurationSample]], prior: LogDurationVariance, likeness: float = 1.0
) -> LogDurationVariance:
    """Estimate one common ``LogDurationVariance`` from several series of durations.

    Durations from the same drill or boot tend to be late together, so each such event counts only
    once. The estimate starts narrow and is iterated, because an outlier could otherwise widen the
    spread enough to hide itself.

    Pass a ``likeness`` below 1 if the series only resemble what is to be predicted. It is the
    correlation between their spread and the wanted one.
    """
    repeated = [samples for samples in series if len(samples) > 1]
    if not repeated:
        return prior
    spread = LogDurationVariance(exp(2 * DEVIATIONS[0]), 0.0, prior.offset_s)
    for _ in range(ROUNDS):
        errors: dict[int, list[PredictionResidual]] = {}
        for samples in repeated:
            for event, error in running_mean(samples, spread).errors.items():
                errors.setdefault(event, []).append(error)
        spread = _posterior_spread(
            prior, [_weighted_mean_error(errors[event], spread) for event in sorted(errors)]
        )
    return LogDurationVariance(
        prior.variance * (spread.variance / prior.variance) ** likeness,
        likeness**2 * spread.uncertainty + (1 - likeness**2) * prior.uncertainty,
        prior.offset_s,
    )


def _weighted_mean_error(
    errors: Sequence[PredictionResidual], spread: LogDurationVariance
) -> PredictionResidual:
    """Average prediction errors, giving less weight to those that were measured coarsely."""
    weights = [(spread.variance + it.blur) ** -2 for it in errors]
    return PredictionResidual(*(fmean(column, weights) for column in zip(*errors, strict=True)))


def _posterior_spread(
    prior: LogDurationVariance, errors: Sequence[PredictionResidual]
) -> LogDurationVariance:
    """Update a prior ``LogDurationVariance`` with observed prediction errors, using Bayes' rule.

    The errors are modelled as t-distributed, on the grid of log standard deviations ``DEVIATIONS``.
    """
    centre, fits = log(prior.variance) / 2, []
    for deviation in DEVIATIONS:
        fit = 0.0
        for error in errors:
            variance = exp(2 * deviation) + error.blur
            surprise = (TAILS + 1) * log(1 + error.squared / (TAILS * variance))
            fit = SPREAD_DECAY * fit - (log(variance) + surprise) / 2
        fits.append(fit - (deviation - centre) ** 2 / (2 * prior.uncertainty))
    best = max(fits)
    weights = [exp(fit - best) for fit in fits]
    mean = fmean(DEVIATIONS, weights)
    uncertainty = fmean([(it - mean) ** 2 for it in DEVIATIONS], weights)
    return LogDurationVariance(exp(2 * mean), uncertainty, prior.offset_s)


def _series_variance(level: RunningLogMean, spread: LogDurationVariance) -> float:
    """Return the variance for one series: a blend of the site-wide variance and its own errors."""
    total, weight = spread.variance * POOL_WEIGHT, POOL_WEIGHT
    for squared, blur in level.errors.values():
        beyond = min(squared, FAR**2 * (spread.variance + blur)) - blur
        total, weight = SPREAD_DECAY * total + beyond, SPREAD_DECAY * weight + 1
    return max(total / weight, LEAST_SHARE * spread.variance)


def prediction_interval(
    level: RunningLogMean,
    spread: LogDurationVariance,
    *,
    doubt: float = 0.0,
    widen: float = 1.0,
    shift: float = 0.0,
) -> PredictionInterval:
    """Return the prediction interval for the next duration in a series.

    - ``doubt``: an extra standard deviation, for samples that measure something slightly different
      from what is predicted.
    - ``widen``: a factor for the interval's width.
    - ``shift``: a possible change of the mean. The interval is extended to cover both means, as it
      is after an outlier.
    """
    variance = _series_variance(level, spread) * spread.variance_inflation + _resolution_variance(
        level.newest, spread
    )
    deviation = widen * sqrt(variance * level.variance_inflation + doubt**2)
    lower = level.mean + min(0.0, level.outlier, shift) - BELOW * deviation
    upper = level.mean + max(0.0, level.outlier, shift) + ABOVE * deviation
    return ordered_interval(*(exp(it) - spread.offset_s for it in (lower, level.mean, upper)))


def ordered_interval(lower_s: float, likely_s: float, upper_s: float) -> PredictionInterval:
    """Build an ordered, non-negative interval, rounded to a tenth of a second."""
    likely_s = max(0.0, likely_s)
    return PredictionInterval(
        lower_s=round(max(0.0, min(lower_s, likely_s)), 1),
        likely_s=round(likely_s, 1),
        upper_s=round(max(upper_s, likely_s), 1),
    )
