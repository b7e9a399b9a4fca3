"""The machine-wide list of open drills, with the path of each one's journal.

A drill is added before it changes anything, so that ``recover`` and the guards find it from any
directory and for any user. It is removed once its journal shows every fault closed. An entry
without a readable journal blocks drills until the hosts confirm its undo
(``lost_journals``), or a person removes it.
"""

import hashlib
import json
import os
import shlex
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from blackstart.drills.safety.state_directory import (
    MOST_BYTES,
    read_shared,
    unwritable_state_message,
    user_at_host,
    write_shared,
)
from blackstart.errors import JournalError, UsageError
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import mask
lazy from blackstart.drills.faults.base import FaultPlan
lazy from blackstart.runtime.permissions import sudo_caller

SUFFIX = ".open"
CHECKPOINT = "checkpoint.json"
"""The file that a drill's directory has while its second half, after a reboot, is outstanding."""
MOST_SAID = 4000
"""The maximum length of the fault description that an entry stores in case its journal is lost."""


class UndoCheck(NamedTuple):
    """A read-only command that exits with 0 on its host once a part of a fault has ended."""

    host: str
    command: str


@dataclass(frozen=True, slots=True)
class UnfinishedDrillEntry:
    """An entry in the list of open drills.

    It is stored in ``file``, and was created by the uid ``owner`` at ``made_at`` (Unix time).
    ``said`` describes the drill's faults and rescue commands, and ``checks`` confirm their undo.
    """

    file: Path
    owner: int
    journal: Path
    said: str
    made_at: float
    checks: tuple[UndoCheck, ...] = ()

    @property
    def is_journal_missing(self) -> bool:
        """Whether the drill's journal is gone, rather than hidden from this user."""
        try:
            self.journal.stat()
        except OSError as error:
            return isinstance(error, FileNotFoundError | NotADirectoryError)
        return False

    @property
    def journal_error(self) -> JournalError | None:
        """The error, with a fix, if the drill's journal cannot be opened; otherwise ``None``."""
        try:
            os.close(os.open(self.journal, os.O_RDONLY | os.O_NONBLOCK))
        except FileNotFoundError, NotADirectoryError:
            recover = blackstart_command("recover")
            advice = f"to confirm its undo on the hosts, run: {recover}; if that keeps failing, "
            return JournalError(
                f"the journal {self.journal} is missing, and its drill may have left a fault "
                f"active: {self.said}; {advice if self.checks else ''}check that the site is "
                f"healthy, then run: {_remove_entry_command(self.file)}"
            )
        except OSError as error:
            return JournalError(
                f"{self.journal} cannot be read by this user ({error.strerror}): {self.said}; as "
                f"its owner or as root, run: {blackstart_command('recover')}"
            )
        return None


def register_open_drill(
    directory: Path,
    site: str,
    journal: Path,
    plans: Iterable[FaultPlan],
    checks: Sequence[UndoCheck] = (),
) -> None:
    """Add a drill to the list of open drills on disk. Raises ``UsageError`` on failure."""
    whole = journal.resolve()  # a symlink in a checkout may be wiped while the journal stays
    said = "; ".join(
        " ".join(
            [f"{plan.fault} on {plan.target}", *(f"[{line}]" for line in plan.manual_undo_commands)]
        )
        for plan in plans
    )
    entry = {"journal": str(whole), "said": f"{mask(said)[:MOST_SAID]} (by {user_at_host()})"}
    text = json.dumps({**entry, "checks": checks})
    # Every local user can read the entry, so it must not have a secret.
    if len(text) > MOST_BYTES or any(mask(check.command) != check.command for check in checks):
        text = json.dumps(entry)
    name = hashlib.sha256(os.fsencode(whole)).hexdigest()[:16]
    path = directory / f"{site}.{name}{SUFFIX}"
    try:
        write_shared(path, text)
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
            checks = tuple(UndoCheck(*map(str, check)) for check in entry.get("checks", ()))
            found.append(
                UnfinishedDrillEntry(file, status.st_uid, journal, said, status.st_mtime, checks)
            )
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


def second_half_unit(site: str) -> str:
    """Return the name of the unit that finishes a site's drill after the reboot of this machine."""
    return f"blackstart-after-reboot-{site}.service"


def awaits_second_half(directories: Iterable[Path]) -> bool:
    """Return whether one of these drills continues after a boot, which then publishes them all."""
    return any((directory / CHECKPOINT).exists() for directory in directories)


def own_drills_awaiting_second_half(directory: Path) -> list[Path]:
    """Return the directories of the open drills that this user began before a reboot.

    Another user's are left out, because closing a drill resolves the secrets of its inventory.
    """
    caller = sudo_caller()
    owners = {os.geteuid(), *([caller.uid] if caller else [])}
    return [
        entry.journal.parent
        for site in sites_with_open_drills(directory)
        for entry in read_open_drills(directory, site)[0]
        if entry.owner in owners and os.access(entry.journal.parent / CHECKPOINT, os.R_OK)
    ]


def _remove_entry_command(file: Path) -> str:
    return f"rm {shlex.quote(str(file))}"
