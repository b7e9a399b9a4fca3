"""A cold start on a simulated site: what bit, what came back by itself, and who saw to it."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.faults.base import PLAN, FaultPlan
from blackstart.drills.faults.cold_start import ColdStartFault, cold_start, nodes_storage_last
from blackstart.drills.faults.registry import reverter_of
from blackstart.drills.safety.halt import halt
from blackstart.drivers.base import PowerState
from blackstart.model.hosts.mount_probe import MountState
from blackstart.model.site.inventory import Inventory, NeverDown, NfsMount
from blackstart.model.site.out_of_band import Ipmi
from blackstart.practice.simulation.drivers import SimulatedGuestDriver, SimulatedPowerDriver
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.sites.power_outage_site import CUT, LIT, MACHINES, STORE, Bench, whole


def test_cold_start_powers_off_all_nodes_and_bmc_timers_power_the_nas_on_last(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path)
    bench.run(cold_start("lab"))
    assert bench.sent(CUT) == list(MACHINES)
    assert bench.sent(LIT) == []
    nodes = bench.world.nodes
    assert nodes[STORE].power_at == pytest.approx(nodes["a2"].power_at + 120.0)
    assert bench.proof("fault.active").split("; ") == [
        f"{host}: seen off, switched on by its BMC's timer, boot ID boot-1 became boot-2"
        for host in MACHINES
    ]
    assert "by its BMC's timer, as planned: a1, a2, a0" in bench.proof("fault.revert-proven")
    assert "restore policy: a1 LastState" in bench.proof("fault.revert-proven")
    assert bench.left_open() == 0


@pytest.mark.extended
def test_cold_start_time_without_power_does_not_count_against_the_recovery_time_limit(
    tmp_path: Path,
) -> None:
    Bench(tmp_path / "long").run(cold_start("lab", off_s=200.0))  # budgets are 120 s
    slow = Bench(tmp_path / "slow", SimulatedFailures(slow={"box": 130.0}))
    with pytest.raises(DrillFailed, match=r"guests-boot \[box\]"):
        slow.run(cold_start("lab", off_s=200.0))


def with_mount() -> Inventory:
    """A hypervisor that mounts from storage, back within 60 s of the storage's power."""
    declared = {
        "host": "a1",
        "path": "/mnt/nas",
        "server": STORE,
        "export": "/srv",
        "budget": "60s",
    }
    return whole().model_copy(update={"mounts": {"data": NfsMount.model_validate(declared)}})


@pytest.mark.extended
def test_cold_start_time_limit_excludes_the_planned_nas_delay_but_not_a_slow_nas_boot(
    tmp_path: Path,
) -> None:
    class LateExport(SimulatedSiteState):
        def mount_state(self, mount: NfsMount) -> MountState:
            early = self.clock.now < self.nodes[STORE].up_at + 20.0
            return MountState.HANGS if early else super().mount_state(mount)

    late = Bench(tmp_path / "late", inventory=with_mount(), make=LateExport)
    late.run(cold_start("lab", nas_later_s=150.0))

    class SlowStorage(SimulatedSiteState):
        def schedule_boot(self, name: str, begins_at: float) -> None:
            super().schedule_boot(name, begins_at)
            self.nodes[name].up_at += 60.0 if name == STORE else 0.0
            self.nodes[name].settles_at += 60.0 if name == STORE else 0.0

    slow = Bench(tmp_path / "slow", inventory=with_mount(), make=SlowStorage)
    with pytest.raises(DrillFailed, match=r"mounts-answer \[data\].* its budget is 60s"):
        slow.run(cold_start("lab", nas_later_s=150.0))


def test_cold_start_is_allowed_to_take_down_never_down_groups(tmp_path: Path) -> None:
    group = NeverDown.model_validate({"any_of": ["dns/dns1", "dns/dns2"], "grace": "5s"})
    inventory = whole().model_copy(update={"never_down": {"household": group}})
    Bench(tmp_path, inventory=inventory).run(cold_start("lab"))


