"""Power cuts and cold starts through switches, including switches that misbehave."""

import math
from contextlib import suppress

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.reboot import power_cut
from blackstart.drills.faults.registry import reverter_of
from blackstart.drivers.switches.factory import create_switch
from blackstart.errors import Refusal, Rejected, Unreachable
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.practice.simulation.switches import SimulatedOutletDriver
from tests.support.servers.smart_plugs import ShellyGen1, ShellyGen2, Tasmota, declare, serving
from tests.unit.drivers.switches.lab import BY_HAND, FENCE, SHELLY, Lab, switched_inventory

KINDS = {"plug": SHELLY, "fence": FENCE, "by-hand": BY_HAND}
EVERY_KIND = pytest.mark.parametrize("switch", KINDS.values(), ids=KINDS)
DEVICES = pytest.mark.parametrize("switch", [SHELLY, FENCE], ids=["plug", "fence"])


def assert_all_restored(lab):
    assert (lab.nodes_down, lab.open_faults) == ([], ())
    assert all(at <= lab.world.clock.now for at in lab.world.outlet_on_at.values())


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("switch", "proof"),
    [
        (SHELLY, "the timer of the simulated power switch of a1 restored the power, and its firm"),
        (FENCE, "blackstart restored the power, and this tests the firmware only if"),
        (BY_HAND, "you restored the power, and its firmware started it"),
    ],
    ids=KINDS,
)
def test_power_cut_says_who_restored_the_power(tmp_path, switch, proof):
    lab = Lab(tmp_path, switch)
    lab.run(power_cut("a1"))
    assert proof in lab.step("fault.active")["proof"]
    assert "kept running: a0, a2" in lab.step("fault.active")["proof"]
    assert lab.sent("power on") == ([] if switch is SHELLY else ["a1"])
    assert any("Restore on AC Power Loss" in note for note in lab.notes)
    assert_all_restored(lab)


@pytest.mark.extended(keep=1)
@EVERY_KIND
def test_cold_start_has_all_off_at_once_and_storage_last(tmp_path, switch):
    lab = Lab(tmp_path, switch)
    lab.run(cold_start("lab"))
    nodes = lab.world.nodes
    assert nodes["a0"].power_at - nodes["a1"].power_at == pytest.approx(120, abs=5)
    assert lab.world.commands.index(("a0", "power off")) < [
        *lab.world.commands,
        ("a1", "power on"),
    ].index(("a1", "power on"))
    assert_all_restored(lab)


def test_cold_start_mixes_bmcs_and_switches(tmp_path):
    inventory = switched_inventory(FENCE, bmcs=["a2"])
    nodes = inventory.nodes | {
        "a2": inventory.nodes["a2"].model_copy(update={"power_switch": None})
    }
    lab = Lab(tmp_path, inventory=inventory.model_copy(update={"nodes": nodes}))
    lab.run(cold_start("lab"))
    assert lab.sent("power off") == ["a1", "a0", "a2"]  # the timer starts last
    assert "the timer of the BMC of a2" in lab.step("fault.active")["proof"]


@pytest.mark.extended
@pytest.mark.parametrize("model", [ShellyGen1, ShellyGen2, Tasmota])
def test_power_cut_passes_although_the_plugs_response_is_lost(tmp_path, model):
    lab = Lab(tmp_path)
    world, timers = lab.world, []

    def feeds(on):
        return world.schedule_boot("a1", world.clock.now) if on else world.restart("a1", math.inf)

    def fire_timers():
        if timers and world.clock.now >= timers[0][0]:
            timers.pop()[1]()

    world.clock.on_tick.append(fire_timers)
    plug = model(feeds=feeds, drops_off_response=True)
    plug.schedule = lambda seconds, fire: timers.append((world.clock.now + seconds, fire))
    with serving(plug):
        lab.use_switch(create_switch("a1", PowerSwitch.model_validate(declare(plug)), str))
        lab.run(power_cut("a1"))
    assert (world.nodes["a1"].boot, plug.is_on) == (2, True)


@pytest.mark.extended(keep=1)
@EVERY_KIND
@pytest.mark.parametrize(
    ("feeds", "relation"), [(("a0",), "instead of"), (("a0", "a1"), "as well as")]
)
def test_a_wrong_plug_names_the_machine_that_it_cut(tmp_path, switch, feeds, relation):
    lab = Lab(tmp_path, switch, switch_feeds={"a1": feeds})
    with pytest.raises(DrillUnproven, match=f"wrong plug: .* cut the power of a0 {relation} a1"):
        lab.run(power_cut("a1"))
    assert_all_restored(lab)


