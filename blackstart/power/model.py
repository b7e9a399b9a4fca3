"""Result records of the power simulation: what happens for each possible outage length."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from blackstart.model.observed import Record
from blackstart.model.power_history import Change, Loss, Outcome, PowerStep
from blackstart.model.quantities import format_duration_compact


def join_with_and(names: Sequence[str]) -> str:
    """Join names as in ``nas1, pve1 and pve2``."""
    return " and ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


class Edge(Record):
    """A window boundary, in seconds after mains power fails.

    Polling may move the boundary by ``margin_s`` in either direction.
    """

    at_s: float
    margin_s: float = 0.0


class Window(Record):
    """A range of outage lengths that all have the same outcome.

    Mains power returns between ``start`` and ``end``; without an ``end`` the range is open.
    ``example`` is an outage sequence that ends in the middle of the range. ``close_calls`` lists
    the machines whose outcome depends on polling times even in that example.
    """

    start: Edge
    end: Edge | None
    example: tuple[PowerStep, ...] = ()
    lost: Mapping[str, Loss] = {}
    hard_cut: Mapping[str, Loss] = {}
    unproven: Mapping[str, str] = {}
    close_calls: tuple[str, ...] = ()

    @property
    def alarming(self) -> bool:
        """Return whether a machine stays off, or loses power despite a UPS and a monitor."""
        return bool(self.lost) or any(not loss.expected for loss in self.hard_cut.values())

    @property
    def when(self) -> str:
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
        return f"If mains power returns {self.when}: {outcome}."


class Need(Record):
    """A machine's shutdown time compared with the battery time, with the slowest polling.

    Both times count from the shutdown trigger: "battery low" or a timer. ``unproven`` says why one
    of them is unknown. ``fix`` is set if the battery is too short.
    """

    machine: str
    supply: str
    needs_s: float | None
    gives_s: float | None
    unproven: str = ""
    fix: str = ""

    @property
    def short(self) -> bool:
        """Return whether the battery is known to run out before the machine is off."""
        return self.needs_s is not None and self.gives_s is not None and self.needs_s > self.gives_s

    def __str__(self) -> str:
        needs = "an unknown time" if self.needs_s is None else format_duration_compact(self.needs_s)
        gives = (
            "an unknown amount" if self.gives_s is None else format_duration_compact(self.gives_s)
        )
        return f"{self.machine} needs {needs} to shut down, and has {gives} of battery to do it."


class Race(Record):
    """A machine that finishes its shutdown ``late_s`` seconds after it lost ``other``.

    ``other`` is a UPS whose outlets went off, or a NAS. If ``unproven`` is set, it names the
    missing value, and the race is only a possibility. ``late_s`` is ``None`` if unknown.
    """

    machine: str
    other: str
    late_s: float | None
    why: str
    fix: str = ""
    unproven: str = ""


class Number(Record):
    """One input of the simulation, for display. ``of`` is a machine or ``ups/NAME``.

    ``value`` is formatted (``3m00s``, ``yes``), or ``None`` if unknown or implausible; then
    ``missing`` explains why and how to supply it. ``field`` is the input's key, such as ``stop_s``.
    ``cause`` names a cause that hides several inputs, such as an unreadable host. Files of older
    versions have neither ``field`` nor ``cause``.
    """

    of: str
    what: str
    value: str | None
    source: str
    missing: str = ""
    field: str = ""
    cause: str = ""


class Losing(Record):
    """An outage sequence that leaves a machine off, with its outcome."""

    history: tuple[PowerStep, ...]
    outcome: Outcome


class PowerOutlook(Record):
    """The complete result of the power simulation; empty for a site without a UPS.

    ``windows`` cover all outage lengths from 0 without gaps, including the harmless ones.
    ``course`` lists the state changes if mains power never returns, starting with every machine
    running. ``needs`` has every machine on a UPS that a monitor shuts down. ``early_cuts`` and
    ``nas_first`` list only failed or unproven cases. Of the ``searched`` outage sequences that
    leave a machine off, ``shortest`` has the fewest steps and then the shortest duration; it is
    ``None`` if there is no such sequence.
    """

    windows: tuple[Window, ...] = ()
    course: tuple[Change, ...] = ()
    needs: tuple[Need, ...] = ()
    early_cuts: tuple[Race, ...] = ()
    nas_first: tuple[Race, ...] = ()
    numbers: tuple[Number, ...] = ()
    shortest: Losing | None = None
    searched: int = 0

    def window_at(self, seconds: float) -> Window:
        """Return the window for an outage of this length."""
        return next(it for it in self.windows if it.end is None or seconds < it.end.at_s)
