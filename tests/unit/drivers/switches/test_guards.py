"""What the guards require of a power switch."""

from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network

import pytest

from blackstart.drills.engine import DrillUnproven
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.packet_loss import lose_packets
from blackstart.drills.faults.reboot import power_cut
from blackstart.errors import Refusal
from blackstart.model.snapshots.precondition_facts import LocalRoute
from blackstart.practice.simulation.snapshot import observed
from blackstart.practice.simulation.switches import SimulatedOutletDriver
from tests.support.drills.guard_inputs import refusals, request_for
from tests.support.sites.simulated import circumstances_of
from tests.unit.drivers.switches.lab import BY_HAND, FENCE, SHELLY, Lab, switched_inventory

UNPROVEN = r"practised: no drill has shown that the present power switch of {} cuts"


def test_a_plug_needs_a_person_until_it_has_cut_exactly_its_node(tmp_path):
    lab = Lab(tmp_path)
    with pytest.raises(Refusal, match=UNPROVEN.format("a1") + r".*'test_power_cut\[a1\]'"):
        lab.run(power_cut("a1"), attended=False)
    assert lab.sent("power off") == []
    lab.run(power_cut("a1"))
    lab.run(power_cut("a1"), attended=False)
    with pytest.raises(Refusal, match=UNPROVEN.format("a2, a0")):
        lab.run(cold_start("lab"), attended=False)


@pytest.mark.extended
def test_a_cold_start_proves_no_single_plug(tmp_path):
    lab = Lab(tmp_path)
    lab.run(cold_start("lab"))
    with pytest.raises(Refusal, match=UNPROVEN.format("a1")):
        lab.run(power_cut("a1"), attended=False)


@pytest.mark.extended
def test_another_device_at_the_same_address_needs_a_person_again(tmp_path):
    class Replaced(SimulatedOutletDriver):
        def outlet_identity(self):
            return "another MAC address"

    lab = Lab(tmp_path)
    lab.run(power_cut("a1"))
    lab.use_switch(Replaced(lab.world, "a1"))
    with pytest.raises(Refusal, match=UNPROVEN.format("a1")):
        lab.run(power_cut("a1"), attended=False)


@pytest.mark.extended
def test_a_drill_that_hits_the_wrong_machine_withdraws_the_proof(tmp_path):
    lab = Lab(tmp_path)
    lab.run(power_cut("a1"))
    lab.world.lies.switch_feeds = {"a1": ("a0",)}
    with pytest.raises(DrillUnproven, match="wrong plug"):
        lab.run(power_cut("a1"), attended=False)
    with pytest.raises(Refusal, match=UNPROVEN.format("a1")):
        lab.run(power_cut("a1"), attended=False)


@pytest.mark.extended
@pytest.mark.parametrize("switch", [FENCE, BY_HAND])
def test_a_switch_without_a_timer_always_needs_a_person(tmp_path, switch):
    lab = Lab(tmp_path, switch)
    lab.run(power_cut("a1"))
    with pytest.raises(Refusal, match=r"^witness: no timer restores the power of a1.*--attended"):
        lab.run(power_cut("a1"), attended=False)


def commands(on, *through):
    return {"commands": {"off": "a", "on": on, "status": "c"}, "reached_through": through}


def path_refusal(tmp_path, switch, **here):
    request = request_for(tmp_path, inventory=switched_inventory(switch))
    machine = request.site.circumstances.describe_local_machine().value
    here["routes"] = (*machine.routes, *here.get("routes", ()))
    site = circumstances_of(request.site, machine=observed(machine.model_copy(update=here)))
    return refusals(replace(request, site=site)).get("own-path")


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("switch", "lost"),
    [
        (commands("./on", "box"), "box"),
        (commands("curl http://10.0.0.102:8123/api"), "box"),
        (commands("curl https://me@BOX.lab.test/api"), "box"),
        (commands("kasa --host box on"), "box"),
        (commands("ssh 10.0.0.11 on"), "a1"),
        ({"fence": {"agent": "fence_apc", "options": {"ip": "pdu.lab.test"}}}, "the name server"),
        ({"fence": {"agent": "fence_apc", "options": {"ip": "10.9.0.5"}}}, "the gateway box"),
        (commands("curl http://10.0.0.104:8123/api", "k1"), None),
        ({"shelly": {"address": "10.9.0.5"}, "reached_through": ["box"]}, None),
    ],
)
def test_a_switch_without_a_timer_must_stay_reachable(tmp_path, switch, lost):
    route = LocalRoute(
        network=IPv4Network("10.9.0.0/24"), gateway=IPv4Address("10.0.0.102"), metric=0
    )
    refusal = path_refusal(tmp_path, switch, routes=[route], resolvers=("10.0.0.101",))
    assert f"reached through {lost}" in refusal if lost else refusal is None


def test_an_outlet_that_is_off_while_its_node_runs_is_refused(tmp_path):
    def switch_off(world):
        world.outlet_on_at["a1"] = float("inf")

    request = request_for(tmp_path, inventory=switched_inventory(SHELLY), spoil=switch_off)
    assert "power switch of a1 reports that the power is off" in refusals(request)["out-of-band"]


def test_a_switch_is_no_way_in_after_a_network_fault(tmp_path):
    request = request_for(tmp_path, inventory=switched_inventory(SHELLY), fault=lose_packets("a1"))
    assert "a1 declares no BMC" in refusals(request)["out-of-band"]
