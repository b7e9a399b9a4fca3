"""Progress in a log: few lines, and each step that took a while."""

from __future__ import annotations

import io
import time

import pytest
from rich.console import Console

from blackstart.rack.phases import Phases


def test_a_log_has_a_detail_now_and_then_and_no_line_for_a_short_step(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    clock = [0.0]
    monkeypatch.setattr(time, "monotonic", lambda: clock[0])
    written = io.StringIO()
    phases = Phases(Console(file=written, highlight=False, width=200))
    with phases.phase("disks", "Making disks"):
        clock[0] += 1
    with phases.phase("boot", "Starting") as say:
        for _ in range(7):
            clock[0] += 10
            say(f"{clock[0]:.0f} answer")
    with phases.phase("silent") as say:
        clock[0] += 100
        say("a detail")
    assert written.getvalue().splitlines() == [
        "Starting: 31 answer (30 s)",
        "Starting: 61 answer (60 s)",
        "Starting: done in 70 s",
    ]
    assert phases.seconds == {"disks": 1, "boot": 70, "silent": 100}
