"""When each subject is away, and from what that is known."""

from random import Random

import pytest

from blackstart.model.outages.operation import PlannedOperation
from blackstart.predict.forecast.model import (
    Forecast,
    ForecastBasis,
    ForecastOperation,
    ForecastOutcome,
    MeasuredOutage,
    MeasuredOutages,
    PredictionInterval,
)
from blackstart.predict.forecast.predict import forecast
from blackstart.predict.forecast.scoring import score, summarise_accuracy
from tests.support.sites import graph_sites
from tests.support.sites.outages import (
    COLD_START,
    GUEST_STOP,
    OTHER_REBOOT,
    POWER_CUT,
    REBOOT,
    SITE,
    at,
    drill,
    journal_of_maas,
    journal_of_pve1,
    sources,
    thin,
    with_startup,
)
from tests.support.sites.recovery_times import measuring, returns


def holds(known, occasion, given=SITE, **how):
    """Whether every return of such a drill lies within the forecast."""
    scored = score(forecast(known, occasion), drill(occasion, given, **how).measured)
    return scored.hit_count == len(scored.returns) > 0


# --- Sources.


def test_service_without_timing_data_shows_its_recovery_timeout_instead_of_a_forecast():
    web = returns(sources(), REBOOT)["service/app2"]
    assert (web.basis, web.back, web.budget_s) == (ForecastBasis.BUDGET, None, 300)
    assert web.not_before_s >= 30, "maas has up=30"
    assert "not a forecast" in web.source


def test_reboot_forecast_lists_the_guests_of_a_hypervisor_and_the_mounts_of_a_nas():
    names = returns(sources(), REBOOT)
    assert {"node/pve1", "guest/maas", "dns/maas", "dhcp/maas", "mount/pve1-vms"} <= {*names}
    assert not {"guest/k3s1", "dns/dns2", "mount/pve2-vms"} & {*names}, "k3s1 keeps its lease"
    nas = returns(sources(), ForecastOperation(fault="reboot", target="nas1"))
    assert {*nas} == {"node/nas1", "mount/pve1-vms", "mount/pve2-vms"}


def test_downtime_forecast_range_narrows_as_more_reboot_drills_are_recorded():
    widths = []
    for count in (1, 2, 3, 20):
        known = sources(drills=[drill(REBOOT)] * count)
        assert holds(known, REBOOT)
        dns = returns(
            known, ForecastOperation.from_operation(PlannedOperation(kind="reboot", node="pve1"))
        )["dns/maas"]
        assert (dns.basis, dns.source.split()[0]) == (ForecastBasis.DRILLS, str(count))
        assert dns.gone.lower_s <= 20 <= dns.gone.upper_s
        widths.append(dns.back.width_s)
    assert widths == sorted(widths, reverse=True)
    assert widths[0] > 5 * widths[-1] > 0


@pytest.mark.parametrize("given", [SITE, thin(SITE)], ids=["whole", "thin"])
@pytest.mark.parametrize("occasion", [POWER_CUT, GUEST_STOP, REBOOT], ids=lambda it: it.fault)
def test_cold_start_timings_are_used_to_forecast_power_cuts_guest_stops_and_reboots(
    given, occasion
):
    known = sources(given, [drill(COLD_START)])
    assert holds(known, occasion)
    bases = {item.basis for item in forecast(known, occasion).returns}
    assert bases == {
        ForecastBasis.ESTIMATE if occasion is REBOOT else ForecastBasis.OTHER_DRILLS
    }, "its shutdown"


