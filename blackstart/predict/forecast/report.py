"""Format a forecast: the headline, each recovery time, the critical path and suggested changes."""

from collections.abc import Iterable, Iterator, Sequence

from blackstart.model.values.durations import format_duration, format_duration_compact
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastOutcome,
    ForecastScore,
    RecoveryForecast,
    ScoredRecoveryForecast,
    SpeedupSuggestion,
)
lazy from blackstart.model.values.text import join_first
lazy from blackstart.predict.forecast.expectation import ExplainedForecast

FEW = 3
"""How many recovery times are shown without ``--all``."""
NOTE = "forecast: "
"""The prefix of the drill note that contains the forecast's headline."""
NOT_KNOWN = "duration unknown"
NOT_MEASURED = "not measured yet"
TOO_WIDE = "the past measurements are too few or vary too much"
Line = tuple[str, str]
"""A line of output: its label and its text."""

_ORIGINS = {"start": "after {}", "power": "{} after power returns", "revert": "{} after the revert"}
_BASES = {
    ForecastBasis.BOOTS: "past boots",
    ForecastBasis.PRESENT_BOOT: "the last boot",
}


def _printable_forecast(expectation: ExplainedForecast) -> Forecast | None:
    """Return the forecast without estimates and very wide intervals; the JSON has them."""
    if expectation.forecast is None:
        return None
    returns = tuple(map(_printable_return, expectation.forecast.returns))
    return expectation.forecast.model_copy(update={"returns": returns})


def _printable_return(item: RecoveryForecast) -> RecoveryForecast:
    if item.basis is ForecastBasis.ESTIMATE:
        return item.model_copy(update={"back": None, "gone": None})
    if item.back is not None and not item.back.is_plannable:
        return item.model_copy(update={"back": None, "gone": None, "too_wide": True})
    if item.gone is not None and not item.gone.is_plannable:
        return item.model_copy(update={"gone": None})
    return item


def has_interval(expectation: ExplainedForecast) -> bool:
    """Return whether any subject has an interval that rests on measurements."""
    forecast = _printable_forecast(expectation)
    return forecast is not None and any(item.back for item in forecast.returns)


def predicts_loss(forecast: Forecast) -> bool:
    """Return whether any host or service is expected not to come back."""
    return any(item.basis is ForecastBasis.NEVER for item in forecast.returns)


def headline(expectation: ExplainedForecast) -> str:
    """Summarise how many subjects go down, when the last is back, and the data behind that."""
    forecast = _printable_forecast(expectation)
    if forecast is None:
        return f"{NOT_KNOWN}: no forecast could be made ({expectation.error})"
    returns = forecast.returns
    if not returns:
        return "no probed host or service is expected to go down"
    timed = [item for item in returns if item.back is not None]
    never = sum(item.basis is ForecastBasis.NEVER for item in returns)
    lost = f"; {never} would not come back" * bool(never)
    if not timed:
        if never == len(returns):
            who = returns[0].subject if never == 1 else f"all {never} affected hosts and services"
            return f"{who} would not come back"
        if wide := next((item for item in returns if item.too_wide), None):
            return f"{NOT_KNOWN}: {TOO_WIDE}; {wide.source}{lost}"
        reason = "no past boot or drill has measured it"
        if any(item.basis is ForecastBasis.ESTIMATE for item in returns):
            reason = f"{NOT_MEASURED}; a drill measures it"
        return f"{NOT_KNOWN}: {reason}{lost}"
    last = _sort_latest_first(forecast, timed)[0]
    unknown = len(returns) - len(timed) - never
    count = f"{len(timed)} of {len(returns)}" if len(timed) < len(returns) else f"all {len(timed)}"
    who = f"{count} affected hosts and services"
    who = last.subject if len(returns) == 1 else who
    used = {item.basis for item in timed}
    bases = ", ".join(_BASES.get(basis, basis) for basis in ForecastBasis if basis in used)
    rest = f"; no forecast for {unknown}" * bool(unknown)
    return f"{who} {_format_recovery(last)} (based on {bases}){rest}{lost}"


