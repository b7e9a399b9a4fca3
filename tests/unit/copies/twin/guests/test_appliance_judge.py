"""The verdict on a guest without a login, from what was observed."""

import pytest

from blackstart.copies.twin.console import StuckBootState
from blackstart.copies.twin.judge import (
    IDLE_S,
    NoLoginTwinObservation,
    OmittedVmDevices,
    classify_appliance,
)
from blackstart.copies.twin.loss import BOOTS, NETWORK, SERVICES, SLOW

LONG_S = 10 * IDLE_S
CLOSED = ["port 80 of 192.0.2.20 does not answer"]
EMERGENCY = StuckBootState("emergency", "the boot stops in emergency mode")


def classify(omitted=None, **seen):
    return classify_appliance(NoLoginTwinObservation(**seen), omitted or OmittedVmDevices())


@pytest.mark.parametrize("seen", [{"has_answered": True}, {"prompt_s": 1.0}])
def test_guest_counts_as_booted_once_a_network_port_responds_or_a_login_prompt_appears(seen):
    assert NoLoginTwinObservation(**seen).is_up
    assert classify(idle_s=LONG_S, **seen) is None


@pytest.mark.parametrize(
    "seen",
    [
        {},
        {"prompt_s": 1.0, "missing": CLOSED},
        {"prompt_s": 1.0, "missing_address": "192.0.2.20"},
        {"has_answered": True, "dead_end": EMERGENCY},
    ],
)
def test_appliance_guest_gets_no_verdict_while_still_booting(seen):
    assert not NoLoginTwinObservation(**seen).is_up
    assert classify(**seen) is None


@pytest.mark.parametrize(
    ("seen", "check", "text"),
    [
        ({"has_kernel": False, "in_boot_sector": True, "silent_s": 20}, BOOTS, "boot sector"),
        ({"has_kernel": False, "silent_s": LONG_S}, BOOTS, "boot loader hangs"),
        ({"has_kernel": False, "stopped": "switches itself off"}, BOOTS, "before a kernel"),
        ({"dead_end": EMERGENCY, "silent_s": 20}, BOOTS, "emergency mode"),
        ({"has_answered": True, "stopped": "switches itself off"}, BOOTS, "switches itself off"),
        ({"passphrase": "Unlock", "silent_s": LONG_S}, BOOTS, "passphrase"),
        ({"missing_address": "192.0.2.20", "idle_s": LONG_S}, NETWORK, "192.0.2.20"),
        ({"missing": CLOSED, "prompt_s": 1.0, "idle_s": LONG_S}, SERVICES, "port 80"),
    ],
)
def test_guest_startup_symptom_is_reported_as_a_boot_network_or_service_failure(seen, check, text):
    loss = classify(**seen)
    assert (loss.check, loss.lack) == (check, None)
    assert text in loss.text


def test_idle_guest_is_unproven_when_it_shows_no_login_prompt_and_no_open_port():
    assert "no login prompt" in classify(idle_s=LONG_S).lack.reason


def test_guest_is_unproven_when_it_is_still_busy_at_the_boot_timeout():
    assert classify(missing=CLOSED, timed_out=True).lack is SLOW


def test_closed_port_is_unproven_when_the_guest_tried_to_reach_another_machine():
    loss = classify(missing=CLOSED, idle_s=LONG_S, dropped=["192.0.2.50"])
    assert "192.0.2.50" in loss.lack.reason


@pytest.mark.parametrize(
    ("omitted", "seen", "is_excused"),
    [
        (OmittedVmDevices(usb=True), {"missing": CLOSED, "idle_s": LONG_S}, True),
        (OmittedVmDevices(pci=True), {"dead_end": EMERGENCY, "silent_s": 20}, True),
        (OmittedVmDevices(boot_medium=True), {"has_kernel": False, "silent_s": LONG_S}, True),
        (OmittedVmDevices(usb=True, tpm=True), {"dead_end": EMERGENCY, "silent_s": 20}, False),
        (
            OmittedVmDevices(pci=True),
            {"has_kernel": False, "in_boot_sector": True, "silent_s": 20},
            False,
        ),
    ],
)
def test_guest_failure_is_unproven_only_if_a_device_omitted_from_the_twin_could_cause_it(
    omitted, seen, is_excused
):
    assert (classify(omitted, **seen).lack is not None) is is_excused
