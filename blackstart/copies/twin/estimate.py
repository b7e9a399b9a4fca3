"""Estimate how long the boots of a twin take, from the last twin of the same host."""

from contextlib import suppress
from math import ceil
from pathlib import Path

from blackstart.runtime.permissions import private_directory, write_private


def describe_estimate(record: Path, *, kvm: bool) -> str:
    """Return the expected duration, without that of an upgrade, a change, races or guests."""
    with suppress(OSError, ValueError):
        minutes = ceil(int(record.read_text()) / 60)
        return f"about {minutes} min to boot and compare, as for its last twin"
    usual = "a few minutes" if kvm else "3 to 25 min without KVM"
    return f"usually {usual} to boot and compare"


def save_duration(record: Path, seconds: float) -> None:
    """Store a twin's duration for the next estimate."""
    with suppress(OSError):  # the next estimate is then only rougher
        private_directory(record.parent)
        write_private(record, f"{seconds:.0f}\n")
