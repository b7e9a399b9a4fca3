"""Read a host in real network namespaces, change its network, and compare."""

import pytest

from blackstart.model.results.fixes import is_repair
from blackstart.model.site.compare_options import Comparing
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from tests.support.common.privileges import need_namespaces
from tests.unit.observe.hoststate.clients.lab import PARTS, agent_with_engine, start_lab

pytestmark = pytest.mark.integration

OUTAGES = {
    "no name server": (": >/etc/resolv.conf", "has no name server; it had 192.0.2.1"),
    "dead fallback": ("echo silent >/etc/zone-192.0.2.2", "resolver 192.0.2.2 no longer answers"),
    "public resolver": ("echo nameserver 203.0.113.53 >/etc/resolv.conf", "203.0.113.53 instead"),
    "upstream": ("sed -i s/mirror// /etc/zone-192*", "no longer resolve mirror.example.org"),
    "search domain": ("sed -i /search/d /etc/resolv.conf", "no longer has the search domain lan"),
    "nsswitch": ("echo 'hosts: files [NOTFOUND=return] dns' >/etc/nsswitch.conf", "nsswitch.conf"),
    "hosts file": (": >/etc/hosts", "/etc/hosts no longer has"),
    "container's resolver": (
        "echo nameserver 127.0.0.53 | tee /etc/netns/*/resolv.conf",
        "127.0.0.53 instead of",
    ),
    "forwarding": ("echo 0 >/proc/sys/net/ipv4/ip_forward", "ip_forward was 1"),
    "no way back": ("ip -n router route replace 172.17.0.0/16 via 192.0.2.99", "masquerades"),
    "overlap": ("ip address add 10.9.0.254/16 dev docker0", "10.9.0.0/16 of the bridge docker0"),
    "route MTU": ("ip route add 10.9.0.1 via 192.0.2.1 mtu 1280", "its route sets that MTU"),
}
ADVICE = {
    "MTU": ("ip link set eth1 mtu 1500", "MTU 9000 in the stanza of eth1"),
    "route": ("ip route del default", "0.0.0.0/0 via 192.0.2.1 dev eth0"),
    "metric": ("ip route add default via 10.0.20.9", "dev eth1 a higher metric"),
}
HARMLESS = {
    "other resolver, gateway and MTU": "sed -i /2.1$/d /etc/resolv.conf; ip link set eth0 mtu 4000;"
    "ip route replace default via 192.0.2.2 metric 100",
    "internet outage, and a peer that is off": "echo silent >/etc/zone-203.0.113.53;"
    "sed -i s/mirror// /etc/zone-192*; ip -n router address del 10.9.0.1/32 dev lo",
}


@pytest.fixture
def lab(monkeypatch):
    need_namespaces("net", "mount", "pid")
    monkeypatch.setattr(agent_runner, "_sources", agent_with_engine)
    with start_lab() as started:
        yield started


def watch(lab):
    """Take a baseline, and return a function that runs a script and lists the losses."""
    reader = HostStateReader(lab, "lab", parts=PARTS)
    before = reader.read()
    assert before.clients.value, before.clients.error
    assert before.clients.value.host.lookups["nas"].addresses == ("192.0.2.1",)

    def losses_after(script):
        lab.sh(script)
        result = assess("lab", before, reader.read(before))
        assert not result.unread
        return result.losses

    return losses_after


@pytest.mark.parametrize("name", OUTAGES)
def test_outage_is_one_loss_that_names_its_cause(lab, name):
    script, cause = OUTAGES[name]
    reasons = [loss.explanation for loss in watch(lab)(script)]
    assert len(reasons) == 1, "\n".join(reasons)
    assert cause in reasons[0]


@pytest.mark.parametrize("name", ADVICE)
def test_advice_for_ifupdown_names_the_setting_and_its_file(lab, name):
    script, setting = ADVICE[name]
    losses = watch(lab)(script)
    assert len(losses) == 1, "\n".join(loss.explanation for loss in losses)
    fix = losses[0].problem.fix
    assert not is_repair(fix)
    assert setting in fix
    assert "/etc/network/interfaces" in fix


@pytest.mark.parametrize("name", HARMLESS)
def test_harmless_change_is_no_loss(lab, name):
    assert [loss.explanation for loss in watch(lab)(HARMLESS[name])] == []


def test_containers_with_the_same_network_and_settings_share_their_queries(lab):
    watch(lab)
    assert lab.sh("cat /run/queries").count("203.0.113.53") == len(["mirror", "nas"])


@pytest.mark.parametrize(("earlier", "is_awaited"), [("", True), ("silent", False)])
def test_slow_resolver_is_awaited_only_by_a_client_that_had_dns(lab, earlier, is_awaited):
    reader = HostStateReader(lab, "lab", parts=PARTS)
    lab.sh(f"echo {earlier} >/etc/zone-203.0.113.53")
    before = reader.read()
    lab.sh("echo slow >/etc/zone-203.0.113.53")
    after = reader.read(before)
    assert (
        after.clients.value.clients["container app2"].is_answered_by("203.0.113.53") is is_awaited
    )
    assert not assess("lab", before, after).losses


@pytest.mark.parametrize("is_new", [True, False])
def test_host_repeats_a_containers_query_only_if_its_error_is_new(lab, is_new):
    reader = HostStateReader(lab, "lab", parts=PARTS)
    working = reader.read()
    lab.sh(": >/etc/zone-203.0.113.53")
    after = reader.read(working if is_new else reader.read())
    assert ("203.0.113.53" in after.clients.value.host.replies) is is_new


def test_containers_without_a_return_route_are_found_in_the_baseline(lab):
    reader = HostStateReader(lab, "lab", parts=PARTS)
    assert [*find_clients_without_dns(reader.read())] == []
    lab.sh("ip -n router route replace 172.17.0.0/16 via 192.0.2.99; ip -n app3 route del default")
    assert [client.key for client in find_clients_without_dns(reader.read())] == ["container app2"]


def test_refused_query_is_not_repeated(lab):
    losses_after = watch(lab)
    assert losses_after("echo refuse >/etc/zone-192.0.2.2")
    assert losses_after(": >/run/queries")
    assert "192.0.2.2" not in lab.sh("cat /run/queries")


def test_nothing_is_sent_if_requests_are_off(lab):
    state = HostStateReader(lab, "lab", Comparing(requests=False), PARTS).read()
    assert state.clients.value.host.paths["gateway"].address == "192.0.2.1"
    assert lab.sh("cat /run/queries; ip -4 neighbour") == ""
