"""Tests the parsers with what the scripts have printed on Debian 12."""

import re
from ipaddress import ip_address
from pathlib import Path

import pytest

from blackstart.model.firewall.nat import possible_destinations
from blackstart.model.firewall.rules import FirewallPacket
from blackstart.observe.services.sockets import parse_listeners, parse_network, receivers

HOME = ip_address("192.0.2.10")
CLIENT = ip_address("192.0.2.1")


def recorded(name):
    text = (Path(__file__).parent / "recorded" / f"{name}.txt").read_text()
    _, *parts = re.split(r"(?m)^== (\w+)\n", text)
    return {"ip6": []} | dict(zip(parts[::2], map(str.splitlines, parts[1::2]), strict=True))


@pytest.mark.parametrize(
    ("name", "address", "port"),
    [("docker-published-port", "172.17.0.3", 53), ("nftables-redirect", "192.0.2.10", 5300)],
)
def test_recorded_rules_send_a_query_to_one_destination(name, address, port):
    packet = FirewallPacket("prerouting", "udp", CLIENT, HOME, 50000, 53, "eth0", is_for_host=True)
    rules = parse_network(recorded(name)).rules
    assert possible_destinations(rules, packet) == {(ip_address(address), port)}


def test_recorded_docker_proxy_names_its_container():
    listeners = list(parse_listeners(recorded("docker-published-port")["sockets"]))
    (proxy,) = receivers(listeners, HOME, 53, "eth0")
    assert proxy.proxies_to == (ip_address("172.17.0.3"), 53)
