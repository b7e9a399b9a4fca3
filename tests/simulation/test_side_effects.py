"""A drill fails if something that went down with its target returns only through the undo."""

from contextlib import suppress
from dataclasses import dataclass, replace
from unittest.mock import Mock

import pytest

from blackstart.drills.engine import fault_proofs
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.faults.base import FaultConfirmation, FaultReversibility
from blackstart.drills.faults.service_base import ServiceFault
from blackstart.model.faults.changes import StopUnitStep
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness
from tests.support.hosts.fake_docker import EngineHost
from tests.support.hosts.stock_host import Host

pytestmark = pytest.mark.extended


@dataclass(frozen=True)
class EngineStop(ServiceFault):
    """Stops some services of an ``EngineHost``; its plan and undo are the real ones."""

    engine: EngineHost
    stops: tuple[str, ...]
    stops_early: tuple[str, ...] = ()
    target: str = "box"
    name: str = "service-stop"

    def changes(self, site):
        return (StopUnitStep(unit="docker.service"),)

    def plan(self, site):
        plan = super().plan(self.engine.site)
        self.engine.stop(*self.stops_early)
        return plan

    def inject(self, site, plan):
        self.engine.stop(*self.stops)

    def prove_active(self, site, plan):
        return FaultConfirmation(True, "stopped")


@dataclass(frozen=True)
class EngineRestart(EngineStop):
    name: str = "service-restart"
    reversibility: FaultReversibility = FaultReversibility.SELF_HEALING

    def prove_healed(self, site, plan):
        return FaultConfirmation(True, "the engine runs")


@pytest.fixture
def engine(tmp_path):
    return EngineHost(tmp_path, Host().unit("docker", "dockerd").container("web", "web:1"))


@pytest.fixture
def harness(tmp_path, engine):
    simulated = Harness(tmp_path, SimulatedSiteState(shared_site()))
    runner = simulated.site.runner

    class Runner:
        forget = staticmethod(runner.forget)

        def run(self, host, command, **options):
            is_for_engine = "docker" in f"{command} {options.get('stdin')}"
            return (engine if is_for_engine else runner).run(host, command, **options)

    return replace(simulated, given=replace(simulated.site, runner=Runner()))


@pytest.mark.parametrize("fault", [EngineStop, EngineRestart])
@pytest.mark.parametrize(("others", "verdict"), [([], "pass"), (["web"], "fail")])
def test_verdict_is_decided_before_the_undo(harness, engine, fault, others, verdict):
    own = ["docker.service"] if fault is EngineStop else []
    assert harness.run(fault(engine, (*own, *others))) == verdict
    assert (engine.starts, harness.open()) == ([*own, *others], ())
    assert ("fault.restored" in harness.steps()) == bool(others)


def test_nothing_is_injected_or_started_if_a_container_stopped_after_the_plan(harness, engine):
    assert harness.run(EngineStop(engine, ("docker.service",), stops_early=("web",))) == "unproven"
    assert "the container web has stopped already" in " ".join(harness.watcher.notes)
    assert "fault.injecting" not in harness.steps()
    assert (engine.starts, harness.open()) == ([], ())


@pytest.mark.parametrize(("is_restarting", "verdict"), [(False, "fail"), (True, "pass")])
def test_target_that_needs_a_second_start_fails_unless_systemd_would_retry(
    harness, engine, is_restarting, verdict
):
    systemctl = engine.root / "bin/systemctl"
    state = "auto-restart" if is_restarting else "failed"
    first_start_fails = f"""
start*) [ -e tried ] || {{ : >tried; exit 1; }}; start ;;
show*SubState*) [ ! -e tried ] || echo {state} ;;"""
    systemctl.write_text(systemctl.read_text().replace("\nstart*) start ;;", first_start_fails))
    assert harness.run(EngineStop(engine, ("docker.service",))) == verdict
    assert "the undo has restarted docker.service" in harness.watcher.notes
    assert harness.open() == ()


@pytest.mark.parametrize(
    "error", [KeyboardInterrupt(), DrillAborted(EngineVerdictReason.HALTED, "lab", "halted")]
)
def test_interruption_of_the_judgement_restores_everything_at_once(
    harness, engine, monkeypatch, error
):
    monkeypatch.setattr(fault_proofs, "prove_side_effects_ended", Mock(side_effect=error))
    with suppress(KeyboardInterrupt):
        harness.run(EngineStop(engine, ("docker.service", "web")))
    assert harness.verdict() == "unproven"
    assert (engine.starts, harness.open()) == (["docker.service", "web"], ())
