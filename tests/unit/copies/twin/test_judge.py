"""The verdicts about a twin's boots, given what was observed."""

from dataclasses import replace

import pytest

from blackstart.copies.twin.console import StuckBootState
from blackstart.copies.twin.judge import (
    AT_PROMPT_S,
    IDLE_AT_PROMPT_S,
    IDLE_S,
    PreLoginObservation,
    classify_boot,
    judge_trial,
)
from blackstart.copies.twin.loss import BOOTS, LOGIN, NETWORK, NO_NETWORK, UNITS, TwinRegression

INITRD = {
    "dead_end": StuckBootState("", "the initrd stops in its shell", True, True),
    "silent_s": 9,
}
AT_PROMPT = {"prompt_s": 1, "idle_s": IDLE_AT_PROMPT_S + 1}
NGINX = TwinRegression(UNITS, "nginx", "nginx has failed")
STARTING = replace(NGINX, pending=True)


def classify(observed):
    return classify_boot(PreLoginObservation("192.0.2.10", 22, "eth0", **observed))


@pytest.mark.parametrize(
    "observed",
    [
        {},
        INITRD | {"silent_s": 5},
        {"has_kernel": False, "has_loader": False, "silent_s": 9 * IDLE_S},
        {"idle_s": IDLE_AT_PROMPT_S + 1},
    ],
)
def test_boot_gets_no_verdict_while_it_may_still_make_progress(observed):
    assert classify(observed) is None


@pytest.mark.parametrize(
    ("observed", "check", "text"),
    [
        (INITRD, BOOTS, "initrd"),
        ({"has_kernel": False, "silent_s": IDLE_S}, BOOTS, "boot loader hangs"),
        (AT_PROMPT, LOGIN, "ssh to 192.0.2.10 port 22 fails"),
        ({"prompt_s": AT_PROMPT_S + 1, "calm_s": 60}, LOGIN, "ssh to"),
        (AT_PROMPT | {"has_address": False}, NETWORK, "does not come up on eth0"),
        (
            {"silent_s": 3 * IDLE_S, "has_address": False, "has_sent_frames": False},
            BOOTS,
            "before the network",
        ),
    ],
)
def test_stuck_twin_boot_fails_the_check_for_the_stage_at_which_it_stopped(observed, check, text):
    loss = classify(observed)
    assert (loss.check, loss.lack) == (check, None)
    assert text in loss.text


@pytest.mark.parametrize(
    ("observed", "reason"),
    [
        (INITRD | {"missing_controllers": ["mpt3sas"]}, "mpt3sas"),
        (INITRD | {"generic_kernel": True}, "generic kernel"),
        ({"timed_out": True}, "too slow"),
        ({"timed_out": True, "has_kernel": False}, "too slow"),
        ({"prompt_s": AT_PROMPT_S + 1}, "too slow"),
        (AT_PROMPT | {"same_path": False}, "VPN or NAT"),
        (AT_PROMPT | {"has_address": False, "renamed_nics": ["em1"]}, "em1"),
        (AT_PROMPT | {"has_address": False, "missing_nic_drivers": ["igb"]}, "igb"),
    ],
)
def test_stuck_boot_is_unproven_if_the_twin_may_have_caused_it(observed, reason):
    assert reason in classify(observed).lack.reason


@pytest.mark.parametrize(
    ("reboot", "logged_in", "power_cut_only"),
    [([NGINX], True, False), ([], True, True), ([], False, False)],
)
def test_regression_is_attributed_to_the_power_cut_if_a_clean_reboot_does_not_reproduce_it(
    reboot, logged_in, power_cut_only
):
    (loss,) = judge_trial([NGINX], reboot, logged_in=logged_in)
    assert loss.power_cut_only is power_cut_only


@pytest.mark.parametrize("power_cut", [[], [replace(NGINX, lack=NO_NETWORK)]])
def test_trial_result_includes_a_failure_that_appears_only_after_the_clean_reboot(power_cut):
    failure = replace(NGINX, text="after a clean reboot, nginx has failed")
    assert judge_trial(power_cut, [NGINX], logged_in=True) == [*power_cut, failure]
