"""The machine's list of open drills: found from everywhere, and never forgotten by mistake."""

import json
import os
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.base import SWITCHES
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import mounts_answer
from blackstart.drills.safety import lost_journals, open_drills
from blackstart.drills.safety.halt import halt
from blackstart.drills.safety.open_faults import find_open_faults
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.errors import Refusal, Rejected, Unreachable, UsageError
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.common.unprivileged_user import STRANGER, as_stranger, needs_root, shared
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.sites.simulated import site_of

__all__ = ["shared"]


@dataclass
class Elsewhere(Harness):
    """Another directory of the same machine, with drills of its own."""

    machine: Path = Path()

    @property
    def leases(self) -> Path:
        return self.machine


@pytest.fixture
def world() -> SimulatedSiteState:
    return SimulatedSiteState(shared_site(), SimulatedFailures(deadman_idle=True))


@pytest.fixture
def here(tmp_path: Path, world: SimulatedSiteState) -> Harness:
    return Elsewhere(tmp_path / "here", world, machine=tmp_path / "machine")


@pytest.fixture
def there(tmp_path: Path, world: SimulatedSiteState) -> Harness:
    return Elsewhere(tmp_path / "there", world, machine=tmp_path / "machine")


def left_broken(
    harness: Harness, monkeypatch: pytest.MonkeyPatch, family: str = "nas-block"
) -> None:
    """A drill whose revert was broken off, as by a second Ctrl-C."""

    def leave(*_: object) -> None:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(FaultRollbackRunner, "send", leave)
        with pytest.raises(KeyboardInterrupt):
            harness.run(fault_of(family))


def entries(harness: Harness) -> list[Path]:
    return sorted(harness.leases.glob("lab.*.open"))


