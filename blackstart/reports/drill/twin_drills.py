"""Finds twin drills, which are stored among the real drills or in a directory beside them."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from pathlib import Path

from blackstart.drills.safety.journal import journals
from blackstart.errors import JournalError
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.summary import DrillSummary, stored_summary
from blackstart.runtime.directories import TWIN_DRILLS


def twin_drills_beside(drills: Path) -> Path:
    """Return ``reports/twin/drills`` for ``reports/drills``, wherever ``reports`` is."""
    return drills.parent.joinpath(*TWIN_DRILLS.parts[1:])


def drill_directory(drills: Path, name: str) -> Path:
    """Return the directory of a drill by name: in ``drills``, or else among the twin drills."""
    beside = twin_drills_beside(drills) / name
    return beside if beside.is_dir() and not (drills / name).is_dir() else drills / name


def twin_drill_directories(drills: Path) -> list[Path]:
    """Return the directories of the twin drills of all sites."""
    found: list[Path] = []
    for root in dict.fromkeys((drills, twin_drills_beside(drills))):
        with suppress(JournalError):
            found += (journal.parent for journal in journals(root, SiteKind.TWIN))
    return found


def read_twin_drills(
    drills: Path, site: str, skip: Collection[str] = ()
) -> Iterator[tuple[Path, DrillSummary]]:
    """Yield the directory and summary of each twin drill of a site, except those named in ``skip``.

    Plans are omitted. So are unreadable drills, because they cannot hide a fault on the real site.
    """
    for directory in twin_drill_directories(drills):
        if directory.name in skip:
            continue
        try:
            summary = stored_summary(directory)
        except (JournalError, ValueError, LookupError, OSError):
            continue
        if summary.site == site and not summary.plan_only:
            yield directory, summary