def test_reboot_downtime_is_forecast_from_systemd_journals_when_no_drill_has_run():
    known = sources(pve1=journal_of_pve1(), maas=journal_of_maas())
    scored = score(forecast(known, REBOOT), drill(REBOOT).measured)
    assert str(scored) == "9 of 9 recovery times were within the forecast range (1 had no forecast)"
    by_name = returns(known, REBOOT)
    dns, app = by_name["dns/maas"], by_name["guest/app2"]
    assert dns.basis is ForecastBasis.BOOTS
    assert dns.back.likely_s == pytest.approx(25 + 40 + 10 + 16 + 16 + 6, abs=0.5)
    assert "4 boots of pve1" in dns.source
    assert "4 boots of maas" in dns.source
    assert by_name["guest/maas"].gone.likely_s == pytest.approx(20)
    assert (app.basis, "other virtual machines" in app.source) == (ForecastBasis.ESTIMATE, True)
    assert by_name["service/app2"].basis is ForecastBasis.BUDGET


def test_forecast_from_a_single_boot_says_that_shutdown_and_firmware_times_are_assumed():
    node = returns(sources(pve1=journal_of_pve1(1)), REBOOT)["node/pve1"]
    assert node.basis is ForecastBasis.ESTIMATE
    assert (
        node.source == "a typical shutdown time, the current boot of pve1, a typical firmware time"
    )
    past = journal_of_pve1(1)
    efi = past.model_copy(update={"boots": (past.boots[0].model_copy(update={"firmware_s": 40}),)})
    node = returns(sources(pve1=efi), COLD_START)["node/pve1"]
    assert (node.basis, node.back.likely_s) == (ForecastBasis.PRESENT_BOOT, 50)


def test_downtime_forecast_prefers_drill_measurements_to_systemd_journals():
    known = sources(drills=[drill(COLD_START)], pve1=journal_of_pve1(), maas=journal_of_maas())
    assert returns(known, COLD_START)["dns/maas"].basis is ForecastBasis.DRILLS
    power_cut = ForecastOperation(fault="power-cut", target="pve1")
    assert returns(known, power_cut)["dns/maas"].basis is ForecastBasis.OTHER_DRILLS


def test_upgrade_downtime_of_a_service_is_forecast_from_the_reboot_of_its_own_node():
    known = sources(drills=[drill(REBOOT), drill(OTHER_REBOOT)])
    by_name = returns(known, ForecastOperation(fault="upgrade"))
    assert (by_name["dns/maas"].during, by_name["dns/dns2"].during) == ("pve1", "pve2")
    assert by_name["dns/maas"].back == returns(known, REBOOT)["dns/maas"].back
    assert (by_name["mount/pve1-vms"].during, by_name["mount/pve1-vms"].back) == ("nas1", None)


def test_restore_test_duration_is_forecast_from_earlier_restores_of_the_same_guest():
    occasion = ForecastOperation(
        fault="rehearsal", target="pve1", held=True, copies=("maas", "vault")
    )
    seen = {"copy/maas": MeasuredOutage(gone_s=0, lower_s=90, upper_s=90)}
    measured = MeasuredOutages(held_s=120, seen=seen)
    past = drill(REBOOT).model_copy(update={"occasion": occasion, "measured": measured})
    by_name = returns(sources(drills=[past]), occasion)
    assert (by_name["copy/maas"].back.likely_s, by_name["copy/maas"].counted_from) == (90, "start")
    assert by_name["copy/vault"].basis is ForecastBasis.UNKNOWN


def test_forecast_ignores_drills_of_another_scenario_with_the_same_fault():
    docker = ForecastOperation(
        fault="service-restart", target="app1", scenario="test_docker_restart"
    )
    measured = MeasuredOutages(
        seen={"service/app1": MeasuredOutage(gone_s=0, lower_s=9, upper_s=10)}
    )
    past = drill(REBOOT).model_copy(update={"occasion": docker, "measured": measured})
    known = sources(drills=[past])
    assert [(it.subject, it.basis) for it in forecast(known, docker).returns] == [
        ("service/app1", ForecastBasis.DRILLS)
    ]
    other = docker.model_copy(update={"scenario": "test_k3s_restart"})
    assert returns(known, other)["service/app1"].basis is ForecastBasis.BUDGET


# --- What gets no number.


