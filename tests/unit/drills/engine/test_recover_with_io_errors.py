"""Recover sends each undo whatever the terminal, the disk and the journal do, and tells it."""

import errno
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from unittest.mock import patch

import click
import pytest
from click.testing import CliRunner

from blackstart.drills.engine.recover import FaultRevertResult
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.ui.output import BackgroundPrinter
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness, Watcher
from tests.support.drills.open_faults import broken
from tests.support.drills.world_state import drill_leftovers
from tests.support.paths import ROOT

NO_SPACE = OSError(errno.ENOSPC, "No space left on device")


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    """A NAS that is cut off, and a dead-man that does nothing about it."""
    made = Harness(
        tmp_path, SimulatedSiteState(shared_site(), SimulatedFailures(deadman_idle=True))
    )
    broken(made, "nas-block", "1")
    return made


def roll_back(harness: Harness) -> FaultRevertResult:
    (done,) = harness.recover()
    assert done.proof.holds, done.proof.detail
    assert not drill_leftovers(harness.world)
    return done


class Gone(Watcher):
    """A terminal that has been closed."""

    def note(self, text: str) -> None:
        raise BrokenPipeError(errno.EPIPE, "Broken pipe")


def test_recover_command_reverts_the_fault_when_its_output_pipe_is_closed(harness: Harness) -> None:
    harness.watcher = Gone()
    assert roll_back(harness).unwritten == ""
    assert not harness.open()


def test_recover_command_reverts_the_fault_and_reports_a_read_only_drill_log(
    harness: Harness,
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EROFS, "Read-only file system")

    with patch("blackstart.drills.safety.journal.private_file", refuse):
        assert "Read-only file system" in roll_back(harness).unwritten
    assert harness.open()  # nothing says that it is closed, and a second time is safe
    assert roll_back(harness).unwritten == ""
    assert not harness.open()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("after", range(6))
def test_recover_command_reverts_the_fault_when_the_disk_fills_while_logging(
    harness: Harness, after: int
) -> None:
    real, lines = os.write, []

    def write(file: int, data: bytes) -> int:
        lines.append(data)
        if len(lines) > after:
            raise NO_SPACE
        return real(file, data)

    with patch("blackstart.drills.safety.journal.os.write", write):
        assert "No space left on device" in roll_back(harness).unwritten
    assert put_back_again(harness)


def put_back_again(harness: Harness) -> bool:
    """Whatever was open still has been closed, and nothing is left."""
    return all(item.proof.holds for item in harness.recover()) and not harness.open()


def test_recover_command_reverts_the_fault_when_a_full_disk_prevents_creating_the_lock(
    harness: Harness,
) -> None:
    def refuse(*_: object) -> None:
        raise NO_SPACE

    with patch("blackstart.drills.safety.site_lock.open_shared", refuse):
        roll_back(harness)


def test_recover_command_reverts_the_next_fault_after_an_unexpected_exception(
    harness: Harness,
) -> None:
    broken(harness, "guest-stop", "2")
    real = harness.site.deadmen.disarm
    asked: list[str] = []

    def disarm(deadman: object) -> tuple[str, ...]:
        asked.append("x")
        if len(asked) == 1:
            raise MemoryError
        return real(deadman)  # type: ignore[arg-type]

    with patch.object(type(harness.site.deadmen), "disarm", lambda _, deadman: disarm(deadman)):
        done = harness.recover()
    assert [item.proof.holds for item in done] == [False, True]
    assert "MemoryError" in done[0].proof.detail


# -- what is printed ----------------------------------------------------------------------------

TALK = """
import sys, time
from blackstart.ui.output import BackgroundPrinter
with BackgroundPrinter() as aside:
    for number in range(20000):
        aside.queue_line(f"line {number}")
    aside.queue_line("to the other stream", err=True)
sys.stderr.write(f"lost: {aside.lost}")
sys.exit(5)
"""


def talking(stdout: int) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        [sys.executable, "-c", TALK],
        stdout=stdout,
        stderr=subprocess.PIPE,
        timeout=300,
        check=False,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
    )


def closed_pipe() -> int:
    reading, writing = os.pipe()
    os.close(reading)
    return writing


def full_disk() -> int:
    return os.open("/dev/full", os.O_WRONLY)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("stream", "said"), [(closed_pipe, "Broken pipe"), (full_disk, "No space left on device")]
)
def test_unwritable_stdout_is_reported_once_and_the_command_continues(
    stream: Callable[[], int], said: str
) -> None:
    handle = stream()
    try:
        done = talking(handle)
    finally:
        os.close(handle)
    assert done.returncode == 5
    assert done.stderr.decode() == f"to the other stream\nlost: {said}"


def test_background_printer_prints_lines_in_the_order_they_were_queued() -> None:
    @click.command()
    def talk() -> None:
        with BackgroundPrinter() as aside:
            for number in range(100):
                aside.queue_line(str(number))
        assert aside.lost == ""

    assert CliRunner().invoke(talk).output.split() == [str(number) for number in range(100)]


@pytest.mark.extended
def test_background_printer_does_not_block_on_a_paused_terminal() -> None:
    """Ctrl-S: the pipe is full and not read until the work is done."""
    script = """
import os
from blackstart.ui.output import BackgroundPrinter
with BackgroundPrinter() as aside:
    aside.queue_line("x" * 1_000_000)
    os.write(2, b"worked on")
"""
    with subprocess.Popen(
        [sys.executable, "-c", script],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
    ) as child:
        assert child.stdout is not None
        assert child.stderr is not None
        try:
            assert child.stderr.read(9) == b"worked on"  # pytest's own timeout bounds it
            assert len(child.stdout.read()) == 1_000_001
        finally:
            child.kill()
