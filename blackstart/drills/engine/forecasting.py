"""The interface between a drill and the forecaster of its recovery time."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Protocol

from blackstart.drills.faults.base import BackupRestoreFault, Fault, FaultPlan, FaultReversibility
from blackstart.drills.safety.options import DrillOptions
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.forecast.model import ForecastOperation, ForecastScore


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
