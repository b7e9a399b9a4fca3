"""Saves the findings after a drill or ``verify``, and reports which are overdue.

The verdict is final by then, so an error in saving is returned instead of raised.
"""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from blackstart.errors import BlackstartError
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import findings_file, update_under_lock, with_new_runs
from blackstart.reports.findings.table import describe_overdue_finding, overdue_findings
from blackstart.reports.findings.tracked_finding import RecordedRun


def save_findings(
    inventory: Inventory, drills: Path, verified: RecordedRun | None = None
) -> tuple[tuple[str, ...], str]:
    """Update the site's findings file; return the overdue findings and any error message."""
    try:
        file = findings_file(drills, inventory.site)
        book = update_under_lock(
            file, lambda before: with_new_runs(before, drills, verified, inventory)
        )
    except (BlackstartError, OSError) as error:
        return (), f"the findings could not be saved: {error}"
    late = overdue_findings(book, inventory, datetime.now(UTC).date())
    return tuple(map(describe_overdue_finding, late)), ""