def test_cold_start_plan_keeps_the_nas_powered_off_longer_than_the_other_nodes(
    tmp_path: Path,
) -> None:
    plan = ColdStartFault("lab", 30.0, 90.0).plan(Bench(tmp_path).site)
    assert (plan.planned_downtime_s, plan.extra_downtime_s) == (30.0, {"node/a0": 90.0})
    assert plan.parameters["off_s"] == {"a1": 30.0, "a2": 30.0, STORE: 120.0}
    assert plan.consent_required_from == plan.nodes_down == nodes_storage_last(whole()) == MACHINES
    assert set(plan.blast_radius) == {*MACHINES, "dns1", "box", "dns2", "k1"}
    assert plan.needs_out_of_band


def test_cold_start_is_unproven_and_names_a_node_that_ignored_power_off(tmp_path: Path) -> None:
    bench = Bench(tmp_path, SimulatedFailures(swallows=frozenset({"a2"})))
    with pytest.raises(
        DrillUnproven, match=r"had no effect: a2 is still running with boot ID boot-1"
    ):
        bench.run(cold_start("lab", off_s=60.0))
    assert sorted(bench.sent(LIT)) == ["a0", "a1"]
    assert "never went down: a2" in bench.proof("fault.revert-proven")
    assert bench.left_open() == 0


@pytest.mark.extended
def test_cold_start_powers_on_a_node_whose_bmc_timer_failed_and_is_unproven(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path, SimulatedFailures(forgets_timer=frozenset({STORE})))
    with pytest.raises(DrillUnproven, match=r"a0 is still off .* did not switch it on again"):
        bench.run(cold_start("lab"))
    assert bench.sent(LIT) == [STORE]
    said = bench.proof("fault.revert-proven")
    assert "switched on by blackstart, not by itself: a0" in said
    assert "timer, as planned: a1, a2" in said
    assert bench.left_open() == 0


class Killed(BaseException):
    """The harness is gone."""


@dataclass
class DiesAtSecond(SimulatedPowerDriver):
    """The harness is killed as it sends the second command."""

    sent: int = 0

    def off_for(self, host: str, seconds: float) -> None:
        self.sent += 1
        if self.sent == 2:
            raise Killed
        super().off_for(host, seconds)


def killed(tmp_path: Path) -> tuple[Bench, FaultPlan]:
    """A site whose harness died between two commands, and the plan as the journal has it."""
    bench = Bench(tmp_path, power=DiesAtSecond)
    fault = cold_start("lab")
    plan = fault.plan(bench.site)
    with pytest.raises(Killed):
        fault.inject(bench.site, plan)
    return bench, PLAN.validate_json(PLAN.dump_json(plan))


@pytest.mark.extended
def test_cold_start_does_not_query_the_nas_for_guest_autostart(tmp_path: Path) -> None:
    asked: list[str] = []

    class Asked(SimulatedGuestDriver):
        def has_finished_autostart(self, node: str, since_wall: float) -> bool:
            asked.append(node)
            return super().has_finished_autostart(node, since_wall)

    bench = Bench(tmp_path)
    bench.site = replace(bench.site, guests=Asked(bench.world))
    bench.run(cold_start("lab"))
    assert set(asked) == {"a1", "a2"}


def test_nodes_power_on_by_bmc_timer_when_blackstart_is_killed_midway_through_a_cold_start(
    tmp_path: Path,
) -> None:
    bench, plan = killed(tmp_path)
    bench.world.clock.sleep(plan.planned_downtime_s + bench.world.BOOT_S + 10.0)
    reverter = reverter_of(plan)
    reverter.revert(bench.site, plan)
    proof = reverter.prove_reverted(bench.site, plan)
    assert proof.holds
    assert "never went down: a2, a0" in proof.detail
    assert (bench.sent(CUT), bench.sent(LIT)) == (["a1"], [])


def test_recovering_an_interrupted_cold_start_powers_on_nodes_that_are_still_off(
    tmp_path: Path,
) -> None:
    bench, plan = killed(tmp_path)
    reverter = reverter_of(plan)
    assert not bench.world.is_powered_on("a1")
    reverter.revert(bench.site, plan)
    assert bench.world.is_powered_on("a1")
    proof = reverter.prove_reverted(bench.site, plan)
    assert proof.holds
    assert "switched on by blackstart, not by itself: a1" in proof.detail


