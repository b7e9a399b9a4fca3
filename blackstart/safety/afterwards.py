"""What is added to a drill's journal once the drill is over: who was told how it ended."""

from __future__ import annotations

from contextlib import closing, nullcontext
from pathlib import Path
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.safety.journal import FILE_NAME, Journal, read
from blackstart.safety.lease import hold
from blackstart.safety.open_faults import open_in

TOLD = "people.told"
"""The step that says who was told: by another process, with a clock of its own."""


def add(directory: Path, clock: Clock, leases: Path, step: str, **data: Any) -> None:
    """Append one step to the journal of a drill that is over.

    A drill that was killed, or left a fault, may be continued by ``blackstart recover``, so the
    site is locked meanwhile. Raises ``Refusal`` while another process has it, and ``JournalError``.
    """
    reading = read(directory / FILE_NAME)
    over = bool(reading.of("drill.end")) and not open_in(reading)
    site = reading.entries[0].data["site"] if reading.entries else directory.name
    locked = nullcontext() if over else hold(site, "adding an entry to a journal", clock, leases)
    with locked, closing(Journal(directory, clock)) as journal:
        journal.write(step, **data)