def _sort_latest_first(
    forecast: Forecast, returns: Iterable[RecoveryForecast]
) -> list[RecoveryForecast]:
    """Sort recoveries by latest first, with those that have no interval at the end."""
    return sorted(
        returns,
        key=lambda it: (
            it.back is None,
            it.counted_from != forecast.counted_from,
            -it.back.upper_s if it.back else 0.0,
        ),
    )


def _format_recovery(item: RecoveryForecast) -> str:
    verb = "expected to serve" if item.subject.startswith("copy/") else "expected back"
    if item.during is not None:
        return f"{verb} {item.back} into the reboot of {item.during}"
    return f"{verb} {_ORIGINS[item.counted_from].format(item.back)}"


def format_subject_forecast(item: RecoveryForecast) -> str:
    """Describe when one subject goes down and recovers, and the source of that forecast."""
    item = _printable_return(item)
    if item.basis is ForecastBasis.ESTIMATE:
        return f"{item.subject}: recovery time {NOT_MEASURED} (known so far: {item.source})"
    if item.back is not None:
        when = _format_recovery(item)
    elif item.basis is ForecastBasis.NEVER:
        when = "would not come back"
    elif item.too_wide:
        when = f"recovery time unknown: {TOO_WIDE}"
    else:
        limits = (("at least {}", item.not_before_s), ("up to {} allowed", item.budget_s))
        known = [text.format(format_duration_compact(limit)) for text, limit in limits if limit]
        when = ", ".join(["recovery time unknown", *known])
    return f"{item.subject}: {_format_going_down(item)}{when} ({item.source})"


def _format_going_down(item: RecoveryForecast) -> str:
    return f"goes down after {item.gone}, " if item.gone and item.gone.upper_s >= 1 else ""


def recovery_lines(expectation: ExplainedForecast, most: int | None) -> list[Line]:
    """Return a line for each subject in order of time, or only for the ``most`` latest."""
    forecast = _printable_forecast(expectation)
    if forecast is None:
        return []
    shown: Sequence[RecoveryForecast] = forecast.returns
    if len(shown) == 1 and shown[0].back is not None:  # the headline has its interval
        only = shown[0]
        return [("", f"  {only.subject}: {_format_going_down(only)}based on {only.source}")]
    if most is not None and len(shown) > most:
        shown = [it for it in _sort_latest_first(forecast, shown)[:most] if it.back][::-1]
    lines = [("", f"  {format_subject_forecast(item)}") for item in shown]
    rest = len(forecast.returns) - len(shown)
    return [*lines, *([("", f"  {rest} more; use --all to list them")] if shown and rest else [])]


def critical_path_lines(expectation: ExplainedForecast, *, steps: bool) -> list[Line]:
    """Return a line that summarises the critical path and, with ``steps``, one for each step."""
    longest, forecast = expectation.chain, expectation.forecast
    returns = forecast.returns if forecast else ()
    estimated = {item.subject for item in returns if item.basis is ForecastBasis.ESTIMATE}
    if longest is None or longest.subject in estimated:
        return []
    each = [("", f"  {format_duration(it.seconds):>6} {it.what}") for it in longest.steps]
    return [("longest", str(longest)), *(each if steps and len(each) > 1 else ())]


def suggestion_lines(expectation: ExplainedForecast, most: int | None) -> list[Line]:
    """Return the lines for the best suggested changes; a command always comes with its caution."""
    shown = expectation.proposals[:most]
    lines = [line for item in shown for line in _proposal_lines(item, undo=most is None)]
    rest = len(expectation.proposals) - len(shown)
    if rest:
        hint = "use --all to list every change that would speed up recovery"
        lines.append(("shorter", f"{rest} more suggested; {hint}"))
    return lines


