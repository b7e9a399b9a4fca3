"""The two kinds of workload, and the validation of a scenario's arguments for them."""

import inspect
import sys
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Literal

from blackstart.model.site.canaries import MAX_DATA_LOSS
from blackstart.model.site.sections import validate_label
from blackstart.model.values.durations import parse_duration
from blackstart.pace import paced

MAX_PENDING = 16
"""How many calls of one workload may run at once, including those that have timed out."""
_RANGES = {
    "interval": ("10ms", "10s"),
    "timeout": ("100ms", "5m"),
    "max_data_loss": ("0s", MAX_DATA_LOSS),
    "max_outage": ("0s", "1d"),
}


@dataclass(frozen=True, slots=True)
class CallSchedule:
    """How often a function is called, and for how long a call may run."""

    interval_s: float
    timeout_s: float
    max_pending: int = MAX_PENDING


@dataclass(frozen=True, slots=True)
class WriteWorkload:
    """Writes unique keys. ``read`` gets the expected keys, and returns at least those that exist.

    Attributes:
        may_lag: Whether a key that a read misses can still appear, as on a replica.
        max_keys: The number of keys after which further writes reuse one key, and are not counted.
    """

    kind: ClassVar[Literal["writes"]] = "writes"
    name: str
    write: Callable[[str], object]
    read: Callable[[Sequence[str]], Collection[str]]
    schedule: CallSchedule
    max_data_loss_s: float = 0.0
    may_lag: bool = True
    max_keys: int = sys.maxsize


@dataclass(frozen=True, slots=True)
class RequestWorkload:
    """Repeats a request, which fails if it raises, times out or returns ``False``."""

    kind: ClassVar[Literal["requests"]] = "requests"
    name: str
    request: Callable[[], object]
    schedule: CallSchedule
    max_outage_s: float | None = None


Workload = WriteWorkload | RequestWorkload


def define_writes(
    name: str,
    write: Callable[[str], object],
    read: Callable[[], Iterable[str | bytes]],
    **durations: str | float,
) -> WriteWorkload:
    """Validate the arguments of ``drill.writes``. Raises ``ValueError``."""
    _require_function("write", write, "KEY")
    _require_function("read", read, is_generator_allowed=True)
    return WriteWorkload(
        validate_label(str(name)),
        write,
        lambda _: _as_keys(read()),
        _schedule(durations["interval"], durations["timeout"]),
        _seconds("max_data_loss", durations["max_data_loss"]),
    )


def define_requests(
    name: str,
    request: Callable[[], object],
    max_outage: str | float | None,
    **durations: str | float,
) -> RequestWorkload:
    """Validate the arguments of ``drill.requests``. Raises ``ValueError``."""
    _require_function("request", request)
    return RequestWorkload(
        validate_label(str(name)),
        request,
        _schedule(durations["interval"], durations["timeout"]),
        None if max_outage is None else _seconds("max_outage", max_outage),
    )


def _schedule(interval: str | float, timeout: str | float) -> CallSchedule:
    return CallSchedule(_seconds("interval", interval), paced(_seconds("timeout", timeout)))


def _seconds(parameter: str, value: object) -> float:
    """Convert a duration such as ``"5s"``, or a number of seconds, and check its range."""
    shortest, longest = _RANGES[parameter]
    try:
        is_number = isinstance(value, int | float) and not isinstance(value, bool)
        seconds = float(str(value)) if is_number else parse_duration(value)
    except ValueError as error:
        raise ValueError(f"{parameter}: {error}") from None
    if not parse_duration(shortest) <= seconds <= parse_duration(longest):
        raise ValueError(
            f"{parameter}: {value!r} is out of range; write a duration from {shortest} to {longest}"
        )
    return seconds


def _require_function(
    parameter: str, function: Any, *arguments: str, is_generator_allowed: bool = False
) -> None:
    """Raise ``ValueError`` unless calling ``function`` with these arguments runs its body."""
    call = f"{parameter}({', '.join(arguments)})"
    if not callable(function):
        kind = type(function).__name__
        raise ValueError(f"{parameter} is a {kind}; pass the function itself, without ()")
    if inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise ValueError(f"{call} is async; wrap it in a function that calls asyncio.run")
    if inspect.isgeneratorfunction(function) and not is_generator_allowed:
        raise ValueError(f"{call} yields, so a call would do nothing; use return")
    try:
        inspect.signature(function).bind(*arguments)
    except TypeError as error:
        raise ValueError(f"cannot call {call}: {error}") from None
    except ValueError:  # a built-in function may have no signature
        return


def _as_keys(result: object) -> set[str]:
    """Convert what a scenario's ``read`` has returned. Raises ``TypeError``."""
    if isinstance(result, str | bytes) or not isinstance(result, Iterable):
        kind = type(result).__name__
        raise TypeError(f"read() returned a {kind}; return a list or set of the keys")
    keys = set()
    for key in result:
        if not isinstance(key, str | bytes):
            raise TypeError(f"read() returned a {type(key).__name__} as a key; return strings")
        keys.add(key if isinstance(key, str) else key.decode(errors="replace"))
    return keys
