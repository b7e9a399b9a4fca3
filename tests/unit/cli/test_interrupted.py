"""Ctrl-C: the first one reverts whole, one after its answer says what it leaves.

And it may come anywhere, also during the revert: at every line that is written or shown.
"""

import itertools
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.run import DrillExecutor
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drivers.base import SiteDrivers
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness, Watcher
from tests.support.drills.kill_points import scratch
from tests.support.drills.world_state import differences_from_initial_state, drill_leftovers


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


STRIDE = {"nas-block": 1, "guest-stop": 8, "memory": 8, "reboot": 8}
"""Of one family every line, of the others every eighth."""


def ctrl_c(drill: Drill) -> None:
    raise KeyboardInterrupt


def nothing(drill: Drill) -> None:
    """The scenario ends by itself."""


def second_ctrl_c(self: UndoStepReverter, site: object, plan: FaultPlan) -> None:
    raise KeyboardInterrupt


@pytest.fixture
def in_memory() -> Iterator[Path]:
    """Hundreds of drills wait for a disk ten thousand times."""
    made = scratch()
    yield made
    shutil.rmtree(made)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("family", ["nas-block", "guest-stop", "memory", "reboot"])
def test_first_ctrl_c_reverts_the_fault(harness: Harness, family: str) -> None:
    with pytest.raises(KeyboardInterrupt):
        harness.run(fault_of(family), body=ctrl_c)
    assert harness.verdict() == "unproven"
    assert not harness.open()
    harness.world.clock.pass_without_harness(60.0)
    assert not differences_from_initial_state(harness.world)


def test_second_ctrl_c_abandons_the_revert_and_reports_the_fault_as_unreverted(
    harness: Harness,
) -> None:
    with (
        patch.object(UndoStepReverter, "revert", second_ctrl_c),
        pytest.raises(KeyboardInterrupt),
    ):
        harness.run(fault_of("nas-block"), body=ctrl_c)
    said = "\n".join(harness.watcher.notes)
    assert "nas-block on nas1 was not reverted; to revert it, run: blackstart recover" in said
    assert "nas1 undoes the fault itself if it does not hear from blackstart for 12 s" in said
    assert "rescue: ssh root@10.0.0.13 'nft delete table" in said
    assert "fault.abandoned" in harness.steps()
    assert harness.steps()[-1] == "drill.end"
    assert len(harness.open()) == 1
    harness.world.clock.pass_without_harness(22.0)
    assert not differences_from_initial_state(harness.world)  # its dead-man
    assert [item.proof.holds for item in harness.recover()] == [True]
    assert not harness.open()


@pytest.mark.parametrize(("signals", "left_open"), [(1, 0), (2, 1)])
def test_revert_of_a_fault_survives_one_ctrl_c_and_is_abandoned_on_the_second(
    harness: Harness, signals: int, left_open: int
) -> None:
    """The drill reverts by itself when it comes: it reverts whole, and only the next one leaves."""
    real, sent = UndoStepReverter.revert, []

    def revert(self: UndoStepReverter, site: SiteDrivers, plan: FaultPlan) -> None:
        sent.append(plan.fault)
        if len(sent) <= signals:
            raise KeyboardInterrupt("received SIGTERM")
        real(self, site, plan)

    with patch.object(UndoStepReverter, "revert", revert), pytest.raises(KeyboardInterrupt):
        harness.run(fault_of("nas-stop"))
    assert len(harness.open()) == left_open
    assert ("fault.abandoned" in harness.steps()) == bool(left_open)
    assert harness.steps()[-1] == "drill.end"
    assert harness.verdict() == "unproven"
    harness.world.clock.sleep(22.0)  # this process lives on, and leaves its dead-man to itself
    assert not differences_from_initial_state(harness.world)


@pytest.mark.parametrize("between", ["record_error", "roll_back"])
def test_ctrl_c_between_two_drill_steps_still_reverts_the_fault(
    harness: Harness, monkeypatch: pytest.MonkeyPatch, between: str
) -> None:
    """It may come before the drill has begun to put things back, where nothing catches it."""
    real, called = getattr(DrillExecutor, between), []

    def interrupted(self: DrillExecutor, *args: Any) -> None:
        called.append(between)
        if len(called) == 1:
            raise KeyboardInterrupt
        real(self, *args)

    monkeypatch.setattr(DrillExecutor, between, interrupted)
    with pytest.raises(KeyboardInterrupt):
        harness.run(fault_of("nas-block"), body=ctrl_c if between == "record_error" else nothing)
    assert not harness.open()
    assert harness.verdict() == "unproven"
    assert not differences_from_initial_state(harness.world)


def test_deadman_timer_reverts_the_fault_when_the_drills_own_rollback_keeps_crashing(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    def defect(self: DrillExecutor) -> None:
        raise RuntimeError("a defect")

    monkeypatch.setattr(DrillExecutor, "roll_back", defect)
    with pytest.raises(RuntimeError, match="a defect"):
        harness.run(fault_of("nas-block"))
    assert "fault.abandoned" in harness.steps()
    assert harness.verdict() == "unproven"
    harness.world.clock.pass_without_harness(22.0)
    assert not differences_from_initial_state(harness.world)


@contextmanager
def interrupted_at(number: int) -> Iterator[None]:
    """One Ctrl-C right after a line was written or shown, or in the middle of writing it."""
    seen = 0

    def after(act: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **named: Any) -> Any:
            nonlocal seen
            done = act(*args, **named)
            seen += 1
            if seen == number:
                raise KeyboardInterrupt
            return done

        return call

    with (
        patch.object(DrillJournal, "write", after(DrillJournal.write)),
        patch("blackstart.drills.safety.journal.os.write", after(os.write)),
        patch.object(Watcher, "phase_begin", after(Watcher.phase_begin)),
        patch.object(Watcher, "note", after(Watcher.note)),
    ):
        yield
    if number > seen:
        raise EndOfDrill


class EndOfDrill(Exception):
    """The drill has no line with that number."""


@pytest.mark.extended
@pytest.mark.parametrize("family", ["nas-block", "guest-stop", "memory", "reboot"])
def test_ctrl_c_at_any_point_of_a_drill_leaves_no_fault_in_place(
    in_memory: Path, family: str
) -> None:
    wrong: list[str] = []
    for number in itertools.count(1, STRIDE[family]):
        harness = Harness(in_memory / str(number), SimulatedSiteState(shared_site()))
        try:
            with interrupted_at(number):
                harness.run(fault_of(family), hold_s=2.0)
        except KeyboardInterrupt:
            wrong += [f"at {number}: {said}" for said in loose_ends(harness)]
        except EndOfDrill:
            assert harness.verdict() == "pass"
            break
    assert number > 100
    assert not wrong, "\n".join(wrong)


def loose_ends(harness: Harness) -> Iterator[str]:
    """What an interrupted drill left undone: in its journal, in the world, after recover."""
    world, steps = harness.world, harness.steps()
    if harness.open():
        yield f"left open: {steps[-3:]}"
    if "fault.planned" in steps:
        ended = harness.journal().of("drill.end")
        if not ended:
            yield f"its journal has no end: {steps[-3:]}"
        elif ended[-1].data["verdict"] == "pass":
            yield "it passed"
    world.clock.pass_without_harness(90.0)
    if drill_leftovers(world):
        yield f"left behind: {drill_leftovers(world)}"
    harness.recover()
    world.clock.pass_without_harness(60.0)
    if harness.open() or differences_from_initial_state(world):
        yield f"after recover: {harness.open()} {differences_from_initial_state(world)}"
