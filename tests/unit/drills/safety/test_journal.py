"""The journal: on disk when written, chained, and readable after a torn last line."""

import errno
import json
import os
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from blackstart.drills.safety.journal import FILE_NAME, DrillJournal, read
from blackstart.errors import JournalError
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedClock
from blackstart.runtime.permissions import write_private


def written(directory: Path, *steps: str) -> Path:
    journal = DrillJournal(directory, SimulatedClock(SimulatedFailures()))
    for step in steps:
        journal.write(step, answer=42)
    journal.close()
    return journal.path


def test_journal_entries_are_read_back_in_order(tmp_path: Path) -> None:
    reading = read(written(tmp_path, "drill.begin", "drill.end"))
    assert [entry.step for entry in reading.entries] == ["drill.begin", "drill.end"]
    assert [entry.seq for entry in reading.entries] == [0, 1]
    assert not reading.torn


def test_truncated_last_journal_line_keeps_earlier_entries_readable(tmp_path: Path) -> None:
    path = written(tmp_path, "drill.begin", "fault.planned", "drill.end")
    path.write_bytes(path.read_bytes()[:-20])
    reading = read(path)
    assert reading.torn
    assert [entry.step for entry in reading.entries] == ["drill.begin", "fault.planned"]


def test_journal_can_be_appended_after_a_truncated_line(tmp_path: Path) -> None:
    path = written(tmp_path, "drill.begin", "fault.planned")
    path.write_bytes(path.read_bytes()[:-20])
    written(tmp_path, "fault.revert-proven")
    reading = read(path)
    assert not reading.torn
    assert [entry.step for entry in reading.entries] == ["drill.begin", "fault.revert-proven"]


@pytest.mark.parametrize("line", [0, 1])
def test_altered_journal_line_raises_journal_error(tmp_path: Path, line: int) -> None:
    path = written(tmp_path, "drill.begin", "judgement", "drill.end")
    lines = path.read_text().splitlines()
    record = json.loads(lines[line])
    record["data"]["answer"] = 43
    lines[line] = json.dumps(record, sort_keys=True)
    path.write_text("\n".join(lines) + "\n")
    with pytest.raises(JournalError, match=f":{line + 1}: this line is damaged"):
        read(path)


def test_removed_journal_line_raises_journal_error(tmp_path: Path) -> None:
    path = written(tmp_path, "drill.begin", "judgement", "drill.end")
    lines = path.read_text().splitlines()
    path.write_text("\n".join([lines[0], lines[2], ""]))
    with pytest.raises(JournalError):
        read(path)


def test_missing_journal_raises_journal_error(tmp_path: Path) -> None:
    with pytest.raises(JournalError, match="cannot read"):
        read(tmp_path / FILE_NAME)


@pytest.mark.extended
@given(cut=st.integers(min_value=0, max_value=1200))
def test_journal_truncated_at_any_byte_returns_only_its_intact_leading_entries(
    tmp_path_factory: pytest.TempPathFactory, cut: int
) -> None:
    path = written(tmp_path_factory.mktemp("journal"), "drill.begin", "a", "b", "drill.end")
    whole = read(path).entries
    path.write_bytes(path.read_bytes()[:cut])
    reading = read(path)
    assert reading.entries == whole[: len(reading.entries)]


@pytest.mark.extended
@given(at=st.integers(min_value=0), other=st.binary(min_size=1, max_size=1))
def test_any_changed_journal_byte_is_detected(
    tmp_path_factory: pytest.TempPathFactory, at: int, other: bytes
) -> None:
    path = written(tmp_path_factory.mktemp("journal"), "drill.begin", "judgement", "drill.end")
    whole, text = read(path).entries, path.read_bytes()
    at %= len(text)
    path.write_bytes(text[:at] + other + text[at + 1 :])
    try:
        reading = read(path)
    except JournalError:
        return
    assert reading.entries == whole[: len(reading.entries)]
    # Another way to write the same number, as 1000e0 for 1000.0, changes nothing.
    assert reading.torn or reading.entries == whole


