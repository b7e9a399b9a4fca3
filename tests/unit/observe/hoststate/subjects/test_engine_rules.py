"""An engine's rules are expected while its containers run, and Podman is judged like Docker."""

import pytest

from blackstart.observe.hoststate.agent.containers import _describe
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ContainerState,
    ListeningPort,
    ListeningPorts,
    RunningContainer,
)
from blackstart.observe.hoststate.subjects.firewall_engines import is_docker_rule
from blackstart.observe.hoststate.subjects.firewall_fixes import DOCKER_RULES_ADVICE
from blackstart.observe.hoststate.subjects.firewall_rules import parse_firewall
from tests.support.hosts.fake_processes import BRIDGE, Program
from tests.support.states.host_states import rules, state

LOOPBACK = "-A PREROUTING -d 127.0.0.1/32 ! -i lo -p tcp -m tcp --dport 3000 -j DROP"
ADDRESS = "-A PREROUTING -d 172.20.0.5/32 ! -i apps0 -j DROP"
NETAVARK = "-A NETAVARK-HOSTPORT-MASQ -j MASQUERADE"


def wiki(engine="docker", **fields):
    usual = {"addresses": ("172.20.0.5",), "published": {"80/tcp": (("127.0.0.1", 3000),)}}
    return {"wiki": RunningContainer(engine=engine, name="wiki", image="wiki", **usual | fields)}


def raw(engines, *lines):
    return state(engines=engines, **rules(*lines, table="raw"))


def podman(engines, forwarding, *lines, **parts):
    return state(
        engines=engines,
        podman=dict.fromkeys(engines, ""),
        sysctls={"net/ipv4/ip_forward": forwarding},
        **rules(*lines, table="nat") | parts,
    )


def lost_parts(before, after):
    return [loss.part for loss in compare(before, after).lost]


@pytest.mark.parametrize("rule", [LOOPBACK, ADDRESS])
def test_docker_firewall_rule_is_expected_only_while_its_container_runs(rule):
    assert lost_parts(raw(wiki(), rule), raw({})) == []
    assert compare(raw({}), raw(wiki(), rule)).warnings == ()
    (loss,) = compare(raw(wiki(), rule), raw(wiki())).lost
    assert loss.fix == DOCKER_RULES_ADVICE


def test_missing_user_firewall_rule_is_a_regression_even_if_it_resembles_a_docker_rule():
    (loss,) = compare(raw(wiki(), LOOPBACK.replace("3000", "3001")), raw({})).lost
    assert loss.part == "firewall"
    assert DOCKER_RULES_ADVICE not in loss.fix


def test_new_user_rule_in_the_raw_table_is_a_warning_even_if_it_resembles_a_docker_rule():
    (warning,) = compare(raw(wiki()), raw(wiki(), LOOPBACK.replace("3000", "3001"))).warnings
    assert "--dport 3001" in warning.after


def test_docker_firewall_rule_is_recognised_on_a_host_without_python():
    containers = {"wiki": ContainerState(name="wiki", image="wiki", image_id="1", status="running")}
    before = state(containers=containers, **rules(LOOPBACK, table="raw"))
    assert lost_parts(before, state(containers={}, **rules(table="raw"))) == ["containers"]


@pytest.mark.parametrize(
    ("match", "has_containers", "is_dockers"),
    [
        ("-d fd00::5/128 ! -i apps0", True, True),
        ("-d fd00::5/128 ! -i apps0", False, False),
        ("-d fd00::5/128 ! -i eth0", True, False),
        ("-d ::1/128 ! -i lo -p tcp -m tcp --dport 22", True, False),
    ],
    ids=["Docker's bridge", "no containers", "another NIC", "unpublished loopback port"],
)
def test_ipv6_drop_rule_is_attributed_to_docker_only_if_it_can_protect_a_container(
    match, has_containers, is_dockers
):
    bridge = ("iptables:", "*filter", "-A FORWARD -o apps0 -j DOCKER")
    firewall = parse_firewall((*bridge, "ip6tables:", "*raw", f"-A PREROUTING {match} -j DROP"))
    running = {"wiki": ContainerState(name="wiki", image="wiki", image_id="1", status="running")}
    host = state(firewall=firewall, engines=wiki(), containers=running if has_containers else {})
    (chain,) = (name for name in firewall.chains if name.endswith("raw PREROUTING"))
    assert is_docker_rule(host, chain, f"{match} -j DROP") is is_dockers


