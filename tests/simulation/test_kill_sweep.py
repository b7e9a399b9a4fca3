"""Kill the harness at every point of every drill: nothing it broke may stay broken."""

import shutil
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.model.faults.table import SHIPPED
from blackstart.practice.simulation.world import SimulatedFailures
from tests.simulation.kill_sweep import sweep, sweep_forgetting, sweep_proving_nothing
from tests.support.drills.fault_families import FAMILIES, fault_of
from tests.support.drills.kill_points import scratch

pytestmark = [pytest.mark.integration, pytest.mark.smoke]


@pytest.fixture
def root() -> Iterator[Path]:
    made = scratch()
    yield made
    shutil.rmtree(made)


@pytest.mark.parametrize("family", FAMILIES)
def test_killing_blackstart_at_any_step_of_a_drill_leaves_no_fault_in_place(
    root: Path, family: str, capsys: pytest.CaptureFixture[str]
) -> None:
    swept = sweep(root, family)
    kinds = Counter(point.split()[0] for point in swept.points)
    with capsys.disabled():
        print(f"\n{family}: killed at {len(swept.points)} points, {dict(kinds)}", end="")
    assert len(swept.points) >= 3 * 35
    assert kinds["showing"] >= 30
    assert not swept.failures, f"{len(swept.failures)} of {len(swept.points)}:\n" + "\n".join(
        swept.failures[:20]
    )


def test_killing_blackstart_during_a_drill_with_three_faults_leaves_no_fault_in_place(
    root: Path,
) -> None:
    then = [("guest-reboot", "k1"), ("lease-renewal", "box")]
    swept = sweep(root, "service-restart", then=then)
    planned = sum(point == "after fault.planned" for point in swept.points)
    assert planned == 3
    assert not swept.failures, "\n".join(swept.failures[:20])


def test_killing_blackstart_during_a_restart_without_the_internet_leaves_no_fault_in_place(
    root: Path,
) -> None:
    swept = sweep(root, "internet-cut-off", then=[("service-restart", "box")])
    assert sum(point == "after deadman.armed" for point in swept.points) == 2
    assert not swept.failures, "\n".join(swept.failures[:20])


def test_kill_at_every_step_sweep_covers_every_built_in_fault_that_has_a_drill() -> None:
    swept = {fault_of(family).name for family in FAMILIES}
    assert swept == {"mark", *(name for name, row in SHIPPED.items() if row.has_drill)}


def test_kill_at_every_step_test_fails_when_the_deadman_timer_never_fires(root: Path) -> None:
    swept = sweep(root, "nas-block", SimulatedFailures(deadman_idle=True))
    red = [failure for failure in swept.failures if failure.startswith("after fault.active")]
    assert "left without the harness" in red[0]


def test_kill_at_every_step_test_fails_when_recover_does_not_confirm_its_revert(root: Path) -> None:
    swept = sweep_proving_nothing(root)
    red = {failure.partition(":")[0] for failure in swept.failures}
    assert {"after fault.injected", "torn fault.active", "after fault.active"} <= red
    assert "before fault.injecting" not in red


def test_kill_at_every_step_test_fails_when_a_fault_is_left_unreverted(root: Path) -> None:
    swept = sweep_forgetting(root)
    assert any("still open" in failure for failure in swept.failures)
