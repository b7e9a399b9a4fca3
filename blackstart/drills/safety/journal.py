"""A drill's journal: its authoritative, append-only, fsynced and hash-chained record.

Each line is a JSON object with ``seq``, ``wall`` (seconds since the epoch), ``at`` (seconds on the
drill's monotonic clock), ``step``, ``data``, ``prev`` (SHA-256 of the previous line) and ``hash``.
An incomplete last line, as after a power loss, is reported, and the lines before it stay valid.
"""

import hashlib
import json
import os
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Any

from blackstart.drills.safety.journal_data import JournalStep
from blackstart.drills.safety.journal_steps import (
    CanaryPlanned,
    CanaryRecovered,
    CanaryRemoved,
    DrillBegin,
    DrillEnd,
    DrillJudged,
    FaultClosed,
    FaultPlanned,
    FaultReopened,
)
from blackstart.errors import JournalError
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.site_kind import SiteKind
from blackstart.runtime.redaction import mask
lazy from blackstart.drivers.base import Clock
lazy from blackstart.runtime.permissions import private_directory, private_file, sync_directory

GENESIS = "0" * 64
FILE_NAME = "journal.jsonl"
IN_MEMORY = "the drill is simulated, so nothing real is broken"
"""The waiver that journals store for a refusal that a simulated drill ignores.

Reports recognise such refusals by this exact value, so it must not change.
"""
VERBATIM_FIELDS = {
    DrillBegin.step: ("site", "inventory", "twin_of"),
    FaultPlanned.step: ("plan",),
    FaultReopened.step: ("plan",),
    FaultClosed.step: ("fault", "target"),
    CanaryPlanned.step: ("name", "host", "path", "directory", "file_system"),
    CanaryRemoved.step: ("name",),
    CanaryRecovered.step: ("name",),
}
"""The fields that are never masked, by step, because ``recover`` acts on them."""
BY_HAND = (
    "revert its faults by hand with the rescue commands in the journal, then move the journal "
    "out of this directory"
)
_TYPES = {kind.step: kind for kind in JournalStep.declared}


@dataclass(frozen=True, slots=True)
class DrillJournalEntry:
    """One line of a journal. ``data`` is opaque, so that it can only be read as a typed step."""

    seq: int
    wall: float
    at: float
    step: str
    data: object
    hash: str

    def read_as[T: JournalStep](self, kind: type[T]) -> T:
        """Return this entry as a step of the given type."""
        step = kind.from_document(self.data)
        vars(step).update(step=self.step, at=self.at, wall=self.wall)
        return step


@dataclass(frozen=True, slots=True)
class ParsedDrillJournal:
    """The parsed entries of a journal; ``torn`` means that its last line is incomplete."""

    entries: tuple[DrillJournalEntry, ...]
    torn: bool

    def of(self, step: str) -> tuple[DrillJournalEntry, ...]:
        """Return all entries with this step name, in order."""
        return tuple(entry for entry in self.entries if entry.step == step)

    @property
    def steps(self) -> tuple[JournalStep, ...]:
        """All entries, each as its type."""
        return tuple(entry.read_as(_TYPES.get(entry.step, JournalStep)) for entry in self.entries)

    @property
    def begin(self) -> DrillBegin:
        """The first entry. Raises ``IndexError`` if the journal is empty."""
        return self.entries[0].read_as(DrillBegin)

    def all[T: JournalStep](self, kind: type[T]) -> tuple[T, ...]:
        """Return all steps of a type, in order."""
        return tuple(entry.read_as(kind) for entry in self.of(kind.step))

    def first[T: JournalStep](self, kind: type[T]) -> T | None:
        """Return the first step of a type, if there is one."""
        return next(iter(self.all(kind)), None)

    def last[T: JournalStep](self, kind: type[T]) -> T | None:
        """Return the last step of a type, if there is one."""
        return next(reversed(self.all(kind)), None)

    def first_or_default[T: JournalStep](self, kind: type[T]) -> T:
        """Return the first step of a type, or else one whose fields have their defaults."""
        return self.first(kind) or kind.from_document({})


def _entry_hash(prev: str, body: str) -> str:
    return hashlib.sha256(f"{prev}{body}".encode()).hexdigest()


def _mask_messages(step: str, data: Mapping[str, Any]) -> dict[str, Any]:
    """Return an entry's data as it is stored. Objects become text first, so they are masked too."""
    verbatim = {key: data[key] for key in VERBATIM_FIELDS.get(step, ()) if key in data}
    messages = {key: value for key, value in data.items() if key not in verbatim}
    return {**json.loads(mask(json.dumps(messages, default=str))), **verbatim}


