"""``calculate_outlook`` finds the dead windows, and agrees with ``play`` on a thousand random
histories.
"""

from random import Random
from typing import Any

import pytest

from blackstart.model.outages.power_history import (
    describe_power_history,
    mains_failure_event,
    mains_return_event,
)
from blackstart.predict.power.fixes import apply_edits
from blackstart.predict.power.model import OutageLengthBound, PowerSimulationReport
from blackstart.predict.power.outlook import calculate_outlook
from blackstart.predict.power.simulate import play
from blackstart.predict.power.topology import PowerSetup
from tests.support.sites.power_setups import UNSEEN, random_history, random_site, site, timer

DEAF = {"cycles_on_mains": False}


def test_power_forecast_is_empty_without_a_ups() -> None:
    assert calculate_outlook(PowerSetup(supplies={}, machines={})) == PowerSimulationReport()


def test_power_forecast_of_a_healthy_site_has_all_hosts_return_whenever_mains_returns() -> None:
    ahead = calculate_outlook(site())
    assert [str(it) for it in ahead.windows] == [
        "If mains power returns at any time: every machine comes back by itself."
    ]
    assert (ahead.shortest, ahead.early_cuts, ahead.nas_first) == (None, (), ())
    assert not any(it.battery_runs_out or it.unproven for it in ahead.needs)
    assert 800 <= ahead.searched <= 1300
    assert [it.state for it in ahead.course if it.who == "pve1"] == ["stopping", "off", "dark"]
    runtime = ahead.numbers[0]
    assert (runtime.of, runtime.value, runtime.source) == ("ups/ups", "10m00s", "test")


def test_hosts_stay_off_if_mains_returns_between_forced_shutdown_and_the_ups_outlet_cut() -> None:
    ahead = calculate_outlook(site(ups=DEAF))
    before, dead, after = ahead.windows
    assert str(dead) == (
        "If mains power returns between 5m04s and 6m31s after it fails: nas1, pve1 and pve2 "
        "stay off until switched on by hand."
    )
    assert (dead.start, dead.end) == (
        OutageLengthBound(at_s=303.5, margin_s=3.5),
        OutageLengthBound(at_s=391, margin_s=6),
    )
    assert [it.has_unexpected_loss for it in (before, dead, after)] == [False, True, False]
    assert ahead.shortest
    assert describe_power_history(ahead.shortest.history) == "mains fail, mains return 5m47s later"
    assert not calculate_outlook(apply_edits(site(ups=DEAF), dead.lost["pve1"].edits)).shortest
    assert (
        PowerSimulationReport.model_validate_json(ahead.model_dump_json()).windows[1].start
        == dead.start
    )


@pytest.mark.parametrize("changes", [{"supply": None, "watches": None}, {"watches": None}], ids=str)
def test_power_cut_to_a_machine_without_ups_protection_is_not_reported_as_unexpected(
    changes: dict[str, Any],
) -> None:
    ahead = calculate_outlook(site(pc=changes))
    assert list(ahead.windows[-1].hard_cut) == ["pc"]
    assert not any(it.has_unexpected_loss for it in ahead.windows)


def test_power_forecast_reports_a_shutdown_that_outlasts_the_battery() -> None:
    ahead = calculate_outlook(site(ups={"low_s": 180}, pve1={"stop_s": 233}))
    (need,) = (it for it in ahead.needs if it.battery_runs_out)
    assert str(need) == "pve1 needs 4m10s to shut down, and has 3m00s of battery to do it."
    assert "override.battery.runtime.low = 300" in need.fix


def test_shutdown_started_by_an_upssched_timer_may_use_all_remaining_battery_runtime() -> None:
    ahead = calculate_outlook(site(nas1={"timers": (timer(60, "force"),)}))
    assert {it.gives_s for it in ahead.needs} == {540}


def test_power_forecast_reports_a_ups_outlet_cut_before_a_secondary_has_shut_down() -> None:
    (race,) = calculate_outlook(site(pc={"stop_s": 100})).early_cuts
    assert (race.machine, race.other, race.late_s) == ("pc", "ups", 20)
    assert "on nas1 set FINALDELAY" in race.fix
    (race,) = calculate_outlook(site(pc={"stop_s": UNSEEN})).early_cuts
    assert (race.late_s, race.fix) == (None, "")
    assert "nodes.pc.stop_budget" in race.unproven


def test_power_forecast_reports_a_nas_that_shuts_down_before_its_clients() -> None:
    races = calculate_outlook(site(nas1={"final_delay_s": 5})).nas_first
    assert [(it.machine, it.other, it.late_s) for it in races] == [
        ("pve1", "nas1", 15),
        ("pve2", "nas1", 15),
    ]


def test_power_forecast_flags_a_host_whose_clean_shutdown_depends_on_ups_polling_timing() -> None:
    assert calculate_outlook(site(ups={"low_s": 73})).windows[-1].close_calls == ("nas1",)


def test_power_forecast_finds_hosts_that_stay_off_even_when_battery_runtime_is_unknown() -> None:
    shortest = calculate_outlook(site(ups={"runtime_s": UNSEEN, **DEAF})).shortest
    assert shortest
    assert [it.what for it in shortest.history] == ["mains-fail", "battery-low", "mains-return"]
    assert list(shortest.outcome.lost) == ["nas1", "pve1", "pve2"]


