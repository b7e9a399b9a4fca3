"""Halt and resume, with a drill that runs and with one that would."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.safety.halt import halt, halt_reason, resume
from blackstart.errors import Refusal, UsageError
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import UndoStep
from blackstart.practice.simulation.drivers import SimulatedDeadManTimers
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


def test_halt_reverts_a_running_drill_and_makes_it_unproven(harness: Harness) -> None:
    def somebody_halts(drill: Drill) -> None:
        halt(harness.leases, "lab", "guests are coming")
        drill.hold(600.0)

    began = harness.world.clock.now
    assert harness.run(fault_of("nas-block"), body=somebody_halts) == "unproven"
    assert harness.world.clock.now - began < 30.0
    assert not harness.open()
    assert not differences_from_initial_state(harness.world)
    judged = [(it.data["name"], it.data["reason"]) for it in harness.journal().of("judgement")]
    assert [name for name, _ in judged] == ["halted"]
    assert "guests are coming" in judged[0][1]


def test_drills_stay_halted_when_the_halt_file_is_binary_or_a_directory(tmp_path: Path) -> None:
    path = tmp_path / "lab.halted"
    path.write_bytes(b"\xff\xfe")
    assert halt_reason(tmp_path, "lab") == "drills are halted (the halt file could not be read)"
    path.unlink()
    path.mkdir()
    assert halt_reason(tmp_path, "lab") == "drills are halted (the halt file could not be read)"


def test_halt_and_resume_raise_usage_error_when_state_is_unwritable(tmp_path: Path) -> None:
    """Nobody may believe that a drill was stopped, or may run again."""
    (tmp_path / "lab.halted").mkdir()
    with pytest.raises(UsageError, match="set BLACKSTART_STATE to"):
        halt(tmp_path, "lab", "visitors")
    with pytest.raises(UsageError, match="set BLACKSTART_STATE to"):
        resume(tmp_path, "lab")
    (tmp_path / "file").write_text("")
    with pytest.raises(UsageError, match="set BLACKSTART_STATE to"):
        halt(tmp_path / "file", "lab", "visitors")


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("family", ["nas-block", "reboot", "cold-start", "guest-stop"])
def test_new_drill_is_refused_after_halt_until_resume(harness: Harness, family: str) -> None:
    halt(harness.leases, "lab", "maintenance")
    with pytest.raises(Refusal, match="maintenance; to allow drills again, run: blackstart resume"):
        harness.run(fault_of(family))
    assert not harness.world.bitten
    assert resume(harness.leases, "lab")
    assert harness.run(fault_of(family), name="two") == "pass"


def test_halt_command_while_the_deadman_is_being_armed_prevents_fault_injection(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Arming takes many seconds on a busy host; the last word before the fault is asked then."""
    arm = SimulatedDeadManTimers.arm

    def arms(
        self: SimulatedDeadManTimers, deadman: DeadManTimer, actions: Sequence[UndoStep]
    ) -> None:
        arm(self, deadman, actions)
        halt(harness.leases, "lab", "stop")

    monkeypatch.setattr(SimulatedDeadManTimers, "arm", arms)
    assert harness.run(fault_of("nas-block")) == "unproven"
    assert "deadman.armed" in harness.steps()
    assert "fault.injecting" not in harness.steps()
    assert not harness.open()
    assert not differences_from_initial_state(harness.world)


def test_halt_command_during_the_steady_state_wait_prevents_fault_injection(
    harness: Harness,
) -> None:
    def halts() -> None:
        if harness.world.elapsed_s > 3.5:  # the guards have run by second 3.0
            halt(harness.leases, "lab", "stop")

    harness.world.clock.on_tick.append(halts)
    with pytest.raises(DrillAborted, match="stop"):
        harness.run(fault_of("nas-block"))
    assert not harness.world.bitten
    assert not harness.open()
    assert harness.verdict() == "unproven"


@pytest.mark.extended
def test_halt_while_waiting_for_recovery_makes_the_drill_unproven(harness: Harness) -> None:
    def halts() -> None:
        if "fault.closed" in harness.steps():
            halt(harness.leases, "lab", "stop")

    def once_broken(drill: Drill) -> None:
        harness.world.clock.on_tick.append(halts)

    assert harness.run(fault_of("reboot"), body=once_broken) == "unproven"
    assert not harness.open()


def test_halting_drills_on_one_site_does_not_halt_another_site(tmp_path: Path) -> None:
    halt(tmp_path, "lab", "x")
    assert halt_reason(tmp_path, "home") is None
    assert not resume(tmp_path, "home")


@pytest.mark.parametrize("text", ["", "{", "[]", '"x"', '{"who": "me"}'])
def test_malformed_halt_file_still_halts_drills(tmp_path: Path, text: str) -> None:
    (tmp_path / "lab.halted").write_text(text)
    assert halt_reason(tmp_path, "lab") == "drills are halted (the halt file could not be read)"
