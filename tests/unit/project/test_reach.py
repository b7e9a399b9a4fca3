"""``--for PATH`` finds the tests that reach a file."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import preloaded, reach

TREE = {
    "blackstart/table.py": "ROWS = 1",
    "blackstart/inner.py": "from blackstart.table import ROWS",
    "blackstart/outer.py": 'from blackstart import (\n    inner,\n)\nSCRIPT = "ask.sh"',
    "blackstart/ask.sh": "true",
    "blackstart/inner_most.py": "",
    "tests/test_outer.py": "from blackstart.outer import SCRIPT",
    "tests/test_a_command.py": "",
    "tests/test_other.py": "import blackstart.inner_most",
}


@pytest.mark.parametrize(
    ("path", "recorded", "expected"),
    [
        ("blackstart/outer.py", "", ["test_outer"]),
        ("blackstart/table.py", "", ["test_outer"]),
        ("blackstart/ask.sh", "", ["test_outer"]),
        ("tests/test_other.py", "", ["test_other"]),
        ("blackstart", "", ["test_other", "test_outer"]),
        ("blackstart/outer.py", "blackstart/outer.py", ["test_outer", "test_a_command"]),
        ("blackstart/table.py", "blackstart/inner.py", ["test_a_command"]),
        ("blackstart/inner_most.py", "blackstart/inner.py", ["test_other"]),
    ],
)
def test_selecting_tests_for_a_source_file_uses_imports_and_recorded_runs(
    path: str, recorded: str, expected: list[str], tmp_path: Path
) -> None:
    entries = {f"map/tests/{it}.py.txt": recorded for it in ("test_a_command", "test_deleted")}
    for name, text in (TREE | entries).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    tests = reach.reaching([tmp_path / path], tmp_path, tmp_path / "map")
    assert [it.stem for it in tests] == expected


@pytest.mark.parametrize(
    ("path", "expected"),
    [("blackstart/drills/faults/new.py", [reach.GOLDEN_JOURNALS]), ("blackstart/new.py", [])],
)
def test_a_fault_selects_the_golden_journals(path, expected, tmp_path):
    (tmp_path / path).parent.mkdir(parents=True)
    (tmp_path / path).touch()

    tests = reach.reaching([tmp_path / path], tmp_path, tmp_path / "map")

    assert tests == [tmp_path / name for name in expected]
    assert (reach.ROOT / reach.GOLDEN_JOURNALS).is_file()


@pytest.mark.extended
def test_source_files_used_by_a_test_process_are_recorded_even_when_it_is_killed(
    tmp_path: Path,
) -> None:
    (record := tmp_path / "record").touch()
    program = (
        "import os; from blackstart import pace; from tests import reach;"
        "reach.record(); import blackstart.runtime.signals; pace.paced(1);"
        "(reach.ROOT / 'tox.ini').read_text(); os.kill(os.getpid(), 9)"
    )
    environment = os.environ | {reach.RECORD: str(record), "PYTHONPATH": str(reach.ROOT)}
    subprocess.run([sys.executable, "-c", program], env=environment, timeout=120, check=False)
    assert record.read_text().split() == ["blackstart/pace.py", "tox.ini"]


@pytest.mark.extended
@pytest.mark.parametrize(
    ("path", "code", "output"),
    [
        ("tests/unit/test_pace.py", 0, "--for: 1 test files"),
        ("blackstart/missing.py", 4, "missing.py is not a file or folder of this clone"),
    ],
)
def test_pytest_for_option_collects_only_the_tests_that_use_the_given_source_file(
    path: str, code: int, output: str
) -> None:
    words = ["--collect-only", "tests/unit", "--for", path]
    command = [preloaded.executable(), "-m", "pytest", *words]
    done = subprocess.run(
        command, cwd=reach.ROOT, capture_output=True, text=True, timeout=240, check=False
    )
    assert (done.returncode, output in done.stdout + done.stderr) == (code, True)
    assert "test_reach.py" not in done.stdout
