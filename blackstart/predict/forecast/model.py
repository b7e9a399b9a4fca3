"""Records for a downtime forecast, its score against a drill, and the suggested changes.

A *subject* is a probed node, guest, mount or service, or ``services/HOST``: the last of the
services that were compared on that host. ``predict.py`` calculates the forecast.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Literal
lazy from statistics import median

from pydantic import Field

from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Record
lazy from blackstart.model.outages.operation import PlannedOperation

COVERAGE = 0.9
"""The share of recovery times that forecast intervals are meant to contain."""
WIDE_S, WIDE_RATIO = 600.0, 5.0
"""An interval is useless if it exceeds both this width and this ratio of its ends."""
PLAN_S, PLAN_RATIO = 60.0, 5.0
"""An interval that exceeds both this width and this ratio is stored, but not printed."""


class ForecastOperation(Record):
    """The operation to forecast: a drill's fault, or a planned reboot, cold start or upgrade.

    - ``scenario``: distinguishes drills with the same fault and target; empty outside drills.
    - ``held``: the fault lasts until it is reverted.
    - ``followed``: further faults are injected after it.
    - ``copies``: the guests that a rehearsal restores.
    - ``options``: those that set a strength other than the default. They are not stored
      with a forecast, because its drill records the strength.
    """

    fault: str
    target: str = ""
    scenario: str = ""
    blast_radius: tuple[str, ...] = ()
    nodes_down: tuple[str, ...] = ()
    off_s: float = 0.0
    later_s: Mapping[str, float] = {}
    held: bool = False
    followed: bool = False
    copies: tuple[str, ...] = ()
    options: tuple[str, ...] = Field(default=(), exclude=True)

    @classmethod
    def from_operation(cls, act: PlannedOperation) -> ForecastOperation:
        """Build the record for a planned reboot, cold start or upgrade."""
        return cls(fault=act.kind, target=act.node or "")


class PredictionInterval(Record):
    """A 90% prediction interval in seconds; ``likely_s`` is the median."""

    lower_s: float
    likely_s: float
    upper_s: float

    @property
    def width_s(self) -> float:
        """Return the width of the interval in seconds."""
        return self.upper_s - self.lower_s

    @property
    def is_too_wide(self) -> bool:
        """Return whether the interval is too wide to be worth storing or scoring."""
        return self.width_s > WIDE_S and self.upper_s > WIDE_RATIO * self.lower_s

    @property
    def is_plannable(self) -> bool:
        """Return whether the interval is narrow enough to plan an outage with."""
        return self.width_s <= PLAN_S or self.upper_s <= PLAN_RATIO * self.lower_s

    def __str__(self) -> str:
        lower, upper = format_duration(self.lower_s), format_duration(self.upper_s)
        return lower if lower == upper else f"{lower} to {upper}"


class ForecastBasis(StrEnum):
    """The kind of data that a forecast recovery time is based on, most reliable first.

    ``ESTIMATE`` means that some step was never measured, and was taken from similar components or
    typical values. ``BUDGET``, ``UNKNOWN`` and ``NEVER`` come without an interval.
    """

    DRILLS = "drills"
    OTHER_DRILLS = "other drills"
    BOOTS = "boots"
    PRESENT_BOOT = "present boot"
    ESTIMATE = "estimate"
    BUDGET = "budget"
    UNKNOWN = "unknown"
    NEVER = "never"


Origin = Literal["start", "power", "revert"]
"""The zero point of a time: the start of the operation, the return of power, or the revert."""


class RecoveryForecast(Record):
    """The forecast for one subject (host, guest or service): when it goes down and recovers.

    - ``gone``: when it goes down, from the start of the operation; ``None`` if unknown.
    - ``back``: when it has recovered for good, measured from ``counted_from``.
    - ``source``: the data behind the interval, or why there is no interval.
    - ``budget_s``, ``not_before_s``: if there is no data, its allowed recovery time (not a
      forecast), and the earliest time at which its dependencies recover.
    - ``during``: in an upgrade, the node from whose reboot the times count.
    - ``too_wide``: an interval was calculated, but was too wide to be useful.
    """

    subject: str
    basis: ForecastBasis
    source: str
    counted_from: Origin = "start"
    gone: PredictionInterval | None = None
    back: PredictionInterval | None = None
    budget_s: float | None = None
    not_before_s: float | None = None
    during: str | None = None
    too_wide: bool = False

    @property
    def likely_downtime_s(self) -> float | None:
        """Return the likely downtime, excluding the time for which a fault is held."""
        if self.back is None:
            return None
        gone_s = self.gone.likely_s if self.gone and self.counted_from == "start" else 0.0
        return max(0.0, self.back.likely_s - gone_s)


class Forecast(Record):
    """The predicted recovery times of everything that an operation takes down, earliest first.

    Times are measured from ``counted_from``. The exception is a subject that recovers while the
    fault is still active: its time is measured from the start of the operation.
    """

    occasion: ForecastOperation
    counted_from: Origin
    returns: tuple[RecoveryForecast, ...]


# --- What drills measured, and how accurate the forecasts were.


class MeasuredOutage(Record):
    """One subject's measured outage in a drill, in seconds since the injection.

    It went down at ``gone_s``, and recovered for good between the probes at ``lower_s`` and
    ``upper_s``. ``upper_s`` is ``None`` if, when the probes stopped, it was still down or had not
    yet been up for the required time.
    """

    gone_s: float
    lower_s: float
    upper_s: float | None

    @property
    def recovery_midpoint_s(self) -> float:
        """Return the midpoint of the bounds, or the lower bound if the subject did not recover."""
        return self.lower_s if self.upper_s is None else (self.lower_s + self.upper_s) / 2


class MeasuredOutages(Record):
    """The outages measured in a drill, by subject.

    ``held_s`` is the time until the revert or the return of power. ``stayed_up`` lists the subjects
    whose probes worked and saw no outage.
    """

    held_s: float = 0.0
    seen: Mapping[str, MeasuredOutage] = {}
    stayed_up: tuple[str, ...] = ()


SETTINGS = frozenset(
    {"startup", "onboot", "boot.autostart.priority", "boot.autostart.delay", "cores", "memory"}
)
"""The keys of a guest's configuration that affect its boot time."""


