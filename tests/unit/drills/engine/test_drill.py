"""The production drill on a simulated site: every verdict, and everything put back."""

import json
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan
from blackstart.drills.faults.reboot import RebootFault, power_cut, reboot
from blackstart.drills.invariants import (
    containers_run,
)
from blackstart.drills.safety.guard import GUARDS
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.bench import Bench
from tests.support.sites.inventories import small_site


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("fault", [reboot("a1"), power_cut("a1"), power_cut("a2")])
def test_drill_passes_and_saves_evidence_when_the_site_recovers(
    tmp_path: Path, fault: RebootFault
) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()))
    bench.run(fault)
    assert bench.verdict == "pass"
    assert bench.open == 0
    steps = [entry.step for entry in bench.journal.entries]
    assert steps.index("fault.planned") < steps.index("fault.injecting")
    for name in ("facts-before.json", "facts-after.json", "samples.json"):
        assert json.loads((tmp_path / "drills" / "one" / name).read_text())
    assert bench.watcher.ended == [tmp_path / "drills" / "one"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lies", "fault"),
    [
        (SimulatedFailures(power_swallowed=True), power_cut("a1")),
        (SimulatedFailures(reboot_swallowed=True), reboot("a1")),
        (SimulatedFailures(reboot_refused=True), reboot("a1")),
    ],
)
def test_drill_is_unproven_when_the_fault_had_no_effect(
    tmp_path: Path, lies: SimulatedFailures, fault: RebootFault
) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site(), lies))
    with pytest.raises(DrillUnproven):
        bench.run(fault)
    assert bench.verdict == "unproven"
    assert bench.open == 0


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("lies", "named"),
    [
        (SimulatedFailures(never_returns=frozenset({"box"})), "guests-boot [box]"),
        (SimulatedFailures(never_returns=frozenset({"dns1"})), "names-resolve"),
        (SimulatedFailures(never_answers=frozenset({"service/web"})), "services-answer [web]"),
        (SimulatedFailures(moves={"box": "10.0.0.200"}), "addresses-stable [box]"),
        (SimulatedFailures(slow={"box": 200.0}), "guests-boot [box]"),
    ],
)
def test_drill_fails_and_names_the_check_and_target_that_did_not_recover(
    tmp_path: Path, lies: SimulatedFailures, named: str
) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site(), lies))
    with pytest.raises(DrillFailed) as caught:
        bench.run(reboot("a1"))
    assert f"FAIL {named}" in str(caught.value)
    assert bench.verdict == "fail"


def test_drill_fails_when_a_container_volume_loses_its_data(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()))
    drill = bench.drill()

    def broken() -> None:
        with drill.fault(reboot("a1")):
            bench.world.lies.loses_data = bench.world.elapsed_s
            drill.recovers(containers_run())

    with pytest.raises(DrillFailed, match=r"containers-run \[web\]"):
        broken()


def test_drill_does_not_wait_for_a_guest_that_its_node_did_not_start(tmp_path: Path) -> None:
    bench = Bench(
        tmp_path,
        SimulatedSiteState(small_site(), SimulatedFailures(never_returns=frozenset({"box"}))),
    )
    began = bench.world.clock.monotonic()
    with pytest.raises(DrillFailed):
        bench.run(reboot("a1"))
    assert bench.world.clock.monotonic() - began < 120
    assert (
        "box is still stopped, although a1 has finished starting its guests" in bench.watcher.notes
    )


@pytest.mark.extended
def test_drill_stops_waiting_and_fails_once_a_guest_exceeds_its_recovery_time_limit(
    tmp_path: Path,
) -> None:
    lies = SimulatedFailures(never_answers=frozenset({"guest/box", "service/web"}))
    bench = Bench(tmp_path, SimulatedSiteState(small_site(services={}), lies))
    began = bench.world.clock.monotonic()
    with pytest.raises(DrillFailed, match=r"guests-boot \[box\]"):
        bench.run(reboot("a1"))
    assert bench.world.clock.monotonic() - began < 120 + 5 + 60  # its budget, hold; not 300


