"""Parses and formats durations such as ``90s``, ``5min`` and ``2h30m``."""

import re
from typing import Annotated

from pydantic import BeforeValidator, Field

_UNIT_S = {
    **dict.fromkeys(("ms", "msec"), 0.001),
    **dict.fromkeys(("s", "sec", "second", "seconds"), 1.0),
    **dict.fromkeys(("m", "min", "minute", "minutes"), 60.0),
    **dict.fromkeys(("h", "hr", "hour", "hours"), 3600.0),
    **dict.fromkeys(("d", "day", "days"), 86400.0),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400.0),
}
"""The units of systemd.time(7), from milliseconds to weeks."""
_TERM = rf"([0-9]+(?:\.[0-9]+)?)\s*({'|'.join(sorted(_UNIT_S, key=len, reverse=True))})"

LONGEST_S = 366 * 86400.0
PATTERN = rf"^\s*(?:{_TERM}\s*)+$"
Written = Annotated[str, Field(pattern=PATTERN, examples=["90s", "5m", "2h"])]
"""A duration in the inventory's JSON schema."""


def parse_duration(text: object) -> float:
    """Parse ``90s``, ``5m``, ``1.5h``, ``200ms``, ``2m30s`` or ``1h 5min`` into seconds.

    Raises ``ValueError`` if a unit is missing or the duration exceeds a year.
    """
    if not isinstance(text, str) or not re.fullmatch(PATTERN, text):
        raise ValueError(
            f"{text!r} is not a duration; write a number and a unit, such as 90s or 5m"
        )
    seconds = sum(float(number) * _UNIT_S[unit] for number, unit in re.findall(_TERM, text))
    if seconds > LONGEST_S:
        raise ValueError(f"{text!r} is longer than a year; write a shorter duration")
    return seconds


def format_duration(seconds: float) -> str:
    """Format seconds for display: ``0.4s``, ``41s``, ``2m05s``, ``3h10m``."""
    if seconds < 10:
        return f"{seconds:.1f}s"
    whole = round(seconds)
    if whole < 100:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02d}s"
    return f"{whole // 3600}h{whole % 3600 // 60:02d}m"


def format_time_left(seconds: float) -> str:
    """Format the rest of a wait: ``at most 41s``, or ``last check`` in its final second."""
    return f"at most {format_duration(seconds)}" if seconds >= 1 else "last check"


def format_duration_compact(seconds: float) -> str:
    """Format seconds like ``format_duration``, but ``5s`` instead of ``5.0s``."""
    return format_duration(seconds).replace(".0s", "s")


def duration_range_validator(least: str, most: str) -> BeforeValidator:
    """Return a validator that parses a duration between ``least`` and ``most``, inclusive."""
    shortest_s, longest_s = parse_duration(least), parse_duration(most)

    def parse_and_check_range(text: object) -> float:
        seconds = parse_duration(text)
        if not shortest_s <= seconds <= longest_s:
            raise ValueError(f"{text!r} is out of range; write a duration from {least} to {most}")
        return seconds

    return BeforeValidator(parse_and_check_range, json_schema_input_type=Written)


Duration = Annotated[float, BeforeValidator(parse_duration, json_schema_input_type=Written)]
"""A pydantic field holding seconds, written with a unit."""
Budget = Annotated[float, duration_range_validator("1s", "1d")]
"""Recovery time objective (RTO), at least 1 s."""