def test_masquerade_rule_of_a_docker_bridge_is_not_expected_once_its_network_is_removed():
    network = ("iptables:", "*filter", "-A FORWARD -o apps0 -j DOCKER")
    masquerade = ("*nat", "-A POSTROUTING -s 172.20.0.0/16 ! -o apps0 -j MASQUERADE")
    before = state(firewall=parse_firewall(network + masquerade))
    assert lost_parts(before, state(firewall=parse_firewall(()))) == []
    assert lost_parts(before, state(firewall=parse_firewall(network))) == ["firewall"]


@pytest.mark.parametrize(
    ("engines", "parts"),
    [({}, []), (wiki("podman", user="media"), []), (wiki("podman"), ["firewall", "sysctls"])],
)
def test_podman_nat_and_forwarding_are_expected_only_for_rootful_containers(engines, parts):
    assert lost_parts(podman(engines, "1", NETAVARK), podman(engines, "0")) == parts


@pytest.mark.parametrize(
    ("listed", "parts"),
    [({"podman": {"wiki": ""}}, ["firewall"]), ({"podman": {}}, []), ({}, ["firewall"])],
    ids=["running", "none", "unknown"],
)
def test_podman_nat_is_expected_on_a_host_without_python_unless_no_container_runs(listed, parts):
    before = state(**rules(NETAVARK, table="nat"), **listed)
    assert lost_parts(before, state(**rules(table="nat"), **listed)) == parts


def test_disabled_ip_forwarding_on_a_wireguard_host_is_reported_even_without_podman_containers():
    vpn = {"wireguard": {"peer": "wg0"}}
    assert lost_parts(podman({}, "1", NETAVARK, **vpn), podman({}, "0", **vpn)) == ["sysctls"]


def test_disabled_ip_forwarding_on_a_router_is_reported_even_without_podman_containers():
    own = "-A POSTROUTING -o eth0 -j MASQUERADE"
    assert lost_parts(podman({}, "1", NETAVARK, own), podman({}, "0", own)) == ["sysctls"]


@pytest.mark.parametrize(("second", "parts"), [("eth1", ["sysctls"]), ("lo", [])])
def test_disabled_ip_forwarding_on_an_idle_podman_host_is_reported_if_it_has_two_nics(
    second, parts
):
    addresses = {
        "192.0.2.10/24": AddressInterfaceInfo(name="eth0"),
        "10.0.0.1/24": AddressInterfaceInfo(name=second),
    }
    before = podman({}, "1", NETAVARK, addresses=addresses)
    assert lost_parts(before, podman({}, "0", addresses=addresses)) == parts


@pytest.mark.parametrize(
    ("program", "count"),
    [("pasta", 1), ("rootlessport", 1), ("slirp4netns", 1), ("conmon", 0), ("docker-proxy", 0)],
)
def test_new_input_drop_rule_on_a_published_port_is_a_regression_only_for_rootless_containers(
    program, count
):
    ports = {
        "ports": ListeningPorts(
            listeners={"80/tcp": ListeningPort(program=program, addresses=("::",))}
        )
    }
    blocked = rules("-A INPUT -p tcp -m tcp --dport 80 -j DROP")
    assert len(lost_parts(state(**rules() | ports), state(**blocked | ports))) == count


@pytest.mark.parametrize(
    ("was", "now", "lost", "pending"),
    [
        ("healthy", "healthy", 0, 0),
        ("healthy", "unhealthy", 1, 0),
        ("healthy", "starting", 0, 1),
        ("unhealthy", "unhealthy", 0, 0),
        ("", "unhealthy", 0, 0),
    ],
)
def test_formerly_healthy_podman_container_is_a_regression_if_unhealthy_and_pending_if_starting(
    was, now, lost, pending
):
    def host(status):
        document = Program("wiki", network=BRIDGE).inspect(1)
        document["State"]["Health"] = {"Status": status}
        return podman(wiki("podman", health=_describe(document, "podman")["health"]), "1")

    changes = compare(host(was), host(now))
    assert (len(changes.lost), len(changes.pending)) == (lost, pending)


def test_fix_for_a_rootless_container_runs_as_its_user():
    (loss,) = compare(podman(wiki("podman", user="media"), "0"), podman({}, "0")).lost
    assert loss.fix == "runuser -l -s /bin/sh media -c 'podman logs --tail 50 wiki'"
