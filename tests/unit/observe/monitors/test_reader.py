"""Requests to servers that misbehave, and the assignment of targets to machines."""

import base64
import threading

import pytest
from ruamel.yaml import YAML

from blackstart.errors import InventoryError
from blackstart.observe.monitors.client import MonitorClient, MonitorRequestRefusedError
from blackstart.observe.monitors.model import MonitoringServer
from blackstart.observe.monitors.probe.main import schedule
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.runtime.redaction import mask
from tests.support.servers.loopback import certificate
from tests.support.servers.monitor_servers import APP, inventory_with, web_server
from tests.support.vendors.monitor_responses import Target


def reader_of(address, kind="prometheus", compare=None, **keys):
    servers = {"main": {"kind": kind, "url": f"http://{address}", **keys}}
    inventory = inventory_with(
        monitors={"discover": False, "servers": servers}, compare=compare or {}
    )
    return MonitorReader(inventory, None)


def read(reader):
    (snapshot,) = reader.read(reader.servers())
    return snapshot


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize("kind", ["prometheus", "alertmanager", "uptime-kuma"])
@pytest.mark.parametrize(
    "body", ["<html>", '{"data": null}', "[" * 5000], ids=["html", "null", "deep"]
)
def test_malformed_response_is_an_error(kind, body):
    with web_server(lambda _: (200, body)) as address:
        assert "is malformed" in read(reader_of(address, kind)).error


def test_huge_response_is_an_error():
    with web_server(lambda _: (200, " " * (17 << 20))) as address:
        assert read(reader_of(address)).error == "its response is larger than 16 MiB"


def test_server_that_hangs_times_out(monkeypatch):
    monkeypatch.setattr("blackstart.observe.monitors.client.TIMEOUT_S", 0.1)
    released = threading.Event()
    with web_server(lambda _: (200, str(released.wait(30)))) as address:
        snapshot = read(reader_of(address))
        released.set()
    assert snapshot.error.startswith("no complete response within")


def test_refused_login_is_sent_once(monkeypatch):
    monkeypatch.setenv("MONITOR_TOKEN", "example-token")
    logins = []
    with web_server(
        lambda own: logins.append(own.headers["Authorization"]) or (401, "")
    ) as address:
        reader = reader_of(address, auth="env:MONITOR_TOKEN")
        problems = {read(reader).problem for _ in range(3)}
    assert logins == ["Bearer example-token"]
    assert ["monitors.servers.main" in problem for problem in problems] == [True]


def test_user_may_be_an_email_address(monkeypatch):
    monkeypatch.setenv("MONITOR_TOKEN", "example-token")
    logins = []
    with web_server(
        lambda request: logins.append(request.headers["Authorization"]) or (401, "")
    ) as address:
        read(reader_of(address, user="Ann+lab@example.org", auth="env:MONITOR_TOKEN"))
    assert base64.b64decode(logins[0].split()[1]) == b"Ann+lab@example.org:example-token"


def test_user_with_a_password_is_rejected_without_showing_it():
    with pytest.raises(InventoryError, match="not a user name") as raised:
        reader_of("127.0.0.1", user="ann:hunter2", auth="env:MONITOR_TOKEN")
    assert "hunter2" not in str(raised.value)


def test_certificate_is_verified_with_the_declared_ca(tmp_path):
    (ca, context), (other, _) = (certificate(tmp_path, name) for name in ("own", "other"))
    with web_server(lambda _: (200, "# TYPE monitor_status gauge"), context=context) as address:
        trusted, untrusted = (
            read(reader_of(address, "uptime-kuma", url=f"https://{address}", ca=f"file:{file}"))
            for file in (ca, other)
        )
    assert not trusted.error
    assert "certificate verify failed" in untrusted.error


def test_inventory_can_forbid_the_requests():
    requests = []
    with web_server(lambda own: requests.append(own) or (200, "")) as address:
        for options in ({"requests": False}, {"exclude_ports": [int(address.split(":")[1])]}):
            assert not read(reader_of(address, compare=options)).is_required
    assert not requests


@pytest.mark.parametrize("report", [{"status": 401}, {"tls_url": "https://127.0.0.1:9090"}])
@pytest.mark.parametrize("kind", ["prometheus", "uptime-kuma"])
def test_suggested_entry_is_valid(kind, report):
    client = MonitorClient(
        MonitoringServer(kind=kind, machine="mon"), inventory_with().compare, lambda _: report
    )
    with pytest.raises(MonitorRequestRefusedError) as refusal:
        client.get({"": "/metrics"})
    entry = YAML(typ="safe", pure=True).load(
        mask(refusal.value.fix).removeprefix("add to the inventory: ")
    )
    assert inventory_with(**entry).monitors.servers[kind].host == "mon"


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({}, "has no location"),
        ({"host": "nom"}, "no guest or node 'nom'"),
        ({"host": "mon", "user": "me"}, "has no password"),
        ({"url": "http://me:hidden@mon"}, "put a login in"),
    ],
)
def test_invalid_entry_is_rejected_without_its_secret(keys, message):
    with pytest.raises(InventoryError, match=message) as error:
        inventory_with(monitors={"servers": {"main": {"kind": "prometheus", **keys}}})
    assert "hidden" not in str(error.value)


def test_lookups_of_names_are_spaced_and_addresses_do_not_wait():
    first, *others = schedule(["b.test", "a.test", "::1", APP]).values()
    assert [at - first for at in others] == pytest.approx([0, 0, 0.4])


def test_targets_are_assigned_as_the_monitor_resolves_them(stack):
    stack.names = {
        "wiki.example.test": {"addresses": [APP]},
        "app.example.test": {"addresses": ["192.0.2.99"]},
        "172.17.0.2": {"addresses": ["local"]},
        "exporter": {"may_be_container": True},
    }
    stack.targets = [Target("job", f"{host}:80") for host in (*stack.names, "localhost", APP)]
    machines = [check.machine for check in read(stack.reader()).checks.values()]
    assert machines == ["app", "", "mon", "mon", "mon", "app"]
