"""Write a drill's recovery forecast to the journal before the fault, and score it afterwards.

Neither step affects the verdict, even if it fails.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from blackstart.drills.engine.forecasting import describe_drill_for_forecast
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.safety.journal_steps import ForecastMade, ForecastScored
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.errors import describe_error
from blackstart.model.results.verdict import Judgement
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.report import notes


@dataclass
class ForecastRecorder(Measurement):
    """Records and scores the forecast, if the drill has a forecaster."""

    _finish: Callable[[], ExplainedForecast] | None = None
    _is_judged: bool = False

    def on_approved(self) -> None:
        """Start the forecast. A plan shows it at once."""
        drill = self.drill
        if drill.forecaster is None:
            return
        operation = describe_drill_for_forecast(drill.options, drill.faults, drill.plan)
        try:
            self._finish = drill.forecaster.begin(drill.options, operation, drill.before)
        except Exception as error:
            self._finish = partial(ExplainedForecast, error=describe_error(error))
        if drill.options.plan_only:
            self.start()

    def start(self) -> None:
        """Finish the forecast, write it to the journal and display it."""
        if self._finish is None:
            return
        try:
            expectation = self._finish()
            lines = notes(expectation)
        except Exception as error:
            expectation = ExplainedForecast(error=describe_error(error))
            lines = notes(expectation)
        if expectation.forecast is None:
            self.log.write("forecast.not-made", reason=expectation.error)
        else:
            ForecastMade(forecast=expectation.forecast).write_to(self.log)
        for line in lines:
            self.log.note(ProgressMessage(line, ProgressMessageKind.FORECAST))

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Allow ``close`` to score the forecast, which never affects the verdict."""
        self._is_judged = True
        return ()

    def close(self) -> None:
        """Compare the forecast with the measured recovery, and write the score to the journal."""
        if self.drill.forecaster is None or not self._is_judged:
            return
        try:
            score = self.drill.forecaster.score(self.log.directory)
        except Exception as error:
            self.log.note(f"the recovery forecast could not be scored: {describe_error(error)}")
            return
        if score is not None:
            ForecastScored(result=str(score), returns=score.returns).write_to(self.log)
