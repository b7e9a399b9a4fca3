"""A forecast of an outage as data: when each subject is away, how it turned out, and what would
shorten it. ``blackstart.forecast.predict`` calculates it.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from statistics import median
from typing import Literal

from blackstart.model.act import Act
from blackstart.model.observed import Record
from blackstart.model.quantities import format_duration

COVERAGE = 0.9
"""The share of returns that a forecast promises to contain."""
WIDE_S, WIDE_RATIO = 600.0, 5.0
"""An interval is useless if it exceeds both this width and this ratio of its ends."""
STEP = "forecast"
"""The step of a drill's journal whose data is its ``Forecast``."""


class Occasion(Record):
    """What is done to the site: a drill's fault with the values of its plan, or an act.

    ``scenario`` tells drills of one fault and target apart; it is empty for an act. ``held``: the
    fault lasts until it is reverted. ``followed``: further faults follow it. ``copies``: the guests
    that a rehearsal restores.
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

    @classmethod
    def of(cls, act: Act) -> Occasion:
        """The occasion of a reboot, a cold start or an upgrade."""
        return cls(fault=act.kind, target=act.node or "")


class Interval(Record):
    """Seconds from ``lower_s`` to ``upper_s`` in nine of ten cases; ``likely_s`` is the median."""

    lower_s: float
    likely_s: float
    upper_s: float

    @property
    def width_s(self) -> float:
        """Seconds between its ends."""
        return self.upper_s - self.lower_s

    @property
    def is_too_wide(self) -> bool:
        """Whether the interval is too wide to plan with, so that it is neither given nor scored."""
        return self.width_s > WIDE_S and self.upper_s > WIDE_RATIO * self.lower_s

    def __str__(self) -> str:
        lower, upper = format_duration(self.lower_s), format_duration(self.upper_s)
        return lower if lower == upper else f"{lower} to {upper}"


class Basis(StrEnum):
    """What a return rests on, the best first. The last three give no interval.

    ``estimate``: some step was never measured, and is taken from similar parts or usual values.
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
"""From what seconds count: the start of the act or fault, the return of power, or the revert."""


class Return(Record):
    """When one subject goes away and when it is back for good.

    ``gone`` counts from the start of the act, and is ``None`` where that is not known; ``back``
    counts from ``counted_from``. ``source`` says in words what it rests on, or why there is no
    interval. With only a budget, ``budget_s`` is what the subject may take, which is no forecast,
    and ``not_before_s`` is when what it waits for is back at the earliest. ``during``: in an
    upgrade, the node from whose reboot the seconds count. ``too_wide``: there was an interval, but
    a useless one.
    """

    subject: str
    basis: Basis
    source: str
    counted_from: Origin = "start"
    gone: Interval | None = None
    back: Interval | None = None
    budget_s: float | None = None
    not_before_s: float | None = None
    during: str | None = None
    too_wide: bool = False

    @property
    def away_s(self) -> float | None:
        """The likely outage, without the time for which a fault is held."""
        if self.back is None:
            return None
        gone_s = self.gone.likely_s if self.gone and self.counted_from == "start" else 0.0
        return max(0.0, self.back.likely_s - gone_s)


class Forecast(Record):
    """The returns of all that an occasion takes down, the earliest first.

    A subject that comes back while the fault is still held counts from the start, whatever
    ``counted_from`` says of the others.
    """

    occasion: Occasion
    counted_from: Origin
    returns: tuple[Return, ...]


# --- What drills measured, and how a forecast did.


class Seen(Record):
    """One subject's outage in a drill, in seconds since the injection.

    It was back for good between ``lower_s`` and ``upper_s``, which are a period of its probe apart.
    ``upper_s`` is ``None`` when it was not back, or had not held, when the probes stopped.
    """

    gone_s: float
    lower_s: float
    upper_s: float | None

    @property
    def back_s(self) -> float:
        """The middle of the bounds; the lower one where it was not back."""
        return self.lower_s if self.upper_s is None else (self.lower_s + self.upper_s) / 2


class Measured(Record):
    """The subjects that went down in a drill; ``held_s``: until the revert or the power's return.

    ``stayed_up``: those whose probes worked and saw no outage.
    """

    held_s: float = 0.0
    seen: Mapping[str, Seen] = {}
    stayed_up: tuple[str, ...] = ()


