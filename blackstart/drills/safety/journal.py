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

from blackstart.errors import JournalError
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.site_kind import SiteKind
from blackstart.runtime.redaction import mask
lazy from blackstart.drivers.base import Clock
lazy from blackstart.runtime.permissions import private_directory, private_file, sync_directory

GENESIS = "0" * 64
FILE_NAME = "journal.jsonl"
SIMULATED = "simulated"
"""The key in a journal's first entry that is true if the drill was simulated.

Twin drills set it too, so that versions without twin drills do not count them as real.
"""
TWIN_OF = "twin_of"
"""The key in the first entry of a twin drill's journal that names the real site."""
PLANNED = "fault.planned"
PUT_BACK = "recover.begin"
"""The journal step that marks where ``blackstart recover`` took over from a drill."""
JUDGED = "drill.judged"
"""The step that ends a ``drill.fault`` block. ``drill.end`` follows when its test has ended."""
CUSTOM_INVARIANTS, BLOCK_AFTER_BOOT = "invariants.custom", "block.after-boot"
"""The steps that name a user's invariants, and say that a user's block missed the outage."""
REBOOTING, RESUMED = "drill.rebooting", "drill.resumed"
"""The steps between which the machine that runs the drill has rebooted."""
IN_MEMORY = "the drill is simulated, so nothing real is broken"
"""The waiver that journals store for a refusal that a simulated drill ignores.

Reports recognise such refusals by this exact value, so it must not change.
"""
VERBATIM_FIELDS = {
    "drill.begin": ("site", "inventory", TWIN_OF),
    "fault.planned": ("plan",),
    "fault.reopened": ("plan",),
    "fault.closed": ("fault", "target"),
    "canary.planned": ("name", "host", "path", "directory", "file_system"),
    "canary.removed": ("name",),
    "canary.recovered": ("name",),
}
"""The fields that are never masked, by step, because ``recover`` acts on them."""
BY_HAND = (
    "revert its faults by hand with the rescue commands in the journal, then move the journal "
    "out of this directory"
)


@dataclass(frozen=True, slots=True)
class DrillJournalEntry:
    """One line of a journal."""

    seq: int
    wall: float
    at: float
    step: str
    data: dict[str, Any]
    hash: str


@dataclass(frozen=True, slots=True)
class ParsedDrillJournal:
    """The parsed entries of a journal; ``torn`` means that its last line is incomplete."""

    entries: tuple[DrillJournalEntry, ...]
    torn: bool

    def of(self, step: str) -> tuple[DrillJournalEntry, ...]:
        """Return all entries with this step name, in order."""
        return tuple(entry for entry in self.entries if entry.step == step)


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

        A partly written line is removed before the next one is written, so that the hash chain
        stays valid.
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
    if ends := reading.of("drill.end"):
        return Verdict(ends[-1].data["verdict"])
    return worst([Verdict.UNPROVEN, *(Verdict(end.data["verdict"]) for end in reading.of(JUDGED))])


def first_entries(files: Iterable[Path]) -> Iterator[tuple[Path, dict[str, Any]]]:
    """Yield each readable journal with the data of its first entry, without verifying it."""
    for journal in filter(Path.is_file, files):
        with suppress(OSError, ValueError, LookupError, TypeError):
            with journal.open("rb") as file:
                begin = dict(json.loads(file.readline())["data"])
            yield journal, begin


def site_fields(site: str, kind: SiteKind) -> dict[str, Any]:
    """Return the fields of a journal's first entry that say where the drill runs."""
    fields: dict[str, Any] = {"site": kind.qualify(site)}
    if kind is not SiteKind.REAL:
        fields[SIMULATED] = True
    if kind is SiteKind.TWIN:
        fields[TWIN_OF] = site
    return fields


def site_kind_in(begin: Mapping[str, Any]) -> SiteKind:
    """Return where a drill ran, given the data of its journal's first entry."""
    if TWIN_OF in begin:
        return SiteKind.TWIN
    return SiteKind.SIMULATED if begin.get(SIMULATED) is True else SiteKind.REAL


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
    if SIMULATED.encode() not in line and TWIN_OF.encode() not in line:  # saves parsing it
        return SiteKind.REAL
    first = _parse_entry(line, GENESIS)
    return SiteKind.REAL if first is None else site_kind_in(first.data)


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