def test_forecast_says_that_a_guest_with_onboot_off_will_not_return_after_a_reboot():
    off = graph_sites.with_guest(SITE, "maas", onboot=graph_sites.seen(False))
    by_name = returns(sources(off, [drill(COLD_START)]), REBOOT)
    for name in ("guest/maas", "dns/maas", "service/app2"):  # app2 gets no lease
        assert (by_name[name].basis, by_name[name].back) == (ForecastBasis.NEVER, None)
        assert by_name[name].source == "maas: onboot is 0, so its node does not start it"
    assert by_name["node/pve1"].back is not None
    stop = GUEST_STOP.model_copy(update={"target": "maas"})
    assert returns(sources(off), stop)["guest/maas"].basis is ForecastBasis.BUDGET, (
        "the drill starts it"
    )


def test_boot_cycle_between_two_hosts_blocks_a_cold_start_but_not_a_power_cut_of_one():
    known = sources(graph_sites.by_name(SITE, "pve1", "pve2"), [drill(OTHER_REBOOT)])
    assert returns(known, COLD_START)["guest/dns2"].basis is ForecastBasis.NEVER
    assert returns(known, POWER_CUT)["guest/dns2"].back is not None


def test_forecast_is_unknown_for_an_unreadable_or_unrecovered_guest():
    unread = returns(sources(graph_sites.unreadable(SITE, "vault"), [drill(COLD_START)]), REBOOT)
    assert (unread["guest/vault"].basis, unread["guest/vault"].back) == (
        ForecastBasis.UNKNOWN,
        None,
    )
    failed = measuring(
        drill(REBOOT), guest_vault=MeasuredOutage(gone_s=8, lower_s=600, upper_s=None)
    )
    vault = returns(sources(drills=[drill(REBOOT), failed]), REBOOT)["guest/vault"]
    assert (vault.basis, vault.source) == (
        ForecastBasis.UNKNOWN,
        "it did not recover in drill a-test_node_reboot",
    )


# --- What is not spread.


def test_forecast_recovery_time_excludes_how_long_the_fault_was_kept_active():
    known = sources(drills=[drill(GUEST_STOP, held_s=it) for it in (10, 300, 60)])
    guest = returns(known, GUEST_STOP)["guest/app1"]
    assert (guest.counted_from, guest.back.likely_s) == ("revert", pytest.approx(16, abs=0.5))
    assert holds(known, GUEST_STOP, held_s=1000)


def test_configured_start_delay_does_not_widen_the_forecast_time_range():
    def width_s(up):
        given = with_startup(maas=f"order=1,up={up}")
        known = sources(given, [drill(REBOOT, given)] * 2)
        return returns(known, REBOOT)["guest/vault"].back.width_s

    assert width_s(600) == pytest.approx(width_s(30), abs=0.5)


@pytest.mark.parametrize(
    ("then", "now"),
    [
        ({"maas": "order=1,up=5"}, {"maas": "order=1,up=120"}),
        ({"maas": "order=1,up=120"}, {"maas": "order=1,up=5"}),
        ({"vault": "order=0,up=120"}, {"vault": "order=7,up=120"}),
        ({"vault": "order=7"}, {"vault": "order=7,down=30"}),
    ],
)
def test_forecast_adjusts_times_from_earlier_drills_when_guest_startup_settings_changed(then, now):
    deaf = "vault" if "down" in now.get("vault", "") else ""
    past = [drill(REBOOT, with_startup(**then), deaf=deaf)] * 6
    given = with_startup(**now)
    expected = returns(sources(given, past), REBOOT)
    for name, seen in drill(REBOOT, given, deaf=deaf).measured.seen.items():
        assert expected[name].back.likely_s == pytest.approx(seen.recovery_midpoint_s, abs=2.5), (
            name
        )
    assert "adjusted" in expected["guest/docker1"].source


def test_migrated_guest_is_not_forecast_from_drills_on_its_old_node():
    moved = graph_sites.with_guest(SITE, "vault", node=graph_sites.seen("pve2"))
    known = sources(moved, [drill(REBOOT), drill(OTHER_REBOOT)])
    assert "guest/vault" not in returns(known, REBOOT)
    assert returns(known, OTHER_REBOOT)["guest/vault"].basis is ForecastBasis.ESTIMATE
    assert holds(known, OTHER_REBOOT, moved)


