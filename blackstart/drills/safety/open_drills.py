"""The machine-wide list of open drills, with the path of each one's journal.

A drill is added before it changes anything, so that ``recover`` and the guards find it from any
directory and for any user. It is removed once its journal shows every fault closed. An entry
without a readable journal blocks drills until a person removes it.
"""

from __future__ import annotations

import hashlib
import json
import os
import shlex
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.state_directory import (
    read_shared,
    unwritable_state_message,
    user_at_host,
    write_shared,
)
from blackstart.errors import JournalError, UsageError
from blackstart.runtime.invocation import blackstart_command

SUFFIX = ".open"
MOST_SAID = 4000
"""The maximum length of the fault description that an entry stores in case its journal is lost."""


@dataclass(frozen=True, slots=True)
class UnfinishedDrillEntry:
    """An entry in the list of open drills.

    It is stored in ``file``, and was created by the uid ``owner`` at ``made_at`` (Unix time).
    ``said`` describes the drill's faults and rescue commands.
    """

    file: Path
    owner: int
    journal: Path
    said: str
    made_at: float

    @property
    def journal_error(self) -> JournalError | None:
        """The error, with a fix, if the drill's journal cannot be opened; otherwise ``None``."""
        try:
            os.close(os.open(self.journal, os.O_RDONLY | os.O_NONBLOCK))
        except (FileNotFoundError, NotADirectoryError):
            return JournalError(
                f"the journal {self.journal} is missing, and its drill may have left a fault "
                f"active: {self.said}; check that the site is healthy, then run: "
                f"{_remove_entry_command(self.file)}"
            )
        except OSError as error:
            return JournalError(
                f"{self.journal} cannot be read by this user ({error.strerror}): {self.said}; as "
                f"its owner or as root, run: {blackstart_command('recover')}"
            )
        return None


def register_open_drill(
    directory: Path, site: str, journal: Path, plans: Iterable[FaultPlan]
) -> None:
    """Add a drill to the list of open drills on disk. Raises ``UsageError`` on failure."""
    whole = journal.absolute()
    said = "; ".join(
        " ".join(
            [f"{plan.fault} on {plan.target}", *(f"[{line}]" for line in plan.manual_undo_commands)]
        )
        for plan in plans
    )
    entry = {"journal": str(whole), "said": f"{said[:MOST_SAID]} (by {user_at_host()})"}
    name = hashlib.sha256(os.fsencode(whole)).hexdigest()[:16]
    path = directory / f"{site}.{name}{SUFFIX}"
    try:
        write_shared(path, json.dumps(entry))
    except OSError as error:
        raise UsageError(unwritable_state_message(path, error)) from error


def unregister_open_drill(listed: UnfinishedDrillEntry) -> None:
    """Remove a drill from the list of open drills, unless permissions forbid that."""
    with suppress(OSError):
        listed.file.unlink()


def read_open_drills(
    directory: Path, site: str, since: float = 0.0
) -> tuple[list[UnfinishedDrillEntry], list[JournalError]]:
    """Return a site's entries in the list of open drills, and an error for each unreadable one.

    Entries older than ``since`` are skipped (see ``SiteDrivers.made_at``).
    """
    found: list[UnfinishedDrillEntry] = []
    unread: list[JournalError] = []
    try:
        files = sorted(directory.iterdir())
    except FileNotFoundError:
        return [], []
    except OSError as error:
        return [], [JournalError(f"cannot list the open drills in {directory}: {error.strerror}")]
    for file in files:
        if not (file.name.startswith(f"{site}.") and file.suffix == SUFFIX):
            continue
        try:
            status = file.lstat()
            if status.st_mtime < since:
                continue
            entry = json.loads(read_shared(file))
            journal, said = Path(entry["journal"]), str(entry["said"])
            found.append(UnfinishedDrillEntry(file, status.st_uid, journal, said, status.st_mtime))
        except FileNotFoundError:  # closed meanwhile
            continue
        except (OSError, ValueError, KeyError, TypeError) as error:
            why = f"{file} records an open drill but cannot be read ({error!r})"
            unread.append(
                JournalError(
                    f"{why}; check that the site is healthy, then run: "
                    f"{_remove_entry_command(file)}"
                )
            )
    return found, unread


def sites_with_open_drills(directory: Path) -> list[str]:
    """Return the names of the sites that have an entry in the list of open drills."""
    return sorted({file.stem.rpartition(".")[0] for file in directory.glob(f"*.*{SUFFIX}")})


def _remove_entry_command(file: Path) -> str:
    return f"rm {shlex.quote(str(file))}"
