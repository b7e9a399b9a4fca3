"""Progress in a log: few lines, and each step that took a while."""

import io
import time

import pytest
from rich.console import Console

from blackstart.practice.rack.phases import PhaseProgressDisplay
from tests.support.copies.twin_host import wait_until


def test_progress_log_shows_the_duration_of_long_phases_only(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock = [0.0]
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    written = io.StringIO()
    phases = PhaseProgressDisplay(Console(file=written, highlight=False, width=200))
    with phases.phase("disks", "Making disks"):
        clock[0] += 1
    with phases.phase("boot", "Starting") as say:
        for _ in range(7):
            clock[0] += 10
            say(f"{clock[0]:.0f} answer")
    with phases.phase("silent") as say:
        clock[0] += 100
        say("a detail")
    assert written.getvalue().splitlines() == ["Starting: done in 70 s"]
    assert phases.seconds == {"disks": 1, "boot": 70, "silent": 100}


def test_progress_log_repeats_the_latest_detail_during_a_silent_phase(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("blackstart.practice.rack.phases.DETAIL_S", 0.01)
    written = io.StringIO()
    with PhaseProgressDisplay(Console(file=written, width=200)).phase("boot", "Starting") as say:
        wait_until(lambda: "Starting (" in written.getvalue())
        say("[/one] answers")
        wait_until(lambda: written.getvalue().count("Starting: [/one] answers (") > 1)
