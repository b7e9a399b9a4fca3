"""The sweep's own weapon: at the named step the harness and its children are gone, at once."""

import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from blackstart.drills.safety.journal import read
from tests.support.paths import ROOT
from tests.support.rack.kill_at import VARIABLE

pytestmark = pytest.mark.extended

HARNESS = """
import pathlib, subprocess
from blackstart.drivers.time import SystemClock
from blackstart.drills.safety.journal import DrillJournal

def test_drill():
    here = pathlib.Path(__file__).parent
    child = subprocess.Popen(["sleep", "600"])
    (here / "child").write_text(str(child.pid))
    journal = DrillJournal(here / "drill", SystemClock())
    try:
        journal.write("fault.planned")
        journal.write("fault.injected")
        journal.write("fault.active")
    finally:
        journal.write("tidied up")
        child.kill()
        child.wait()
"""


def run(directory: Path, step: str) -> int:
    (directory / "test_harness.py").write_text(HARNESS)
    words = [sys.executable, "-m", "pytest", "-q", "-p", "tests.support.rack.kill_at"]
    words += ["-p", "no:cacheprovider", "--rootdir", str(directory), "-c", os.devnull]
    return subprocess.run(
        [*words, str(directory / "test_harness.py")],
        cwd=ROOT,
        env={**os.environ, VARIABLE: step, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        start_new_session=True,
        capture_output=True,
        timeout=240,
        check=False,
    ).returncode


def alive(pid: int) -> bool:
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except FileNotFoundError, ProcessLookupError:
        return False
    return state != "Z"


@pytest.mark.parametrize("step", ["fault.planned", "fault.injected"])
def test_crash_test_hook_kills_the_process_and_its_children_after_the_chosen_journal_step(
    tmp_path: Path, step: str
) -> None:
    assert run(tmp_path, step) == -signal.SIGKILL
    steps = [entry.step for entry in read(tmp_path / "drill" / "journal.jsonl").entries]
    assert steps[-1] == step
    child = int((tmp_path / "child").read_text())
    deadline = time.monotonic() + 60
    while alive(child) and time.monotonic() < deadline:
        time.sleep(0.05)
    assert not alive(child)


def test_crash_test_hook_kills_nothing_when_the_chosen_journal_step_never_occurs(
    tmp_path: Path,
) -> None:
    assert run(tmp_path, "fault.of-nobody") == 0
    steps = [entry.step for entry in read(tmp_path / "drill" / "journal.jsonl").entries]
    assert steps[-1] == "tidied up"
