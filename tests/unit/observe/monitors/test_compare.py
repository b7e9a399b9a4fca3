"""What the monitors show after an outage that lasts until second 50, with a budget of 300."""

from math import inf

import pytest

from blackstart.observe.monitors.compare import HostRegression, works_now
from tests.support.vendors.monitor_responses import Rule, Target

LOGIN, FOREVER = "login http://app:8100/pages", [(5, inf)]
STALE = "time() - exported_at > 60"


def verdicts(results):
    return {item.name: item.verdict for item in results.items}


@pytest.mark.parametrize("skew", [0, 900, -900])
def test_healthy_site_agrees_on_its_next_samples_whatever_the_servers_clock(
    stack, node, login, skew
):
    stack.skew, login.red = skew, [(5, 70)]
    results = stack.compare()
    assert (results.green, results.last, results.items) == (2, (LOGIN, 76), ())
    assert stack.now < 90


def test_red_probe_fails_although_its_target_is_up_and_its_alert_is_not_repeated(stack, login):
    login.red = FOREVER
    stack.rules = [Rule("ProbeFailed", "probe_success == 0", login, FOREVER)]
    assert verdicts(stack.compare()) == {LOGIN: "fail"}


def test_probe_that_vanishes_with_its_exporter_is_unproven(stack, login):
    login.down = FOREVER
    assert verdicts(stack.compare()) == {LOGIN: "unproven"}


@pytest.mark.parametrize(("end", "expected"), [(inf, {"Degraded": "fail"}), (200, {})])
def test_pending_alert_fails_if_it_persists(stack, node, end, expected):
    stack.rules = [Rule("Degraded", "degraded > 0", node, [(68, end)], delay=3600)]
    assert verdicts(stack.compare()) == expected


def test_freshness_rule_is_awaited_although_failed_scrapes_left_it_silent(stack, node):
    stack.rules = [Rule("Stale", STALE, node, [(110, inf)])]
    assert verdicts(stack.compare()) == {"Stale": "fail"}


def test_alert_that_a_failed_scrape_ended_does_not_close_its_finding(stack, node):
    stack.rules = [Rule("Stale", STALE, node, [(-99, 5)])]
    reader, states = stack.reader(), []
    for _ in range(3):
        states.append(works_now("monitors/app/Stale", reader.read(reader.servers())))
        stack.clock.sleep(40)
    assert states == [False, None, True]


def test_old_green_sample_of_a_restarted_prometheus_does_not_count(stack, login):
    stack.stopped["prometheus"], login.red = [(2, 49)], FOREVER
    assert verdicts(stack.compare()) == {LOGIN: "fail"}


def test_restarted_prometheus_that_lists_no_targets_yet_is_awaited(stack, login):
    stack.stopped["prometheus"], login.listed = [(2, 55)], [(-inf, 2), (70, inf)]
    assert stack.compare().green == 1


def test_firing_alert_that_a_restart_made_pending_is_not_new(stack, node):
    stack.stopped["prometheus"] = [(2, 49)]
    stack.rules = [Rule("Old", "old > 0", node, [(-99, 2), (53, inf)])]
    results = stack.compare()
    assert (results.items, results.untested) == ((), ("monitors/app/Old",))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("query", "end", "warnings", "expected"),
    [
        ("changes(boot[2m]) > 0", 181, 0, {}),
        ("changes(boot[1h]) > 0", inf, 1, {}),
        ("sysUpTime < 60000", inf, 1, {}),
        ("rate(errors[1m]) > 0", inf, 0, {"Windowed": "fail"}),
    ],
)
def test_outage_explains_an_alert_for_its_window_and_watchdog_is_no_loss(  # noqa: PLR0917
    stack, node, query, end, warnings, expected
):
    stack.rules = [
        Rule("Windowed", query, node, [(68, end)]),
        Rule("Watchdog", "vector(1)", None, [(-99, inf)]),
    ]
    results = stack.compare()
    assert (len(results.warnings), verdicts(results)) == (warnings, expected)


