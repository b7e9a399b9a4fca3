"""Scores the forecast of a drill that is about to end.

The score goes into the journal, so that a later version with another calculation does not change
the summary of a drill that has been signed.
"""

from pathlib import Path

from blackstart.predict.forecast.model import ForecastScore
from blackstart.predict.forecast.scoring import score
from blackstart.reports.drill.previous_times import past_drill
from blackstart.reports.drill.summary import summarise


def score_so_far(directory: Path) -> ForecastScore | None:
    """Score the forecast of a drill that is about to end; ``None`` if it cannot be scored."""
    drill = past_drill(summarise(directory).model_copy(update={"complete": True}), directory)
    if drill is None or drill.forecast is None:
        return None
    return score(drill.forecast, drill.measured)