class PastDrill(Record):
    """A completed real drill, with the site's configuration at that time.

    ``placed`` has each guest's node and ``settings`` its ``SETTINGS``; both omit guests that could
    not be read. ``forecast`` is the forecast that was made for the drill.
    """

    id: str
    occasion: ForecastOperation
    measured: MeasuredOutages
    placed: Mapping[str, str] = {}
    settings: Mapping[str, Mapping[str, str]] = {}
    forecast: Forecast | None = None


class ForecastOutcome(StrEnum):
    """How a measured recovery time compares with its forecast. Only the first three are scored."""

    WITHIN = "within"
    EARLY = "early"
    LATE = "late"
    NOT_MEASURED = "not measured"
    NO_FORECAST = "no forecast"


class ScoredRecoveryForecast(Record):
    """One subject's measured recovery time, compared with its forecast.

    ``back_s`` is measured from the same moment as the forecast, and is ``None`` if the subject did
    not recover. ``width`` is the width of the forecast interval divided by the measured outage.
    """

    subject: str
    outcome: ForecastOutcome
    basis: ForecastBasis | None = None
    expected: PredictionInterval | None = None
    back_s: float | None = None
    width: float | None = None


class ForecastScore(Record):
    """The accuracy of one drill's forecast."""

    returns: tuple[ScoredRecoveryForecast, ...]

    def with_outcomes(self, *outcomes: ForecastOutcome) -> tuple[ScoredRecoveryForecast, ...]:
        """Return the scored recoveries with any of these outcomes."""
        return tuple(item for item in self.returns if item.outcome in outcomes)

    @property
    def hit_count(self) -> int:
        """Return how many recovery times were within their interval."""
        return len(self.with_outcomes(ForecastOutcome.WITHIN))

    @property
    def misses(self) -> tuple[ScoredRecoveryForecast, ...]:
        """Return the recoveries that were outside their interval."""
        return self.with_outcomes(ForecastOutcome.EARLY, ForecastOutcome.LATE)

    @property
    def scored_count(self) -> int:
        """Return how many recoveries had an interval and were measured."""
        return self.hit_count + len(self.misses)

    @property
    def relative_interval_widths(self) -> tuple[float, ...]:
        """Return the width of each scored interval, as a share of its outage."""
        return tuple(item.width for item in self.returns if item.width is not None)

    @property
    def median_interval_width(self) -> float | None:
        """Return the median of ``relative_interval_widths``."""
        return median(self.relative_interval_widths) if self.relative_interval_widths else None

    def __str__(self) -> str:
        if not self.scored_count:
            text = "no recovery time could be compared with a forecast"
        elif self.scored_count == 1:
            relation = "within" if self.hit_count else "outside"
            text = f"the recovery time was {relation} the forecast range"
        else:
            share = f"{self.hit_count} of {self.scored_count}"
            text = f"{share} recovery times were within the forecast range"
        left_out = (
            (len(self.with_outcomes(ForecastOutcome.NO_FORECAST)), "had no forecast"),
            (len(self.with_outcomes(ForecastOutcome.NOT_MEASURED)), "not measured"),
        )
        rest = ", ".join(f"{count} {what}" for count, what in left_out if count)
        return f"{text} ({rest})" if rest else text


