"""A power history: what the mains and the battery do, step by step, and what comes of it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from blackstart.model.observed import Record
from blackstart.model.quantities import whole_duration

LONGEST_WAIT_S = 86400.0
Happening = Literal["mains-fail", "battery-low", "mains-return"]
_WORDS: Mapping[Happening, str] = {
    "mains-fail": "mains fail",
    "battery-low": "battery low",
    "mains-return": "mains return",
}


class PowerStep(Record):
    """One step. It happens ``after_s`` seconds after the one before, or after what it waits for:
    the machine ``while_stopping`` has begun to stop, or the outlets are off (``once_dark``)."""

    what: Happening
    after_s: Annotated[float, Field(ge=0, le=LONGEST_WAIT_S)] = 0.0
    while_stopping: str | None = None
    once_dark: bool = False

    @model_validator(mode="after")
    def _waits_for_one_thing(self) -> Self:
        if self.while_stopping is not None and self.once_dark:
            raise ValueError("a step cannot have both while_stopping and once_dark; remove one")
        return self

    def __str__(self) -> str:
        """As one reads it aloud: ``mains return while pve1 stops``."""
        what, later = _WORDS[self.what], whole_duration(self.after_s)
        if self.while_stopping is not None:
            if self.after_s:
                return f"{what} {later} after {self.while_stopping} begins to stop"
            return f"{what} while {self.while_stopping} stops"
        if self.once_dark:
            return f"{what} {f'{later} after' if self.after_s else 'when'} the outlets go off"
        return f"{what} {later} later" if self.after_s else what


def mains_fail(
    *, after_s: float = 0.0, while_stopping: str | None = None, once_dark: bool = False
) -> PowerStep:
    """The mains fail, and every UPS goes on battery."""
    return PowerStep(
        what="mains-fail", after_s=after_s, while_stopping=while_stopping, once_dark=once_dark
    )


def battery_low(*, after_s: float = 0.0, while_stopping: str | None = None) -> PowerStep:
    """The battery is low now, earlier than its runtime promised."""
    return PowerStep(what="battery-low", after_s=after_s, while_stopping=while_stopping)


def mains_return(
    *, after_s: float = 0.0, while_stopping: str | None = None, once_dark: bool = False
) -> PowerStep:
    """The mains return."""
    return PowerStep(
        what="mains-return", after_s=after_s, while_stopping=while_stopping, once_dark=once_dark
    )


def in_words(history: Iterable[PowerStep]) -> str:
    """``mains fail, battery low 10s later, mains return while pve1 stops``."""
    return ", ".join(map(str, history))


def check_history(history: tuple[PowerStep, ...]) -> None:
    """Raise ``ValueError`` for steps that cannot follow each other."""
    mains = True
    for number, step in enumerate(history, start=1):
        if mains != (step.what == "mains-fail"):
            state = "on" if mains else "off"
            raise ValueError(f"step {number} ({step}) cannot happen while mains power is {state}")
        mains = step.what == "mains-return"
    if not history or not mains:
        raise ValueError("a power history must begin with mains_fail() and end with mains_return()")


State = Literal["running", "stopping", "waiting", "off", "dark", "booting"]
"""Of a machine. ``waiting``: stopped, and sleeping until it reboots (``POWEROFF_WAIT``); ``off``:
it has power and is switched off; ``dark``: it has no power."""


class Change(Record):
    """Seconds after the first step at which a machine, a UPS or the mains took a new state."""

    at_s: float
    who: str
    state: str
    """A ``State``; of ``mains``: ``on``, ``off``; of ``ups/NAME``: ``battery``, ``low``, ``mains``,
    ``forced`` (FSD), ``ordered`` (to cut its outlets), ``dark``, ``lit``. ``unknown``, of a machine
    or a UPS: from here on its course depends on something that is not known."""


class Edit(Record):
    """One part of a fix, as a change to the setup. ``blackstart.power.remedies`` applies it."""

    part: Literal["supply", "machine", "monitor", "network"]
    name: str
    field: str
    value: bool | float | str


class Loss(Record):
    """Why a machine stays off, or loses its power while it runs, and what prevents that."""

    cause: str
    """A short fixed name, such as ``ignores-cut-on-mains``."""
    why: str
    fix: str
    edits: tuple[Edit, ...] = Field(default=(), exclude=True)
    """What ``fix`` says, as data. It is not saved."""

    @property
    def expected(self) -> bool:
        """Whether nothing was set up to prevent it: the machine has no UPS, or no monitor."""
        return self.cause in {"no-ups", "no-monitor"}


class Outcome(Record):
    """How a history ends.

    ``lost``: machines that stay off until they are switched on by hand. ``hard_cut``: machines that
    lose their power before they have stopped. ``unproven``: machines whose end depends on something
    that is not known, and what that is; they are in neither of the others.
    """

    changes: tuple[Change, ...] = ()
    lost: Mapping[str, Loss] = {}
    hard_cut: Mapping[str, Loss] = {}
    unproven: Mapping[str, str] = {}
