"""What a plug does after a real outage decides power drills, doctor and verify."""

import math
from dataclasses import replace

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.reboot import power_cut
from blackstart.drivers.power import PowerDriverSelector
from blackstart.drivers.switches.factory import create_switch
from blackstart.model.results.reachability import ConnectivityState
from blackstart.model.site.inventory import Attestation
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.observe.doctor.run import check_power_switch
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.proxmox_cases import assert_red, assert_unproven, site
from tests.support.servers.smart_plugs import ShellyGen1, ShellyGen2, Tasmota, declare, serving
from tests.support.sites.doctor_site import contacts, only
from tests.support.sites.proxmox_site import inventory
from tests.support.sites.readiness_collector import collector
from tests.unit.drivers.switches.lab import BY_HAND, FENCE, Lab

STAYING_OFF = [
    (ShellyGen1, {"default_state": "off"}),
    (ShellyGen2, {"initial_state": "off"}),
    (Tasmota, {"PowerOnState": 0}),
]
FILES, CHECK = ("test_power",), "power_returns_by_itself"
UNDECIDED = {"initial_state": "match_input"}


def switch_for(plug):
    return create_switch("a1", PowerSwitch.model_validate(declare(plug)), str)


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("model", "settings", "wall_switch", "switches_on"),
    [
        *((model, settings, None, False) for model, settings in STAYING_OFF),
        (ShellyGen1, {"default_state": "on"}, None, True),
        (ShellyGen1, {"default_state": "last"}, None, True),
        (ShellyGen1, {"default_state": "switch"}, True, True),
        (ShellyGen1, {"default_state": "switch"}, False, False),
        (ShellyGen1, {"default_state": "switch"}, None, None),
        (ShellyGen2, {"initial_state": "on"}, None, True),
        (ShellyGen2, {"initial_state": "restore_last"}, None, True),
        (ShellyGen2, {"initial_state": "match_input"}, True, True),
        (ShellyGen2, {"initial_state": "match_input"}, False, False),
        (ShellyGen2, {"initial_state": "match_input"}, None, None),
        (ShellyGen2, {"initial_state": "off", "auto_on": True}, None, None),
        (ShellyGen2, {"initial_state": None}, None, None),
        (Tasmota, {"PowerOnState": 1, "SaveState": 0}, None, True),
        (Tasmota, {"PowerOnState": 2}, None, False),
        (Tasmota, {"PowerOnState": 3}, None, True),
        (Tasmota, {"PowerOnState": 3, "SaveState": 0}, None, False),
        (Tasmota, {"PowerOnState": 3, "SaveData": 0}, None, None),
        (Tasmota, {"PowerOnState": 4}, None, True),
        (Tasmota, {"PowerOnState": 5}, None, False),
        (Tasmota, {"PowerOnState": 5, "PulseTime": 130}, None, True),
    ],
)
def test_setting_is_read_without_changing_the_plug(model, settings, wall_switch, switches_on):
    with serving(model(settings=dict(settings), input=wall_switch)) as plug:
        assert switch_for(plug).power_on_setting().switches_on is switches_on
    assert (plug.settings, plug.is_on) == (settings, True)


@pytest.mark.parametrize(("model", "settings"), STAYING_OFF)
def test_advice_names_the_setting_that_keeps_the_plug_off(model, settings):
    (key,) = settings
    with serving(model(settings=dict(settings))) as plug:
        assert f"set {key} " in switch_for(plug).power_on_setting().fix


def run_drill(lab, plug, fault):
    """Run a drill in which this plug feeds the simulated node a1."""
    world, timers = lab.world, []

    def feeds(on):
        return world.schedule_boot("a1", world.clock.now) if on else world.restart("a1", math.inf)

    def fire_timers():
        if timers and world.clock.now >= timers[0][0]:
            timers.pop()[1]()

    def schedule(seconds, fire):
        timers.append((world.clock.now + seconds, fire))

    world.clock.on_tick.append(fire_timers)
    with serving(replace(plug, feeds=feeds, schedule=schedule)) as served:
        lab.use_switch(switch_for(served))
        lab.run(fault)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("fault", [lambda: power_cut("a1"), lambda: cold_start("lab")])
def test_drill_fails_when_the_plug_would_stay_off(tmp_path, fault):
    lab = Lab(tmp_path)
    with pytest.raises(DrillFailed, match="stays off after an outage: PowerOnState is 0"):
        run_drill(lab, Tasmota(settings={"PowerOnState": 0}), fault())
    assert (lab.nodes_down, lab.open_faults) == ([], ())


def test_drill_is_unproven_when_the_setting_does_not_decide(tmp_path):
    with pytest.raises(DrillUnproven, match="may stay off after an outage"):
        run_drill(Lab(tmp_path), ShellyGen2(settings=UNDECIDED), power_cut("a1"))


@pytest.mark.extended
def test_passing_drill_names_the_setting(tmp_path):
    lab = Lab(tmp_path)
    run_drill(lab, ShellyGen1(), power_cut("a1"))
    assert "switches on after an outage: default_state" in lab.step("fault.active")["proof"]


@pytest.mark.extended
@pytest.mark.parametrize(("switch", "is_untested"), [(FENCE, True), (BY_HAND, False)])
def test_other_devices_are_reported_as_not_tested(tmp_path, switch, is_untested):
    lab = Lab(tmp_path, switch)
    lab.run(power_cut("a1"))
    assert ("not tested: whether" in lab.step("fault.active")["proof"]) is is_untested


def site_behind(plug):
    """Return an inventory in which a1 has only this plug and starts with power, and its driver."""
    base = inventory()
    changes = {
        "power_switch": PowerSwitch.model_validate(declare(plug)),
        "power_returns": Attestation.model_validate({"until": "2099-12-31", "seen": "firmware"}),
    }
    nodes = base.nodes | {"a1": base.nodes["a1"].model_copy(update=changes)}
    return base.model_copy(update={"nodes": nodes}), PowerDriverSelector([], [switch_for(plug)])


def check_arguments(plug):
    declared, power = site_behind(plug)
    return site(inventory=declared, hypervisor_and_bmc_facts=collector(power, inventory=declared)())


@pytest.mark.parametrize(("model", "settings"), STAYING_OFF)
def test_verify_and_doctor_report_a_plug_that_stays_off(model, settings):
    with serving(model(settings=settings)) as plug:
        assert_red(FILES, CHECK, check_arguments(plug), "the plug of a1 stays off after an outage")
        declared, power = site_behind(plug)
        row = only(check_power_switch(contacts(declared, power=power), "a1"))
    assert row.state is ConnectivityState.WRONG
    assert "stays off after an outage" in row.said


def test_verify_passes_only_while_the_plug_confirms_its_setting():
    with serving(ShellyGen2()) as plug:
        call(checks_in(*FILES)[CHECK], check_arguments(plug))
        plug.settings = UNDECIDED
        assert_unproven(FILES, CHECK, check_arguments(plug), "may stay off")
    assert_unproven(FILES, CHECK, check_arguments(plug), "shelly a1")
