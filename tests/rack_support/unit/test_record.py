"""The run-time record: processes are known by id and start time, never by id alone."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.practice.rack import record
from blackstart.practice.rack.record import ProcessIdentity, RunningRackRecord


@pytest.fixture
def child() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "60"]) as process:
        yield process
        process.kill()


@pytest.fixture(autouse=True)
def runtime(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(record, "RUNTIME", tmp_path / "run")
    return tmp_path / "run"


def test_recorded_process_is_reported_alive_until_it_exits(child: subprocess.Popen[bytes]) -> None:
    process = ProcessIdentity.from_pid(child.pid)
    assert process is not None
    assert process.is_running
    child.kill()
    child.wait()
    assert not process.is_running
    assert ProcessIdentity.from_pid(child.pid) is None


def test_process_that_reuses_a_recorded_pid_is_not_killed(child: subprocess.Popen[bytes]) -> None:
    ProcessIdentity(child.pid, started=1).terminate(grace=0.1)
    assert child.poll() is None


def test_process_that_ignores_sigterm_is_killed(tmp_path: Path) -> None:
    stubborn = (
        "import signal, sys, time; signal.signal(signal.SIGTERM, signal.SIG_IGN); "
        "print(flush=True); time.sleep(60)"
    )
    with subprocess.Popen([sys.executable, "-c", stubborn], stdout=subprocess.PIPE) as child:
        assert child.stdout is not None
        child.stdout.readline()
        process = ProcessIdentity.from_pid(child.pid)
        assert process is not None
        process.terminate(grace=0.2)
        assert child.wait(5) == -9


def test_rack_state_file_survives_a_write_and_read_round_trip() -> None:
    own = ProcessIdentity.from_pid(os.getpid())
    written = RunningRackRecord("pve", "/clone", "/home", "ready", own)
    written.write()
    assert record.read() == written
    assert written.is_controller_running


def test_rack_is_reported_as_not_running_when_the_controller_has_exited() -> None:
    assert not RunningRackRecord("pve", "/clone", "/home", "starting").is_controller_running
    assert not RunningRackRecord(
        "pve", "/clone", "/home", "ready", ProcessIdentity(os.getpid(), 1)
    ).is_controller_running


@pytest.mark.parametrize("content", ["", "{", "[]", '{"topology": "pve"}'])
def test_damaged_rack_state_file_is_treated_as_missing(runtime: Path, content: str) -> None:
    runtime.mkdir()
    (runtime / "rack.json").write_text(content)
    assert record.read() is None


def test_machine_processes_are_read_from_pid_files_and_corrupt_files_are_skipped(
    child: subprocess.Popen[bytes], runtime: Path
) -> None:
    runtime.mkdir()
    record.record_machine_process("one", child.pid)
    (runtime / "damaged.pid").write_text("{")
    assert record.recorded_machine_processes() == [ProcessIdentity.from_pid(child.pid)]