SETTINGS = frozenset(
    {"startup", "onboot", "boot.autostart.priority", "boot.autostart.delay", "cores", "memory"}
)
"""The keys of a guest's configuration that bear on the time of its boot."""


class PastDrill(Record):
    """A complete real drill, and the configuration of its time.

    ``placed`` has the node of each guest, ``settings`` its ``SETTINGS``; both lack the guests that
    were not read. ``forecast`` is the one made for it.
    """

    id: str
    occasion: Occasion
    measured: Measured
    placed: Mapping[str, str] = {}
    settings: Mapping[str, Mapping[str, str]] = {}
    forecast: Forecast | None = None


class Outcome(StrEnum):
    """How a return turned out. Only the first three count."""

    WITHIN = "within"
    EARLY = "early"
    LATE = "late"
    NOT_MEASURED = "not measured"
    NO_FORECAST = "no forecast"


class Scored(Record):
    """One return beside its forecast. ``back_s`` counts as that does; ``None`` if it was not back.

    ``width`` is that of the interval, as a share of the measured outage.
    """

    subject: str
    outcome: Outcome
    basis: Basis | None = None
    expected: Interval | None = None
    back_s: float | None = None
    width: float | None = None


class Score(Record):
    """How the forecast of one drill did."""

    returns: tuple[Scored, ...]

    def of(self, *outcomes: Outcome) -> tuple[Scored, ...]:
        """The returns with any of these outcomes."""
        return tuple(item for item in self.returns if item.outcome in outcomes)

    @property
    def hits(self) -> int:
        """Returns within their interval."""
        return len(self.of(Outcome.WITHIN))

    @property
    def misses(self) -> tuple[Scored, ...]:
        """Returns outside their interval."""
        return self.of(Outcome.EARLY, Outcome.LATE)

    @property
    def counted(self) -> int:
        """Returns that had an interval and were measured."""
        return self.hits + len(self.misses)

    @property
    def widths(self) -> tuple[float, ...]:
        """The width of each counted interval, as a share of its outage."""
        return tuple(item.width for item in self.returns if item.width is not None)

    @property
    def width(self) -> float | None:
        """The median of ``widths``."""
        return median(self.widths) if self.widths else None

    def __str__(self) -> str:
        if not self.counted:
            text = "no recovery time could be compared with a forecast"
        elif self.counted == 1:
            text = f"{self.hits} of 1 recovery time was within the forecast range"
        else:
            text = f"{self.hits} of {self.counted} recovery times were within the forecast range"
        left_out = (
            (len(self.of(Outcome.NO_FORECAST)), "had no forecast"),
            (len(self.of(Outcome.NOT_MEASURED)), "not measured"),
        )
        rest = ", ".join(f"{count} {what}" for count, what in left_out if count)
        return f"{text} ({rest})" if rest else text


class Calibration(Record):
    """How the forecasts of several drills did. ``width`` is the median share of the outage.

    ``chance``: how probable so many misses are if the forecasts hold what they promise.
    ``too_narrow``: too improbable; they miss more than they say.
    """

    drills: int
    hits: int
    counted: int
    width: float | None
    chance: float
    too_narrow: bool

    @property
    def coverage(self) -> float | None:
        """The share of counted returns that were within their forecast."""
        return self.hits / self.counted if self.counted else None


# --- What takes longest, and what would shorten it.


class Step(Record):
    """A stretch of a chain. ``what`` follows its seconds: "because maas starts after app1"."""

    part: str
    seconds: float
    what: str


class Chain(Record):
    """What a subject waits for while it is away, in order; the steps add up to ``away_s``."""

    subject: str
    away_s: float
    steps: tuple[Step, ...]

    @property
    def longest(self) -> Step:
        """The step that takes the most time."""
        return max(self.steps, key=lambda step: step.seconds)

    def __str__(self) -> str:
        away, most = format_duration(self.away_s), format_duration(self.longest.seconds)
        share = f", including {most}" if len(self.steps) > 1 else ""
        return f"{self.subject} is down for {away}{share} {self.longest.what}"


ProposalKind = Literal["start-delay", "start-order", "stop-timeout", "slow-unit"]


class Proposal(Record):
    """A change that brings ``subject`` back ``gain_s`` seconds sooner, by the forecast.

    ``command`` makes it, as root on ``host``; ``undo`` takes it back. ``helps`` has every subject
    that gains, ``delays`` every one that comes back later for it, each with its seconds.
    ``caution`` is what the owner must know and the graph cannot.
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