# --- Outliers, and machines that change.


def slow(seconds):
    return 2 * seconds


def test_one_unusually_slow_drill_widens_the_forecast_range_until_the_next_normal_drill():
    usual, odd = [drill(REBOOT)] * 5, drill(REBOOT, took=slow)
    after = sources(drills=[*usual, odd])
    assert holds(after, REBOOT)
    assert holds(after, REBOOT, took=slow)
    later = sources(drills=[*usual, odd, usual[0]])
    assert holds(later, REBOOT)
    assert not holds(later, REBOOT, took=slow)


def test_two_slow_reboots_in_a_row_move_the_forecast_range_to_the_slower_time():
    usual, odd = [drill(REBOOT), drill(POWER_CUT)] * 4, drill(REBOOT, took=slow)
    assert not holds(sources(drills=usual), POWER_CUT, took=slow)
    assert holds(sources(drills=[*usual, odd]), POWER_CUT, took=slow)
    changed = sources(drills=[*usual, odd, odd])
    assert holds(changed, REBOOT, took=slow)
    assert not holds(changed, REBOOT)


def test_one_slow_guest_start_barely_affects_the_node_reboot_forecast():
    usual = [drill(REBOOT), drill(GUEST_STOP)] * 5
    calm, odd = (sources(drills=[*usual, drill(GUEST_STOP, took=it)]) for it in (float, slow))
    before, after = (returns(it, REBOOT)["dns/maas"].back for it in (calm, odd))
    assert after.likely_s == before.likely_s
    assert after.width_s < 1.5 * before.width_s
    assert holds(odd, GUEST_STOP, took=slow)


def test_forecast_interval_for_a_fault_with_few_drills_uses_the_variance_of_other_drills():
    def width(paces, reboots):
        stops = [drill(GUEST_STOP, took=lambda it, pace=pace: it * pace) for pace in paces]
        back = returns(sources(drills=stops + [drill(REBOOT)] * reboots), REBOOT)["dns/maas"].back
        return back.width_s / back.likely_s

    steady, restless = [1, 1.01, 0.99, 1], [1, 1.5, 0.8, 1.3]
    assert width(steady, 1) < width([], 1) / 2
    assert width(restless, 1) > 1.5 * width([], 1)
    assert width(restless, 8) < 0.15


def test_forecast_range_widens_with_boot_time_variance_and_narrows_with_consistent_drills():
    def width_s(*changes, drills=1):
        past = journal_of_pve1()
        boots = (it.model_copy(update=new) for it, new in zip(past.boots, changes, strict=True))
        past = past.model_copy(update={"boots": (*boots,)})
        known = sources(drills=[drill(REBOOT)] * drills, pve1=past)
        return returns(known, REBOOT)["dns/maas"].back.width_s

    steady_s = width_s({}, {}, {}, {})
    assert steady_s < returns(sources(drills=[drill(REBOOT)]), REBOOT)["dns/maas"].back.width_s / 3
    assert width_s(*({"finished_s": it} for it in (70, 190, 70, 120))) == steady_s
    mixed = [{"units": {"network.target": at(it)}} for it in (40, 20, 9, 14)]
    assert width_s(*mixed) > 3 * steady_s
    assert width_s(*mixed, drills=3) < steady_s, "drills that agree soon outweigh them"


def test_forecast_range_allows_a_guest_to_start_faster_alone_than_in_a_cold_start():
    assert holds(sources(drills=[drill(COLD_START)]), GUEST_STOP, took=lambda it: it / 4)


def test_forecast_range_covers_a_faster_boot_after_a_single_node_outage_than_a_site_outage():
    alone, together = (sources(drills=[drill(it)] * 3) for it in (POWER_CUT, COLD_START))
    assert holds(together, POWER_CUT, took=lambda it: it * 0.6)
    assert not holds(together, POWER_CUT, took=lambda it: it / 0.6)
    node = returns(alone, COLD_START)["node/pve2"].back
    assert node.likely_s * 0.6 < node.lower_s
    assert node.likely_s / 0.6 < node.upper_s


