"""A port that a missing firewall rule has closed is one loss, with advice for its firewall."""

import json
from datetime import date

import pytest

from blackstart.checking.unsaved import save_firewall_rules_fixes
from blackstart.model.hosts.unsaved import UnsavedFirewallRule
from blackstart.model.results.fixes import is_repair
from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    FirewallState,
    ListeningPorts,
    ServiceProbeExchange,
    ServiceProbeReply,
)
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE
from blackstart.observe.hoststate.subjects.firewall_fixes import lost_rule_advice, opens_port
from tests.support.checks.host_boots import well
from tests.support.states.host_states import LISTENER, page, rules, state

ZONE = "inet firewalld filter_IN_public"
NAT_ZONE = "inet firewalld nat_POST_public"
TRANSLATED = {"op": "in", "left": {"ct": {"key": "status"}}, "right": "dnat"}
NOT_UNDERSTOOD = {"op": "==", "left": {"meta": {"key": "mark"}}, "right": 1}
PORT = {"op": "==", "left": {"payload": {"protocol": "tcp", "field": "dport"}}, "right": 80}
ADVICE = lost_rule_advice(FirewallState(), ZONE)


def host(*accepted, error=""):
    """Return a web server whose firewall accepts these matches, and a client's request to it."""
    table = {"family": "inet", "table": "firewalld"}
    chain = table | {"name": "in", "type": "filter", "hook": "input", "policy": "drop"}
    rules = [
        {"rule": table | {"chain": "in", "expr": [{"match": match}, {"accept": None}]}}
        for match in accepted
    ]
    allowed = ("tcp dport 80 accept",) if PORT in accepted else ()
    inside = page()["answers"]["q"]
    outside = ServiceProbeExchange(
        question=inside.question.model_copy(update={"outside": True}),
        answer=ServiceProbeReply(error=error) if error else inside.answer,
    )
    return state(
        firewall=FirewallState(
            chains={ZONE: ("jump filter_IN_public_allow",), f"{ZONE}_allow": allowed},
            nft=json.dumps({"nftables": [{"chain": chain}, *rules]}),
        ),
        ports=ListeningPorts(listeners={"80/tcp": LISTENER}),
        addresses={"192.0.2.10/24": AddressInterfaceInfo(name="eth0")},
        routes={"default via 192.0.2.1": "eth0"},
        answers={"q": inside, f"q{FROM_OUTSIDE}": outside},
    )


@pytest.mark.parametrize("other", [TRANSLATED, NOT_UNDERSTOOD])
def test_failed_request_and_missing_rule_are_one_loss(other):
    result = assess("mon", host(other, PORT), host(other, error="no route to host"))

    (loss,) = result.losses
    assert "`tcp dport 80 accept`" in loss.reason
    assert "no route to host" in loss.reason
    assert (loss.problem.fix, result.warnings) == (ADVICE, ())


@pytest.mark.parametrize(("other", "fixes"), [(TRANSLATED, [ADVICE]), (NOT_UNDERSTOOD, [])])
def test_without_a_failed_request_only_a_port_that_is_surely_closed_is_lost(other, fixes):
    result = assess("mon", host(other, PORT), host(other))
    assert [loss.problem.fix for loss in result.losses] == fixes


@pytest.mark.parametrize(("error", "fixes"), [("timed out", [True]), ("", [])])
def test_emptied_ip_set_is_a_loss_only_if_a_request_fails(error, fixes):
    def with_set(own, *members):
        rule = "-A INPUT -p tcp -m tcp --dport 80 -m set ! --match-set lan src -j DROP"
        firewall = rules(rule, "#ipset create lan hash:ip family inet", *members)["firewall"]
        return own.model_copy(update={"firewall": state(firewall=firewall).firewall})

    result = assess(
        "mon", with_set(host(), "#ipset add lan 192.0.2.1"), with_set(host(error=error))
    )
    found = [loss.problem.fix for loss in result.losses]
    assert ["add 192.0.2.1 to lan" in fix for fix in found] == fixes


def test_tolerated_request_covers_the_rule_that_blocks_it():
    entry = Tolerance(path=f"hosts/mon/answers/q{FROM_OUTSIDE}", reason="known", until=date.max)
    result = assess("mon", host(PORT), host(error="timed out"), tolerate=[entry])
    assert (result.losses, len(result.tolerated)) == ((), 2)


@pytest.mark.parametrize(
    ("rule", "expected"),
    [
        ("tcp dport { 22, 70-90 } accept", True),
        ("-p tcp -m multiport --dports 22,70:90 -j ACCEPT", True),
        ("udp dport 80 accept", False),
        ("tcp dport 80 drop", False),
        ("ip saddr 192.0.2.80 tcp dport 8080 accept", False),
    ],
)
def test_rule_opens_a_port_by_its_number_and_protocol(rule, expected):
    assert opens_port(rule, 80, "tcp") is expected


@pytest.mark.parametrize(
    ("chain", "command"),
    [
        (f"{ZONE}_allow", "firewall-cmd --list-all-zones"),
        (f"{NAT_ZONE}_allow", "firewall-cmd --list-all-zones"),
        ("inet own in", "nft list ruleset"),
        ("iptables filter INPUT", "iptables-save"),
        ("iptables nat POSTROUTING", "iptables-save"),
        ("iptables filter ufw-user-input", "ufw status verbose"),
    ],
)
def test_lost_rule_gets_a_command_that_only_lists_the_rules(chain, command):
    advice = lost_rule_advice(FirewallState(chains={chain: ("tcp dport 80 accept",)}), chain)
    assert advice.data.command_line == command
    assert not is_repair(advice)


def test_lost_rules_of_a_chain_share_advice_that_keeps_their_order():
    lost = ("hook output policy accept", 'oif "wg0" accept', "reject")
    before = state(firewall=FirewallState(chains={"inet filter output": lost}))
    losses = assess("mon", before, state(firewall=FirewallState())).losses
    (fix,) = {loss.problem.fix for loss in losses}
    assert not is_repair(fix)
    assert fix.endswith('oifname "wg0" accept, then reject')


def test_unsaved_drop_gets_advice_that_lists_its_whole_table():
    drop = UnsavedFirewallRule(chain="iptables filter INPUT", text="-j DROP", position="first")
    (fix,) = save_firewall_rules_fixes([drop], well())
    assert not is_repair(fix)
    assert fix.data.command_line == "iptables-save -t filter"
