"""Saves the findings after a drill or ``verify``, and reports which are overdue.

The verdict is final by then, so an error in saving is returned instead of raised.
"""

from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from blackstart.errors import BlackstartError
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import (
    FindingStore,
    findings_file,
    update_under_lock,
    with_new_runs,
)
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


def reread_drills(inventory: Inventory, directories: Sequence[Path]) -> None:
    """Update the findings from drills whose result was corrected after they had been read."""
    drills, names = directories[0].parent, {directory.name for directory in directories}

    def reread(book: FindingStore) -> FindingStore:
        others = tuple(name for name in book.drills if name not in names)
        # Only a run that is newer than a finding's latest result can reopen it.
        findings = tuple(
            finding.model_copy(update={"seen": finding.seen - timedelta(seconds=1)})
            if finding.closed_by in names
            else finding
            for finding in book.findings
        )
        earlier = book.model_copy(update={"drills": others, "findings": findings})
        return with_new_runs(earlier, drills, None, inventory)

    with suppress(BlackstartError, OSError):  # the run has failed in any case
        update_under_lock(findings_file(drills, inventory.site), reread)
