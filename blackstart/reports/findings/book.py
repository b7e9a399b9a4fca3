"""The file that stores a site's tracked findings. It is written atomically, under a lock."""

from __future__ import annotations

import fcntl
import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

from pydantic import Field, ValidationError

from blackstart.errors import UsageError
from blackstart.model.observed import Record
from blackstart.pace import paced
from blackstart.reports.findings.deficiency import (
    Deficiency,
    Run,
    apply_runs,
    runs_of_drills,
    runs_of_twin_drills,
)
from blackstart.safety.private import private_directory, private_file, write_private

FORMAT = 1
WAIT_S, LOOK_S = paced(10.0), 0.05
"""How long a writer waits for the lock, and how often it retries."""


class Book(Record):
    """The stored findings of one site.

    ``drills`` are the drills whose results are already included, and ``verified`` is when
    ``verify`` last ran.
    """

    format: int = Field(default=FORMAT, ge=1, le=FORMAT)
    site: str
    verified: datetime | None = None
    drills: tuple[str, ...] = ()
    findings: tuple[Deficiency, ...] = ()

    @property
    def open_findings(self) -> tuple[Deficiency, ...]:
        """The findings that no later run has shown to be fixed."""
        return tuple(item for item in self.findings if item.closed is None)


def findings_file(drills: Path, site: str) -> Path:
    """Return the path of a site's findings file, in ``findings`` beside the drills directory."""
    return drills.absolute().parent / "findings" / f"{site}.json"


def read(file: Path) -> Book:
    """Read a findings file; a missing one is empty. Raises ``UsageError`` if it is damaged."""
    try:
        document = json.loads(file.read_bytes())
        if isinstance(document, dict) and document.get("format", 0) > FORMAT:
            raise UsageError(
                f"{file} was written by a later version of blackstart; use that version"
            )
        return Book.model_validate_json(json.dumps(document))
    except FileNotFoundError:
        return Book(site=file.stem)
    except (ValueError, TypeError, ValidationError) as error:
        raise UsageError(
            f"{file} is damaged; restore it from a backup, or move it away, which loses the "
            "findings' owners and due dates"
        ) from error


def update_under_lock(file: Path, act: Callable[[Book], Book]) -> Book:
    """Apply ``act`` to the stored findings and save the result, while holding the file's lock.

    Raises ``OSError``, or ``UsageError`` if the file is damaged or stays locked.
    """
    private_directory(file.parent)
    with _exclusive_lock(file.with_suffix(".lock")):
        before = read(file)
        now = act(before)
        if now != before:
            write_private(file, now.model_dump_json(indent=1) + "\n")
    return now


def with_new_runs(book: Book, drills: Path, verified: Run | None = None) -> Book:
    """Return the findings updated with the site's new drills and an optional ``verify`` run.

    Raises ``JournalError`` if the drills directory cannot be read.
    """
    known = frozenset(book.drills)
    found = (
        *runs_of_drills(drills, book.site, known),
        *runs_of_twin_drills(drills, book.site, known),
    )
    runs = [run for _, run in found if run is not None]
    changes = {
        "drills": tuple(sorted({*book.drills, *(name for name, _ in found if name)})),
        "findings": apply_runs(book.findings, [*runs, *([verified] if verified else [])]),
        "verified": verified.at if verified else book.verified,
    }
    return book.model_copy(update=changes)


def load_current_findings(drills: Path, site: str) -> Book:
    """Return a site's findings including its latest drills, without writing anything."""
    return with_new_runs(read(findings_file(drills, site)), drills)


@contextmanager
def _exclusive_lock(lock: Path) -> Iterator[None]:
    """Hold an exclusive lock on a file. Raises ``UsageError`` if it is not free within 10 s."""
    with lock.open("a") as held:
        private_file(held.fileno(), lock.parent)
        until = time.monotonic() + WAIT_S
        while True:
            try:
                fcntl.flock(held, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            except BlockingIOError:
                if time.monotonic() > until:
                    said = "another process has locked this file for too long; stop that process"
                    raise UsageError(f"{lock.with_suffix('.json')}: {said}") from None
                time.sleep(LOOK_S)
        yield


# Earlier names, which released versions exported.
file_of = findings_file
change = update_under_lock
current = load_current_findings
