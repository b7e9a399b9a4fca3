"""A clock in the past revives no consent that has ended."""

from pathlib import Path

import pytest

from blackstart.drills.safety.guards.consent import TOLERATED_S, clock_is_behind
from blackstart.drills.safety.journal import FILE_NAME, DrillJournal
from tests.support.drills.guard_inputs import refusals, request_for


def test_drill_is_refused_when_the_system_clock_is_earlier_than_the_newest_journal(
    tmp_path: Path,
) -> None:
    request = request_for(tmp_path)
    assert refusals(request) == {}
    later = request_for(tmp_path).site.clock
    later.now += 40 * TOLERATED_S  # without the seconds between
    journal = DrillJournal(tmp_path / "earlier", later)
    journal.write("drill.begin", site="lab")
    journal.close()
    said = refusals(request)
    assert [*said] == ["consent"]
    assert "set the clock" in said["consent"]


@pytest.mark.parametrize(
    ("behind_s", "right"), [(0.0, True), (-9e9, True), (3600.0, True), (2e5, False)]
)
def test_system_clock_counts_as_wrong_only_when_over_a_day_behind_the_newest_journal(
    tmp_path: Path, behind_s: float, right: bool
) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / FILE_NAME).write_text(f'{{"wall": 1}}\n{{"wall": {1e9 + behind_s}}}\n')
    assert (clock_is_behind(tmp_path, 1e9) is None) is right


@pytest.mark.parametrize("text", ["", "x\n", "[]\n", '{"wall": "soon"}\n', '{"at": 1}\n'])
def test_damaged_journals_do_not_make_the_system_clock_count_as_wrong(
    tmp_path: Path, text: str
) -> None:
    (tmp_path / "one").mkdir()
    (tmp_path / "one" / FILE_NAME).write_text(text)
    (tmp_path / "two" / FILE_NAME).mkdir(parents=True)
    assert clock_is_behind(tmp_path, 1e9) is None
    assert clock_is_behind(tmp_path / "none", 1e9) is None
