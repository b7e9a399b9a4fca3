"""Append entries to the journal of a finished drill, such as who was notified."""

from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from pathlib import Path

from blackstart.drills.safety.journal import FILE_NAME, DrillJournal, read
from blackstart.drills.safety.journal_steps import DrillBegin, DrillEnd, DrillJudged
from blackstart.drills.safety.open_faults import open_plans_in
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.base import Clock
from blackstart.model.site.site_kind import SiteKind


@contextmanager
def reopen_journal(directory: Path, clock: Clock, leases: Path) -> Iterator[DrillJournal]:
    """Open the journal of a drill that has unlocked its site.

    If a real drill was killed or left a fault open, ``blackstart recover`` may also write to its
    journal, so the site is locked meanwhile. Raises ``Refusal`` if the site is already locked, or
    ``JournalError``.
    """
    reading = read(directory / FILE_NAME)
    has_verdict = reading.first(DrillEnd) or reading.first(DrillJudged)
    is_over = has_verdict and not open_plans_in(reading)
    begin = reading.begin if reading.entries else DrillBegin.from_document({})
    locked = (
        nullcontext()
        if is_over or begin.kind is not SiteKind.REAL
        else hold_site_lock(
            begin.site or directory.name, "adding an entry to a journal", clock, leases
        )
    )
    with locked, closing(DrillJournal(directory, clock)) as journal:
        yield journal
