"""Describe how long ago something happened."""

from datetime import UTC, datetime


def format_age(then: datetime, now: datetime) -> str:
    """Return how long ago something happened, in its largest unit."""
    seconds = (now - then).total_seconds()
    if seconds < -60:  # a smaller difference is clock skew
        return "in the future"
    days = int(seconds // 86400)
    if days > 0:
        return f"{days} day{'s' * (days > 1)} ago"
    for unit, length in (("h", 3600), ("min", 60)):
        if seconds >= length:
            return f"{seconds // length:.0f} {unit} ago"
    return "just now"


def format_date_and_age(then: datetime, now: datetime) -> str:
    """Say when something happened, for a page, which may be read much later."""
    date = f"on {then.astimezone(UTC):%Y-%m-%d}"
    return f"{date} ({format_age(then, now)})" if (now - then).days > 0 else date
