"""Append entries to the journal of a finished drill, such as who was notified."""

from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path
from typing import Any

from blackstart.drills.safety.journal import FILE_NAME, JUDGED, DrillJournal, read, site_kind_in
from blackstart.drills.safety.open_faults import open_plans_in
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.base import Clock
from blackstart.model.site.site_kind import SiteKind

TOLD = "people.told"
"""The journal step that records a notification. Another process writes it, on its own clock."""


@contextmanager
def reopen_journal(directory: Path, clock: Clock, leases: Path) -> Iterator[DrillJournal]:
    """Open the journal of a drill that has unlocked its site.

    If a real drill was killed or left a fault open, ``blackstart recover`` may also write to its
    journal, so the site is locked meanwhile. Raises ``Refusal`` if the site is already locked, or
    ``JournalError``.
    """
    reading = read(directory / FILE_NAME)
    is_over = bool(reading.of("drill.end") or reading.of(JUDGED)) and not open_plans_in(reading)
    begin = reading.entries[0].data if reading.entries else {"site": directory.name}
    locked = (
        nullcontext()
        if is_over or site_kind_in(begin) is not SiteKind.REAL
        else hold_site_lock(begin["site"], "adding an entry to a journal", clock, leases)
    )
    with locked, closing(DrillJournal(directory, clock)) as journal:
        yield journal


def append_to_finished_journal(
    directory: Path, clock: Clock, leases: Path, step: str, **data: Any
) -> None:
    """Append one entry to the journal of a finished drill. Raises as ``reopen_journal``."""
    with reopen_journal(directory, clock, leases) as journal:
        journal.write(step, **data)
