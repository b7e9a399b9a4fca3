"""A power history: a sequence of mains power and battery events, and its outcome."""

from collections.abc import Iterable, Mapping
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from blackstart.model.values.durations import format_duration_compact
from blackstart.model.values.observed import Record

LONGEST_WAIT_S = 86400.0
Happening = Literal["mains-fail", "battery-low", "mains-return"]
_WORDS: Mapping[Happening, str] = {
    "mains-fail": "mains fail",
    "battery-low": "battery low",
    "mains-return": "mains return",
}


class PowerEvent(Record):
    """One event in a sequence of power events, such as "mains power fails".

    It happens ``after_s`` seconds after the previous step. Alternatively, the time counts from when
    the machine ``while_stopping`` begins to shut down or, with ``once_dark``, from when the UPS
    outlets go off.
    """

    what: Happening
    after_s: Annotated[float, Field(ge=0, le=LONGEST_WAIT_S)] = 0.0
    while_stopping: str | None = None
    once_dark: bool = False

    @model_validator(mode="after")
    def _reject_two_wait_conditions(self) -> Self:
        if self.while_stopping is not None and self.once_dark:
            raise ValueError("a step cannot have both while_stopping and once_dark; remove one")
        return self

    def __str__(self) -> str:
        """Describe the step, as in ``mains return while pve1 stops``."""
        what, later = _WORDS[self.what], format_duration_compact(self.after_s)
        if self.while_stopping is not None:
            if self.after_s:
                return f"{what} {later} after {self.while_stopping} begins to stop"
            return f"{what} while {self.while_stopping} stops"
        if self.once_dark:
            return f"{what} {f'{later} after' if self.after_s else 'when'} the outlets go off"
        return f"{what} {later} later" if self.after_s else what


def mains_failure_event(
    *, after_s: float = 0.0, while_stopping: str | None = None, after_outlets_off: bool = False
) -> PowerEvent:
    """Return a step in which mains power fails and every UPS goes on battery."""
    return PowerEvent(
        what="mains-fail",
        after_s=after_s,
        while_stopping=while_stopping,
        once_dark=after_outlets_off,
    )


def battery_low_event(*, after_s: float = 0.0, while_stopping: str | None = None) -> PowerEvent:
    """Return a step in which the battery becomes low, earlier than its runtime predicted."""
    return PowerEvent(what="battery-low", after_s=after_s, while_stopping=while_stopping)


def mains_return_event(
    *, after_s: float = 0.0, while_stopping: str | None = None, after_outlets_off: bool = False
) -> PowerEvent:
    """Return a step in which mains power returns."""
    return PowerEvent(
        what="mains-return",
        after_s=after_s,
        while_stopping=while_stopping,
        once_dark=after_outlets_off,
    )


def describe_power_history(history: Iterable[PowerEvent]) -> str:
    """Describe a history, as in ``mains fail, battery low 10s later, mains return``."""
    return ", ".join(map(str, history))


def check_history(history: tuple[PowerEvent, ...]) -> None:
    """Raise ``ValueError`` if the steps of a power history are in an impossible order."""
    mains = True
    for number, step in enumerate(history, start=1):
        if mains != (step.what == "mains-fail"):
            state = "on" if mains else "off"
            raise ValueError(f"step {number} ({step}) cannot happen while mains power is {state}")
        mains = step.what == "mains-return"
    if not history or not mains:
        raise ValueError(
            "a power history must begin with mains_failure_event() "
            "and end with mains_return_event()"
        )


State = Literal["running", "stopping", "waiting", "off", "dark", "booting"]
"""A machine's power state. ``waiting``: shut down, and sleeping until it reboots
(``POWEROFF_WAIT``); ``off``: it has power but is switched off; ``dark``: it has no power.
"""


class PowerStateChange(Record):
    """A state change of a machine, a UPS or mains power, ``at_s`` seconds after the first step."""

    at_s: float
    who: str
    state: str
    """The new state. For a machine, a ``State``; for ``mains``, ``on`` or ``off``; for
    ``ups/NAME``, ``battery``, ``low``, ``mains``, ``forced`` (FSD), ``ordered`` (to cut its
    outlets), ``dark`` or ``lit``. ``unknown`` means that what follows depends on an unknown
    setting.
    """


class PowerSettingEdit(Record):
    """One setting that a fix changes in the power setup; see ``blackstart.predict.power.fixes``."""

    part: Literal["supply", "machine", "monitor", "network"]
    name: str
    field: str
    value: bool | float | str


class PowerFailureCause(Record):
    """Why a machine stays off or loses power while running, and how to prevent that."""

    cause: str
    """A reason code, such as ``ignores-cut-on-mains``."""
    why: str
    fix: str
    edits: tuple[PowerSettingEdit, ...] = Field(default=(), exclude=True)
    """The fix as a list of changed settings. It is not saved."""

    @property
    def expected(self) -> bool:
        """Whether the loss is unsurprising, because the machine has no UPS or no UPS monitor."""
        return self.cause in {"no-ups", "no-monitor"}


class PowerSequenceResult(Record):
    """What a sequence of power events does to each machine.

    - ``lost``: machines that stay off until someone switches them on.
    - ``hard_cut``: machines that lose power before they have shut down.
    - ``unproven``: machines whose outcome depends on an unknown value, with a description of it.
      They are in neither of the other groups.
    """

    changes: tuple[PowerStateChange, ...] = ()
    lost: Mapping[str, PowerFailureCause] = {}
    hard_cut: Mapping[str, PowerFailureCause] = {}
    unproven: Mapping[str, str] = {}
