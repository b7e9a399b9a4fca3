"""Result records of the power simulation: what happens for each possible outage length."""

from collections.abc import Mapping

from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerFailureCause,
    PowerSequenceResult,
    PowerStateChange,
)
from blackstart.model.values.durations import format_duration_compact
from blackstart.model.values.observed import Record
lazy from blackstart.model.values.text import join_with_and


class OutageLengthBound(Record):
    """One end of a range of outage lengths, in seconds after mains power fails.

    The timing of the UPS monitors' polls may move it by ``margin_s`` in either direction.
    """

    at_s: float
    margin_s: float = 0.0


class OutageLengthRange(Record):
    """A range of outage lengths, from ``start`` to ``end``, that all have the same outcome.

    Without an ``end``, it covers all longer outages. ``example`` is an outage from the middle of
    the range. ``close_calls`` are the machines for which even that example's outcome depends on
    when the UPS monitors happen to poll.
    """

    start: OutageLengthBound
    end: OutageLengthBound | None
    example: tuple[PowerEvent, ...] = ()
    lost: Mapping[str, PowerFailureCause] = {}
    hard_cut: Mapping[str, PowerFailureCause] = {}
    unproven: Mapping[str, str] = {}
    close_calls: tuple[str, ...] = ()

    @property
    def has_unexpected_loss(self) -> bool:
        """Return whether a machine stays off, or loses power despite a UPS and a monitor."""
        return bool(self.lost) or any(not loss.expected for loss in self.hard_cut.values())

    @property
    def describe_time_range(self) -> str:
        """Describe the range, as in ``between 2m10s and 3m40s after it fails``."""
        start = format_duration_compact(self.start.at_s)
        if self.end is None:
            return f"{start} or more after it fails" if self.start.at_s else "at any time"
        if not self.start.at_s:
            return f"within {format_duration_compact(self.end.at_s)} after it fails"
        return f"between {start} and {format_duration_compact(self.end.at_s)} after it fails"

    def __str__(self) -> str:
        off, cut = "off until switched on by hand", "power without a clean shutdown"
        kinds = (
            (self.lost, f"stays {off}", f"stay {off}"),
            (self.hard_cut, f"loses {cut}", f"lose {cut}"),
            (self.unproven, "may or may not come back", "may or may not come back"),
        )
        parts = [
            f"{join_with_and(sorted(names))} {one if len(names) == 1 else several}"
            for names, one, several in kinds
            if names
        ]
        outcome = "; ".join(parts) or "every machine comes back by itself"
        return f"If mains power returns {self.describe_time_range}: {outcome}."


class ShutdownTimeBudget(Record):
    """The time that a machine needs to shut down, and the time that the battery gives it.

    Both count from the event that triggers the shutdown ("battery low" or a timer), and assume that
    the UPS monitor notices it as late as possible. ``unproven`` says why either time is unknown.
    ``fix`` is set if the battery is too short.
    """

    machine: str
    supply: str
    needs_s: float | None
    gives_s: float | None
    unproven: str = ""
    fix: str = ""

    @property
    def battery_runs_out(self) -> bool:
        """Return whether the battery is known to run out before the machine is off."""
        return self.needs_s is not None and self.gives_s is not None and self.needs_s > self.gives_s

    def __str__(self) -> str:
        needs = "an unknown time" if self.needs_s is None else format_duration_compact(self.needs_s)
        gives = (
            "an unknown amount" if self.gives_s is None else format_duration_compact(self.gives_s)
        )
        return f"{self.machine} needs {needs} to shut down, and has {gives} of battery to do it."


class ShutdownRace(Record):
    """A machine that is still shutting down when it loses its power or its NAS.

    ``other`` is that UPS or NAS, and ``late_s`` how many more seconds the machine would have needed
    (``None`` if unknown). If ``unproven`` is set, this is only a possibility, and ``unproven``
    names the value that is missing.
    """

    machine: str
    other: str
    late_s: float | None
    why: str
    fix: str = ""
    unproven: str = ""


class FormattedSimulationInput(Record):
    """One input of the power simulation, formatted for display.

    - ``of``: the machine, or ``ups/NAME``, that it belongs to.
    - ``value``: such as ``3m00s`` or ``yes``; ``None`` if it is unknown or implausible.
    - ``missing``: why there is no value, and how to supply it.
    - ``field``: the input's key, such as ``stop_s``.
    - ``cause``: a problem that hides several inputs at once, such as an unreadable host.

    Files written by older versions have neither ``field`` nor ``cause``.
    """

    of: str
    what: str
    value: str | None
    source: str
    missing: str = ""
    field: str = ""
    cause: str = ""


class FailingPowerSequence(Record):
    """An outage sequence that leaves a machine off, with its outcome."""

    history: tuple[PowerEvent, ...]
    outcome: PowerSequenceResult


class PowerSimulationReport(Record):
    """The complete result of the power simulation; empty for a site without a UPS.

    - ``windows``: the outcome for every outage length from 0, including harmless lengths.
    - ``course``: the state changes if mains power never returns, from all machines running.
    - ``needs``: shutdown time against battery time, for each machine that a UPS monitor stops.
    - ``early_cuts``, ``nas_first``: only the cases that fail or are unproven.
    - ``searched``: the outage sequences that were tried.
    - ``shortest``: the simplest of them that leaves a machine off (fewest steps, then shortest
      duration), or ``None``.
    """

    windows: tuple[OutageLengthRange, ...] = ()
    course: tuple[PowerStateChange, ...] = ()
    needs: tuple[ShutdownTimeBudget, ...] = ()
    early_cuts: tuple[ShutdownRace, ...] = ()
    nas_first: tuple[ShutdownRace, ...] = ()
    numbers: tuple[FormattedSimulationInput, ...] = ()
    shortest: FailingPowerSequence | None = None
    searched: int = 0
