"""The Shelly and Tasmota drivers against plugs on loopback."""

import os
import subprocess

import pytest

from blackstart.drivers.power import PowerDriverSelector
from blackstart.drivers.switches.factory import create_switch
from blackstart.errors import NotOffered, Rejected, Unreachable
from blackstart.model.results.reachability import ConnectivityState
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.observe.doctor.run import check_power_switch
from tests.programs import needs
from tests.support.servers.smart_plugs import (
    OldTasmota,
    Plug,
    ShellyGen1,
    ShellyGen2,
    Tasmota,
    declare,
    serving,
)
from tests.support.sites.doctor_site import contacts, declared, only

PASSWORD = "pä ss&word=1"
EVERY_PLUG = pytest.mark.parametrize("model", [ShellyGen1, ShellyGen2, Tasmota])


def switch_for(plug, password=None, **keys):
    entry = declare(plug, **keys, **({"password": "env:PLUG"} if password else {}))
    return create_switch("pve1", PowerSwitch.model_validate(entry), lambda _: password)


@pytest.mark.extended(keep=1)
@EVERY_PLUG
@pytest.mark.parametrize("password", [None, PASSWORD])
def test_the_plugs_own_timer_restores_the_power(model, password):
    timers = []
    with serving(model(password, schedule=lambda *timer: timers.append(timer))) as plug:
        switch = switch_for(plug, password)
        assert plug.mac in switch.outlet_identity()
        assert (switch.state("pve1"), switch.back_on_by("pve1")) == ("on", "timer")
        assert not timers
        switch.off_for("pve1", 20)
        assert switch.state("pve1") == "off"
        ((seconds, fire),) = timers
        fire()
        assert (seconds, switch.state("pve1")) == (20, "on")


@EVERY_PLUG
def test_switching_on_early_leaves_no_timer_that_cuts_again(model):
    timers = []
    with serving(model(schedule=lambda _, fire: timers.append(fire))) as plug:
        switch = switch_for(plug)
        switch.off_for("pve1", 20)
        switch.power_on("pve1")
        assert plug.is_on
        for fire in timers:
            fire()
        assert plug.is_on


@EVERY_PLUG
@pytest.mark.parametrize("password", [None, "not the password"])
def test_a_missing_or_wrong_password_is_named(model, password):
    with serving(model(PASSWORD)) as plug:
        with pytest.raises(Rejected, match=r"refused the login.*`password:`"):
            switch_for(plug, password).off_for("pve1", 20)
        assert plug.is_on


@pytest.mark.parametrize(
    ("model", "output"),
    [(ShellyGen1, {"channel": 1}), (ShellyGen2, {"channel": 1}), (Tasmota, {"relay": 2})],
)
def test_an_output_that_does_not_exist_is_an_error(model, output):
    with serving(model()) as plug, pytest.raises(Rejected, match="plug of pve1"):
        switch_for(plug, **output).state("pve1")


@EVERY_PLUG
def test_a_lost_response_is_an_error_and_the_command_is_not_repeated(model):
    timers = []
    plug = model(drops_off_response=True, schedule=lambda *timer: timers.append(timer))
    with serving(plug), pytest.raises(Unreachable):
        switch_for(plug).off_for("pve1", 20)
    assert (plug.is_on, len(timers)) == (False, 1)


def test_an_unreachable_tasmota_plug_does_not_reveal_its_password():
    with serving(Tasmota()) as plug:
        pass
    with pytest.raises(Unreachable, match="Tasmota plug of pve1") as raised:
        switch_for(plug, "hunter2hunter2").state("pve1")
    assert "hunter2" not in str(raised.value)


def test_old_tasmota_has_no_timer_and_is_not_cut_with_one():
    with serving(OldTasmota()) as plug:
        switch = switch_for(plug)
        assert switch.back_on_by("pve1") == "command"
        with pytest.raises(NotOffered):
            switch.power_cycle("pve1")
        assert plug.is_on


def test_a_redirect_is_not_followed():
    class Redirecting(Plug):
        def respond(self, target, authorization):
            return 302, "", {"Location": "/elsewhere"}

    with serving(Redirecting()) as plug, pytest.raises(Rejected, match="HTTP 302"):
        switch_for(plug).outlet_identity()
    assert plug.requests == ["/shelly"]


@EVERY_PLUG
@needs("curl")
def test_the_printed_rescue_command_switches_the_plug_on(model, tmp_path):
    (tmp_path / "a secret").write_text(f"{PASSWORD}\n")
    keys = {"password": f"file:{tmp_path}/a secret"} if model is Tasmota else {}
    with serving(model(PASSWORD if keys else None, is_on=False)) as plug:
        command = PowerSwitch.model_validate(declare(plug, **keys)).on_by_hand("pve1")
        environment = {"PATH": os.environ["PATH"]}
        subprocess.run(["sh", "-c", command], env=environment, check=True, capture_output=True)
    assert plug.is_on


def doctor_row(plug):
    inventory = declared(nodes={"pve1": {"address": "127.0.0.1", "power_switch": declare(plug)}})
    power = PowerDriverSelector([], [switch_for(plug)])
    return only(check_power_switch(contacts(inventory, power=power), "pve1"))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("plug", "state", "text"),
    [
        (ShellyGen2(), ConnectivityState.REACHED, "has a timer"),
        (OldTasmota(), ConnectivityState.REACHED, "--attended"),
        (ShellyGen1(is_on=False), ConnectivityState.WRONG, "is off"),
        (Tasmota(PASSWORD), ConnectivityState.WRONG, "refused the login"),
    ],
)
def test_doctor_reports_a_plug_without_switching_it(plug, state, text):
    changes = []
    plug.feeds = changes.append
    with serving(plug):
        row = doctor_row(plug)
    assert (row.state, changes) == (state, [])
    assert text in row.said
    assert doctor_row(plug).state is ConnectivityState.AWAY