class ForecastCalibration(Record):
    """How accurate the forecasts were over several drills.

    - ``width``: the median of the interval widths, each divided by its outage.
    - ``chance``: the probability of this many misses if the intervals really covered 90%.
    - ``too_narrow``: that probability is so low that the intervals must be too narrow.
    """

    drills: int
    hits: int
    counted: int
    width: float | None
    chance: float
    too_narrow: bool

    @property
    def coverage(self) -> float | None:
        """Return the share of scored recovery times that were within their interval."""
        return self.hits / self.counted if self.counted else None


# --- The critical path, and changes that would shorten it.


class CriticalPathStep(Record):
    """One step of a critical path. ``what`` is printed after the time: "while pve1 boots"."""

    part: str
    seconds: float
    what: str


class CriticalPath(Record):
    """The critical path of a subject's outage; the steps add up to the downtime ``away_s``."""

    subject: str
    away_s: float
    steps: tuple[CriticalPathStep, ...]

    @property
    def longest_step(self) -> CriticalPathStep:
        """Return the step that takes the most time."""
        return max(self.steps, key=lambda step: step.seconds)

    def __str__(self) -> str:
        away, most = format_duration(self.away_s), format_duration(self.longest_step.seconds)
        share = f", including {most}" if len(self.steps) > 1 else ""
        return f"{self.subject} is down for {away}{share} {self.longest_step.what}"


ProposalKind = Literal["start-delay", "start-order", "stop-timeout", "slow-unit"]


class SpeedupSuggestion(Record):
    """A suggested change that is forecast to bring ``subject`` back ``gain_s`` seconds sooner.

    Run ``command`` as root on ``host`` to apply it, and ``undo`` to revert it. ``helps`` and
    ``delays`` have the seconds that each subject gains or loses. ``caution`` is a condition that
    the user must check, because the boot graph cannot. Both commands are empty if the user must
    make the change by hand.
    """

    kind: ProposalKind
    text: str
    host: str
    command: str
    undo: str
    subject: str
    gain_s: float
    helps: Mapping[str, float]
    delays: Mapping[str, float] = {}
    caution: str = ""
