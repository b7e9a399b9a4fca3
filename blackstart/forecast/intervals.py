"""From a few durations to an interval for the next one.

Durations are skewed and vary in proportion to their length, so this works on logarithms. The
spread is that of the errors which the same calculation would have made in the past, so it includes
drift. It is pooled over the site. One site repeats itself within 1% and another within 30%, so the
prior only says the order of magnitude, and two or three repeats outweigh it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from math import exp, log, sqrt
from statistics import NormalDist, fmean
from typing import NamedTuple

from blackstart.forecast.model import Interval

BELOW, ABOVE = NormalDist().inv_cdf(0.955), NormalDist().inv_cdf(0.97)
"""A little more than nine in ten, and more above: delays have a long tail even in logarithms."""
LEVEL_DECAY, SPREAD_DECAY = 0.65, 0.93
"""The weight of a sample against the next newer one, for the median and for the spread."""
FAR = 3.0
"""Standard deviations beyond which a sample is an outlier, or the first of a new level."""
TAILS = 4.0
"""Degrees of freedom of the errors: one stall among calm drills moves the spread little."""
DEVIATIONS = tuple(log(0.01) + step / 6 for step in range(28))
"""The logarithms of the standard deviations that a site may have: from 1% to 90%."""
ROUNDS = 3
POOL_WEIGHT = 6.0
"""As how many of a series' own errors the site's spread counts."""
LEAST_SHARE = 0.8
"""Of the site's variance, for a series that has been calmer so far."""


class Sample(NamedTuple):
    """A duration known to within ``resolution_s``. Samples of one drill or boot share ``event``,
    which grows with time."""

    seconds: float
    event: int
    resolution_s: float = 0.0


class Spread(NamedTuple):
    """A variance of logarithms.

    ``uncertainty``: the variance of the logarithm of its standard deviation; 1 is a factor of 2.7.
    ``offset_s`` is added before the logarithm: short times vary by seconds, not in proportion.
    """

    variance: float
    uncertainty: float
    offset_s: float

    @property
    def cautious(self) -> float:
        """The factor for the variance with which normal quantiles hold: for the long tails, and
        for its uncertainty."""
        return 1.4 + 2 * self.uncertainty


class Error(NamedTuple):
    """How far a prediction was off, squared, and how much of that resolution would explain."""

    squared: float
    blur: float


@dataclass
class Level:
    """Where a series of samples stands, as a logarithm.

    ``outlier``: how far the newest sample is from it, if too far to count yet. ``errors``: by
    event, that of each step's prediction.
    """

    mean: float
    newest: Sample
    weights: float = 1.0
    squared_weights: float = 1.0
    outlier: float = 0.0
    errors: dict[int, Error] = field(default_factory=dict)

    @property
    def inflation(self) -> float:
        """A prediction's variance over that of one sample: the mean is uncertain, too."""
        return 1 + self.squared_weights / self.weights**2

    def add(self, sample: Sample, spread: Spread) -> None:
        """Take in the next sample. Two outliers in a row on one side are a new level."""
        error = _logarithm(sample.seconds, spread) - self.mean
        blur = _blur(sample, spread)
        limit = FAR * sqrt((spread.variance * spread.cautious + blur) * self.inflation)
        if self.outlier * error > 0 and abs(error) > min(limit, abs(error - self.outlier)):
            self.mean, self.weights, self.squared_weights = self.mean + self.outlier, 1.0, 1.0
            error, limit = error - self.outlier, max(limit, FAR * sqrt(2 * spread.variance))
        self.errors[sample.event] = Error(error**2 / self.inflation, blur)
        self.newest, self.outlier = sample, error if abs(error) > limit else 0.0
        if not self.outlier:
            self.weights = LEVEL_DECAY * self.weights + 1
            self.squared_weights = LEVEL_DECAY**2 * self.squared_weights + 1
            self.mean += error / self.weights


def _logarithm(seconds: float, spread: Spread) -> float:
    return log(max(seconds, 0.0) + spread.offset_s)


