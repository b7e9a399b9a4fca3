"""The complete prediction for an outage: the forecast, its critical path and suggested changes."""

from collections.abc import Mapping

from blackstart.model.results.verify_result import ObservedBoot
from blackstart.model.values.observed import Record
from blackstart.predict.forecast.model import CriticalPath, Forecast, SpeedupSuggestion


class ExplainedForecast(Record):
    """A forecast with its critical path and suggested changes.

    If there is no ``forecast``, ``error`` says why. ``unread`` maps each host whose past boots
    could not be read to the reason. ``observed`` has each host's latest judged reboot.
    """

    forecast: Forecast | None = None
    chain: CriticalPath | None = None
    proposals: tuple[SpeedupSuggestion, ...] = ()
    unread: Mapping[str, str] = {}
    error: str | None = None
    observed: tuple[ObservedBoot, ...] = ()
