"""Zones, forwarders, supervised daemons and snap revisions are compared around a fault."""

import subprocess
from unittest.mock import patch

import pytest

from blackstart.observe.hoststate.agent import request_plan
from blackstart.observe.hoststate.behaviour.blame import _mentions_dns_name
from blackstart.observe.hoststate.behaviour.model import HostServiceBehaviour
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.clients.model import HostConnectivityState
from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.losses.grouping import group_by_cause
from blackstart.observe.hoststate.losses.logs import relevant_lines
from blackstart.observe.hoststate.model import ServiceProbeExchange
from blackstart.observe.hoststate.subjects.packages import SNAPS
from tests.support.hosts.fake_processes import Program, read_host
from tests.support.states.host_states import state

UNIT, OUTSIDE = "snap.maas.supervisor.service", "mirror.example.org"
GOOD, BAD = "192.0.2.1", "192.0.2.99"
IN_DRILL = StateComparisonOptions(fault=FaultWindow(0, 1))


def answers(results, **fields):
    """Return named's answers, given each as a result or as the fields of a reply."""
    exchanges = {}
    for query, result in results.items():
        name, kind = query.split()
        question = {"id": f"53/udp dns {query}", "protocol": "dns", "name": name, "path": kind}
        question |= {"endpoint": "53/udp", "owner": UNIT, "port": 53} | fields
        question["dynamic_zone"] = "maas" if kind == "A" and name.endswith(".maas") else ""
        answer = {"result": result} if isinstance(result, str) else result
        exchanges[question["id"]] = ServiceProbeExchange(question=question, answer=answer)
    return exchanges


def zone(*results, soa="NOERROR"):
    records = {f"h{number}.maas A": result for number, result in enumerate(results)}
    return state(answers=answers({"maas SOA": soa, **records}, manager="MAAS"))


WHOLE = zone("NOERROR", "NOERROR", "NOERROR")


def test_zone_that_is_not_loaded_is_one_loss():
    (loss,) = assess("a1", WHOLE, zone(*["SERVFAIL"] * 3, soa="SERVFAIL")).losses
    assert "maas (SOA)" in loss.problem.text
    assert len(loss.consequences) == 3


@pytest.mark.parametrize(
    ("query", "count"),
    [("localhost A", 0), ("a.root-servers.net A", 0), ("127.in-addr.arpa SOA", 0), ("maas SOA", 1)],
)
def test_stock_names_do_not_count_as_a_server_that_resolves(query, count):
    host = state(answers=answers({query: "NOERROR", ". NS": "SERVFAIL"}))
    assert len(assess("a1", host, host).coverage.dns_servers) == count


def test_missing_dynamic_name_is_a_loss_in_a_drill_and_otherwise_a_warning():
    after = zone("NOERROR", "NXDOMAIN", "NOERROR")
    (loss,) = compare(WHOLE, after, IN_DRILL).lost
    assert loss.text.endswith("no longer resolves h1.maas in the zone maas")
    assert "add the records in MAAS" in loss.fix
    changes = compare(WHOLE, after)
    assert (changes.lost, [warning.text for warning in changes.warnings]) == ((), [loss.text])


def test_emptied_dynamic_zone_is_a_loss_except_in_a_backup():
    after = zone(*["NXDOMAIN"] * 3)
    assert len(compare(WHOLE, after).lost) == 1
    assert compare(WHOLE, after, StateComparisonOptions(older=True)).lost == ()


def test_updated_address_in_a_dynamic_zone_is_a_warning():
    before, after = (zone({"result": "NOERROR", "digest": digest}) for digest in "ab")
    changes = compare(before, after, IN_DRILL)
    assert (changes.lost, [own.after for own in changes.warnings]) == ((), ["with other addresses"])


def resolver(replies, root="NOERROR", manager="MAAS", **parts):
    """Return a host whose named forwards to servers that gave these replies."""
    host = {"replies": {server: {OUTSIDE: result} for server, result in replies.items()}}
    clients = HostConnectivityState(
        clients={"host": host}, outside_name=OUTSIDE, forwarders={UNIT: [*replies]}
    )
    return state(answers=answers({". NS": root}, manager=manager), clients=clients, **parts)


@pytest.mark.parametrize(("was", "now"), [("NOERROR", "SERVFAIL"), ("NXDOMAIN", "NXDOMAIN")])
def test_changed_forwarder_that_fails_is_the_cause(was, now):
    before, after = resolver({GOOD: "NOERROR"}, was), resolver({BAD: "timed out"}, now)
    (loss,) = assess("a1", before, after).losses
    assert f"forwarded DNS queries to {GOOD}, and now forwards them to {BAD}" in loss.reason
    assert f"set-config name=upstream_dns value={GOOD}" in loss.problem.fix


def test_changed_forwarder_explains_the_failures_at_all_addresses_of_its_server():
    before, after = resolver({GOOD: "NOERROR"}), resolver({BAD: "timed out"}, "SERVFAIL")
    for host in (before, after):
        (exchange,) = host.answers.value.values()
        question = exchange.question.model_copy(update={"id": "53/udp on ::1 dns . NS"})
        host.answers.value[question.id] = exchange.model_copy(update={"question": question})
    (loss,) = assess("a1", before, after).losses
    assert (loss.problem.after, len(loss.consequences)) == (BAD, 1)


def test_lost_last_forwarder_of_another_server_gets_no_advice_about_maas():
    before = resolver({GOOD: "NOERROR"}, manager="")
    (loss,) = compare(before, resolver({}, "SERVFAIL")).lost
    assert "now has no forwarder" in loss.text
    assert "MAAS" not in loss.fix


