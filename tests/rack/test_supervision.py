"""Nothing is left behind: not by down, not by a killed controller, not by a killed up."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from blackstart.practice.rack import network, record
from blackstart.practice.rack.directories import RUNTIME
from tests.support.rack.command import COLD_S, eventually, rack, status


@pytest.fixture(autouse=True)
def restart_rack() -> None:
    rack("up", timeout=COLD_S)


def processes() -> list[int]:
    """The controller's and the machines' process ids."""
    entry = record.read()
    assert entry is not None
    assert entry.controller is not None
    machines = [machine["pid"] for machine in status()["machines"].values()]
    return [entry.controller.pid, *machines]


def nothing_left(pids: list[int]) -> bool:
    gone = [record.ProcessIdentity.from_pid(pid) is None for pid in pids]
    return all(gone) and not network.exists() and not RUNTIME.exists()


def test_rack_down_leaves_no_processes_and_rack_up_starts_it_again() -> None:
    pids = processes()
    rack("down")
    assert nothing_left(pids)
    assert rack("status", check=False).returncode == 1
    assert rack("ssh", "pve1", "--", "true", check=False).returncode == 2
    rack("up", timeout=COLD_S)
    assert status()["healthy"]


def test_machines_stop_with_a_killed_controller_and_rack_up_starts_them_again() -> None:
    controller, *machines = processes()
    os.kill(controller, signal.SIGKILL)
    eventually(lambda: all(record.ProcessIdentity.from_pid(pid) is None for pid in machines), 10)
    now = status()
    assert not now["healthy"]
    assert "does not answer" in now["problem"]
    rack("up", timeout=COLD_S)
    assert status()["healthy"]


def test_interrupted_rack_up_is_cleaned_up() -> None:
    rack("down")
    with subprocess.Popen(
        [sys.executable, "-m", "blackstart", "rack", "up"], stderr=subprocess.DEVNULL
    ) as begun:
        eventually(lambda: bool(list(Path(RUNTIME).glob("*.pid"))), 30)
        begun.kill()
    pids = [process.pid for process in record.recorded_machine_processes()]
    assert pids
    rack("down")
    assert nothing_left(pids)
