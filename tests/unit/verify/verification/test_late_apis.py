"""Which APIs ``verify`` waits for after a boot, and for how long."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from blackstart.connect.apis import build_api_tests
from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.errors import Rejected, Unreachable, Untrusted
from blackstart.verify.verification.late_apis import POLL_S, wait_for_apis
from tests.support.sites.editable_site import inventory_of
from tests.support.verify.scripted_host import SITE, VirtualTime


def seconds_waited(api, request, monkeypatch):
    node = {"address": "127.0.0.8"}
    if api in OVER_SSH:
        node["api"] = api
        monkeypatch.setattr(OVER_SSH[api], "check_connection", request)
    wires = SimpleNamespace(inventory=inventory_of(SITE | {"nodes": {"nas": node}}), runner=None)
    maas = SimpleNamespace(controllers=request) if api == "maas" else None
    k3s = SimpleNamespace(nodes=request) if api == "k3s" else None
    site = SimpleNamespace(
        clock=VirtualTime(), api_tests=lambda hosts: build_api_tests(wires, None, maas, k3s, hosts)
    )
    wait_for_apis(site, ["nas"], 100.0, lambda _: None)
    return site.clock.now


@pytest.mark.parametrize(
    ("api", "error"),
    [("libvirt", Rejected), ("incus", Rejected), ("maas", Unreachable), ("k3s", Unreachable)],
)
def test_wait_ends_when_the_api_responds(api, error, monkeypatch):
    request = Mock(side_effect=[error("starting"), error("starting"), "ok"])
    assert seconds_waited(api, request, monkeypatch) == 2 * POLL_S


@pytest.mark.parametrize("error", [Rejected, Untrusted])
def test_rejected_request_is_not_repeated(error, monkeypatch):
    request = Mock(side_effect=error("401"))
    assert (seconds_waited("maas", request, monkeypatch), request.call_count) == (0, 1)
