"""``ups-shutdown`` on a simulated site: its guards, its measurement, and what is kept of that."""

from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.base import ShutdownResult
from blackstart.drills.faults.ups_shutdown import ups_shutdown
from blackstart.drills.invariants import guests_boot
from blackstart.drills.safety.guards.base import SafetyGuardApproval, SafetyGuardContext
from blackstart.drills.safety.guards.witness import PowerOnGuaranteedGuard
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import PowerState
from blackstart.errors import Refusal, Rejected, ScenarioError, Unreachable
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.practice.simulation.drivers import SimulatedPowerDriver, simulated_site
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill.previous_times import measured_stops
from blackstart.reports.drill.summary import summarise, write_summary
from blackstart.reports.drill.terminal import brief_result_lines
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.sites.rack_inventory import RACK
from tests.support.sites.simulated import site_of


def drilled(root: Path, name: str, stop_s: float, *, simulated: bool = False) -> Path:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(stops_in={"a2": stop_s}))
    world.clock.epoch += 10_000 * int(name)
    harness = Harness(root, world, simulated_site(world) if simulated else None)
    harness.run(fault_of("ups-shutdown"), name=name)
    assert ("a2", "power off") not in world.commands
    write_summary(harness.drills / name)
    return harness.drills / name


def test_ups_shutdown_drill_summary_shows_how_long_the_node_took_to_power_off(
    tmp_path: Path,
) -> None:
    directory = drilled(tmp_path, "1", 10)
    assert "shutdown  a2 powered off 10s after its shutdown command" in brief_result_lines(
        summarise(directory), directory
    )


@pytest.mark.extended
def test_measured_shutdown_time_is_the_longest_of_the_last_three_real_drills(
    tmp_path: Path,
) -> None:
    for name, stop_s in enumerate((50, 5, 12, 8), start=1):
        drilled(tmp_path, str(name), stop_s)
    drilled(tmp_path, "5", 40, simulated=True)
    ((node, stop),) = measured_stops("lab", tmp_path / "drills").items()
    assert (node, stop.value, stop.source) == ("a2", 12, "drill 3")
    assert not measured_stops("another", tmp_path / "drills")
    assert not measured_stops("lab", tmp_path / "missing")


def test_measured_shutdown_time_is_unknown_after_a_hung_shutdown(tmp_path: Path) -> None:
    drilled(tmp_path, "1", 100)
    drilled(tmp_path, "2", 10)
    stop = measured_stops("lab", tmp_path / "drills")["a2"]
    assert not stop.known
    assert "a2 is still on 60s" in str(stop.error)


@pytest.mark.parametrize(
    ("lies", "attended", "reason"),
    [
        (SimulatedFailures(), False, "witness: .* add --attended"),
        (SimulatedFailures(back_on_by={"a2": "nothing"}), True, "nothing could switch a2 on again"),
        (SimulatedFailures(votes=2), True, "quorum: without a2, the Proxmox VE cluster has 1 of 2"),
    ],
)
def test_ups_shutdown_is_refused_when_the_node_could_not_be_switched_on_again(
    tmp_path: Path, lies: SimulatedFailures, attended: bool, reason: str
) -> None:
    world = SimulatedSiteState(shared_site(), lies)
    drill = Harness(tmp_path, world).drill(attended=attended)
    with pytest.raises(Refusal, match=reason), drill.fault(ups_shutdown("a2")):
        drill.recovers(guests_boot())
    assert not world.bitten


def test_simulated_ups_shutdown_runs_unattended_but_notes_that_a_real_one_cannot(
    tmp_path: Path,
) -> None:
    world = SimulatedSiteState(shared_site())
    harness = Harness(tmp_path, world, simulated_site(world))
    drill = harness.drill()
    with drill.fault(ups_shutdown("a2")):
        drill.recovers(guests_boot())
    (reason,) = summarise(harness.drills / "one").not_permitted
    assert "--attended" in reason


def test_ups_shutdown_drill_may_run_unattended_on_the_virtual_test_rack() -> None:
    site = site_of(SimulatedSiteState(RACK))
    terms = DrillOptions("test", 600.0, "rack", Path(), Path(), Path())
    request = SafetyGuardContext(
        site, terms, ups_shutdown("pve2").plan(site), SiteFacts(taken_at=0.0)
    )
    assert isinstance(PowerOnGuaranteedGuard().refuse(request), SafetyGuardApproval)


def test_ups_shutdown_is_rejected_when_the_killpower_flag_appears_after_planning() -> None:
    world = SimulatedSiteState(shared_site())
    site, fault = site_of(world), ups_shutdown("a2")
    plan = fault.plan(site)
    world.lies.ups_flag = frozenset({"a2"})
    with pytest.raises(Rejected, match="a2 was not shut down: /etc/killpower exists"):
        fault.inject(site, plan)


class SaysOff(SimulatedPowerDriver):
    def state(self, host: str) -> PowerState:
        return "off"


class Silent(SimulatedPowerDriver):
    def state(self, host: str) -> PowerState:
        raise Unreachable("no answer")


class SaysOn(SimulatedPowerDriver):
    """Misses the moment for which the node is off."""

    def state(self, host: str) -> PowerState:
        self.power_on(host)
        return "on"


@pytest.mark.parametrize(
    ("power", "lies", "detail"),
    [
        (SaysOff, SimulatedFailures(reboot_swallowed=True), "as off, but the node accepts logins"),
        (Silent, SimulatedFailures(), "could not determine whether a2 powered off"),
        (SaysOn, SimulatedFailures(), "instead of staying off"),
    ],
)
def test_ups_shutdown_drill_records_no_shutdown_time_when_power_off_is_unconfirmed(
    power: type[SimulatedPowerDriver], lies: SimulatedFailures, detail: str
) -> None:
    world = SimulatedSiteState(shared_site(), lies)
    site, fault = replace(site_of(world), power=power(world)), ups_shutdown("a2", within_s=90)
    plan = fault.plan(site)
    fault.inject(site, plan)
    proof = fault.prove_active(site, plan)
    assert not proof.holds
    assert not isinstance(proof, ShutdownResult)
    assert detail in proof.detail


@pytest.mark.parametrize(("stop_budget", "within_s"), [(None, 600), (60, 600), (900, 1800)])
def test_ups_shutdown_drill_timeout_grows_with_the_declared_shutdown_time_of_the_node(
    stop_budget: float | None, within_s: int
) -> None:
    site = shared_site()
    a2 = site.nodes["a2"].model_copy(update={"stop_budget": stop_budget})
    world = SimulatedSiteState(site.model_copy(update={"nodes": {**site.nodes, "a2": a2}}))
    assert ups_shutdown("a2").plan(site_of(world)).parameters["within_s"] == within_s


def test_ups_shutdown_drill_rejects_a_timeout_outside_60_to_3600_seconds() -> None:
    with pytest.raises(ScenarioError, match="from 60 to 3600"):
        ups_shutdown("a2", within_s=5)