@pytest.mark.extended
def test_halt_command_during_a_cold_start_powers_the_nodes_on_early(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    until = bench.world.clock.now + 10.0

    def stop() -> None:
        if bench.world.clock.now >= until and bench.sent(CUT):
            halt(bench.terms.leases, "lab", "enough")

    bench.world.clock.on_tick.append(stop)
    with pytest.raises(DrillUnproven, match="halted"):
        bench.run(cold_start("lab", off_s=300.0))
    assert bench.sent(LIT) == [STORE, "a2", "a1"]
    assert bench.left_open() == 0


@dataclass
class ClaimsOff(SimulatedPowerDriver):
    """A controller that says off for ever, of a machine that runs on."""

    def state(self, host: str) -> PowerState:
        return "off" if (host, CUT) in self.world.commands else "on"

    def off_for(self, host: str, seconds: float) -> None:
        self.world.commands.append((host, CUT))


@pytest.mark.extended
def test_cold_start_fails_when_the_bmc_keeps_reporting_power_off_for_a_running_node(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path, power=ClaimsOff)
    with pytest.raises(
        DrillFailed, match=r"a1 is still off .* did not switch it on again"
    ) as caught:
        bench.run(cold_start("lab"))
    assert "a1: power off, systemd reports running" in str(caught.value)
    assert bench.left_open() == 1


@pytest.mark.extended
def test_cold_start_fails_and_stays_unreverted_when_a_node_never_finishes_booting(
    tmp_path: Path,
) -> None:
    bench = Bench(tmp_path, SimulatedFailures(never_settles=True))
    with pytest.raises(DrillFailed, match="a1: power on, systemd reports starting"):
        bench.run(cold_start("lab"))
    assert bench.left_open() == 1


@dataclass
class Slow(SimulatedPowerDriver):
    """Controllers that take their time."""

    def off_for(self, host: str, seconds: float) -> None:
        super().off_for(host, seconds)
        self.world.clock.sleep(20.0)


@pytest.mark.extended
def test_cold_start_is_unproven_when_nodes_were_never_off_together(tmp_path: Path) -> None:
    bench = Bench(tmp_path, power=Slow)
    with pytest.raises(DrillUnproven, match="took 60 s: the first machine was on again"):
        bench.run(cold_start("lab"))
    assert bench.left_open() == 0


@pytest.mark.extended
def test_cold_start_manual_recovery_commands_power_on_the_nas_first(tmp_path: Path) -> None:
    rescue = cold_start("lab").plan(Bench(tmp_path).site).manual_undo_commands
    assert rescue[0] == (
        "curl --user ops -H 'Content-Type: application/json' -d '{\"ResetType\": \"On\"}' "
        "https://10.0.0.211/redfish/v1/Systems/a1/Actions/ComputerSystem.Reset"
    )
    assert len(rescue) == len(MACHINES)


@pytest.mark.extended
def test_cold_start_manual_recovery_commands_use_ipmitool_for_ipmi_nodes(tmp_path: Path) -> None:
    site, login = whole(), {"address": "10.0.0.220", "user": "ops", "password": "env:BMC"}
    ipmi = Ipmi.model_validate(login)
    nodes = {
        STORE: site.nodes[STORE].model_copy(update={"out_of_band": None, "ipmi": ipmi}),
        "a1": site.nodes["a1"].model_copy(update={"ipmi": ipmi}),
    }
    bench = Bench(tmp_path, inventory=site.model_copy(update={"nodes": {**site.nodes, **nodes}}))
    store, _, first = cold_start("lab").plan(bench.site).manual_undo_commands
    told = "ipmitool -I lanplus -H 10.0.0.220 -p 623 -U ops -a -L OPERATOR chassis power on"
    assert store == told
    assert first.startswith("curl ")
    assert first.endswith(f"  # or: {told}")