def test_slow_probes_and_rules_are_listed_and_not_awaited(stack, node, login):
    login.interval = 600
    stack.rules = [Rule("Backup", "time() - backed_up_at > 86400", node)]
    results = stack.compare()
    assert [gap.partition(": ")[0] for gap in results.gaps] == [LOGIN, "the rule Backup"]
    assert (results.green, results.items) == (1, ())
    assert stack.now < 90


def test_late_run_blames_an_alert_past_its_window_but_no_probe_that_had_recovered(
    stack, node, login
):
    login.red += [(880, inf)]
    stack.rules = [Rule("Errors", "rate(errors[10m]) > 0", node, [(68, inf)])]
    results = stack.compare(late=850)
    assert verdicts(results) == {"Errors": "fail"}
    assert "green in between" in results.warnings[0]


def test_flapping_probe_only_warns(stack, login):
    login.red = [(-100, -80), (-50, -20), *FOREVER]
    results = stack.compare()
    assert (results.items, len(results.warnings)) == ((), 1)


@pytest.mark.parametrize("depends", [False, True])
def test_probe_of_another_machine_fails_only_if_that_depends_on_the_outage(stack, node, depends):
    stack.targets.append(Target("films", "http://mon/", red=FOREVER))
    mount = {"host": "mon", "server": "app", "path": "/mnt/films", "export": "/films"}
    results = stack.compare(mounts={"films": mount} if depends else {})
    assert (len(results.items), len(results.warnings)) == ((1, 0) if depends else (0, 1))


def test_red_probe_is_joined_with_the_loss_of_its_port(stack, login):
    login.red = FOREVER
    results = stack.compare(
        losses=[HostRegression("app", "hosts/app/units/wiki.service", {"8100/tcp"})]
    )
    assert (results.verdict, results.problems) == ("fail", [])
    assert LOGIN in results.describe_effects("hosts/app/units/wiki.service")
    assert stack.now < 90


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("path", "verdict"),
    [
        ("monitors/app/login-app:8100-pages", "pass"),
        ("hosts/app/ports/8100/tcp", "pass"),
        ("monitors/app/login-app:8100", "fail"),
    ],
)
def test_tolerated_probe_or_port_does_not_fail(stack, login, path, verdict):
    login.red = FOREVER
    entry = {"path": path, "reason": "retired", "until": "2999-01-01"}
    assert verdicts(stack.compare(tolerate=[entry])) == {LOGIN: verdict}


@pytest.mark.parametrize(("new_job", "verdict"), [("node", "pass"), ("other", "unproven")])
def test_vanished_target_is_unproven_unless_it_has_a_new_address(stack, node, new_job, verdict):
    node.listed = [(-inf, 5)]
    stack.targets.append(Target(new_job, "172.17.0.3:9100", listed=[(50, inf)]))
    assert stack.compare().verdict == verdict


def test_monitor_that_stops_answering_is_unproven_without_waiting_for_the_budget(stack, node):
    stack.stopped["prometheus"] = FOREVER
    assert verdicts(stack.compare()) == {"Prometheus on mon": "unproven"}
    assert stack.now < 100


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("has_uptime", [True, False], ids=["version 2", "version 1"])
@pytest.mark.parametrize("budget", [90, 300])
@pytest.mark.parametrize(("red", "verdict"), [([(0.5, 50)], "pass"), (FOREVER, "fail")])
def test_uptime_kuma_counts_only_a_test_after_the_recovery(  # noqa: PLR0917
    stack, login, has_uptime, budget, red, verdict
):
    stack.has_uptime, login.red, login.interval = has_uptime, red, 60
    results = stack.compare("uptime-kuma", budget=budget)
    assert (results.verdict, results.gaps) == (verdict, ())


def test_slow_uptime_kuma_monitor_is_listed(stack, login):
    login.red, login.interval = [(0.5, 50)], 3600
    results = stack.compare("uptime-kuma")
    assert (results.green, results.items, len(results.gaps)) == (0, (), 1)
