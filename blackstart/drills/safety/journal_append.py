"""Append entries to the journal of a finished drill, such as who was notified."""

from __future__ import annotations

from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

from blackstart.drills.safety.journal import FILE_NAME, DrillJournal, read
from blackstart.drills.safety.open_faults import open_plans_in
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.base import Clock

TOLD = "people.told"
"""The journal step that records a notification. Another process writes it, on its own clock."""


def append_to_finished_journal(
    directory: Path, clock: Clock, leases: Path, step: str, **data: Any
) -> None:
    """Append one entry to the journal of a finished drill.

    If the drill was killed or left a fault open, ``blackstart recover`` may also write to its
    journal, so the site is locked meanwhile. Raises ``Refusal`` if the site is already locked, or
    ``JournalError``.
    """
    reading = read(directory / FILE_NAME)
    over = bool(reading.of("drill.end")) and not open_plans_in(reading)
    site = reading.entries[0].data["site"] if reading.entries else directory.name
    locked = (
        nullcontext()
        if over
        else hold_site_lock(site, "adding an entry to a journal", clock, leases)
    )
    with locked, closing(DrillJournal(directory, clock)) as journal:
        journal.write(step, **data)