@pytest.mark.parametrize("reply", ["NOERROR", "timed out"])
def test_changed_forwarder_is_a_warning_while_the_server_resolves(reply):
    changes = compare(resolver({GOOD: "NOERROR"}), resolver({BAD: reply}))
    assert changes.lost == ()
    assert [(warning.before, warning.after) for warning in changes.warnings] == [(GOOD, BAD)]


def test_added_forwarder_is_not_blamed_if_the_earlier_one_fails_too():
    after = resolver({GOOD: "timed out", BAD: "timed out"}, "SERVFAIL")
    lost = compare(resolver({GOOD: "NOERROR"}), after).lost
    assert not any("upstream_dns" in loss.fix for loss in lost)


def test_forwarders_that_an_earlier_version_did_not_find_are_no_change():
    changes = compare(resolver({}), resolver({GOOD: "NOERROR"}))
    assert (changes.lost, changes.warnings) == ((), ())


def test_late_ipv6_forwarder_is_no_change():
    before = resolver({GOOD: "NOERROR", "2001:db8::1": "NOERROR"})
    assert compare(before, resolver({GOOD: "NOERROR"})).warnings == ()


def behaviour(first):
    holders = {"53/udp": "named", "8000/tcp": "squid", "3128/tcp": "squid"}
    service = {
        "start": 0,
        "processes": {name: {} for name in (first, *holders.values())},
        "listeners": {port: {"holder": name} for port, name in holders.items()},
    }
    return HostServiceBehaviour(now=0, services={UNIT: service})


def problem(part, subject, **fields):
    return StateRegression(part=part, subject=subject, text=subject, owner=UNIT, **fields)


PROBLEMS = (
    problem("ports", "8000/tcp", port="8000/tcp"),
    problem("ports", "3128/tcp", port="3128/tcp"),
    problem("behaviour", "dhcpd", kind="processes", program="dhcpd"),
    problem("answers", "53/udp dns maas SOA", port="53/udp"),
)


@pytest.mark.parametrize(
    ("first", "causes"),
    [
        ("python supervisord", ["8000/tcp", "dhcpd", "53/udp dns maas SOA"]),
        ("pebble", ["8000/tcp", "dhcpd", "53/udp dns maas SOA"]),
        ("master", ["8000/tcp"]),
    ],
)
def test_losses_of_supervised_daemons_are_grouped_by_program(first, causes):
    before = state(answers=answers({"maas SOA": "NOERROR"}), behaviour=behaviour(first))
    assert [group.problem.subject for group in group_by_cause(PROBLEMS, before)] == causes


def test_stopped_supervisor_explains_all_its_daemons():
    before = state(answers=answers({"maas SOA": "NOERROR"}), behaviour=behaviour("pebble"))
    unit = StateRegression(part="units", subject=UNIT, text="failed")
    assert [group.problem for group in group_by_cause((*PROBLEMS, unit), before)] == [unit]


def test_lost_port_is_not_explained_by_the_error_of_another_daemon():
    log = ["named: could not open a file", "squid: FATAL: no cache directory"]
    assert relevant_lines(PROBLEMS[0], log, state(behaviour=behaviour("pebble"))) == log[1:]


@pytest.mark.parametrize(("first", "servers"), [("pebble run", 2), ("sh start", 1)])
def test_timeouts_of_one_supervised_daemon_do_not_count_for_another(first, servers):
    commands = {first: "", "coredns": ":53/udp", "influxd": ":8086/tcp"}
    programs = (Program(command, port, UNIT) for command, port in commands.items())
    with patch.object(request_plan, "send_in_turn", wraps=request_plan.send_in_turn) as send:
        read_host(*programs)
    assert send.call_count == servers


def test_silent_upstream_does_not_stop_the_queries_for_local_names(monkeypatch):
    def ask(question, *_):
        return {"error": "timed out"} if question["name"] == "." else {"result": "NOERROR"}

    monkeypatch.setattr(request_plan, "ask", ask)
    query = {"protocol": "dns", "guarded": False}
    root = [query | {"id": str(number), "name": ".", "upstreams": ["x"]} for number in range(3)]
    request = {"answered": (), "refused": (), "hold": (), "timeout_s": 1}
    replies = request_plan.send_in_turn([*root, query | {"id": "zone", "name": "maas"}], request)
    assert replies["zone"] == {"result": "NOERROR"}


@pytest.mark.parametrize(
    ("line", "name", "is_about_it"),
    [
        ("zone maas/IN: journal out of sync", "maas", True),
        ("Can't open /var/snap/maas/common/extra.conf", "maas", False),
        ("Can't open /var/snap/maas/common/extra.conf", ".", False),
    ],
)
def test_logged_error_explains_a_query_only_if_it_has_its_name(line, name, is_about_it):
    assert _mentions_dns_name(line, name) is is_about_it


def test_snap_revisions_are_read_from_their_links(tmp_path):
    for name in ("maas/x1", "maas/x2", "unused/7"):
        (tmp_path / name).mkdir(parents=True)
    (tmp_path / "maas/current").symlink_to("x2")
    script = SNAPS.sections[0].line.replace(" /snap/", f" {tmp_path}/")
    assert subprocess.check_output(["sh", "-c", script], text=True) == "maas x2\n"


def test_changed_snap_revision_is_no_loss_and_is_named_beside_one():
    before = resolver({GOOD: "NOERROR"}, snaps={"maas": "x1", "core22": "9"})
    snaps, text = {"maas": "x2", "core22": "9"}, "the snap maas changed from revision x1 to x2"
    healthy = assess("a1", before, resolver({GOOD: "NOERROR"}, snaps=snaps))
    assert (healthy.losses, healthy.named_changes) == ((), (text,))
    (loss,) = assess("a1", before, resolver({BAD: "timed out"}, "SERVFAIL", snaps=snaps)).losses
    assert text in loss.reason
