"""``play`` follows the rules of NUT and apcupsd, names causes, and its fixes work."""

import json
from collections.abc import Mapping
from typing import Any

import pytest

from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerFailureCause,
    PowerSequenceResult,
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.predict.power.fixes import CAUSES, apply_edits
from blackstart.predict.power.simulate import play
from blackstart.predict.power.topology import PowerSetup
from tests.support.sites.power_setups import UNSEEN, machine, site, timer, ups
from tests.support.vendors.nut_histories import RECORDED, SLACK_S, differences, histories

History = tuple[PowerEvent, ...]
ALL = ("nas1", "pve1", "pve2")
DEAF = {"cycles_on_mains": False}
EARLY = (
    mains_failure_event(),
    battery_low_event(after_s=10),
    mains_return_event(while_stopping="pve1"),
)
APCUPSD = {"program": "apcupsd", "version": "3.14.14", "final_delay_s": 0, "mounts_from": ()}


def back(seconds: float) -> History:
    return mains_failure_event(), mains_return_event(after_s=seconds)


def row(outcome: PowerSequenceResult, who: str) -> list[tuple[float, str]]:
    return [(it.at_s, it.state) for it in outcome.changes if it.who == who]


def when(outcome: PowerSequenceResult, who: str, state: str) -> list[float]:
    return [at_s for at_s, it in row(outcome, who) if it == state]


def causes(losses: Mapping[str, PowerFailureCause]) -> dict[str, str]:
    return {name: it.cause for name, it in losses.items()}


def is_well(outcome: PowerSequenceResult) -> bool:
    return not (outcome.lost or outcome.hard_cut or outcome.unproven)


def test_machines_return_by_themselves_after_a_full_ups_shutdown_cycle() -> None:
    outcome = play(site(), back(1000))
    assert is_well(outcome)
    returns = [(391, "dark"), (1000, "booting"), (1040, "running")]
    assert row(outcome, "pve1") == [(311, "stopping"), (331, "off"), *returns]
    assert row(outcome, "nas1") == [(351, "stopping"), (371, "off"), *returns]
    assert row(outcome, "ups/ups") == [
        *[(0, "battery"), (300, "low"), (303.5, "forced"), (371, "ordered"), (391, "dark")],
        *[(1000, "mains"), (1000, "lit")],
    ]


@pytest.mark.parametrize(
    ("seconds", "stopped", "lost_if_deaf"),
    [
        (100, False, False),
        (302, False, False),
        (305, True, True),
        (380, True, True),
        (395, True, False),
    ],
    ids=["on battery", "low, before FSD", "from FSD to the hook", "off delay", "outlets off"],
)
def test_early_mains_return_leaves_hosts_off_only_if_the_ups_then_skips_its_power_cycle(
    seconds: float, stopped: bool, lost_if_deaf: bool
) -> None:
    good, deaf = play(site(), back(seconds)), play(site(ups=DEAF), back(seconds))
    assert is_well(good)
    assert when(good, "pve2", "booting") == [401] * stopped, "the on delay counts from the order"
    assert causes(deaf.lost) == dict.fromkeys(ALL * lost_if_deaf, "ignores-cut-on-mains")


def test_simulated_shutdown_start_varies_with_the_timing_of_ups_polling() -> None:
    stops = [when(play(site(), back(999), it), "pve1", "stopping") for it in (0, 1)]
    assert stops == [[305], [317]]
    assert play(site(ups=DEAF), back(302), 0).lost
    assert not play(site(ups=DEAF), back(306), 1).lost


def test_nut_secondary_without_a_primary_shuts_down_after_the_hostsync_timeout() -> None:
    setup = site(nas1={"primary": False})
    assert when(play(setup, back(999)), "pve1", "stopping") == [303.5 + 20 + 5]
    assert not row(play(setup, back(315)), "pve1"), "it calms down"


@pytest.mark.parametrize(("version", "at_s"), [("2.8.0", [351]), ("2.8.1", []), ("2.8.5", [359])])
def test_nut_secondary_that_stays_logged_in_delays_the_shutdown_of_the_primary(
    version: str, at_s: list[float]
) -> None:
    setup = site(pve1={"stays_logged_in": True, "version": version})
    assert when(play(setup, back(999)), "nas1", "stopping") == at_s, "2.8.1 may go either way"


@pytest.mark.parametrize(
    ("version", "after_s"), [("2.8.0", 22.5), ("2.8.1", 7.5), ("2.8.2", 7.5), ("2.8.3", 22.5)]
)
def test_simulated_nut_secondary_shuts_down_when_it_loses_the_ups_server_while_on_battery(
    version: str, after_s: float
) -> None:
    outcome = play(
        site(every={"version": version}, nas1={"timers": (timer(60, "stop"),)}), back(200)
    )
    assert when(outcome, "pve1", "stopping") == [63.5 + after_s]


