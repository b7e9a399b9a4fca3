"""A container that falls back to a public resolver is a loss, unless somebody asked for that."""

import pytest

from blackstart.observe.hoststate.diagnosing.assessment import assess
from tests.support.states.dns_clients import MIRROR, PUBLIC, ROUTER, client, with_clients

IN_SITE, OUTSIDE = (client({MIRROR: "NOERROR"}, server) for server in (ROUTER, PUBLIC))


def compare_with(host=IN_SITE, web=OUTSIDE, before=(IN_SITE, IN_SITE), **fields):
    after = with_clients(host, web, **{"docker_servers": ()} | fields)
    return assess("nas", with_clients(*before), after)


@pytest.mark.parametrize(
    "change",
    [
        {},
        {"docker_servers": [ROUTER]},
        {"engine": "podman", "docker_servers": None},
        {"web": client({MIRROR: "timed out"}, PUBLIC), "host": client({MIRROR: "SERVFAIL"})},
        {
            "host": client({MIRROR: "NOERROR"}, "127.0.0.1"),
            "before": [client({MIRROR: "NOERROR"}, own) for own in ("127.0.0.1", "192.0.2.10")],
        },
    ],
    ids=["default", "daemon.json names another", "podman", "internet outage", "host's own server"],
)
def test_fallback_is_a_loss_without_a_known_site_name(change):
    (loss,) = compare_with(**change).losses
    assert loss.path == "hosts/nas/clients/container web/names"
    assert f"now uses the public name server {PUBLIC} instead of 192.0.2." in loss.explanation


@pytest.mark.parametrize(
    "change",
    [
        {"host": OUTSIDE},
        {"web": OUTSIDE | {"has_own_servers": True}},
        {"docker_servers": [PUBLIC]},
        {"docker_servers": None},
        {"web": client({MIRROR: "NOERROR"}, "100.100.100.100")},
    ],
    ids=["host changed too", "definition", "daemon.json", "unknown settings", "VPN"],
)
def test_change_that_may_be_intended_is_a_warning(change):
    result = compare_with(**change)
    assert result.losses == ()
    assert [warning.key for warning in result.warnings] == [
        "clients/container web/resolver#changed"
    ]
