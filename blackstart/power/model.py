"""What a failure of the mains would do to a site, for every moment at which they may return."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from blackstart.model.observed import Record
from blackstart.model.power_history import Change, Loss, Outcome, PowerStep
from blackstart.model.quantities import whole_duration


def and_list(names: Sequence[str]) -> str:
    """``nas1, pve1 and pve2``."""
    return " and ".join(filter(None, [", ".join(names[:-1]), *names[-1:]]))


class Edge(Record):
    """Seconds after the mains fail. Polling may move the moment by ``margin_s`` either way."""

    at_s: float
    margin_s: float = 0.0


class Window(Record):
    """What happens if the mains return from ``start`` until ``end``; no end: or any time later.

    ``example`` is a history that ends in its middle. ``close_calls``: machines whose end depends
    on when the programs poll even there.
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
        """Whether a machine stays off, or is cut although a UPS and a monitor should protect it."""
        return bool(self.lost) or any(not loss.expected for loss in self.hard_cut.values())

    @property
    def when(self) -> str:
        """``between 2m10s and 3m40s after they fail``."""
        start = whole_duration(self.start.at_s)
        if self.end is None:
            return f"{start} or more after it fails" if self.start.at_s else "at any time"
        if not self.start.at_s:
            return f"within {whole_duration(self.end.at_s)} after it fails"
        return f"between {start} and {whole_duration(self.end.at_s)} after it fails"

    def __str__(self) -> str:
        off, cut = "off until switched on by hand", "power without a clean shutdown"
        kinds = (
            (self.lost, f"stays {off}", f"stay {off}"),
            (self.hard_cut, f"loses {cut}", f"lose {cut}"),
            (self.unproven, "may or may not come back", "may or may not come back"),
        )
        parts = [
            f"{and_list(sorted(names))} {one if len(names) == 1 else several}"
            for names, one, several in kinds
            if names
        ]
        outcome = "; ".join(parts) or "every machine comes back by itself"
        return f"If mains power returns {self.when}: {outcome}."


class Need(Record):
    """A machine's time to stop against the battery, with the slowest polling.

    Both count from what starts the shutdown: "battery low", or a timer. ``unproven`` says why one
    of them is missing. ``fix`` is there if the battery is too short.
    """

    machine: str
    supply: str
    needs_s: float | None
    gives_s: float | None
    unproven: str = ""
    fix: str = ""

    @property
    def short(self) -> bool:
        """Whether the battery is known to be empty before the machine is off."""
        return self.needs_s is not None and self.gives_s is not None and self.needs_s > self.gives_s

    def __str__(self) -> str:
        needs = "an unknown time" if self.needs_s is None else whole_duration(self.needs_s)
        gives = "an unknown amount" if self.gives_s is None else whole_duration(self.gives_s)
        return f"{self.machine} needs {needs} to shut down, and has {gives} of battery to do it."


class Race(Record):
    """``machine`` is down ``late_s`` after ``other`` has gone: a UPS's outlets, or a NAS.

    With ``unproven``, which says what is missing, that is only possible. ``late_s`` is ``None``
    if it is not known.
    """

    machine: str
    other: str
    late_s: float | None
    why: str
    fix: str = ""
    unproven: str = ""


class Number(Record):
    """A number or flag that the outlook uses. ``of`` is a machine or ``ups/NAME``.

    ``value`` is for people (``3m00s``, ``yes``). It is ``None`` if it is not known or cannot be
    right; then ``missing`` says so, and how to supply it.
    """

    of: str
    what: str
    value: str | None
    source: str
    missing: str = ""
    field: str = ""
    cause: str = ""


class Losing(Record):
    """A history that leaves something off, and how it ends."""

    history: tuple[PowerStep, ...]
    outcome: Outcome


class PowerOutlook(Record):
    """Everything is empty for a site without a UPS.

    ``windows`` follow each other without a gap, from 0 on; harmless ones are among them.
    ``course`` is what happens if the mains never return; every machine runs at first.
    ``needs`` has every machine that a monitor stops on a UPS; ``early_cuts`` and ``nas_first`` only
    what is wrong or unproven. ``shortest`` has the fewest steps, and then the least time, of the
    ``searched`` histories that leave a machine off; ``None`` if none is known to.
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
        """The window for mains that return so long after they fail."""
        return next(it for it in self.windows if it.end is None or seconds < it.end.at_s)