def _blur(sample: Sample, spread: Spread) -> float:
    """The variance of an instant that lies anywhere between two questions of a probe."""
    return (sample.resolution_s / (max(sample.seconds, 0.0) + spread.offset_s)) ** 2 / 12


def level_of(samples: Sequence[Sample], spread: Spread) -> Level:
    """The level after these samples, the oldest first; there is at least one."""
    level = Level(_logarithm(samples[0].seconds, spread), samples[0])
    for sample in samples[1:]:
        level.add(sample, spread)
    return level


def pooled(series: Iterable[Sequence[Sample]], prior: Spread, likeness: float = 1.0) -> Spread:
    """The spread of all series together.

    The times of one event are late together, so it counts once however many they are. What is an
    outlier depends on the spread, hence the rounds; from the narrowest, or an outlier would hide in
    the spread that it causes. ``likeness``: the correlation of their spread with the one that is
    wanted, where the series are of something else.
    """
    repeated = [samples for samples in series if len(samples) > 1]
    if not repeated:
        return prior
    spread = Spread(exp(2 * DEVIATIONS[0]), 0.0, prior.offset_s)
    for _ in range(ROUNDS):
        errors: dict[int, list[Error]] = {}
        for samples in repeated:
            for event, error in level_of(samples, spread).errors.items():
                errors.setdefault(event, []).append(error)
        spread = _learnt(prior, [_together(errors[event], spread) for event in sorted(errors)])
    return Spread(
        prior.variance * (spread.variance / prior.variance) ** likeness,
        likeness**2 * spread.uncertainty + (1 - likeness**2) * prior.uncertainty,
        prior.offset_s,
    )


def _together(errors: Sequence[Error], spread: Spread) -> Error:
    """Their mean, in which a slow probe counts for little."""
    weights = [(spread.variance + it.blur) ** -2 for it in errors]
    return Error(*(fmean(column, weights) for column in zip(*errors, strict=True)))


def _learnt(prior: Spread, errors: Sequence[Error]) -> Spread:
    """Bayes' rule over ``DEVIATIONS``, for errors (the oldest first) that follow Student's t."""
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
    return Spread(exp(2 * mean), uncertainty, prior.offset_s)


def _own_variance(level: Level, spread: Spread) -> float:
    """The site's variance, moved towards that of this series."""
    total, weight = spread.variance * POOL_WEIGHT, POOL_WEIGHT
    for squared, blur in level.errors.values():
        beyond = min(squared, FAR**2 * (spread.variance + blur)) - blur
        total, weight = SPREAD_DECAY * total + beyond, SPREAD_DECAY * weight + 1
    return max(total / weight, LEAST_SHARE * spread.variance)


def interval(
    level: Level, spread: Spread, *, doubt: float = 0.0, widen: float = 1.0, shift: float = 0.0
) -> Interval:
    """The interval for the next sample.

    ``doubt``: a further standard deviation, where the samples are of something slightly different.
    ``widen``: a factor for the width. ``shift``: a change of level that may or may not have come;
    the interval covers both, as it does after an outlier.
    """
    variance = _own_variance(level, spread) * spread.cautious + _blur(level.newest, spread)
    deviation = widen * sqrt(variance * level.inflation + doubt**2)
    lower = level.mean + min(0.0, level.outlier, shift) - BELOW * deviation
    upper = level.mean + max(0.0, level.outlier, shift) + ABOVE * deviation
    return between(*(exp(it) - spread.offset_s for it in (lower, level.mean, upper)))


def between(lower_s: float, likely_s: float, upper_s: float) -> Interval:
    """An interval in order, not below zero, to a tenth of a second."""
    likely_s = max(0.0, likely_s)
    return Interval(
        lower_s=round(max(0.0, min(lower_s, likely_s)), 1),
        likely_s=round(likely_s, 1),
        upper_s=round(max(upper_s, likely_s), 1),
    )
