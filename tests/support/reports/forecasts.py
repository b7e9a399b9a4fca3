"""Forecasts for tests of what shows them."""

from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import (
    CriticalPath,
    CriticalPathStep,
    Forecast,
    ForecastBasis,
    ForecastOperation,
    PredictionInterval,
    RecoveryForecast,
    SpeedupSuggestion,
)


def between(lower_s: float, upper_s: float) -> PredictionInterval:
    return PredictionInterval(lower_s=lower_s, likely_s=(lower_s + upper_s) / 2, upper_s=upper_s)


def expectation(*subjects: str, others: tuple[RecoveryForecast, ...] = ()) -> ExplainedForecast:
    """Each subject is back ten seconds after the one before; the last waits for a start delay."""
    returns = tuple(
        RecoveryForecast(
            subject=subject,
            basis=ForecastBasis.DRILLS,
            source="3 drills",
            gone=between(4, 6),
            back=between(40 + 10 * number, 50 + 10 * number),
        )
        for number, subject in enumerate(subjects)
    )
    steps = (
        CriticalPathStep(part="node/pve1", seconds=20, what="while pve1 boots"),
        CriticalPathStep(
            part="start/web", seconds=60, what="because web starts after maas (`up=60`)"
        ),
    )
    proposal = SpeedupSuggestion(
        kind="start-delay",
        text="wait 20s after starting maas",
        host="pve1",
        command="qm set 102 --startup order=1,up=20",
        undo="qm set 102 --startup order=1,up=60",
        subject=subjects[-1],
        gain_s=40,
        helps={subjects[-1]: 40},
        caution="keep the delay if later guests need it",
    )
    occasion = ForecastOperation(fault="reboot", target="pve1")
    return ExplainedForecast(
        forecast=Forecast(occasion=occasion, counted_from="start", returns=(*returns, *others)),
        chain=CriticalPath(subject=subjects[-1], away_s=80, steps=steps),
        proposals=(proposal, proposal.model_copy(update={"command": "true"})),
    )
