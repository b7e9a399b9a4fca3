"""A network setting gets a fix only if it can be restored exactly, and displaces nothing."""

import json

import pytest

from blackstart.model.repairs.catalogue import kinds_of
from blackstart.model.repairs.sysctl import persist_sysctl_fix
from blackstart.model.results.fixes import is_repair, join_fixes
from blackstart.observe.hoststate.agent.client_setup import dedicated_profile_type
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from blackstart.observe.hoststate.clients.routing_fixes import address_fix, mtu_fix
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import AddressInterfaceInfo, FirewallState
from blackstart.observe.hoststate.subjects.addresses import parse_routing_entries
from tests.support.states.host_states import state

DEDICATED = {"manager": "NetworkManager", "profile": "uuid", "profile_type": "ethernet"}
NICS = {"192.0.2.10/24": "eth0", "10.9.0.10/24": "eth1", "2001:db8::10/64": "eth1"}
MAIN = {"dst": "default", "gateway": "192.0.2.1", "dev": "eth0", "metric": 100}
BACKUP = {"dst": "default", "gateway": "10.9.0.1", "dev": "eth1", "metric": 200, "flags": []}
RULE = {"priority": 70, "src": "10.9.0.10", "table": "7"}


def has_command(advice):
    """Return whether advice has a command. None is a fix, because a setting may be temporary."""
    assert not is_repair(advice)
    return bool(kinds_of(advice))


def host(*ipv4, ipv6=(), rules=(), link=DEDICATED, dynamic=False):
    entries = parse_routing_entries(tuple(map(json.dumps, ([MAIN, *ipv4], ipv6, rules, []))))
    return state(
        routes={key: routes[-1].interface for key, routes in entries.items()},
        addresses={
            text: AddressInterfaceInfo(name=name, dynamic=dynamic) for text, name in NICS.items()
        },
        clients=HostConnectivityState(clients={"host": {}}, links={"eth0": link, "eth1": link}),
    ).model_copy(update={"routing_entries": entries})


def fixes(before, **after):
    return {loss.fix for loss in compare(before, host(**after)).lost}


def test_backup_route_keeps_its_metric():
    (fix,) = fixes(host(BACKUP))
    assert "ip -4 route add 0.0.0.0/0 via 10.9.0.1 dev eth1 metric 200" in fix
    assert "+ipv4.routes '0.0.0.0/0 10.9.0.1 200'" in fix


def test_ipv6_route_keeps_its_family():
    (fix,) = fixes(host(ipv6=[{"dst": "default", "dev": "eth1", "metric": 1024}]))
    assert "ip -6 route add ::/0 dev eth1 metric 1024" in fix


@pytest.mark.parametrize(
    "change",
    [
        {"metric": 0},
        {"metric": 100},
        {"prefsrc": "10.9.0.10"},
        {"flags": ["onlink"]},
        {"protocol": "dhcp"},
        {"metrics": [{"mtu": 1400}]},
        {"nexthops": [{"gateway": "10.9.0.2"}]},
        {"table": "backup"},
        {"gateway": "10.7.0.1"},
        {"dst": "192.0.2.0/25"},
    ],
    ids=str,
)
def test_unusual_route_gets_advice(change):
    (fix,) = fixes(host(BACKUP | change))
    assert not has_command(fix)


def test_route_of_an_earlier_format_gets_advice():
    (fix,) = fixes(host(BACKUP).model_copy(update={"routing_entries": {}}))
    assert not has_command(fix)


def test_policy_routing_gets_advice():
    assert {*map(has_command, fixes(host(BACKUP | {"table": "7"}, rules=[RULE])))} == {False}


@pytest.mark.parametrize("address", ["2001:db8::53/64", "10.7.0.53/24"])
def test_address_that_would_change_outgoing_traffic_gets_advice(address):
    assert not has_command(address_fix(host(), "eth1", address))


@pytest.mark.parametrize(
    "link",
    [
        DEDICATED | {"profile_type": ""},
        {"manager": "networkd", "profile": "/run/systemd/network/10-netplan-all.network"},
        {"manager": "ifupdown", "profile": "/etc/network/interfaces"},
    ],
)
def test_only_a_dedicated_profile_is_changed(link):
    (route,) = fixes(host(BACKUP, link=link), link=link)
    address = address_fix(host(link=link), "eth0", "192.0.2.53/24")
    assert not any(map(has_command, (route, address, mtu_fix(host(link=link), {"eth0": 9000}))))
    assert "metric 200" in route


@pytest.mark.parametrize(
    ("name", "dynamic", "expected"),
    [("eth0", False, True), ("eth0", True, False), ("eth1", False, False)],
)
def test_address_does_not_compete_with_a_lease_or_another_nic(name, dynamic, expected):
    assert has_command(address_fix(host(dynamic=dynamic), name, "192.0.2.53/24")) is expected


@pytest.mark.parametrize(
    ("name", "binding", "expected"),
    [
        ("lan", "interface-name=eth0", "ethernet"),
        ("lan", "[match]\ninterface-name=eth0", ""),
        ("lan", "multi-connect=3", ""),
        ("cloud-init-eth0", "interface-name=eth0", ""),
    ],
)
def test_profile_is_dedicated_if_it_names_its_interface(tmp_path, name, binding, expected):
    (tmp_path / name).write_text(f"[connection]\nuuid=a\ntype=802-3-ethernet\n{binding}\n")
    assert dedicated_profile_type([str(tmp_path / name)], "a", "eth0") == expected


def test_ipv6_forwarding_gets_advice_that_names_accept_ra():
    before, after = (state(sysctls={"net/ipv6/conf/all/forwarding": value}) for value in "10")
    (loss,) = compare(before, after).lost
    assert not loss.fix.data.commands
    assert "accept_ra = 2" in loss.fix


@pytest.mark.parametrize("keeps_filter", [True, False])
def test_forwarding_is_not_restored_without_its_filter(keeps_filter):
    strict = FirewallState(chains={"iptables filter FORWARD": ("policy drop",)})
    before = state(sysctls={"net/ipv4/ip_forward": "1"}, firewall=strict)
    firewall = strict if keeps_filter else FirewallState()
    after = state(sysctls={"net/ipv4/ip_forward": "0"}, firewall=firewall)
    assert has_command(compare(before, after).lost[-1].fix) is keeps_filter


def test_line_that_saves_only_some_settings_is_not_a_fix():
    names = ("net.ipv4.ip_forward", "net.ipv6.conf.all.disable_ipv6")
    assert not is_repair(join_fixes(persist_sysctl_fix(name, "1") for name in names))