@pytest.mark.extended
def test_a_wrong_machine_that_stays_off_keeps_the_fault_open(tmp_path):
    lab = Lab(tmp_path, switch_feeds={"a1": ("a0",)}, restore_policy={"a0": "AlwaysOff"})
    with pytest.raises(DrillFailed, match="If a0 is off, press its power button"):
        lab.run(power_cut("a1"))
    assert len(lab.open_faults) == 1
    lab.world.schedule_boot("a0", lab.world.clock.now)
    (recovered,) = lab.recover()
    assert "a0 has rebooted too" in lab.step("fault.revert-proven")["proof"]
    assert recovered.proof.holds


@pytest.mark.extended
def test_a_plug_that_also_feeds_the_network_does_not_pass(tmp_path):
    lab = Lab(tmp_path)

    class FeedsTheNetwork(SimulatedOutletDriver):
        def off_for(self, host, seconds):
            super().off_for(host, seconds)
            lab.world.lies.partitions["a0"] = (
                lab.world.elapsed_s,
                lab.world.elapsed_s + seconds + 5,
            )

    lab.use_switch(FeedsTheNetwork(lab.world, "a1"))
    with pytest.raises(DrillUnproven, match=r"a0 was unreachable .* network switch or router"):
        lab.run(power_cut("a1"))
    assert_all_restored(lab)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("switch", "lies", "message"),
    [
        (SHELLY, {"swallows": {"a1"}}, "accepted the command to switch off but stayed on"),
        (FENCE, {"swallows": {"a1"}}, "accepted the command to switch off but stayed on"),
        (SHELLY, {"switch_feeds": {"a1": ()}}, "was off, but a1 kept running"),
        (FENCE, {"switch_feeds": {"a1": ()}}, "was off, but a1 kept running"),
        (BY_HAND, {"swallows": {"a1"}}, "a1 was still running 300 s after you were asked"),
    ],
)
def test_a_cut_without_effect_is_unproven(tmp_path, switch, lies, message):
    lab = Lab(tmp_path, switch, **lies)
    with pytest.raises(DrillUnproven, match=message):
        lab.run(power_cut("a1"))
    assert_all_restored(lab)


@pytest.mark.parametrize("fault", [power_cut("a2"), cold_start("lab")], ids=["cut", "cold"])
def test_an_unreachable_switch_refuses_before_anything_is_cut(tmp_path, fault):
    lab = Lab(tmp_path, unreachable_switches={"a2"})
    remedy = "has power and network, or correct nodes.a2.power_switch"
    with pytest.raises(Refusal, match=f"switch of a2: no route.*{remedy}"):
        lab.run(fault)
    assert lab.sent("power off") == []


@pytest.mark.parametrize("then", [Unreachable("gone"), "another plug"])
def test_a_switch_that_changes_after_the_guards_stops_the_whole_cold_start(tmp_path, then):
    lab = Lab(tmp_path)
    identities = iter(["the plug", then])

    class Changing(SimulatedOutletDriver):
        def outlet_identity(self):
            if isinstance(identity := next(identities), Exception):
                raise identity
            return identity

    lab.use_switch(Changing(lab.world, "a0"))
    with pytest.raises((DrillUnproven, Unreachable, Rejected), match=str(then)):
        lab.run(cold_start("lab"))
    assert lab.sent("power off") == lab.sent("power on") == []
    assert_all_restored(lab)


@pytest.mark.extended
def test_a_timer_that_does_not_fire_fails_and_the_power_is_restored(tmp_path):
    lab = Lab(tmp_path, forgets_timer={"a1"})
    with pytest.raises(DrillFailed, match=r"healed .*timer .* did not restore the power"):
        lab.run(power_cut("a1"))
    assert_all_restored(lab)


@pytest.mark.extended
def test_firmware_that_stays_off_fails_and_asks_for_the_button(tmp_path):
    lab = Lab(tmp_path, restore_policy={"a1": "AlwaysOff"})
    with pytest.raises(DrillFailed, match=r"healed .*press its power button now.*firmware"):
        lab.run(power_cut("a1"))
    assert len(lab.open_faults) == 1


