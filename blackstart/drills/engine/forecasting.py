"""Write a drill's recovery forecast to the journal before the fault, and score it afterwards.

Neither step affects the verdict, even if it fails.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Protocol

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.faults.base import BackupRestoreFault, Fault, FaultPlan, FaultReversibility
from blackstart.drills.safety.options import DrillOptions, ProgressMessage, ProgressMessageKind
from blackstart.errors import describe_error
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.predict.forecast.expectation import NOT_MADE, SCORED, ExplainedForecast
from blackstart.predict.forecast.model import STEP, ForecastOperation, ForecastScore
from blackstart.predict.forecast.report import has_interval, notes


class RecoveryForecaster(Protocol):
    """Predicts how long the site will take to recover from a drill."""

    def begin(
        self, options: DrillOptions, operation: ForecastOperation, before: SiteFacts
    ) -> Callable[[], ExplainedForecast]:
        """Start a forecast after the guards have passed, and return a function that finishes it.

        That function is called just before the fault is injected.
        """

    def score(self, directory: Path) -> ForecastScore | None:
        """Score the forecast of the drill in a directory; ``None`` if it cannot be scored."""


def describe_drill_for_forecast(
    options: DrillOptions, faults: Sequence[Fault], plan: FaultPlan
) -> ForecastOperation:
    """Describe a drill for the forecaster, based on the plan of its first fault."""
    first = faults[0]
    return ForecastOperation(
        fault=plan.fault,
        target=plan.target,
        scenario=options.scenario,
        blast_radius=plan.blast_radius,
        nodes_down=plan.nodes_down,
        off_s=plan.planned_downtime_s,
        later_s=plan.extra_downtime_s,
        held=plan.reversibility is FaultReversibility.REVERSIBLE,
        followed=len(faults) > 1,
        options=tuple(plan.strength.options()),
        copies=first.restored_guests if isinstance(first, BackupRestoreFault) else (),
    )


def begin_forecast(
    forecaster: RecoveryForecaster,
    options: DrillOptions,
    operation: ForecastOperation,
    before: SiteFacts,
) -> Callable[[], ExplainedForecast]:
    """Call ``forecaster.begin``, turning any error into a result without a forecast."""
    try:
        return forecaster.begin(options, operation, before)
    except Exception as error:
        return partial(ExplainedForecast, error=describe_error(error))


def record_forecast(log: DrillLogWriter, finish: Callable[[], ExplainedForecast]) -> None:
    """Finish the forecast, write it to the journal and display it."""
    try:
        expectation = finish()
        lines = notes(expectation)
    except Exception as error:
        expectation = ExplainedForecast(error=describe_error(error))
        lines = notes(expectation)
    if expectation.forecast is None:
        log.write(NOT_MADE, reason=expectation.error)
    else:
        log.write(STEP, **expectation.forecast.model_dump(mode="json"))
    log.note(
        ProgressMessage(lines[0], ProgressMessageKind.FORECAST, timed=has_interval(expectation))
    )
    for line in lines[1:]:
        log.note(ProgressMessage(line, ProgressMessageKind.FORECAST_DETAIL))


def score_forecast(forecaster: RecoveryForecaster, log: DrillLogWriter) -> None:
    """Compare the forecast with the measured recovery, and write the score to the journal.

    The probe samples must already be saved.
    """
    try:
        score = forecaster.score(log.directory)
    except Exception as error:
        log.note(f"the recovery forecast could not be scored: {describe_error(error)}")
        return
    if score is not None:
        log.write(SCORED, result=str(score), **score.model_dump(mode="json"))