def test_guest_restart_forecast_is_not_inflated_by_a_cold_start_spent_waiting_for_the_nas():
    cold = drill(COLD_START.model_copy(update={"later_s": {"node/nas1": 200.0}}))
    late = MeasuredOutage(gone_s=0, lower_s=300, upper_s=300.5)
    assert holds(sources(drills=[measuring(cold, guest_app1=late, service_app1=late)]), GUEST_STOP)


def test_forecast_prefers_the_guest_journal_to_a_drill_in_which_the_nas_was_late():
    cold = drill(COLD_START.model_copy(update={"later_s": {"node/nas1": 200.0}}))
    late = measuring(cold, guest_app1=MeasuredOutage(gone_s=0, lower_s=300, upper_s=300.5))
    back = returns(sources(drills=[late], app1=journal_of_maas()), GUEST_STOP)["guest/app1"].back
    assert back.lower_s < 16 < back.upper_s < 30


def test_one_boot_that_waited_for_the_nas_does_not_inflate_the_mount_forecast():
    def mounted_s(*times):
        past = journal_of_pve1(len(times))
        boots = (
            boot.model_copy(update={"units": {**boot.units, "mnt-nas-vms.mount": at(it)}})
            for boot, it in zip(past.boots, times, strict=True)
        )
        known = sources(pve1=past.model_copy(update={"boots": (*boots,)}))
        return returns(known, REBOOT)["mount/pve1-vms"].back.upper_s

    assert mounted_s(14, 14, 140) == pytest.approx(mounted_s(14, 14, 14), abs=3)
    assert mounted_s(140, 140, 140) > mounted_s(14, 14, 14) + 120


def narrowed(made: Forecast, by: float) -> Forecast:
    def narrow(back):
        lower_s, upper_s = (
            back.likely_s + (it - back.likely_s) / by for it in (back.lower_s, back.upper_s)
        )
        return PredictionInterval(lower_s=lower_s, likely_s=back.likely_s, upper_s=upper_s)

    changed = (it.model_copy(update={"back": it.back and narrow(it.back)}) for it in made.returns)
    return made.model_copy(update={"returns": tuple(changed)})


def test_forecast_range_widens_after_repeated_wrong_forecasts_but_not_after_one():
    wrong = forecast(sources(drills=[drill(REBOOT, took=slow)] * 9), REBOOT)
    plain, missed = drill(REBOOT), drill(REBOOT).model_copy(update={"forecast": wrong})
    never, once, often = (
        returns(sources(drills=[plain] * (4 - count) + [missed] * count), REBOOT)["dns/maas"].back
        for count in (0, 1, 4)
    )
    assert never == once
    assert often.width_s > 2 * never.width_s


BOOTS = [REBOOT, POWER_CUT, GUEST_STOP, OTHER_REBOOT, COLD_START]
AS_ON_THE_RACK = [
    *(GUEST_STOP.model_copy(update={"target": it}) for it in ("app1", "app3", "maas")),
    *(REBOOT, POWER_CUT),
]


def history(seed: int, drift=0.0, spread=0.04, stalls=0.04, kinds=BOOTS):
    """The forecasts of 20 drills of five kinds after a cold start, each with what was measured.

    All steps of a drill are slow together, each has a long tail, and some drills stall.
    """
    random, past, scored = Random(seed), [], []
    for number, occasion in enumerate([COLD_START, *kinds * 4]):
        pace = (1 + drift) ** number * random.lognormvariate(0, spread)
        pace *= 1.4 if random.random() < stalls else 1
        done = drill(
            occasion, took=lambda it, pace=pace: it * pace * (0.95 + random.expovariate(20))
        )
        made = forecast(sources(drills=past), occasion)
        past.append(done.model_copy(update={"forecast": made}))
        scored.append((made, done.measured))
    return scored[1:]


