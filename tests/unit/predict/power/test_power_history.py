"""``power-history`` on a simulated site: what it refuses, and what it foretells."""

import runpy
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.engine import DrillFailed
from blackstart.drills.faults.power_history import play_power_events
from blackstart.errors import Rejected, ScenarioError
from blackstart.model.faults.practice_ups import PowerSequenceProgress
from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerStateChange,
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, site_for
from tests.support.drills.harness import Harness
from tests.support.paths import ROOT
from tests.support.sites.simulated import site_of

FAMILY = "power-history"


@pytest.fixture
def world() -> SimulatedSiteState:
    return SimulatedSiteState(site_for(FAMILY))


def test_staged_mains_outage_is_rejected_outside_the_virtual_test_rack(
    world: SimulatedSiteState,
) -> None:
    with pytest.raises(Rejected, match="only runs on the rack"):
        fault_of(FAMILY).plan(simulated_site(world))


@pytest.mark.parametrize(
    ("history", "reason"),
    [
        ((), "begin with mains_fail"),
        ((mains_failure_event(),), "end with mains_return"),
        ((battery_low_event(), mains_return_event()), "step 1 .* while mains power is on"),
        (([mains_failure_event(), mains_return_event()],), "one step per argument"),
    ],
)
def test_invalid_outage_sequence_raises_scenario_error(
    history: tuple[PowerEvent, ...], reason: str
) -> None:
    with pytest.raises(ScenarioError, match=reason):
        play_power_events("lab", *history)


def test_outage_step_that_names_an_unknown_machine_is_rejected(world: SimulatedSiteState) -> None:
    fault = play_power_events("lab", mains_failure_event(), mains_return_event(while_stopping="a9"))
    with pytest.raises(Rejected, match="a machine that this site does not have"):
        fault.plan(site_of(world))


def test_staged_mains_outage_is_rejected_until_the_previous_one_is_reverted(
    world: SimulatedSiteState,
) -> None:
    site, fault = site_of(world), fault_of(FAMILY)
    plan = fault.plan(site)
    fault.inject(site, plan)
    with pytest.raises(Rejected, match="still playing"):
        fault.plan(site)
    fault.revert(site, plan)
    assert fault.plan(site).parameters["lost"] == []


def test_staged_mains_outage_is_rejected_when_the_ups_values_are_unknown(
    world: SimulatedSiteState,
) -> None:
    site = site_of(world)
    hosts = {name: facts for name, facts in site.host_boots().items() if name == "box"}
    fault = play_power_events("lab", mains_failure_event(), mains_return_event(after_s=5))
    with pytest.raises(Rejected, match="cannot simulate the UPS ups"):
        fault.plan(replace(site, host_boots=lambda: hosts))


def test_host_predicted_to_stay_off_is_shown_with_a_fix_before_the_outage_is_injected(
    tmp_path: Path,
) -> None:
    harness = Harness(
        tmp_path,
        SimulatedSiteState(site_for(FAMILY), SimulatedFailures(restore_policy={"a1": "LastState"})),
    )
    assert harness.run(fault_of(FAMILY)) == "fail"
    notes = harness.watcher.notes
    before = notes[: notes.index("inject: power-history lab")]
    assert any(note.startswith("predicted to stay off: a1: ") for note in before)
    assert any(note.startswith("inspect: ") for note in before)


@pytest.mark.parametrize(
    ("states", "trouble", "holds"),
    [
        ("stopping off dark booting running", "", True),
        ("dark booting running", "", False),
        ("running", "it had not ended after 500 s", False),
        ("stopping", "it had not ended after 500 s", True),
    ],
    ids=["orderly", "the monitor slept", "never came to rest", "a hung shutdown is a loss"],
)
def test_staged_mains_outage_counts_as_injected_only_if_the_host_began_to_shut_down(
    world: SimulatedSiteState, states: str, trouble: str, holds: bool
) -> None:
    site, fault = site_of(world), fault_of(FAMILY)
    changes = tuple(
        PowerStateChange(at_s=at, who="a1", state=it) for at, it in enumerate(states.split())
    )
    course = PowerSequenceProgress(
        phase="over", changes=changes, ended={"a1": changes[-1].state}, trouble=trouble
    )
    ended = replace(site, ups=SimpleNamespace(outage_progress=lambda: course))
    assert fault.prove_active(ended, fault.plan(site)).holds is holds


def test_mains_outage_drill_passes_and_stops_no_machine_when_the_battery_covers_the_outage(
    tmp_path: Path, world: SimulatedSiteState
) -> None:
    fault = play_power_events("lab", mains_failure_event(), mains_return_event(after_s=45))
    assert Harness(tmp_path, world).run(fault) == "pass"
    assert not world.bitten


def test_short_outage_scenario_fails_only_if_a_node_shuts_down(tmp_path: Path) -> None:
    file = ROOT / "scenarios/test_power_history.py"
    scenario = runpy.run_path(str(file))["test_short_outage"]

    def run(name: str) -> None:
        (tmp_path / name).mkdir()
        scenario(
            Harness(tmp_path / name, SimulatedSiteState(site_for(FAMILY))).drill(budget_s=900.0),
            "lab",
        )

    run("bridged")
    scenario.__globals__["play_power_events"] = lambda *_: fault_of(FAMILY)
    with pytest.raises(DrillFailed, match="did not stay up during the outage"):
        run("battery-low")
