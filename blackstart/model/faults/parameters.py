"""The parameters that make a fault stronger or weaker, with their types and ranges.

Each row of the fault table lists its parameters. A value is a number, or a tuple of names. In
both cases, more is stronger.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Literal

from blackstart.model.values.durations import parse_duration

Value = float | tuple[str, ...]
ALL = "all"
"""The value of ``units:`` that consents to every service that is safe to break."""
SERVICE_NAME = r"[A-Za-z0-9_][A-Za-z0-9@._:\\-]{0,119}"
"""The name of a systemd unit or of a container."""
_TIME_UNITS = (("d", 86400), ("h", 3600), ("m", 60), ("s", 1))


@dataclass(frozen=True, slots=True)
class FaultParameter:
    """One parameter of a fault.

    Attributes:
        name: The name in ``--set NAME=VALUE``.
        consent_key: The key of a consent that limits the value.
        minimum: The lowest number, in seconds or percent.
        choices: The valid names; if empty, any name of a unit or container.
        default: What a consent without the key allows if the scenario gives no value.
    """

    name: str
    type: Literal["duration", "percent", "names"]
    consent_key: str
    minimum: float = 0.0
    maximum: float = 0.0
    choices: tuple[str, ...] = ()
    default: Value | None = None

    @property
    def allowed_range(self) -> str:
        """The valid values, in words."""
        if self.type != "names":
            return f"a value from {self.format(self.minimum)} to {self.format(self.maximum)}"
        names = ", ".join(self.choices) or "the names of units or containers"
        return f"one or more of {names}, separated by commas"

    def parse(self, text: str) -> Value:
        """Parse a value. Raises ``ValueError``, with the allowed range."""
        value = self._parse_or_none(text.strip())
        if value is None or not self.accepts(value):
            raise ValueError(f"{text!r} is not a valid {self.name}; write {self.allowed_range}")
        return value

    def _parse_or_none(self, text: str) -> Value | None:
        if self.type == "names":
            return tuple(sorted({name.strip() for name in text.split(",")}))
        if self.type == "percent":
            return float(text[:-1]) if re.fullmatch(r"[0-9]{1,3}%", text) else None
        try:
            return parse_duration(text)
        except ValueError:
            return None

    def accepts(self, value: Value) -> bool:
        """Return whether a value is in the allowed range."""
        if not isinstance(value, tuple):
            return self.minimum <= value <= self.maximum
        pattern = "|".join(self.choices) or SERVICE_NAME
        return all(re.fullmatch(pattern, name) for name in value)

    def format(self, value: Value) -> str:
        """Format a value so that ``parse`` reads it back."""
        if isinstance(value, tuple):
            return ",".join(value)
        if self.type == "percent":
            return f"{value:g}%"
        for unit, seconds in _TIME_UNITS:
            if value >= seconds and value % seconds == 0:
                return f"{value // seconds:.0f}{unit}"
        return f"{value * 1000:.0f}ms"


def number(value: Value) -> float:
    """Return the value of a numeric parameter."""
    assert not isinstance(value, tuple)
    return value


def is_at_least(value: Value | None, other: Value) -> bool:
    """Return whether ``value`` is at least as strong as ``other``."""
    if isinstance(value, tuple) and isinstance(other, tuple):
        return {*other} <= {*value}
    return isinstance(value, int | float) and not isinstance(other, tuple) and value >= other


def strongest(values: Iterable[Value]) -> Value:
    """Return the weakest value that is at least as strong as each of ``values``."""
    given = list(values)
    numbers = [value for value in given if not isinstance(value, tuple)]
    names = {name for value in given if isinstance(value, tuple) for name in value}
    return max(numbers) if numbers else tuple(sorted(names))


def limited_to(value: Value, limit: Value) -> Value:
    """Return the part of ``value`` that ``limit`` allows."""
    if isinstance(value, tuple):
        return tuple(name for name in value if is_at_least(limit, (name,)))
    return value if is_at_least(limit, value) else limit


DURATION = FaultParameter("duration", "duration", "max_duration", 1, 3600)
"""How long the fault stays active after its effect was confirmed."""
NAS_DURATION = FaultParameter("duration", "duration", "max_duration", 1, 3600, default=20.0)
LOAD_DURATION = FaultParameter("duration", "duration", "max_duration", 1, 3000)
"""The duration of a load, which systemd stops after an hour in any case."""
POWER_DURATION = FaultParameter("duration", "duration", "max_duration", 10, 900)
"""The time without power. A power supply must drain before the firmware notices a loss."""
STORAGE_DELAY_S = 120.0
"""The seconds for which a cold start may leave storage off beyond its ``max_duration``."""
PROTOCOLS = FaultParameter(
    "protocols", "names", "protocols", choices=("nfs", "smb"), default=("nfs",)
)
MEMORY_SHARE = FaultParameter("share", "percent", "max_share", 1, 95)
DISK_SHARE = FaultParameter("share", "percent", "max_share", 1, 100)
LOSS = FaultParameter("loss", "percent", "max_loss", 1, 50)
DELAY = FaultParameter("delay", "duration", "max_delay", 0.001, 1)
CLOCK_STEP = FaultParameter("step", "duration", "max_step", 5, 366 * 86400)
"""The size of a clock step. Its direction is the scenario's."""
UNITS = FaultParameter("units", "names", "units")
"""The services to break, each in a drill of its own. It selects targets, and is not a strength."""
BY_NAME = {
    parameter.name: parameter
    for parameter in (DURATION, PROTOCOLS, DISK_SHARE, LOSS, DELAY, CLOCK_STEP, UNITS)
}
"""Each parameter with its widest range."""