@pytest.mark.extended
def test_forecast_ranges_contain_nine_in_ten_recoveries_and_too_narrow_ones_are_flagged():
    histories = [history(seed, drift) for seed, drift in enumerate([0.0, 0.01, -0.01] * 2)]
    scores = [[score(*pair) for pair in one] for one in histories]
    whole = summarise_accuracy(it for one in scores for it in one)
    assert whole.coverage >= 0.9
    assert whole.width < 0.65
    assert summarise_accuracy(it for one in scores for it in one[10:]).width < 0.55
    assert not any(summarise_accuracy(one).too_narrow for one in scores)
    for one in histories:
        assert summarise_accuracy(score(narrowed(made, 8), seen) for made, seen in one).too_narrow


@pytest.mark.extended
@pytest.mark.parametrize("kinds", [BOOTS, AS_ON_THE_RACK], ids=["boots", "as on the rack"])
@pytest.mark.parametrize(("spread", "width"), [(0.01, 1 / 3), (0.25, 1.6)])
def test_forecast_range_is_narrow_for_steady_boot_times_and_wide_for_erratic_ones(
    kinds, spread, width
):
    histories = (history(seed, spread=spread, stalls=0.0, kinds=kinds) for seed in range(6))
    whole = summarise_accuracy(score(*pair) for one in histories for pair in one)
    assert whole.coverage >= 0.9
    assert whole.width <= width


# --- Scores.


def test_forecast_accuracy_counts_only_recoveries_that_were_both_forecast_and_measured():
    made = forecast(sources(drills=[drill(GUEST_STOP)] * 3), GUEST_STOP)
    measured = drill(GUEST_STOP).measured
    assert str(score(made, measured)) == "2 of 2 recovery times were within the forecast range"
    budgets = score(forecast(sources(), GUEST_STOP), measured)
    assert str(budgets) == "no recovery time could be compared with a forecast (2 had no forecast)"
    seen = {"guest/app1": measured.seen["guest/app1"], "dns/maas": measured.seen["guest/app1"]}
    assert str(score(made, measured.model_copy(update={"seen": seen}))) == (
        "the recovery time was within the forecast range (1 had no forecast, 1 not measured)"
    )


@pytest.mark.parametrize(
    ("lower_s", "upper_s", "outcome"),
    [
        (16, 17, ForecastOutcome.WITHIN),
        (2, 3, ForecastOutcome.EARLY),
        (60, 61, ForecastOutcome.LATE),
        (60, None, ForecastOutcome.LATE),
        (10, None, ForecastOutcome.NOT_MEASURED),
        (0, 33, ForecastOutcome.NOT_MEASURED),
    ],
)
def test_measured_recovery_is_rated_early_late_or_within_the_forecast_range(
    lower_s, upper_s, outcome
):
    made = forecast(sources(drills=[drill(GUEST_STOP)] * 5), GUEST_STOP)
    measured = MeasuredOutages(
        seen={"guest/app1": MeasuredOutage(gone_s=0, lower_s=lower_s, upper_s=upper_s)}
    )
    assert score(made, measured).returns[0].outcome is outcome


@pytest.mark.parametrize(
    ("missed", "drills", "alarm"),
    [(1, 1, False), (1, 10, False), (2, 10, False), (4, 20, False), (3, 4, True), (7, 20, True)],
)
def test_narrow_interval_warning_counts_wrong_forecasts_per_drill_not_per_service(
    missed, drills, alarm
):
    made = forecast(sources(drills=[drill(REBOOT)] * 5), REBOOT)
    hit, miss = (score(made, drill(REBOOT, took=it).measured) for it in (float, slow))
    assert (hit.hit_count, miss.hit_count, miss.scored_count) == (10, 0, 10)
    assert summarise_accuracy([hit] * (drills - missed) + [miss] * missed).too_narrow is alarm
    assert not summarise_accuracy([miss] * missed + [hit] * 20).too_narrow, (
        "it has got better since"
    )
