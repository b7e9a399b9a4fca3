"""A real terminal that is stopped (Ctrl-S) while a fault is held: the drill goes on and reverts."""

import os
import pty
import subprocess
import sys
import termios
import threading
import time
from pathlib import Path

import pytest

from tests.support.common.terminal import read_all
from tests.support.drills.plugin_runner import CONFTEST, inventory_text
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

SCENARIO = """
import os, termios
import pytest
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_reboot(drill):
    with drill.fault(reboot("a1")):
        termios.tcflow(os.open(os.environ["STOPPED"], os.O_RDWR | os.O_NOCTTY), termios.TCOOFF)
        drill.recovers(guests_boot("a1"))
"""
BOUND_S = 300.0


def test_drill_reverts_its_fault_while_terminal_output_is_paused_with_ctrl_s(
    tmp_path: Path,
) -> None:
    (tmp_path / "lab.yaml").write_text(inventory_text())
    (tmp_path / "conftest.py").write_text(CONFTEST.format(lies=""))
    (tmp_path / "test_stopped.py").write_text(SCENARIO)
    master, slave = pty.openpty()
    printed: list[bytes] = []
    threading.Thread(target=read_all, args=(master, printed), daemon=True).start()
    words = ["-m", "pytest", "--inventory=lab.yaml", "--arm=lab", "-p", "no:cacheprovider"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "STOPPED": os.ttyname(slave)}
    drill = subprocess.Popen(
        [sys.executable, *words], cwd=tmp_path, env=environment, stdout=slave, stderr=slave
    )
    try:
        deadline = time.monotonic() + BOUND_S
        journal: list[Path] = []
        while time.monotonic() < deadline and drill.poll() is None:
            journal = list(tmp_path.glob("reports/drills/*/journal.jsonl"))
            if journal and "drill.judged" in journal[0].read_text():
                break
            time.sleep(0.1)
        assert drill.poll() is None, b"".join(printed).decode()
        assert "fault.closed" in journal[0].read_text()
        assert b"evidence" not in b"".join(printed)  # it stands still
        termios.tcflow(slave, termios.TCOON)
        assert drill.wait(BOUND_S) == 0, b"".join(printed).decode()
    finally:
        drill.kill()
        os.close(slave)
