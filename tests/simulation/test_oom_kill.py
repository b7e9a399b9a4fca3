"""The drill in which the OOM killer kills one service."""

from dataclasses import replace

import pytest

from blackstart import fill_memory_until_oom, oom_kill
from blackstart.drills.engine import DrillFailed
from blackstart.errors import ScenarioError
from blackstart.loader.inventory import load
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import lines
from tests.support.drills.harness import Harness
from tests.support.drills.service_drills import FILE, run_to_end, run_to_open_fault
from tests.support.drills.world_state import differences_from_initial_state

pytestmark = pytest.mark.extended

SERVICE = ServiceTarget("box", "named.service", "unit")
STAYS_DOWN = frozenset({SERVICE.name})


def drill(tmp_path, fault, lies=None):
    harness = Harness(tmp_path, SimulatedSiteState(load(FILE), lies))
    made = harness.drill()
    made.site = replace(made.site, simulated=True)
    return harness, made, made.fault(fault)


def effect_line(made):
    directory = made.options.directory
    (line,) = (line for line in lines(summarise(directory), directory) if line.label == "effect")
    assert line.brief
    return line.text


def test_oom_kill_passes_and_names_its_victim_when_the_service_returns(tmp_path):
    harness, made, block = drill(tmp_path, oom_kill(SERVICE))
    run_to_end(made, block)
    assert effect_line(made).endswith("MiB) of named.service, and nothing else")
    assert differences_from_initial_state(harness.world) == ()


def test_oom_kill_fails_and_starts_the_service_when_it_stays_down(tmp_path):
    harness, made, block = drill(
        tmp_path, oom_kill(SERVICE, within_s=5), SimulatedFailures(stays_down=STAYS_DOWN)
    )
    with pytest.raises(DrillFailed, match=r"killed and not running: named\.service \(set Restart"):
        run_to_end(made, block)
    assert differences_from_initial_state(harness.world) == ()


@pytest.mark.parametrize("by_dead_man", [True, False], ids=["dead-man", "recover"])
def test_killed_service_is_started_when_blackstart_dies(tmp_path, by_dead_man):
    lies = SimulatedFailures(stays_down=STAYS_DOWN, deadman_idle=not by_dead_man)
    harness = Harness(tmp_path, SimulatedSiteState(load(FILE), lies))
    plan = run_to_open_fault(harness, oom_kill(SERVICE))
    assert differences_from_initial_state(harness.world)
    if by_dead_man:
        harness.world.clock.sleep(plan.deadman.lease_s + 10)
    else:
        assert [result.proof.holds for result in harness.recover()] == [True]
    assert differences_from_initial_state(harness.world) == ()


def test_until_oom_names_its_victim_and_what_it_left_untested(tmp_path):
    _, made, block = drill(tmp_path, fill_memory_until_oom("box"))
    run_to_end(made, block)
    victim, untested = effect_line(made).split("; not tested: ")
    assert victim.endswith("killed docker of docker.service")
    assert "named.service" in untested
    assert "docker.service" not in untested


@pytest.mark.parametrize(("service", "within_s"), [("named", 60), (SERVICE, 0)])
def test_oom_kill_rejects_invalid_arguments(service, within_s):
    with pytest.raises(ScenarioError):
        oom_kill(service, within_s=within_s)
