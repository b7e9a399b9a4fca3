"""Whether an outage of 130 s would have reached the owner."""

from math import inf
from types import SimpleNamespace

import pytest

from blackstart import alert_fires
from tests.support.vendors.monitor_responses import Rule, Target

ATTEMPTS = "alertmanager_notifications_total"
REQUESTS = "alertmanager_notification_requests_total"
FAILURES = "alertmanager_notification_requests_failed_total"


@pytest.fixture(autouse=True)
def rule(stack, node):
    node.down = [(0.5, 130)]
    stack.rules = [Rule("HostDown", 'up{job="node"} == 0', node, [(8, 143)])]
    return stack.rules[0]


def asserted(alerting, within="2m"):
    return (
        alert_fires(within=within)
        .judge(SimpleNamespace(target="app", alerting=alerting))[0]
        .verdict
    )


def test_firing_and_delivery_have_their_own_times(stack):
    stack.counters = {REQUESTS: [-50, 20, 98]}
    alerting = stack.alerting()
    assert alerting.text == "HostDown fired after 68s; Alertmanager sent a webhook after 1m40s"
    assert (asserted(alerting), asserted(alerting, "1m"), asserted(None)) == (
        "pass",
        "fail",
        "unproven",
    )


def test_healthy_rule_that_selects_nothing_covers_nothing(stack, node, rule):
    rule.target, rule.active = None, ()
    stack.rules.append(Rule("Rebooted", "changes(boot[1h]) > 0", node, [(125, inf)], delay=0))
    alerting = stack.alerting()
    assert "no alert rule of Prometheus on mon covers app" in alerting.warnings[0]
    assert asserted(alerting) == "fail"


def test_outage_shorter_than_the_delay_is_not_tested(stack, rule):
    rule.delay = 300
    alerting = stack.alerting()
    assert alerting.text.startswith("not tested")
    assert (asserted(alerting, "6m"), asserted(alerting, "1m")) == ("unproven", "fail")


def test_covering_rule_that_stays_silent_warns(stack, rule):
    rule.active = ()
    assert "HostDown did not fire" in stack.alerting().warnings[0]


def test_second_outage_within_the_group_interval_claims_neither_delivery_nor_failure(stack):
    stack.counters = {REQUESTS: [-100]}
    alerting = stack.alerting()
    assert "delivery was not tested" in alerting.text
    assert (alerting.sent_s, alerting.warnings) == (None, ())


@pytest.mark.parametrize(
    ("counters", "warning"),
    [
        ({REQUESTS: [98, 99], FAILURES: [98, 99]}, "failed for 2 of 2 webhook"),
        ({}, "has not answered"),
    ],
)
def test_attempt_is_no_delivery(stack, counters, warning):
    stack.counters = {ATTEMPTS: [98], **counters}
    alerting = stack.alerting()
    assert warning in alerting.warnings[0]
    assert alerting.sent_s is None


def test_restart_of_alertmanager_resets_its_counters(stack):
    stack.counters, stack.stopped = {REQUESTS: [-50, 98]}, {"alertmanager": [(92, 95)]}
    assert stack.alerting().sent_s == 100


def test_counter_does_not_prove_which_alert_was_sent(stack):
    stack.counters = {REQUESTS: [98]}
    stack.rules.append(Rule("Printer", "toner < 1", Target("printer", "printer"), [(-99, inf)]))
    assert stack.alerting().text.endswith("possibly for another alert")


def test_receiver_without_an_integration_discards_the_alert(stack):
    stack.receiver, stack.counters = "nobody", {REQUESTS: [98]}
    assert "the receiver nobody has no integration" in stack.alerting().warnings[0]


def test_stopped_alertmanager_is_noticed_although_prometheus_still_lists_it(stack):
    stack.counters = {"prometheus_notifications_errors_total": [68]}
    assert "failed to send alerts" in stack.alerting(kinds=["prometheus"]).warnings[0]


def test_monitor_that_went_down_too_warns(stack):
    stack.stopped["prometheus"] = [(2, 125)]
    assert "Prometheus on mon went down too" in stack.alerting().warnings[0]


def test_uptime_kuma_reports_detection_only(stack, login):
    alerting = stack.alerting(kinds=["uptime-kuma"])
    assert (alerting.fired_s, alerting.sent_s) == (20, None)