def test_simulated_nut_secondary_keeps_running_when_it_loses_the_ups_server_while_on_mains() -> (
    None
):
    outcome = play(site(nas1={"supply": None}), back(500))
    assert not row(outcome, "pve1")
    assert causes(outcome.hard_cut) == {"nas1": "no-ups"}


def test_upssched_timer_is_cancelled_on_mains_return_only_if_configured() -> None:
    for cancelled in (True, False):
        setup = site(pve2={"timers": (timer(60, "stop", cancelled=cancelled),)})
        assert bool(play(setup, back(30)).lost) != cancelled


def test_nut_secondary_that_reboots_during_a_forced_shutdown_shuts_down_again() -> None:
    setup = site(ups=DEAF, every={"reboots_after_s": 20, "boot_s": 10}, nas1={"final_delay_s": 90})
    outcome = play(setup, EARLY)
    assert when(outcome, "pve1", "stopping") == [21, 76]
    assert is_well(outcome)


def test_client_shutdown_hangs_on_unmount_until_the_nas_returns() -> None:
    setup = site(ups=DEAF, every={"reboots_after_s": 60}, nas1={"final_delay_s": 5})
    outcome = play(setup, EARLY)
    assert when(outcome, "pve1", "waiting") == when(outcome, "nas1", "running") == [146]
    assert is_well(outcome)


def test_bios_last_state_policy_restarts_a_machine_that_lost_power_waiting_to_reboot() -> None:
    assert is_well(play(site(pve2={"restore_policy": "LastState", "reboots_after_s": 80}), EARLY))


def test_simulated_ups_battery_drain_accumulates_over_consecutive_outages() -> None:
    outcome = play(
        site(), (*back(200), mains_failure_event(after_s=100), mains_return_event(after_s=400))
    )
    assert when(outcome, "ups/ups", "low") == [400]


def test_simulated_ups_battery_does_not_drain_while_the_outlets_are_off() -> None:
    assert is_well(
        play(
            site(), (*back(5000), mains_failure_event(after_s=100), mains_return_event(after_s=400))
        )
    )


def test_apcupsd_shuts_all_hosts_down_together_after_confirming_low_battery() -> None:
    outcome = play(site(every=APCUPSD), back(999))
    assert when(outcome, "nas1", "stopping") == when(outcome, "pve1", "stopping") == [306.5]
    assert when(outcome, "ups/ups", "ordered") == [336.5]


def _two_supplies() -> PowerSetup:
    setup = site(pve2={"supply": "other"}, pc={"supply": "other", "watches": None})
    supplies = {**setup.supplies, "other": ups(host="pc", runtime_s=3000)}
    return setup.model_copy(update={"supplies": supplies})


