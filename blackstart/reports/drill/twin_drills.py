"""Finds twin drills, which are stored among the real drills or in a directory beside them."""

from contextlib import suppress
from pathlib import Path

from blackstart.drills.safety.journal import journals
from blackstart.errors import JournalError
from blackstart.model.site.site_kind import SiteKind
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
