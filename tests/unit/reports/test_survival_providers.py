"""The table of services lists a declared subject together with the unit that serves it."""

from datetime import UTC, datetime

import pytest

from blackstart.loader.inventory import parse
from blackstart.reports.survival.machines import ObservedMachine
from blackstart.reports.survival.model import ServiceDrillResult, ServiceId, ServiceSurvivalRow
from blackstart.reports.survival.providers import combine_rows, find_provider
from tests.support.states.host_states import state

SITE = """
site: home
domain: home.test
nodes: {app: {address: 192.0.2.10}}
services:
  wiki: {http: "https://192.0.2.10/", host: app}
  shop: {http: "http://192.0.2.10:8080/", host: app}
  db: {tcp: "192.0.2.10:5432"}
  cloud: {http: "https://198.51.100.1/"}
"""
LISTENERS = {"53/udp": "unbound.service", "443/tcp": "nginx.service", "5432/tcp": "pg.service"}


@pytest.mark.parametrize(
    ("host", "subject", "provider"),
    [
        ("app", "dns/ns1", ("app", "unbound.service")),
        ("app", "service/wiki", ("app", "nginx.service")),
        ("", "service/db", ("app", "pg.service")),
        ("", "service/cloud", None),
        ("app", "service/shop", None),
        ("app", "dhcp/lan", None),
        ("app", "nginx.service", None),
    ],
)
def test_provider_is_the_owner_of_the_subjects_port(host, subject, provider):
    listeners = {port: {"unit": unit} for port, unit in LISTENERS.items()}
    machines = {"app": ObservedMachine("app", state(ports={"listeners": listeners}))}
    assert find_provider(ServiceId(host, subject), machines, parse(SITE, "site.yaml")) == provider


def row(service, outcome="recovered", recovery_s=None, provider="", fault="reboot"):
    started = datetime(2026, 6, 1, tzinfo=UTC)
    result = ServiceDrillResult(
        outcome=outcome, drill=fault, scenario=fault, started=started, recovery_s=recovery_s
    )
    return ServiceSurvivalRow(
        host="app",
        service=service,
        results={fault: (result,)},
        provider=ServiceId("app", provider) if provider else None,
    )


def test_combined_row_has_the_longest_recovery_of_each_drill():
    (combined,) = combine_rows(
        [
            row("dhcp/lan", recovery_s=3, provider="dnsmasq.service", fault="nas-stop"),
            row("dns/ns1", recovery_s=40, provider="dnsmasq.service"),
            row("dnsmasq.service", recovery_s=30),
        ]
    )
    assert (combined.service, combined.subjects) == ("dnsmasq.service", ("dhcp/lan", "dns/ns1"))
    times = {fault: result.recovery_s for fault, (result,) in combined.results.items()}
    assert times == {"reboot": 40, "nas-stop": 3}


def test_failure_of_the_provider_is_not_hidden_by_a_probe_that_passed():
    rows = [row("service/wiki", recovery_s=9, provider="wiki.service"), row("wiki.service", "fail")]
    (combined,) = combine_rows(rows)
    assert combined.has_failure


@pytest.mark.parametrize(
    "subjects",
    [
        [row("service/wiki", "fail", provider="nginx.service")],
        [row(f"service/{name}", provider="nginx.service") for name in ("wiki", "shop")],
        [row("dns/ns1", provider="systemd-resolved.service")],
    ],
    ids=["only the backend failed", "two backends", "the provider has no row"],
)
def test_subject_keeps_its_row(subjects):
    rows = [row("nginx.service"), *subjects]
    assert combine_rows(rows) == rows