AGAIN = (*back(999), mains_failure_event(after_s=10), mains_return_event(after_s=500))
LOSSES: list[tuple[str, str, PowerSetup, History, str]] = [
    (
        "ignores-cut-on-mains",
        "pve1",
        site(ups=DEAF),
        EARLY,
        "on nas1, pve1 and pve2 set POWEROFF_WAIT=65 in /etc/nut/nut.conf",
    ),
    (
        "ignores-cut-on-mains",
        "pve1",
        site(ups=DEAF, pve1={"runs_hook": False}),
        EARLY,
        "on pve1 also install nut-server",
    ),
    (
        "ignores-cut-on-mains",
        "pve1",
        site(ups=DEAF, every=APCUPSD),
        EARLY,
        "/etc/apcupsd/powerfail exists, sleeps for 60",
    ),
    (
        "ignores-cut-on-mains",
        "pve1",
        site(ups=DEAF, nas1={"stop_s": 99}),
        EARLY,
        "will be booting when the outlets go off",
    ),
    (
        "wait-too-long",
        "nas1",
        site(ups=DEAF, every={"reboots_after_s": 90}),
        EARLY,
        "POWEROFF_WAIT=65",
    ),
    (
        "wait-too-long",
        "pve1",
        site(ups=DEAF, every={"reboots_after_s": 60}, pve1={"hook_timeout_s": 45}),
        EARLY,
        "on pve1 set POWEROFF_WAIT=40",
    ),
    (
        "ignores-cut-on-mains",
        "pve1",
        site(ups=DEAF, pve1={"ignores_poweroff_wait": True}),
        EARLY,
        "on pve1 install NUT 2.8 or later",
    ),
    (
        "ignores-ups",
        "pve1",
        site(nas1={"ignores_ups": True}),
        (mains_failure_event(), battery_low_event(), mains_return_event(after_s=100)),
        "on nas1 set MINSUPPLIES 1",
    ),
    (
        "no-cut-order",
        "pve1",
        site(nas1={"runs_hook": False}),
        EARLY,
        "on nas1 set POWERDOWNFLAG /etc/killpower",
    ),
    (
        "firmware-remembers-off",
        "pve2",
        site(pve2={"restore_policy": "LastState"}),
        back(999),
        "firmware of pve2",
    ),
    (
        "firmware-stays-off",
        "pve2",
        site(pve2={"restore_policy": "AlwaysOff"}),
        back(999),
        "firmware of pve2",
    ),
    (
        "timer-stops-alone",
        "pve2",
        site(pve2={"timers": (timer(60, "stop"),)}),
        back(99),
        "on pve2 remove the START-TIMER",
    ),
    (
        "timer-stops-alone",
        "pve2",
        site(pve2={"timers": (timer(60, "force"),)}),
        back(99),
        "on pve2 remove the START-TIMER",
    ),
    (
        "timer-stops-alone",
        "nas1",
        site(nas1={"timers": (timer(60, "stop"),)}),
        back(99),
        "run upsmon -c fsd",
    ),
    (
        "shutdown-does-nothing",
        "pve1",
        site(nas1={"stops": False}),
        EARLY,
        "on nas1 set SHUTDOWNCMD",
    ),
    (
        "fsd-stays",
        "pve1",
        site(nas1={"stops": False}, pve1={"reboots_after_s": 30}),
        EARLY,
        "on nas1 set SHUTDOWNCMD",
    ),
    ("fsd-stays", "pve1", site(ups={"forced": True}), back(5), "restart nut-server"),
    ("stops-alone", "pve1", site(nas1={"watches": None}), back(400), "on nas1 install nut-client"),
    ("other-ups", "pve2", _two_supplies(), back(999), "plug pve2 into a battery outlet of UPS ups"),
    (
        "server-hangs",
        "pve2",
        site(nas1={"mounts_from": ("pve1",)}, pve1={"mounts_from": ()}),
        EARLY,
        "on pve1 set FINALDELAY",
    ),
]
CUTS: list[tuple[str, str, PowerSetup, History, str]] = [
    ("no-ups", "pve2", site(pve2={"supply": None}), back(5), "plug pve2 into"),
    (
        "no-monitor",
        "pc",
        site(pc={"watches": None}),
        back(999),
        "MONITOR ups@nas1 1 USER PASSWORD secondary",
    ),
    ("network-not-on-ups", "pve1", site({"switch": None}), back(999), "plug switch into"),
    ("server-gone", "pve1", site(nas1={"supply": None}), back(999), "plug nas1 into"),
    (
        "nas-goes-first",
        "pve1",
        site(nas1={"final_delay_s": 5}),
        back(999),
        "on nas1 set FINALDELAY 35",
    ),
    ("cut-before-down", "pc", site(pc={"stop_s": 100}), back(999), "on nas1 set FINALDELAY 75"),
    (
        "battery-too-short",
        "nas1",
        site(ups={"low_s": 60}),
        back(999),
        "override.battery.runtime.low = 120",
    ),
    ("battery-too-short", "nas1", site(ups={"low_s": 20}, every=APCUPSD), back(999), "MINUTES 1"),
    (
        "battery-too-short",
        "nas1",
        site(ups={"low_s": 60, "runtime_s": 70}),
        back(999),
        "a battery that lasts 3 minutes",
    ),
    ("ignores-ups", "nas1", site(nas1={"ignores_ups": True}), back(999), "MINSUPPLIES 1"),
    ("flat-battery", "nas1", site(ups={"low_s": 120}), AGAIN, "battery.charge.restart"),
    (
        "reboots-too-early",
        "pve1",
        site(pve1={"reboots_after_s": 30}),
        back(999),
        "on pve1 set POWEROFF_WAIT=85",
    ),
]


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(
    ("kind", "cause", "name", "setup", "history", "words"),
    [
        pytest.param(kind, *it, id=f"{it[0]} {it[1]}")
        for kind, cases in (("lost", LOSSES), ("hard_cut", CUTS))
        for it in cases
    ],
)
def test_suggested_fix_keeps_the_machine_from_staying_off_or_losing_power_uncleanly(  # noqa: PLR0917
    kind: str, cause: str, name: str, setup: PowerSetup, history: History, words: str
) -> None:
    loss = getattr(play(setup, history), kind)[name]
    assert loss.cause == cause
    assert words in loss.fix
    assert loss.expected == (cause in {"no-ups", "no-monitor"})
    if words.startswith(("on pve2 remove", "plug", "systemctl")):
        assert ";" not in loss.fix, "one step is enough"
    fixed = play(apply_edits(setup, loss.edits), history)
    assert name not in {*fixed.lost, *fixed.hard_cut, *fixed.unproven}


