"""A container needs a BMC for its restart only if the host's network or the login depends on it."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.model.values.observed import Observed
from blackstart.observe.services.network import may_cut_network
from tests.support.hosts.scripted_runner import scripted
from tests.support.hosts.stock_host import Host

DIRECT = "192.0.2.5 dev eth0 src 192.0.2.10"
TUN = [{"PathOnHost": "/dev/net/tun"}]


def cuts_network(name, route=DIRECT, **settings):
    host = Host().unit("docker", "dockerd").container("pod", "pause", network="host")
    host.container(name, "example/app", **settings)

    def run(host, command, **options):
        return CommandResult(0, route if command.startswith("ip route") else "172.17.0.2 ", "")

    source = Observed(value=route.split()[0], source="ssh")
    site = replace(
        scripted({})[0],
        lists_services=True,
        recent_services=lambda _: host.services,
        runner=SimpleNamespace(run=run),
        circumstances=SimpleNamespace(login_sources=lambda _: {"a1": source}),
    )
    return may_cut_network(site, "a1", [f"container {name}"])


def test_vpn_in_a_namespace_of_its_own_does_not_cut_the_network():
    assert not cuts_network("vpn")


@pytest.mark.parametrize("network", ["host", "container:pod"])
def test_tunnel_in_the_namespace_of_the_host_does(network):
    assert cuts_network("vpn", network=network)
    assert cuts_network("mesh", network=network, devices=TUN)
    assert not cuts_network("pihole", network=network, added=["NET_ADMIN"])


@pytest.mark.parametrize("route", ["172.17.0.2 dev docker0", "10.8.0.2 via 172.17.0.2 dev docker0"])
def test_vpn_through_which_the_login_arrives_does(route):
    assert cuts_network("vpn", route)
