"""Keeps findings after a drill or ``verify``, and says which are overdue.

A decision or a drill is over by then: what cannot be kept is told and never raised.
"""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import BlackstartError
from blackstart.model.inventory import Inventory
from blackstart.reports.findings.book import change, counted, file_of
from blackstart.reports.findings.deficiency import Run
from blackstart.reports.findings.table import in_words, overdue


def kept(
    inventory: Inventory, drills: Path, verified: Run | None = None
) -> tuple[tuple[str, ...], str]:
    """The overdue findings in words once these runs are counted, and why they were not kept."""
    try:
        file = file_of(drills, inventory.site)
        book = change(file, lambda before: counted(before, drills, verified))
    except (BlackstartError, OSError) as error:
        return (), f"the findings could not be saved: {error}"
    late = overdue(book, inventory, datetime.now(UTC).date())
    return tuple(map(in_words, late)), ""