def test_every_known_cause_of_a_machine_staying_off_or_losing_power_has_a_test_case() -> None:
    assert {it[0] for it in LOSSES + CUTS} == set(CAUSES)


def test_suggested_nut_poweroff_wait_still_brings_all_hosts_back_after_a_long_outage() -> None:
    fixed = apply_edits(site(ups=DEAF), play(site(ups=DEAF), EARLY).lost["pve1"].edits)
    assert all(is_well(play(fixed, back(999), phase)) for phase in (0, 0.5, 1))


def test_unknown_ups_power_cycling_is_unproven_only_for_outages_whose_result_it_affects() -> None:
    unknown = {"cycles_on_mains": UNSEEN}
    outcome = play(site(ups=unknown), EARLY)
    assert (tuple(outcome.unproven), outcome.lost) == (ALL, {})
    assert "declare power.supplies.ups.cycles_on_mains" in outcome.unproven["pve1"]
    assert row(outcome, "pve1") == [(21, "stopping"), (41, "off"), (101, "unknown")]
    assert is_well(play(site(ups=unknown), back(999)))
    assert is_well(play(site(ups=unknown, every={"reboots_after_s": 65}), EARLY))
    assert tuple(play(site(ups=unknown, nas1={"runs_hook": False}), EARLY).lost) == ALL


@pytest.mark.parametrize(
    "changes",
    [
        {"stop_s": UNSEEN},
        {"restore_policy": UNSEEN},
        {"restore_policy": "Sometimes"},
        {"stops": UNSEEN},
        {"final_delay_s": UNSEEN},
        {"watches": None, "unread": "pc was not read"},
    ],
    ids=str,
)
def test_unknown_shutdown_setting_makes_the_outage_result_unproven_for_that_machine_only(
    changes: dict[str, Any],
) -> None:
    outcome = play(site(pc=changes, pve2={"restore_policy": "LastState"}), back(999))
    assert (list(outcome.unproven), list(outcome.lost)) == (["pc"], ["pve2"])
    assert " of pc is not known" in outcome.unproven["pc"]


def test_outage_result_is_unproven_once_an_upssched_timer_runs_an_unknown_script() -> None:
    setup = site(pve2={"timers": (timer(60, "unknown"),)})
    assert is_well(play(setup, back(30)))
    assert list(play(setup, back(99)).unproven) == ["pve2"]


def test_outage_result_is_unproven_when_the_ups_server_is_not_in_the_inventory() -> None:
    setup = PowerSetup(supplies={"ups": ups(host="10.0.0.9")}, machines={"pc": machine()})
    outcome = play(setup, back(400))
    assert "10.0.0.9, which is not a declared node" in outcome.unproven["pc"]
    assert {it.who for it in outcome.changes} == {"mains", "ups/ups", "pc"}


@pytest.mark.parametrize(
    ("setup", "history", "message"),
    [
        (site(pve1={"stops": False}), EARLY, r"step 3 \(.*\) never happens: pve1 never starts"),
        (
            site(),
            (*back(5), mains_failure_event(after_outlets_off=True), mains_return_event()),
            "outlets never go off",
        ),
        (
            site(),
            (mains_failure_event(), mains_return_event(while_stopping="pve9")),
            "does not have",
        ),
        (site(), (mains_failure_event(),), "end with mains_return"),
        (PowerSetup(supplies={}, machines={}), back(5), "no UPS"),
    ],
)
def test_outage_simulation_raises_value_error_for_a_step_that_can_never_happen(
    setup: PowerSetup, history: History, message: str
) -> None:
    with pytest.raises(ValueError, match=message):
        play(setup, history)


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("version", ["2.8.0", "2.8.1"])
@pytest.mark.parametrize("name", histories("2.8.0"))
def test_outage_simulation_matches_recordings_of_real_nut(version: str, name: str) -> None:
    """``tox -e bench -- nut_histories --record`` plays them again."""
    seen = json.loads((RECORDED / f"nut-{version}.json").read_text())[name]
    assert differences(*histories(version)[name], seen)[1] <= SLACK_S


def test_recording_of_nut_2_8_1_does_not_match_the_outage_simulated_for_nut_2_8_0() -> None:
    name = "the server goes on battery"
    seen = json.loads((RECORDED / "nut-2.8.1.json").read_text())[name]
    assert differences(*histories("2.8.0")[name], seen)[1] > 5