def _proposal_lines(item: SpeedupSuggestion, *, undo: bool) -> Iterator[Line]:
    yield (
        "shorter",
        f"{item.subject} would be back {format_duration(item.gain_s)} sooner: {item.text}",
    )
    if item.command:
        yield "", f"  on {item.host}: {item.command}"
    if item.delays:
        later = (f"{name} by {format_duration(by_s)}" for name, by_s in item.delays.items())
        yield "", f"  this change delays {', '.join(later)}"
    if item.caution:
        yield "", f"  caution: {item.caution}"
    if undo and item.undo:
        yield "", f"  undo: {item.undo}"


def detail_blocks(expectation: ExplainedForecast, *, everything: bool) -> list[list[Line]]:
    """Return the lines that follow the headline, in blocks that must not be split."""
    gaps = [
        f"  could not read the past boots of {host}: {why}"
        for host, why in expectation.unread.items()
    ]
    observed = [("last boot", it.summary) for it in expectation.observed]
    if not everything:
        first = (
            recovery_lines(expectation, FEW)
            if has_interval(expectation)
            else [("", it) for it in gaps[:1]]
        )
        return [
            first,
            observed[:FEW],
            critical_path_lines(expectation, steps=False),
            suggestion_lines(expectation, 1),
        ]
    if expectation.forecast is not None and expectation.error:
        gaps.append(f"  the calculation is incomplete: {expectation.error}")
    return [
        [*recovery_lines(expectation, None), *(("", text) for text in gaps), *observed],
        critical_path_lines(expectation, steps=True),
        suggestion_lines(expectation, None),
    ]


def lines(expectation: ExplainedForecast, *, everything: bool) -> list[Line]:
    """Return the headline and its details as labelled lines."""
    blocks = detail_blocks(expectation, everything=everything)
    return [("downtime", headline(expectation)), *(line for block in blocks for line in block)]


def notes(expectation: ExplainedForecast) -> list[str]:
    """Return the whole forecast as unlabelled notes for a drill's log."""
    (_, first), *others = lines(expectation, everything=True)
    return [NOTE + first, *(f"{label}: {text}" if label else text for label, text in others)]


# --- Accuracy.


def measured_score(score: ForecastScore | None) -> ForecastScore | None:
    """Return the score of the intervals that are printed; ``None`` if none of those is scored.

    The others are so wide that a time within them shows nothing.
    """
    returns = tuple(
        item.model_copy(
            update={"outcome": ForecastOutcome.NO_FORECAST, "expected": None, "width": None}
        )
        if item.basis is ForecastBasis.ESTIMATE
        or (item.expected and not item.expected.is_plannable)
        else item
        for item in (score.returns if score else ())
    )
    measured = ForecastScore(returns=returns)
    return measured if measured.scored_count else None


def format_score(score: ForecastScore) -> str:
    """Summarise how many recovery times were within their forecast, and name the first misses."""
    misses = [_format_miss(item) for item in score.misses]
    return f"{score}: {join_first(misses, FEW)}" if misses else str(score)


def _format_miss(item: ScoredRecoveryForecast) -> str:
    if item.back_s is None:
        return f"{item.subject} did not recover (forecast: {item.expected})"
    word = "early" if item.outcome is ForecastOutcome.EARLY else "late"
    took = format_duration(max(item.back_s, 0.0))
    return f"{item.subject} was {word} at {took} (forecast: {item.expected})"


def score_table_rows(
    forecast: Forecast | None, score: ForecastScore | None
) -> Iterator[tuple[str, ...]]:
    """Yield table rows of subject, forecast, measured recovery time, outcome and source."""
    sources = {it.subject: it.source for it in forecast.returns} if forecast else {}
    for item in score.returns if score else ():
        back = "-" if item.back_s is None else format_duration(max(item.back_s, 0.0))
        expected = str(item.expected or "-")
        yield item.subject, expected, back, item.outcome.value, sources.get(item.subject, "")