class DrillJournal:
    """Writes one drill's journal. Each ``write`` returns once the entry is on disk."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        """Open or create the journal. Raises ``JournalError`` if it is unwritable or damaged."""
        self.path = directory / FILE_NAME
        self._clock = clock
        self._prev = GENESIS
        self._seq = 0
        try:
            private_directory(directory)
            if self.path.exists():
                self._resume_existing_journal()
            flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
            self._fd = os.open(self.path, flags, 0o600)
            private_file(self._fd, directory)
            self._length = os.fstat(self._fd).st_size
            sync_directory(directory)
        except OSError as error:
            raise JournalError(f"cannot write {self.path}: {error.strerror}") from error

    def _resume_existing_journal(self) -> None:
        reading = read(self.path)
        if reading.torn:
            whole = self.path.read_bytes()
            os.truncate(self.path, whole.rindex(b"\n") + 1 if b"\n" in whole else 0)
        if reading.entries:
            self._prev = reading.entries[-1].hash
            self._seq = reading.entries[-1].seq + 1

    def write(self, step: str, **data: Any) -> DrillJournalEntry:
        """Append one entry and fsync it. Raises ``JournalError`` if the write fails.

        A step that is read back has a type, whose ``write_to`` calls this. A partly written line is
        removed before the next one is written, so that the hash chain stays valid.
        """
        body = {
            "seq": self._seq,
            "wall": round(self._clock.wall(), 3),
            "at": round(self._clock.monotonic(), 3),
            "step": step,
            "data": _mask_messages(step, data),
        }
        text = json.dumps(body, sort_keys=True, default=str)
        digest = _entry_hash(self._prev, text)
        line = json.dumps({**body, "prev": self._prev, "hash": digest}, sort_keys=True, default=str)
        try:
            length = self._append(f"{line}\n".encode())
        except OSError as error:
            raise JournalError(f"cannot write {self.path}: {error.strerror}") from error
        self._length, self._prev, self._seq = length, digest, self._seq + 1
        return DrillJournalEntry(body["seq"], body["wall"], body["at"], step, data, digest)  # type: ignore[arg-type]

    def _append(self, line: bytes) -> int:
        """Write a line completely, retrying short writes, and return the new length of the file."""
        if os.fstat(self._fd).st_size != self._length:
            os.ftruncate(self._fd, self._length)
        left = line
        while left:
            left = left[os.write(self._fd, left) :]
        os.fsync(self._fd)
        return self._length + len(line)

    def close(self) -> None:
        """Close the file; writing afterwards is an error."""
        os.close(self._fd)


def read(path: Path) -> ParsedDrillJournal:
    """Read a journal and verify its hash chain.

    Raises ``JournalError`` if a complete line is damaged or the chain is broken.
    """
    try:
        if path.exists() and not path.is_file():  # reading a pipe would block
            raise JournalError(f"{path} is not a regular file; check what it is, then move it away")
        content = path.read_bytes()
    except OSError as error:
        raise JournalError(f"cannot read {path}: {error.strerror}; {BY_HAND}") from error
    return _parse(path, content)


@lru_cache(maxsize=4)  # a report derives many facts from one journal
def _parse(path: Path, content: bytes) -> ParsedDrillJournal:
    entries: list[DrillJournalEntry] = []
    prev = GENESIS
    *lines, tail = content.split(b"\n")
    for number, line in enumerate(lines, start=1):
        entry = _parse_entry(line, prev)
        if entry is None:
            raise JournalError(
                f"{path}:{number}: this line is damaged or was altered (the hash chain breaks "
                f"here); {BY_HAND}"
            )
        entries.append(entry)
        prev = entry.hash
    return ParsedDrillJournal(tuple(entries), torn=bool(tail))


def _without_hashes(line: bytes, prev: str, digest: str) -> str:
    """Return the text that was hashed: the line without its ``hash`` and ``prev`` fields."""
    before, _, after = line.decode().rpartition(f'"hash": "{digest}", "prev": "{prev}", ')
    return before + after


def _parse_entry(line: bytes, prev: str) -> DrillJournalEntry | None:
    try:
        record = json.loads(line)
        digest = record.pop("hash")
        if record.pop("prev") != prev:
            return None
        if _entry_hash(prev, _without_hashes(line, prev, digest)) != digest and (
            # the line may have been reformatted by another program
            _entry_hash(prev, json.dumps(record, sort_keys=True)) != digest
        ):
            return None
        return DrillJournalEntry(hash=digest, **record)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return None


def recorded_verdict(reading: ParsedDrillJournal) -> Verdict:
    """Return a drill's verdict. Until its test has ended, only a failure is certain."""
    if end := reading.last(DrillEnd):
        return end.verdict
    return worst([Verdict.UNPROVEN, *(judged.verdict for judged in reading.all(DrillJudged))])


def first_entries(files: Iterable[Path]) -> Iterator[tuple[Path, DrillBegin]]:
    """Yield each readable journal with its first entry, without verifying it."""
    for journal in filter(Path.is_file, files):
        with suppress(OSError, ValueError, LookupError, TypeError):
            with journal.open("rb") as file:
                begin = dict(json.loads(file.readline())["data"])
            yield journal, DrillBegin.from_document(begin)


def read_site_kind(path: Path) -> SiteKind:
    """Return where a drill ran, according to its journal's first entry.

    A damaged journal counts as real, because it may hide an open fault.
    """
    if not path.is_file():  # reading a pipe would block
        return SiteKind.REAL
    try:
        with path.open("rb") as file:
            line = file.readline().removesuffix(b"\n")
    except OSError:
        return SiteKind.REAL
    if b"simulated" not in line and b"twin_of" not in line:  # saves parsing it
        return SiteKind.REAL
    first = _parse_entry(line, GENESIS)
    return SiteKind.REAL if first is None else first.read_as(DrillBegin).kind


def journals(root: Path, kind: SiteKind = SiteKind.REAL) -> Iterator[Path]:
    """Return the journal paths of the real drills in a directory, oldest first.

    With ``kind``, return those of twin or simulated drills instead; kinds are never mixed. A path
    may not be a regular file. A missing directory has no journals, and an unreadable one raises
    ``JournalError``.
    """
    try:
        drills = sorted(root.iterdir(), key=lambda drill: drill.name)
    except FileNotFoundError:
        return iter(())
    except OSError as error:
        raise JournalError(f"cannot list the journals in {root}: {error.strerror}") from error
    found = filter(os.path.lexists, (drill / FILE_NAME for drill in drills))
    return (journal for journal in found if read_site_kind(journal) is kind)
