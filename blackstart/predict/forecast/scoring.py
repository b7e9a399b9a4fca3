"""Score forecasts against measured recovery times, for one drill and over many."""

from collections.abc import Iterable
from math import comb
from statistics import median

from blackstart.predict.forecast.model import (
    COVERAGE,
    Forecast,
    ForecastCalibration,
    ForecastOutcome,
    ForecastScore,
    MeasuredOutage,
    MeasuredOutages,
    RecoveryForecast,
    ScoredRecoveryForecast,
)

RECENT = 20
"""How many of the newest drills decide whether the forecasts are currently too narrow."""
ALARM = 0.02
"""A number of misses that is less probable than this is reported as a finding."""
VAGUE = 2.0
"""A measurement this many times wider than the forecast is too imprecise to score it."""
_UNSCORED = (ForecastOutcome.NOT_MEASURED, ForecastOutcome.NO_FORECAST)


def score(forecast: Forecast, measured: MeasuredOutages) -> ForecastScore:
    """Compare each forecast with its measurement, then list what went down without a forecast.

    The measured recovery time is the midpoint between the two probes around it.
    """
    scored = [_score_subject(item, measured) for item in forecast.returns]
    expected = {item.subject for item in forecast.returns}
    scored += [
        ScoredRecoveryForecast(subject=name, outcome=ForecastOutcome.NO_FORECAST)
        for name in measured.seen
        if name not in expected
    ]
    return ForecastScore(returns=tuple(scored))


def _score_subject(expected: RecoveryForecast, measured: MeasuredOutages) -> ScoredRecoveryForecast:
    seen = measured.seen.get(expected.subject)
    origin_s = 0.0 if expected.counted_from == "start" else measured.held_s
    outcome = _compare_with_interval(expected, seen, origin_s)
    back_s = width = None
    if seen is not None and seen.upper_s is not None:
        back_s = round(seen.recovery_midpoint_s - origin_s, 3)
        away_s = seen.upper_s - max(seen.gone_s, origin_s)
        if expected.back is not None and outcome not in _UNSCORED and away_s > 0:
            width = round(expected.back.width_s / away_s, 3)
    return ScoredRecoveryForecast(
        subject=expected.subject,
        outcome=outcome,
        basis=expected.basis,
        expected=expected.back,
        back_s=back_s,
        width=width,
    )


def _compare_with_interval(
    expected: RecoveryForecast, seen: MeasuredOutage | None, origin_s: float
) -> ForecastOutcome:
    if expected.back is None or expected.back.is_too_wide:  # a stored forecast may have one
        return ForecastOutcome.NO_FORECAST
    if seen is None:
        return ForecastOutcome.NOT_MEASURED
    first_s, last_s = expected.back.lower_s + origin_s, expected.back.upper_s + origin_s
    if seen.lower_s > last_s:
        return ForecastOutcome.LATE
    if seen.upper_s is None or (
        seen.upper_s >= first_s and seen.upper_s - seen.lower_s > VAGUE * expected.back.width_s
    ):
        return ForecastOutcome.NOT_MEASURED
    if seen.recovery_midpoint_s < first_s:
        return ForecastOutcome.EARLY
    return ForecastOutcome.LATE if seen.recovery_midpoint_s > last_s else ForecastOutcome.WITHIN


def summarise_accuracy(scores: Iterable[ForecastScore]) -> ForecastCalibration:
    """Summarise the accuracy of forecasts over several drills, given oldest first.

    This includes a test of whether the last 20 drills missed their intervals too often. Misses
    within one drill are correlated, so each drill is a single trial, weighted by its share of
    misses. The test is binomial, which is conservative: of all trials with a mean of 10%,
    all-or-nothing ones vary the most.
    """
    counted = [item for item in scores if item.scored_count]
    widths = [width for item in counted for width in item.relative_interval_widths]
    shares = [len(item.misses) / item.scored_count for item in counted[-RECENT:]]
    whole, fraction = divmod(sum(shares), 1.0)
    fewer, more = (_binomial_tail(int(whole) + extra, len(shares)) for extra in (0, 1))
    chance = fewer + fraction * (more - fewer)
    return ForecastCalibration(
        drills=len(counted),
        hits=sum(item.hit_count for item in counted),
        counted=sum(item.scored_count for item in counted),
        width=median(widths) if widths else None,
        chance=round(chance, 6),
        too_narrow=chance < ALARM,
    )


def _binomial_tail(misses: int, trials: int) -> float:
    return sum(
        comb(trials, count) * (1 - COVERAGE) ** count * COVERAGE ** (trials - count)
        for count in range(misses, trials + 1)
    )