@pytest.mark.extended
def test_a_node_that_only_its_bmc_starts_did_not_come_back_by_itself(tmp_path):
    inventory = switched_inventory(SHELLY, bmcs=["a1"])
    lab = Lab(tmp_path, inventory=inventory, restore_policy={"a1": "AlwaysOff"})
    with pytest.raises(DrillFailed, match="a1 has not come back"):
        lab.run(power_cut("a1"))
    assert "blackstart started a1 through its BMC" in lab.step("fault.revert-proven")["proof"]
    assert_all_restored(lab)


@pytest.mark.extended
def test_an_off_command_that_fails_after_cutting_is_followed_by_on(tmp_path):
    lab = Lab(tmp_path, FENCE)

    class FailsLate(SimulatedOutletDriver):
        def off(self, host):
            super().off(host)
            raise Unreachable("the response was lost")

    lab.use_switch(FailsLate(lab.world, "a1"))
    with pytest.raises((DrillUnproven, Unreachable), match="the response was lost"):
        lab.run(power_cut("a1"))
    assert_all_restored(lab)


@pytest.mark.extended
def test_switching_on_is_retried_and_its_delay_is_not_charged_to_the_budgets(tmp_path):
    lab = Lab(tmp_path, FENCE)

    class BusyForAWhile(SimulatedOutletDriver):
        failures = 12

        def power_on(self, host):
            self.failures -= 1
            if self.failures >= 0:
                raise Unreachable("busy")
            super().power_on(host)

    lab.use_switch(BusyForAWhile(lab.world, "a1"))
    lab.run(power_cut("a1"))
    cut_at = lab.step("fault.held")["withheld_s"]
    assert 25 < cut_at < 60
    assert_all_restored(lab)


@pytest.mark.extended
def test_a_slow_guest_still_exceeds_its_budget(tmp_path):
    with pytest.raises(DrillFailed, match=r"guests-boot \[box\]"):
        Lab(tmp_path, BY_HAND, slow={"box": 100.0}).run(power_cut("a1"))


def test_a_timer_that_flips_the_output_after_an_early_on_is_undone(tmp_path):
    lab, fault = Lab(tmp_path), cold_start("lab")
    world, flips_at = lab.world, []

    class NeverCancels(SimulatedOutletDriver):
        def off_for(self, host, seconds):
            self.off(host)
            flips_at.append(world.clock.now + seconds)
            world.clock.on_tick.append(self.flip)

        def flip(self):
            if flips_at and world.clock.now >= flips_at[0]:
                flips_at.clear()
                self.off("a0")

    lab.use_switch(NeverCancels(world, "a0"))
    plan = fault.plan(lab.site)
    fault.inject(lab.site, plan)
    fault.revert(lab.site, plan)
    assert fault.prove_reverted(lab.site, plan).holds
    world.clock.sleep(200)
    assert (flips_at, lab.nodes_down) == ([], [])


class Killed(BaseException):
    pass


@pytest.mark.extended(keep=5)
@EVERY_KIND
@pytest.mark.parametrize("make", [lambda: power_cut("a1"), lambda: cold_start("lab")])
@pytest.mark.parametrize("after_commands", range(1, 7))
def test_after_a_kill_timers_or_a_new_process_restore_every_node(
    tmp_path, switch, make, after_commands
):
    lab, fault = Lab(tmp_path, switch), make()
    world, plan = lab.world, fault.plan(lab.site)

    class Fatal(list):
        def append(self, command):
            is_switching = command[1].startswith("power ")
            if is_switching and sum(it[1].startswith("power ") for it in self) == after_commands:
                raise Killed
            super().append(command)

    world.commands = Fatal()
    with suppress(Killed):
        fault.inject(lab.site, plan)
        if len(plan.nodes_down) < after_commands:
            fault.prove_active(lab.site, plan)
    world.commands = []
    world.clock.pass_without_harness(300)
    assert switch is not SHELLY or lab.nodes_down == []
    stored = PLAN.validate_json(PLAN.dump_json(plan))
    reverter = reverter_of(stored)
    reverter.revert(lab.site, stored)
    assert reverter.prove_reverted(lab.site, stored).holds
    assert lab.nodes_down == []


@DEVICES
def test_recover_does_not_close_the_fault_while_a_wrong_outlet_may_be_off(tmp_path, switch):
    lab, fault = Lab(tmp_path, switch, switch_feeds={"a1": ()}), power_cut("a1")
    plan = fault.plan(lab.site)
    fault.inject(lab.site, plan)
    lab.world.lies.unreachable_switches = frozenset({"a1"})
    proof = reverter_of(plan).prove_reverted(lab.site, plan)
    assert not proof.holds
    assert "outlet may still be off" in proof.detail