@pytest.mark.extended
def test_boot_that_never_finishes_fails_the_drill_and_blocks_the_next_drill(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site(), SimulatedFailures(never_settles=True)))
    with pytest.raises(DrillFailed, match="revert could not be confirmed"):
        bench.run(reboot("a1"))
    assert bench.open == 1
    again = Bench(tmp_path, SimulatedSiteState(small_site()))
    drill = again.drill()
    drill.options = DrillOptions(
        **{**again_terms(drill.options), "directory": tmp_path / "drills" / "two"}
    )
    with pytest.raises(Refusal, match="not confirmed reverted: reboot on a1"):
        drill.fault(reboot("a1")).__enter__()


def again_terms(terms: DrillOptions) -> dict[str, object]:
    return {name: getattr(terms, name) for name in DrillOptions.__slots__}


def test_drill_without_the_arm_option_is_refused_and_injects_no_fault(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()), armed=None)
    with pytest.raises(Refusal, match="--arm lab"):
        bench.run(reboot("a1"))
    assert not bench.journal.of("fault.planned")
    assert all(command != "systemctl reboot --no-block" for _, command in bench.world.commands)


def test_dry_run_drill_runs_all_safety_checks_and_injects_no_fault(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()), plan_only=True)
    bench.run(power_cut("a1"))
    asked = [entry.data["guard"] for entry in bench.journal.of("guard.answer")]
    assert asked == [guard.name for guard in GUARDS]
    assert "blast radius: a1, dns1, box" in bench.watcher.notes
    assert "how the fault ends: by itself" in bench.watcher.notes
    assert any(note.startswith("rescue: ssh root@10.0.0.11 ") for note in bench.watcher.notes)
    assert not bench.journal.of("fault.planned")
    assert bench.world.nodes["a1"].boot == 1


def test_drill_is_refused_when_a_guest_is_already_down_before_the_fault(tmp_path: Path) -> None:
    world = SimulatedSiteState(
        small_site(services={"web": {"http": "http://10.0.0.102/", "guest": "box"}})
    )
    world.guests["box"].up_at = world.clock.now + 5000
    bench = Bench(tmp_path, world)
    with pytest.raises(Refusal, match="box"):
        bench.run(reboot("a1"))
    assert world.nodes["a1"].boot == 1


@pytest.mark.extended
def test_drill_is_unproven_when_a_guest_was_not_probed(tmp_path: Path) -> None:
    failures = SimulatedFailures(blind=frozenset({"guest/box"}))
    bench = Bench(tmp_path, SimulatedSiteState(small_site(), failures))
    with pytest.raises(DrillUnproven, match=r"guests-boot \[box\]"):
        bench.run(reboot("a1"))


class Boom(Exception):
    """Something unforeseen in a scenario."""


@pytest.mark.extended
@pytest.mark.parametrize(
    ("error", "raised", "verdict"),
    [
        (Boom("x"), DrillUnproven, "unproven"),
        (AssertionError("the page was wrong"), DrillFailed, "fail"),
        (KeyboardInterrupt(), KeyboardInterrupt, "unproven"),
    ],
)
def test_fault_is_reverted_whatever_exception_the_scenario_raises(
    tmp_path: Path, error: BaseException, raised: type[BaseException], verdict: str
) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()))
    drill = bench.drill()

    def scenario() -> None:
        with drill.fault(reboot("a1")):
            raise error

    with pytest.raises(raised):
        scenario()
    assert bench.open == 0
    assert bench.verdict == verdict


@dataclass(frozen=True, slots=True)
class Stubborn(RebootFault):
    """A fault whose revert fails ``failures`` times before it holds."""

    attempts: list[int] = field(default_factory=list)
    failures: int = 2

    def prove_reverted(self, site: object, plan: FaultPlan) -> FaultConfirmation:
        self.attempts.append(1)
        return FaultConfirmation(len(self.attempts) > self.failures, "stubborn")


@pytest.mark.parametrize(("failures", "left_open"), [(2, 0), (3, 1)])
def test_failing_revert_is_attempted_at_most_three_times(
    tmp_path: Path, failures: int, left_open: int
) -> None:
    bench = Bench(tmp_path, SimulatedSiteState(small_site()))
    fault = Stubborn("a1", failures=failures)
    if left_open:
        with pytest.raises(DrillFailed, match="stubborn"):
            bench.run(fault)
    else:
        bench.run(fault)
    assert bench.open == left_open
    assert len(bench.journal.of("fault.revert-tried")) == min(failures + 1, 3)