def test_power_forecast_finds_a_host_that_stays_off_only_after_a_second_mains_failure() -> None:
    ahead = calculate_outlook(random_site(Random(227)))
    assert not any(it.lost for it in ahead.windows)
    assert ahead.shortest
    assert [it.what for it in ahead.shortest.history].count("mains-fail") == 2


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("wrong", [65535, -1, 0, None, float("nan"), UNSEEN], ids=repr)
@pytest.mark.parametrize("field", ["runtime_s", "low_s", "off_delay_s"])
def test_implausible_ups_value_makes_the_power_forecast_unproven(field: str, wrong: Any) -> None:
    setup = site(ups={field: wrong, **DEAF}, pc={"supply": None, "watches": None})
    ahead = calculate_outlook(setup)
    (number,) = (it for it in ahead.numbers if it.missing)
    assert number.value is None
    for seconds in (400, 599):
        played = play(setup, (mains_failure_event(), mains_return_event(after_s=seconds)))
        for told in (played, window_at(ahead, seconds)):
            assert told.unproven == dict.fromkeys(("nas1", "pve1", "pve2"), number.missing)
            assert (list(told.lost), list(told.hard_cut)) == ([], ["pc"])
    if field != "off_delay_s":
        assert all(it.gives_s is None and it.unproven for it in ahead.needs)
    assert [it.state for it in ahead.course if it.who == "pve1"][-1] == "unknown"


def window_at(outlook, seconds):
    return next(
        window for window in outlook.windows if window.end is None or seconds < window.end.at_s
    )


def _ends(told: Any) -> tuple[Any, ...]:
    harms = ({name: it.cause for name, it in kind.items()} for kind in (told.lost, told.hard_cut))
    return *harms, set(told.unproven)


def _hide(setup: PowerSetup, dice: Random) -> PowerSetup:
    """The same site, of which up to three numbers or flags were not read."""
    data = setup.model_dump()
    machines = data["machines"].values()
    parts = [
        *data["supplies"].values(),
        *machines,
        *filter(None, (it["monitor"] for it in machines)),
    ]
    facts = [it for part in parts for it in part.values() if isinstance(it, dict) and "error" in it]
    for fact in dice.sample(facts, dice.randint(1, 3)):
        fact.update(value=None, error="not read")
    return PowerSetup.model_validate(data)


@pytest.mark.extended
def test_suggested_fixes_keep_hosts_from_staying_off_in_random_power_outages() -> None:
    fixes = 0
    for seed in range(1000):
        dice = Random(seed)
        setup, history = random_site(dice), random_history(dice)
        outcome = play(setup, history)
        assert not outcome.unproven, seed
        for kind in ("lost", "hard_cut"):
            for name, loss in list(getattr(outcome, kind).items())[:1]:
                assert name not in getattr(play(apply_edits(setup, loss.edits), history), kind), (
                    seed
                )
                fixes += 1
    assert fixes > 500


@pytest.mark.extended
def test_outage_results_proven_with_partial_settings_match_those_with_all_settings() -> None:
    told = 0
    for seed in range(200):
        dice = Random(seed)
        setup, history = random_site(dice), random_history(dice)
        real, guessed = play(setup, history), play(_hide(setup, dice), history)
        for name in setup.machines.keys() - guessed.unproven.keys():
            assert (name in guessed.lost) == (name in real.lost), seed
            assert (name in guessed.hard_cut) == (name in real.hard_cut), seed
            told += 1
    assert told > 400


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("seed", range(18))
def test_power_forecast_agrees_with_step_by_step_outage_simulation_on_random_sites(
    seed: int,
) -> None:
    dice = Random(seed)
    setup = random_site(dice) if seed % 3 else _hide(random_site(dice), dice)
    ahead = calculate_outlook(setup)
    moments = [dice.uniform(0.1, 1600) for _ in range(8)]
    for window in ahead.windows:
        moments += [window.example[-1].after_s, window.start.at_s + 0.1]
        moments += [window.end.at_s - 0.1] if window.end else []
    for seconds in moments:
        played = play(setup, (mains_failure_event(), mains_return_event(after_s=seconds)))
        assert _ends(played) == _ends(window_at(ahead, seconds)), seconds
    if ahead.shortest:
        assert play(setup, ahead.shortest.history) == ahead.shortest.outcome
        assert ahead.shortest.outcome.lost
    else:
        assert not any(it.lost for it in ahead.windows)


@pytest.mark.parametrize(
    "setup", [site(ups=DEAF), site(pve2={"timers": (timer(60, "stop"),)})], ids=["UPS", "timer"]
)
def test_power_forecast_holds_for_any_ups_polling_timing_outside_its_error_margins(
    setup: PowerSetup,
) -> None:
    ahead = calculate_outlook(setup)
    for edge in (it.start for it in ahead.windows[1:]):
        for seconds in (edge.at_s - edge.margin_s - 0.1, edge.at_s + edge.margin_s + 0.1):
            for phase in (0, 0.25, 0.75, 1):
                played = play(
                    setup, (mains_failure_event(), mains_return_event(after_s=seconds)), phase
                )
                assert _ends(played) == _ends(window_at(ahead, seconds))
