"""Child processes ignore the working directory and do not outlive a killed parent."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from blackstart.runtime.invocation import module_command, pytest_command
from tests.support.drills.plugin_runner import CONFTEST, inventory_text
from tests.support.paths import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.smoke]

SCENARIO = """
import os, time
from pathlib import Path
import pytest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_reboot(drill):
    with drill.fault(reboot("a1")):
        Path("injected").write_text(str(os.getpid()))
        time.sleep(240)
        Path("ran-on").touch()
        drill.recovers(guests_boot("a1"))
"""
TIMEOUT_S = 200.0


def wait_for(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def is_running(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


def test_a_drill_reverts_and_ends_when_blackstart_is_killed(tmp_path: Path) -> None:
    (tmp_path / "lab.yaml").write_text(inventory_text())
    (tmp_path / "conftest.py").write_text(CONFTEST.format(lies=""))
    (tmp_path / "test_held.py").write_text(SCENARIO)
    command = module_command("blackstart", "drill", "--inventory=lab.yaml", "--arm=lab")
    injected = tmp_path / "injected"
    with subprocess.Popen(
        [*command, "test_held.py"],
        cwd=tmp_path,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as parent:
        try:
            wait_for(
                lambda: parent.poll() is not None or (injected.exists() and injected.read_text())
            )
            assert parent.poll() is None, parent.communicate()
        finally:
            parent.kill()
    # The pipe is closed, too, as when the caller of blackstart has given up on it.
    wait_for(lambda: not is_running(int(injected.read_text())))
    assert not (tmp_path / "ran-on").exists()
    (journal,) = tmp_path.glob("reports/drills/*/journal.jsonl")
    events = {it["step"]: it for it in map(json.loads, journal.read_text().splitlines())}
    assert "fault.closed" in events
    assert events["drill.end"]["data"]["verdict"] == "unproven"


def test_a_child_behind_another_process_ends_when_the_named_parent_is_gone() -> None:
    """With sudo in between, the parent that started the command is not the direct one."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as named:
        code = "from blackstart.runtime.signals import *; end_with_parent()"
        code += "; print(flush=True); input()"
        child = subprocess.Popen(
            [sys.executable, "-c", code],
            env={**os.environ, "BLACKSTART_PARENT": str(named.pid)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert child.stdout is not None
        child.stdout.readline()
        with pytest.raises(subprocess.TimeoutExpired):
            child.wait(0.5)
    with child:
        assert child.wait(TIMEOUT_S) == -15


ROLLING_BACK = """
import time
from blackstart.runtime import signals
signals.ONE_WISH_S, signals.PARENT_POLL_S = 0.0, 0.01
signals.end_with_parent()
with signals.signals_as_interrupts():
    try:
        print(flush=True)
        input()
    except KeyboardInterrupt:
        print(flush=True)
        input()
        time.sleep(0.5)
        print("reverted")
"""


def test_a_rollback_goes_on_when_the_parent_is_killed_after_sigterm() -> None:
    """``timeout -k`` and ``docker stop`` do this."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as named:
        child = subprocess.Popen(
            [sys.executable, "-c", ROLLING_BACK],
            env={**os.environ, "BLACKSTART_PARENT": str(named.pid)},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert child.stdout is not None
        child.stdout.readline()
        child.terminate()
        child.stdout.readline()
    assert child.communicate("\n", TIMEOUT_S)[0] == "reverted\n"


def test_the_working_directory_shadows_no_module_in_a_drill(tmp_path: Path) -> None:
    for name in ("secrets", "pytest", "blackstart", "click", "json"):
        (tmp_path / f"{name}.py").write_text(f"open('{name}.ran', 'w')\nraise SystemExit(9)\n")
    done = subprocess.run(
        module_command("blackstart", "drill", "--simulated", "--plan"),
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
        timeout=TIMEOUT_S,
    )
    assert not list(tmp_path.glob("*.ran"))
    assert done.returncode == 0, done.stdout + done.stderr


def test_own_tests_import_their_helpers_but_shadow_no_installed_module(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "helper.py").write_text("ANSWER = 42\n")
    (tmp_path / "mine/colorsys.py").write_text("raise SystemExit(9)\n")
    (tmp_path / "mine/test_mine.py").write_text(
        "import colorsys, helper\ndef test_it():\n    assert colorsys.ONE_THIRD < helper.ANSWER\n"
    )
    done = subprocess.run(
        pytest_command("mine"), cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "1 passed" in done.stdout
