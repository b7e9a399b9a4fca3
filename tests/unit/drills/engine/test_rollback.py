"""Rollback: retried within a bound, closed only when proven and nothing is left."""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.engine.rollback import REVERT_ATTEMPTS, FaultRollbackRunner
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.planned_undo import UndoStepReverter, run_undo_actions
from blackstart.drills.safety.journal import DrillJournal, read
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.errors import DriverError, JournalError, Rejected, TimedOut, Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state


@pytest.fixture
def world() -> SimulatedSiteState:
    return SimulatedSiteState(shared_site())


@pytest.fixture
def harness(tmp_path: Path, world: SimulatedSiteState) -> Harness:
    return Harness(tmp_path, world)


@pytest.fixture
def plan(harness: Harness) -> FaultPlan:
    """A NAS that is blocked, with its dead-man armed."""
    plan = fault_of("nas-block").plan(harness.site)
    plan = replace(plan, deadman=DeadManTimer("one", "nas1", 12))
    assert plan.deadman is not None
    harness.site.deadmen.arm(plan.deadman, plan.undo)
    fault_of("nas-block").inject(harness.site, plan)
    return plan


@pytest.fixture
def journal(tmp_path: Path, world: SimulatedSiteState) -> Iterator[DrillJournal]:
    with closing(DrillJournal(tmp_path / "drills" / "one", world.clock)) as opened:
        yield opened


def steps(journal: DrillJournal) -> list[str]:
    return [entry.step for entry in read(journal.path).entries]


def unwind(harness: Harness, journal: DrillJournal, plan: FaultPlan) -> FaultConfirmation:
    return FaultRollbackRunner(harness.site, journal, harness.watcher.note).revert(
        plan, UndoStepReverter()
    )


