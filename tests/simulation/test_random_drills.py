"""200 drills drawn by seed: never a pass while the world says otherwise, and no loose end."""

import shutil
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest.mock import patch

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.safety.halt import halt, resume
from blackstart.drills.safety.journal import DrillJournal, DrillJournalEntry
from blackstart.errors import BlackstartError
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.kill_points import scratch
from tests.support.drills.world_state import differences_from_initial_state, drill_leftovers

from .random_worlds import TARGETS, Drawn, draw

pytestmark = pytest.mark.extended

SEEDS = 200
LEAST_PASSES = 0.25
VERDICTS: Counter[str] = Counter()
CURABLE = ("undo_fails", "undo_swallowed", "partitions", "mute_ssh", "never_settles", "no_redeploy")


@pytest.fixture
def root() -> Iterator[Path]:
    made = scratch()
    yield made
    shutil.rmtree(made)


@contextmanager
def halting(harness: Harness, step: str | None) -> Iterator[None]:
    """Somebody halts once a step has been written."""
    original = DrillJournal.write

    def write(journal: DrillJournal, written: str, **data: Any) -> DrillJournalEntry:
        entry = original(journal, written, **data)
        if written == step:
            halt(harness.leases, "lab", "drawn")
        return entry

    with patch.object(DrillJournal, "write", write):
        yield
    resume(harness.leases, "lab")


def run(harness: Harness, drawn: Drawn) -> str:
    """The verdict, or ``refused``; any other exception is a defect."""

    def body(drill: Drill) -> None:
        if drawn.sentinel_lost:
            harness.world.lies.loses_data = harness.world.elapsed_s

    fault = fault_of(drawn.family, drawn.target)
    try:
        with halting(harness, drawn.halted_at):
            return harness.run(fault, hold_s=drawn.hold_s, body=body)
    except BlackstartError:
        assert not harness.journal().of("fault.planned"), "broken, and no verdict"
        return "refused"


def no_false_pass(world: SimulatedSiteState, drawn: Drawn, harness: Harness) -> None:
    """What must be so in the world itself when a drill says pass."""
    assert world.bitten, "nothing was broken"
    assert not differences_from_initial_state(world), (
        f"the world is not as it was: {differences_from_initial_state(world)}"
    )
    (held,) = harness.journal().of("fault.held")
    early = [name for name, at in world.fired.items() if at < held.at]
    assert not early, "a dead-man undid the fault before its time"
    assert not harness.open()


def no_loose_end(world: SimulatedSiteState, harness: Harness) -> None:
    """Nothing is left, or it is in a journal, and ``recover`` closes it or says that it cannot."""
    if not harness.open():
        assert not drill_leftovers(world), f"left, and nothing is open: {drill_leftovers(world)}"
        return
    reported = [item for item in harness.recover() if not item.proof.holds]
    assert bool(harness.open()) == bool(reported)
    honest = SimulatedFailures()
    for name in CURABLE:
        setattr(world.lies, name, getattr(honest, name))
    for node in world.nodes.values():
        node.settles_at = min(node.settles_at, node.up_at + 5.0)
    world.clock.pass_without_harness(60.0)
    left = [item for item in harness.recover() if not item.proof.holds]
    assert bool(harness.open()) == bool(left)
    if not left:
        assert not drill_leftovers(world), f"recovered, and left: {drill_leftovers(world)}"
    for item in left:  # what is still open must really be beyond recover's reach
        beyond = [
            it for it in differences_from_initial_state(world) if "address" in it or "is down" in it
        ]
        assert beyond, f"open without a reason in the world: {item.proof.detail}"


@pytest.mark.parametrize("seed", range(SEEDS))
def test_random_drill_never_passes_falsely_and_leaves_nothing_behind(seed: int, root: Path) -> None:
    drawn = draw(seed)
    world = SimulatedSiteState(shared_site(), drawn.lies)
    harness = Harness(root, world)
    verdict = run(harness, drawn)
    VERDICTS[verdict] += 1
    if verdict == "pass":
        no_false_pass(world, drawn, harness)
    if verdict == "refused":
        assert not [what for what in world.bitten if not what.startswith("death of")]
    if drawn.honest:
        assert verdict == "pass", harness.watcher.notes
    no_loose_end(world, harness)


def test_random_drills_produce_all_four_verdicts_and_a_minimum_share_of_passes(
    capsys: pytest.CaptureFixture[str],
) -> None:
    drawn = sum(VERDICTS.values())
    if drawn < SEEDS:
        pytest.skip(f"only {drawn} of {SEEDS} drills ran in this process")
    with capsys.disabled():
        print(f"\n{drawn} drills: {dict(VERDICTS)}", end="")
    assert VERDICTS["pass"] >= LEAST_PASSES * SEEDS
    assert set(VERDICTS) == {"pass", "fail", "unproven", "refused"}


def test_random_drills_use_every_fault_type_and_at_least_twenty_simulated_failures() -> None:
    every = [draw(seed) for seed in range(SEEDS)]
    assert {item.family for item in every} == set(TARGETS)
    assert sum(item.honest for item in every) >= 0.2 * SEEDS
    assert len({name for item in every for name in item.told}) >= 20
