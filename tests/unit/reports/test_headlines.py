"""The one screen of a drill: few lines, the decision among them, whatever was said."""

from __future__ import annotations

from pathlib import Path

import pytest

from blackstart.reports.drill.terminal import Headlines
from tests.unit.reports import drill_directory as told
from tests.unit.reports.drill_directory import Story, make


class Clock:
    at = 0.0

    def __call__(self) -> float:
        return self.at


def test_a_phase_is_a_line_and_progress_one_now_and_then() -> None:
    clock, said = Clock(), []
    shown = Headlines(clock, said.append)
    shown.phase_begin("guard", "reboot a1?")
    shown.note("blast radius: a1, box")
    shown.note("quorum: no objection")
    shown.phase_end("guard", "done")
    shown.phase_begin("recover", "at most 60 s more")
    for clock.at in range(0, 100, 5):
        shown.note(f"{clock.at} of 100 answer; waiting for box")
    shown.note("not proven yet: a1 had not ended its boot after 300 s")
    shown.phase_end("recover", "interrupted")
    assert said == [
        "    0.0s  asks every guard first: reboot a1?",
        "    0.0s  goes down: a1, box",
        "    0.0s  waits until everything answers again",
        "     30s  30 of 100 answer; waiting for box",
        "     60s  60 of 100 answer; waiting for box",
        "     90s  90 of 100 answer; waiting for box",
        "     95s  waits on, not proven yet: a1 had not ended its boot after 300 s",
        "     95s  recover: interrupted",
    ]


@pytest.mark.parametrize(
    ("fault", "line"),
    [
        ("power-cut a1", "goes down: a1"),
        ("guest-stop a1", "goes down: a1"),
        ("guest-reboot a1", "goes down: a1"),
        ("containers-lost a1", "goes down: a1"),
        ("service-kill a1", "affects: a1 (a1 stays up)"),
        ("cpu-load a1", "affects: a1 (a1 stays up)"),
        ("packet-loss a1", "affects: a1 (a1 stays up)"),
        ("lease-renewal a1", "affects: a1 (a1 stays up)"),
        ("memory a1", "affects: a1 (a1 stays up, but processes or guests on it may be killed)"),
        ("my-own a1", "affects: a1"),
    ],
)
def test_only_a_machine_that_is_stopped_goes_down(fault: str, line: str) -> None:
    said: list[str] = []
    shown = Headlines(Clock(), said.append)
    shown.phase_begin("guard", f"{fault}, reboot a2?")
    shown.note("blast radius: a1")
    shown.note("blast radius: a2")
    assert [it.partition("s  ")[2] for it in said[1:]] == [line, "goes down: a2"]


def test_what_breaks_nothing_is_not_called_broken() -> None:
    said: list[str] = []
    shown = Headlines(Clock(), said.append)
    shown.phase_begin("guard", "rehearsal pve1?")
    shown.phase_begin("inject", "rehearsal pve1")
    shown.phase_begin("hold", "at most 600 s with the fault active")
    shown.phase_begin("revert", "undo rehearsal on pve1")
    assert [line.partition("s  ")[2] for line in said[1:]] == [
        "restores beside the site: rehearsal pve1",
        "asks what was restored: at most 600 s",
        "removes it again",
    ]
    shown.phase_begin("guard", "reboot pve1?")
    shown.phase_begin("inject", "reboot pve1")
    assert said[-1].endswith("breaks it: reboot pve1")


@pytest.mark.parametrize(("story", "word"), [(told.PASSED, "PASS"), (told.FAILED, "FAIL")])
def test_the_end_says_the_decision_and_what_is_wrong(
    tmp_path: Path, story: Story, word: str
) -> None:
    directory = make(tmp_path, story)
    said: list[str] = []
    Headlines(Clock(), said.append).drill_end(directory)
    assert said[0].startswith(word)
    assert any(str(directory) in line for line in said) is (word == "FAIL")
    assert len(said) < 12


def test_an_unreadable_journal_is_said(tmp_path: Path) -> None:
    said: list[str] = []
    Headlines(Clock(), said.append).drill_end(tmp_path)
    assert said[0].startswith("no summary: ")