def test_rollback_reverts_the_fault_and_confirms_it_before_removing_the_safety_timer(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    assert unwind(harness, journal, plan).holds
    assert steps(journal) == [
        "fault.revert-tried",
        "fault.revert-proven",
        "deadman.disarmed",
        "fault.closed",
    ]
    assert not differences_from_initial_state(harness.world)


@pytest.mark.parametrize("failures", [1, 2])
def test_failed_undo_command_is_resent_before_waiting_for_confirmation(
    harness: Harness, journal: DrillJournal, plan: FaultPlan, failures: int
) -> None:
    harness.world.lies.undo_fails["drop-nft-table"] = failures
    began = harness.world.clock.now
    assert unwind(harness, journal, plan).holds
    assert steps(journal).count("fault.revert-failed") == failures
    assert steps(journal).count("fault.revert-tried") == 1
    assert harness.world.clock.now - began < 15.0


def test_rollback_gives_up_on_a_failing_undo_and_leaves_the_auto_revert_timer_running(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    harness.world.lies.undo_fails["drop-nft-table"] = 10_000
    proof = unwind(harness, journal, plan)
    assert not proof.holds
    assert "Device or resource busy" in proof.detail
    assert steps(journal).count("fault.revert-failed") == REVERT_ATTEMPTS**2
    assert steps(journal).count("fault.revert-tried") == REVERT_ATTEMPTS
    assert steps(journal)[-1] == "fault.revert-unproven"
    assert list(harness.world.deadmen) == ["one"]  # who could still undo it stays


def test_rollback_sends_one_undo_per_attempt_to_an_unreachable_host(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    """Sent again at once, it would only be silent again: for a minute each time."""
    harness.world.lies.partitions["nas1"] = (0.0, 1e9)
    proof = unwind(harness, journal, plan)
    assert "no route to host" in proof.detail
    waiting = [
        note
        for note in harness.watcher.notes
        if ProgressMessage.of(note).kind is ProgressMessageKind.REVERT_PENDING
    ]
    assert len(waiting) == REVERT_ATTEMPTS - 1, "a person may have to switch the host on"
    assert steps(journal).count("fault.revert-failed") == REVERT_ATTEMPTS


class Halting:
    """A runner on which the first command hangs, and ``true`` answers or does not."""

    def __init__(self, *, alive: bool) -> None:
        self.alive = alive
        self.asked: list[str] = []

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        self.asked.append(command)
        if len(self.asked) == 1 or not self.alive:
            raise TimedOut(f"{host}: no answer within the bound")
        return CommandResult(0, "", "")

    def forget(self, host: str) -> None:
        """No connection is kept here."""


@pytest.mark.parametrize(("alive", "kind"), [(True, Rejected), (False, Unreachable)])
def test_hung_undo_command_skips_later_undo_commands_only_if_the_host_is_unresponsive(
    harness: Harness, plan: FaultPlan, alive: bool, kind: type[DriverError]
) -> None:
    runner = Halting(alive=alive)
    with pytest.raises(kind, match="drop-nft-table: nas1: no answer within the bound") as caught:
        run_undo_actions(replace(harness.site, runner=runner), plan, plan.undo * 2)
    assert type(caught.value) is kind
    others = [plan.undo[0].command()] if alive else []
    assert runner.asked == [plan.undo[0].command(), "true", *others]


def test_fault_stays_marked_active_when_the_undo_command_succeeds_without_effect(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    harness.world.lies.undo_swallowed = frozenset({"drop-nft-table"})
    assert not unwind(harness, journal, plan).holds
    assert "fault.closed" not in steps(journal)


def test_revert_is_confirmed_when_the_undo_errors_but_took_effect(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    """The connection broke after the command had been run: the proof counts."""
    harness.world.lies.undo_fails["drop-nft-table"] = 10_000
    harness.world.hosts["nas1"].pending.clear()
    assert unwind(harness, journal, plan).holds


def test_rollback_reverts_the_fault_even_when_log_and_output_are_unwritable(
    harness: Harness, plan: FaultPlan
) -> None:
    """The undo is sent, proven and stood down; only that it is closed cannot be said."""

    class Full:
        def write(self, step: str, **data: object) -> None:
            raise JournalError(f"no room for {step}")

    def gone(text: str) -> None:
        raise BrokenPipeError(text)

    with pytest.raises(JournalError, match=r"no room for fault\.closed"):
        FaultRollbackRunner(harness.site, Full(), gone).revert(plan, UndoStepReverter())
    assert not differences_from_initial_state(harness.world)


def test_rollback_retries_after_an_unexpected_exception(
    harness: Harness, journal: DrillJournal, plan: FaultPlan, monkeypatch: pytest.MonkeyPatch
) -> None:
    real, sent = UndoStepReverter.revert, []

    def revert(self: UndoStepReverter, site: SiteDrivers, plan: FaultPlan) -> None:
        sent.append(plan.fault)
        if len(sent) == 1:
            raise KeyError("a defect")
        real(self, site, plan)

    monkeypatch.setattr(UndoStepReverter, "revert", revert)
    assert unwind(harness, journal, plan).holds
    assert not differences_from_initial_state(harness.world)


def test_rollback_is_not_confirmed_when_the_auto_revert_timer_cannot_be_cancelled(
    harness: Harness, journal: DrillJournal, plan: FaultPlan
) -> None:
    rollback = FaultRollbackRunner(harness.site, journal, harness.watcher.note)
    harness.world.lies.partitions["nas1"] = (0.0, 1e9)
    proof = rollback.disarm_and_close(plan, "untouched")
    assert not proof.holds
    assert "unknown (nas1: no route to host)" in proof.detail
    assert "fault.closed" not in steps(journal)


def test_rollback_is_not_confirmed_while_auto_revert_timer_files_remain_on_the_host(
    harness: Harness, journal: DrillJournal, plan: FaultPlan, monkeypatch: pytest.MonkeyPatch
) -> None:
    left = ("/etc/systemd/system/blackstart-deadman-one.timer",)
    monkeypatch.setattr(type(harness.site.deadmen), "disarm", lambda self, deadman: left)
    proof = unwind(harness, journal, plan)
    assert not proof.holds
    assert left[0] in proof.detail
    assert "fault.closed" not in steps(journal)