def test_unreverted_fault_is_found_and_reverted_from_another_working_directory(
    here: Harness, there: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    left_broken(here, monkeypatch)
    with pytest.raises(Refusal, match=r"nas-block on nas1 .*here/drills.*blackstart recover"):
        there.run(fault_of("guest-stop"))
    (done,) = there.recover()
    assert done.proof.holds
    assert not differences_from_initial_state(there.world)
    assert not entries(there)
    assert there.run(fault_of("guest-stop"), name="two") == "pass"


@pytest.mark.extended
def test_drill_is_registered_as_in_progress_before_the_deadman_timer_is_armed(
    here: Harness,
) -> None:
    touched: list[str] = []

    def on_tick() -> None:
        touched.extend("too late" for _ in here.world.deadmen if not entries(here))

    here.world.clock.on_tick.append(on_tick)
    seen: list[str] = []

    def body(_: Drill) -> None:
        seen.extend(json.loads(entry.read_text())["journal"] for entry in entries(here))

    assert here.run(fault_of("nas-block"), body=body) == "pass"
    assert seen == [str(here.drills / "one" / "journal.jsonl")]
    assert not touched
    assert not entries(here)


def test_no_fault_is_injected_when_the_in_progress_marker_cannot_be_written(
    here: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(path: Path, text: str) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("blackstart.drills.safety.open_drills.write_shared", refuse)
    with pytest.raises(UsageError, match="No space left"):
        here.run(fault_of("nas-block"))
    assert not here.world.bitten


def test_plan_only_drill_is_not_registered_as_in_progress(here: Harness) -> None:
    drill = here.drill(plan_only=True)
    with drill.fault(fault_of("nas-block")):
        drill.recovers(mounts_answer())
        assert not entries(here)


LOST: dict[str, tuple[Callable[[Path], object], str]] = {
    "removed": (shutil.rmtree, "is missing, and its drill may have left a fault active"),
    "emptied": (lambda drill: (drill / "journal.jsonl").write_text(""), "does not start with"),
    "no file": (
        lambda drill: (
            (drill / "journal.jsonl").unlink(),
            os.mkfifo(drill / "journal.jsonl"),
        ),
        "is not a regular file",
    ),
}


@pytest.mark.extended
@pytest.mark.parametrize("how", LOST)
def test_unfinished_drill_with_a_lost_journal_blocks_new_drills_until_its_marker_is_removed(
    here: Harness, there: Harness, monkeypatch: pytest.MonkeyPatch, how: str
) -> None:
    left_broken(here, monkeypatch)
    lose, said = LOST[how]
    lose(here.drills / "one")
    for harness in (here, there):
        with pytest.raises(Refusal, match=said):
            harness.run(fault_of("guest-stop"), name="next")
    assert there.recover() == ()
    (entry,) = entries(here)
    (unread,) = find_open_faults(there.drills, "lab", there.leases).unread
    if how == "removed":
        assert "nas-block on nas1 [ssh root@10.0.0.13 'nft delete table" in str(unread)
        assert str(unread).endswith(f"then run: rm {entry}")
    entry.unlink()
    assert not find_open_faults(there.drills, "lab", there.leases).unread


def lose_journal(harness, *, undone=True, disarmed=True):
    """Wipe the checkout of a killed drill, whose dead-man timer has done the given steps."""
    (fault,) = harness.open()
    if undone:
        UndoStepReverter().revert(harness.site, fault.plan)
    if disarmed:
        harness.site.deadmen.disarm(fault.plan.deadman)
    shutil.rmtree(harness.drills)


@pytest.mark.extended
def test_drill_is_admitted_once_the_host_confirms_the_undo_of_a_lost_journal(here, monkeypatch):
    left_broken(here, monkeypatch)
    lose_journal(here)
    assert here.run(fault_of("guest-stop"), name="next") == "pass"
    assert any("its undo is confirmed on nas1" in note for note in here.watcher.notes)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    "obstacle", [None, "fault", "timer", "unreachable", "untrusted", "secret", "size"]
)
def test_recover_closes_a_lost_journal_only_if_its_undo_is_confirmed(here, monkeypatch, obstacle):
    if obstacle == "secret":
        monkeypatch.setattr(open_drills, "mask", lambda _: "***")
    elif obstacle == "size":
        monkeypatch.setattr(open_drills, "MOST_BYTES", 10)
    left_broken(here, monkeypatch)
    lose_journal(here, undone=obstacle != "fault", disarmed=obstacle != "timer")
    if obstacle == "unreachable":
        here.site = replace(here.site, runner=Mock(run=Mock(side_effect=Unreachable("nas1"))))
    elif obstacle == "untrusted":
        monkeypatch.setattr(lost_journals, "is_trusted_user", lambda *_: False)
    here.recover()
    assert bool(entries(here)) == (obstacle is not None)


def test_only_faults_that_end_with_a_boot_are_confirmed_by_one(here):
    plan = reboot("a1").plan(here.site)
    assert lost_journals.undo_checks([plan]) == [("a1", lost_journals.HAS_BOOTED)]
    assert not lost_journals.undo_checks([plan, replace(plan, fault="ups-shutdown")])
    assert not lost_journals.undo_checks([replace(plan, parameters={SWITCHES: {}})])


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("text", ["", "{", "[]", "{}", '{"journal": 1, "said": ""}'])
def test_malformed_marker_of_an_unfinished_drill_blocks_new_drills(
    here: Harness, text: str
) -> None:
    here.leases.mkdir(parents=True)
    (here.leases / "lab.0.open").write_text(text)
    with pytest.raises(Refusal, match=r"lab\.0\.open records an open drill but cannot be read"):
        here.run(fault_of("guest-stop"))
    assert entries(here)


@pytest.mark.extended
def test_unfinished_drill_on_another_site_does_not_block_a_new_drill(here: Harness) -> None:
    here.leases.mkdir(parents=True)
    (here.leases / "lab-2.0.open").write_text("")
    assert here.run(fault_of("guest-stop")) == "pass"


@pytest.mark.extended
def test_deleting_the_files_of_a_finished_drill_does_not_block_new_drills(
    here: Harness, there: Harness
) -> None:
    here.run(fault_of("nas-block"))
    shutil.rmtree(here.drills)
    assert there.run(fault_of("guest-stop")) == "pass"


@pytest.mark.extended
@pytest.mark.parametrize("family", ["guest-stop", "nas-block", "nas-stop", "memory-share"])
def test_refusal_after_a_killed_drill_gives_the_unreverted_fault_as_its_first_reason(
    here: Harness, there: Harness, monkeypatch: pytest.MonkeyPatch, family: str
) -> None:
    """Also where the same fault is not possible any more, because it is still there."""
    left_broken(here, monkeypatch, family)
    for harness in (here, there):
        with pytest.raises(Refusal) as refused:
            harness.run(fault_of(family), name="next")
        first = refused.value.reasons[0]
        assert first.startswith("nothing-open: an earlier fault is not confirmed reverted: ")
        assert first.endswith("revert it with: blackstart recover")


def test_guest_stop_fault_on_an_already_stopped_guest_is_rejected_as_not_running(
    here: Harness,
) -> None:
    here.world.guests["box"].up_at = None
    with pytest.raises(Rejected, match="is not running on a1"):
        here.run(fault_of("guest-stop"))


# -- several users -----------------------------------------------------------------------------


@pytest.mark.extended
@needs_root
def test_root_recovers_drills_of_the_inventory_owner_but_not_of_other_users(
    shared: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An undo is a command: whoever may list a journal could have root run it."""
    top = shared.parent
    theirs, ours = (Elsewhere(top / name, world, machine=shared) for name in ("theirs", "ours"))

    def drill() -> list[str]:
        left_broken(theirs, monkeypatch)
        return theirs.steps()

    assert "fault.abandoned" in as_stranger(drill)
    assert (top / "theirs/drills/one/journal.jsonl").stat().st_uid == STRANGER
    (left,) = ours.recover()
    assert not left.proof.holds
    assert f"blackstart recover --drills {theirs.drills}" in left.proof.detail
    assert "recover.begin" not in theirs.steps()
    named = replace(ours.recovering(), drills=theirs.drills)
    owned = replace(ours.recovering(), owner=STRANGER)
    assert [item.fault.listed_by for item in (*named.run(), *owned.run())] == [None]
    assert "recover.begin" in theirs.steps()
    assert (top / "theirs/drills/one/journal.jsonl").stat().st_uid == STRANGER


@pytest.mark.extended
@needs_root
def test_user_blocked_by_another_users_drill_is_told_to_recover_as_that_user_or_root(
    shared: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    ours = Elsewhere(shared.parent / "ours", world, machine=shared)
    left_broken(ours, monkeypatch)
    theirs = Elsewhere(shared.parent / "theirs", world, machine=shared)

    def drill() -> str:
        return theirs.run(fault_of("guest-stop"))

    said = as_stranger(drill)
    assert said.startswith("Refusal: nothing-open: ")
    assert "cannot be read by this user" in said
    assert "blackstart recover" in said.partition("as its owner or as root, run: ")[2]


def test_site_lock_and_halt_apply_to_both_root_and_a_user_with_another_home_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another HOME, as behind sudo -i."""

    class Shell(Harness):
        @property
        def leases(self) -> Path:
            monkeypatch.delenv("XDG_STATE_HOME", raising=False)
            monkeypatch.setenv("HOME", str(self.root / "home"))
            return machine_directory()

    monkeypatch.setenv("BLACKSTART_STATE", str(tmp_path / "machine"))
    world = SimulatedSiteState(shared_site())
    anna, root = Shell(tmp_path / "anna", world), Shell(tmp_path / "root", world)

    def body(drill: Drill) -> None:
        with pytest.raises(Refusal, match="lease: site lab is locked"):
            root.recover()
        with pytest.raises(Refusal, match="lease: site lab is locked"):
            root.run(fault_of("reboot"))
        halt(root.leases, "lab", "the heating is off")
        began = world.clock.now
        drill.hold(600.0)
        assert world.clock.now - began < 30.0

    assert anna.run(fault_of("nas-block"), body=body) == "unproven"
    assert "halted" in [it.data["name"] for it in anna.journal().of("judgement")]
    assert not differences_from_initial_state(world)


@pytest.mark.extended
@pytest.mark.parametrize("how", [None, *LOST])
def test_unreverted_fault_no_longer_blocks_drills_after_the_test_lab_is_recreated(
    here: Harness, there: Harness, monkeypatch: pytest.MonkeyPatch, how: str | None
) -> None:
    left_broken(here, monkeypatch)
    if how:
        LOST[how][0](here.drills / "one")
    anew = SimulatedSiteState(there.world.inventory, SimulatedFailures(deadman_idle=True))
    there.given = replace(site_of(anew), made_at=time.time() + 1.0)
    assert there.recover() == ()
    assert not entries(here)
    assert there.run(fault_of("guest-stop")) == "pass"


def test_unreverted_fault_blocks_drills_while_the_test_lab_has_not_been_recreated(
    here: Harness, there: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = time.time() - 1.0
    left_broken(here, monkeypatch)
    there.given = replace(site_of(there.world), made_at=before)
    with pytest.raises(Refusal, match="nas-block on nas1"):
        there.run(fault_of("guest-stop"))
    assert entries(here)
