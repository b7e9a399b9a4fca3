"""Calculate when the watch is due to run, and when a run counts as missed."""

import re
import shutil
from datetime import UTC, datetime, time, timedelta

from blackstart.errors import UsageError
from blackstart.verify.automation import systemd

DEFAULT_TIME = "04:30"
MIN_GRACE, MAX_GRACE = timedelta(minutes=2), timedelta(hours=12)
_TIME_OF_DAY = re.compile(r"([01]?\d|2[0-3]):([0-5]\d)")


def next_run(calendar: str, after: datetime) -> datetime:
    """Return the first scheduled time later than ``after``. Raises ``UsageError``.

    ``calendar`` is a local time of day (HH:MM), which needs no systemd, or a calendar expression
    of systemd.time(7).
    """
    if match := _TIME_OF_DAY.fullmatch(calendar):
        at, today = time(int(match[1]), int(match[2])), after.astimezone().date()
        days = (datetime.combine(today + timedelta(days=it), at) for it in range(3))
        return next(it.astimezone(UTC) for it in days if it.astimezone(UTC) > after)
    if not calendar.isprintable() or shutil.which("systemd-analyze") is None:
        raise UsageError(f"--on {calendar!r}: write a time of day, such as {DEFAULT_TIME}")
    return systemd.next_elapse(calendar, after)


def due_and_deadline(calendar: str, after: datetime) -> tuple[datetime, datetime]:
    """Return when the next run is due, and the time after which it counts as missed.

    A run may be late by half the interval between runs, but at most 12 hours, so that a laptop
    that catches up each morning raises no alarm. Raises ``UsageError``.
    """
    due = next_run(calendar, after)
    interval = next_run(calendar, due) - due
    return due, due + min(max(interval / 2, MIN_GRACE), MAX_GRACE)


def format_time(at: datetime) -> str:
    """Format a time to the minute, in this machine's time zone."""
    return f"{at.astimezone():%a %Y-%m-%d %H:%M %Z}"
