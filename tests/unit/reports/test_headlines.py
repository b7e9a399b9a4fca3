"""The one screen of a drill: few lines, the decision among them, whatever was said."""

from pathlib import Path

import pytest

from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.reports.drill.terminal import BriefProgressPrinter
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make


class Clock:
    at = 0.0

    def __call__(self) -> float:
        return self.at


def impact(fault: str, target: str, radius: str) -> ProgressMessage:
    data = {"fault": fault, "target": target, "radius": radius}
    return ProgressMessage(f"blast radius: {radius}", ProgressMessageKind.BLAST_RADIUS, **data)


def test_drill_prints_one_line_for_each_phase_and_throttles_progress_lines() -> None:
    clock, said = Clock(), []
    shown = BriefProgressPrinter(clock, said.append)
    shown.phase_begin("guard", "reboot a1")
    shown.note(impact("reboot", "a1", "a1, box"))
    shown.note(ProgressMessage("quorum: no objection", ProgressMessageKind.GUARD_PASSED))
    shown.phase_end("guard", "done")
    shown.phase_begin("recover", "at most 60 s more")
    for clock.at in range(0, 100, 5):
        shown.note(
            ProgressMessage(
                f"{clock.at} of 100 answer; waiting for box", ProgressMessageKind.PROGRESS
            )
        )
    shown.note(
        ProgressMessage("not proven yet: a1 is still booting", ProgressMessageKind.REVERT_PENDING)
    )
    shown.phase_end("recover", "interrupted")
    assert said == [
        "    0.0s  running the safety guards for reboot a1",
        "    0.0s  will go down: a1, box",
        "    0.0s  waiting for recovery",
        "     30s  30 of 100 answer; waiting for box",
        "     60s  60 of 100 answer; waiting for box",
        "     90s  90 of 100 answer; waiting for box",
        "     95s  not proven yet: a1 is still booting",
        "     95s  the recover phase was interrupted",
    ]


@pytest.mark.parametrize(
    ("fault", "line"),
    [
        ("power-cut a1", "will go down: a1"),
        ("guest-stop a1", "will go down: a1"),
        ("guest-reboot a1", "will go down: a1"),
        ("containers-lost a1", "will go down: a1"),
        ("service-kill a1", "affects: a1 (a1 stays up)"),
        ("cpu-load a1", "affects: a1 (a1 stays up)"),
        ("packet-loss a1", "affects: a1 (a1 stays up)"),
        ("lease-renewal a1", "affects: a1 (a1 stays up)"),
        ("memory a1", "affects: a1 (a1 stays up, but processes or guests on it may be killed)"),
        ("my-own a1", "affects: a1"),
    ],
)
def test_drill_progress_output_announces_downtime_only_for_faults_that_stop_their_target(
    fault: str, line: str
) -> None:
    said: list[str] = []
    shown = BriefProgressPrinter(Clock(), said.append)
    shown.phase_begin("guard", f"{fault}, reboot a2")
    shown.note(impact(*fault.split(), "a1"))
    shown.note(impact("reboot", "a2", "a2"))
    assert [it.partition("s  ")[2] for it in said[1:]] == [line, "will go down: a2"]


def test_restore_test_progress_messages_describe_restoring_instead_of_fault_injection() -> None:
    said: list[str] = []
    shown = BriefProgressPrinter(Clock(), said.append)
    shown.phase_begin("guard", "rehearsal pve1")
    shown.phase_begin("inject", "rehearsal pve1")
    shown.phase_begin("hold", "at most 600 s")
    shown.phase_begin("revert", "undo rehearsal on pve1")
    assert [line.partition("s  ")[2] for line in said[1:]] == [
        "restoring beside the running site: rehearsal pve1",
        "testing the restored copies: at most 600 s",
        "removing the restored copies",
    ]
    shown.phase_begin("guard", "reboot pve1")
    shown.phase_begin("inject", "reboot pve1")
    assert said[-1].endswith("injecting the fault: reboot pve1")


def test_progress_during_a_slow_shutdown_names_the_host_that_is_awaited() -> None:
    statuses: list[str] = []
    shown = BriefProgressPrinter(Clock(), print, status=statuses.append)
    shown.phase_begin("guard", "reboot pve1")
    shown.phase_begin("inject", "reboot pve1")
    assert statuses[-1] == "waiting for pve1 to go down and start again"


@pytest.mark.parametrize(("story", "word"), [(told.PASSED, "PASS"), (told.FAILED, "FAIL")])
def test_final_drill_output_has_the_verdict_and_the_failures(
    tmp_path: Path, story: Story, word: str
) -> None:
    directory = make(tmp_path, story)
    said: list[str] = []
    BriefProgressPrinter(Clock(), said.append).drill_end(directory)
    assert said[0].startswith(word)
    assert any(str(directory) in line for line in said) is (word == "FAIL")
    assert len(said) < 12


def test_final_drill_output_reports_an_unreadable_journal(tmp_path: Path) -> None:
    said: list[str] = []
    BriefProgressPrinter(Clock(), said.append).drill_end(tmp_path)
    assert said[0].startswith("error     the result of the drill cannot be shown: ")
