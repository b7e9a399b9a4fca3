"""A result of the kill sweep counts for the code that gave it, and for no other."""

from pathlib import Path

from tests.support.rack.kill_sweep import Room, digest


def test_passed_crash_test_result_is_discarded_when_the_source_code_changes(tmp_path: Path) -> None:
    Room(tmp_path, code="today").keep("nas-stop@fault.active", good=True)
    assert Room(tmp_path, code="today").is_good("nas-stop@fault.active")
    assert not Room(tmp_path, code="tomorrow").is_good("nas-stop@fault.active")


def test_failed_or_missing_crash_test_result_does_not_count_as_passed(tmp_path: Path) -> None:
    room = Room(tmp_path, code="today")
    room.keep("nas-stop@fault.active", good=False, why="did not end")
    assert not room.is_good("nas-stop@fault.active")
    assert not room.is_good("nas-stop@fault.injected")


def test_code_digest_changes_when_a_source_file_changes(tmp_path: Path) -> None:
    (tmp_path / "one.py").write_text("1")
    before = digest(tmp_path)
    (tmp_path / "one.py").write_text("2")
    assert digest(tmp_path) != before
