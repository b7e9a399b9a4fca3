"""Every case of ``tests/cases`` against its golden journal.

A golden that is missing fails. To write them all anew, and then read the diff:

    BLACKSTART_WRITE_GOLDEN=1 pytest tests/simulation/test_cases.py
"""

import difflib
import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.drills.fault_families import CASES
from tests.support.drills.kill_points import scratch

from .cases import tell

FOLDERS = sorted(path.parent for path in CASES.glob("*/commands"))
REPRESENTATIVE = (
    *("reboot", "nas-stop", "memory", "maas-restart-renewed"),
    *("clock-step", "cold-start", "cpu-load", "disk-fill", "guest-stop", "image-sync"),
    *("internet-cut-off", "packet-loss", "partition", "power-cut", "service-kill", "ups-shutdown"),
    *("guest-never-returns", "killed-then-recovered", "revert-does-nothing", "stop-condition"),
)
"""The cases in the fast suite: the demo's four faults, other faults, and drills that go wrong."""
GOLDEN = "journal.golden"
WRITE = "BLACKSTART_WRITE_GOLDEN"


@pytest.fixture
def root() -> Iterator[Path]:
    made = scratch()
    yield made
    shutil.rmtree(made)


def compare(folder: Path, told: str) -> None:
    """Raises ``AssertionError`` when the golden is missing, or is not what was told."""
    golden = folder / GOLDEN
    if os.environ.get(WRITE):
        golden.write_text(told)
    assert golden.exists(), f"{golden} is missing; read what the case tells, then set {WRITE}=1"
    was = golden.read_text()
    diff = difflib.unified_diff(was.splitlines(), told.splitlines(), "golden", "now", lineterm="")
    assert told == was, "\n".join(diff)


@pytest.mark.extended(keep=REPRESENTATIVE)
@pytest.mark.parametrize("folder", FOLDERS, ids=lambda path: path.name)
def test_simulated_drill_writes_the_same_journal_as_its_golden_file(
    folder: Path, root: Path
) -> None:
    compare(folder, tell(folder, root))


def test_at_least_fourteen_golden_file_test_cases_for_drills_are_found() -> None:
    assert len(FOLDERS) >= 14


def copied(tmp_path: Path) -> Path:
    return Path(shutil.copytree(CASES / "nas-block", tmp_path / "nas-block"))


def test_golden_file_comparison_fails_when_the_golden_journal_is_missing(
    tmp_path: Path, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(WRITE, raising=False)
    folder = copied(tmp_path)
    (folder / GOLDEN).unlink()
    with pytest.raises(AssertionError, match="is missing"):
        compare(folder, tell(folder, root))


def test_golden_file_comparison_fails_with_a_diff_when_the_journal_differs(
    tmp_path: Path, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(WRITE, raising=False)
    folder = copied(tmp_path)
    golden = folder / GOLDEN
    golden.write_text(golden.read_text().replace("fault.active", "fault.inactive"))
    with pytest.raises(AssertionError, match=r"\+.*fault\.active"):
        compare(folder, tell(folder, root))


def test_golden_file_test_case_fails_when_the_drill_verdict_is_not_the_expected_one(
    tmp_path: Path, root: Path
) -> None:
    folder = copied(tmp_path)
    commands = folder / "commands"
    commands.write_text(commands.read_text().replace("verdict pass", "verdict fail"))
    with pytest.raises(AssertionError, match="expect verdict fail: pass"):
        tell(folder, root)


def test_golden_file_test_case_is_rejected_when_it_names_an_unknown_simulated_failure(
    tmp_path: Path, root: Path
) -> None:
    folder = copied(tmp_path)
    (folder / "world.yaml").write_text("no_such_lie: true\n")
    with pytest.raises(ValueError, match="no_such_lie"):
        tell(folder, root)