def test_journal_stays_valid_when_its_json_is_reformatted(tmp_path: Path) -> None:
    path = written(tmp_path, "drill.begin", "drill.end")
    whole = read(path).entries
    lines = [json.loads(line) for line in path.read_text().splitlines()]
    path.write_text("".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines))
    assert read(path).entries == whole


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, int]]:
    """What is written, synced and renamed, by inode, as the kernel is told."""
    seen: list[tuple[str, int]] = []
    write, fsync, replace = os.write, os.fsync, os.replace

    def told_write(handle: int, data: bytes) -> int:
        seen.append(("write", os.fstat(handle).st_ino))
        return write(handle, data)

    def told_fsync(handle: int) -> None:
        seen.append(("sync", os.fstat(handle).st_ino))
        fsync(handle)

    def told_replace(source: Path, target: Path) -> None:
        seen.append(("rename", Path(source).stat().st_ino))
        replace(source, target)

    monkeypatch.setattr(os, "write", told_write)
    monkeypatch.setattr(os, "fsync", told_fsync)
    monkeypatch.setattr(os, "replace", told_replace)
    return seen


def test_journal_fsyncs_its_directory_on_creation_and_its_file_after_every_line(
    tmp_path: Path, calls: list[tuple[str, int]]
) -> None:
    journal = DrillJournal(tmp_path / "new", SimulatedClock(SimulatedFailures()))
    file, directory = journal.path.stat().st_ino, journal.path.parent.stat().st_ino
    assert calls == [("sync", directory)]
    for _ in range(2):
        calls.clear()
        journal.write("fault.planned")
        assert calls == [("write", file), ("sync", file)]


def test_private_file_is_replaced_atomically_with_fsync_and_mode_600(
    tmp_path: Path, calls: list[tuple[str, int]]
) -> None:
    path = tmp_path / "nas1.txt"
    path.write_text("an older one")
    write_private(path, "mount /srv\n")
    file, directory = path.stat().st_ino, tmp_path.stat().st_ino
    assert calls == [("sync", file), ("rename", file), ("sync", directory)]
    assert path.read_text() == "mount /srv\n"
    assert path.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    "ended_by", [OSError(errno.ENOSPC, "No space left on device"), KeyboardInterrupt()]
)
@pytest.mark.parametrize("part", [0.0, 0.5, 1.0])
def test_interrupted_journal_write_does_not_corrupt_later_entries(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, part: float, ended_by: BaseException
) -> None:
    journal, real = DrillJournal(tmp_path, SimulatedClock(SimulatedFailures())), os.write
    journal.write("drill.begin")

    def write(handle: int, data: bytes) -> int:
        real(handle, data[: int(part * len(data))])
        raise ended_by

    with monkeypatch.context() as broken:
        broken.setattr(os, "write", write)
        with pytest.raises((JournalError, KeyboardInterrupt)):
            journal.write("fault.held")
    journal.write("fault.closed")
    journal.write("drill.end")
    seen = read(journal.path).entries
    assert [entry.step for entry in seen] == ["drill.begin", "fault.closed", "drill.end"]
    assert [entry.seq for entry in seen] == [0, 1, 2]


def test_journal_completes_a_line_after_short_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = os.write
    monkeypatch.setattr(os, "write", lambda handle, data: real(handle, data[:7]))
    reading = read(written(tmp_path, "drill.begin", "drill.end"))
    assert [entry.step for entry in reading.entries] == ["drill.begin", "drill.end"]
    assert not reading.torn


def test_failed_journal_fsync_raises_journal_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal = DrillJournal(tmp_path, SimulatedClock(SimulatedFailures()))

    def fsync(handle: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(os, "fsync", fsync)
    with pytest.raises(JournalError, match="Input/output error"):
        journal.write("fault.planned")
