"""Compare constructed clients. ``test_lab.py`` has the cases that a kernel can show."""

from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.model.results.fixes import is_repair
from blackstart.model.site.inventory import Tolerance
from blackstart.observe.hoststate.agent import client_network
from blackstart.observe.hoststate.agent.client_names import ClientDnsResolver
from blackstart.observe.hoststate.agent.client_targets import hosts_in_files_of, hosts_named_by
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.clients.model import (
    DnsResolverSettings,
    HostConnectivityState,
)
from blackstart.observe.hoststate.clients.names import STUCK_RESOLVER
from blackstart.observe.hoststate.clients.site import is_set_once
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.losses.logs import explain
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    FirewallState,
    ListeningPort,
    ListeningPorts,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.subjects.firewall_fixes import docker_rules_cause_and_fix
from tests.support.states.host_states import state
from tests.support.states.subject_cases import (
    boot,
    case,
    engines,
    lost,
    table,
    uncompared,
    unread,
    warning,
)

ROUTER, PUBLIC, MIRROR = "192.0.2.1", "203.0.113.53", "mirror.example.org"
ADDRESSES = {
    "192.0.2.10/24": AddressInterfaceInfo(name="eth0"),
    "10.0.20.10/24": AddressInterfaceInfo(name="eth1"),
}


def client(*servers, error="", replies=None):
    return {
        "settings": {"servers": servers},
        "lookups": {MIRROR: {"error": error} if error else {"addresses": ["203.0.113.80"]}},
        "replies": {
            server: {MIRROR: result} for server, result in (replies or {ROUTER: "NOERROR"}).items()
        },
        "paths": {peer: {"address": ROUTER, "interface": "eth0"} for peer in ("internet", ROUTER)},
    }


def site(host=None, containers=None, **fields):
    clients = {"host": host or {}}
    if containers:
        clients |= {"container a": containers, "container b": containers}
    survey = HostConnectivityState(clients=clients, outside_name=MIRROR, **fields)
    return {"clients": survey, "addresses": ADDRESSES, **engines(a={}, b={})}


WORKS, EMPTY = client(ROUTER), client(error="connection refused")
NO_UPSTREAM = client(ROUTER, error="SERVFAIL", replies={ROUTER: "SERVFAIL"})


def dhcp(address="0.0.0.0", interfaces=None, program="dhcpd"):
    binding = {
        "owner": f"{program}.service",
        "program": program,
        "address": address,
        "interfaces": interfaces,
    }
    return site(bindings={"67/udp": [binding]}) | {
        "ports": ListeningPorts(listeners={"67/udp": ListeningPort()})
    }


def dns(result, key="q", **fields):
    question = ServiceProbeRequest(
        id=key, protocol="dns", endpoint="53/udp", owner="dns.service", port=53, **fields
    )
    return {key: ServiceProbeExchange(question=question, answer=ServiceProbeReply(result=result))}


def forwarder(own, upstream):
    host = client(replies={PUBLIC: upstream})
    return site(host, forwarders={"dns.service": [PUBLIC]}) | {"answers": dns(own, name=".")}


def side(result):
    return site() | {
        "answers": dns("NOERROR") | dns(result, "q at 10.0.20.10", side_address="10.0.20.10")
    }


def lease(result, end=9000):
    return {"answers": dns(result, name="printer", lease_file="/tmp/leases", lease_end=end)}


def own_resolver(result):
    host = client("127.0.0.1", error=result.replace("NOERROR", ""), replies={"127.0.0.1": result})
    return state(**site(host, reaches_mirror=True), answers=dns("NOERROR", name="home.lan"))


def test_resolver_that_has_given_up_on_its_upstream_in_a_fault_is_the_cause():
    rules = StateComparisonOptions(fault=FaultWindow(0, 120))
    (loss,) = assess("home", own_resolver("NOERROR"), own_resolver("SERVFAIL"), rules).losses
    assert (loss.problem.owner, loss.problem.kind) == ("dns.service", STUCK_RESOLVER)
    assert "can no longer resolve" in loss.consequences[0].text


@table(
    case("lost leases", lease("NOERROR"), lease("NXDOMAIN"), lost("the leases in /tmp/leases")),
    case("ended lease", lease("NOERROR", end=1), lease("NXDOMAIN", end=1)),
    case("baseline of an earlier version", {}, site(EMPTY)),
    case("no name is known", site(WORKS | {"lookups": {}}), site(EMPTY | {"lookups": {}}), lost()),
    case("public resolver", site(WORKS, WORKS), site(WORKS, client(PUBLIC)), warning(ROUTER)),
    case("not sent", site(WORKS), site(client(ROUTER, error="not sent")), unread()),
    case("resolver without upstream", site(WORKS), site(NO_UPSTREAM, reaches_mirror=True), lost()),
    case("internet outage", site(WORKS), site(NO_UPSTREAM), warning(), uncompared("to be down")),
    case(
        "forwarder in an internet outage",
        forwarder("NOERROR", "NOERROR"),
        forwarder("SERVFAIL", "timed out"),
        uncompared("to be down"),
    ),
    case(
        "forwarder has loaded a dead upstream",
        forwarder("NOERROR", "timed out"),
        forwarder("SERVFAIL", "timed out"),
        lost(part="answers"),
    ),
    case("more interfaces", dhcp(interfaces=["eth0"]), dhcp()),
    case("fewer interfaces", dhcp(), dhcp(interfaces=["eth0"]), lost("on eth1 at port 67/udp")),
    case("fewer addresses", dhcp(), dhcp("192.0.2.10"), lost("on eth1 at port 67/udp")),
    case("another program", dhcp(), dhcp(program="dnsmasq"), lost("has taken the port")),
    case("other controller of MAAS", dhcp(program="maas-regiond"), dhcp(program="maas-rackd")),
    case("refuses a network", side("NOERROR"), side("REFUSED"), lost("10.0.20.0/24 on eth1")),
)
def test_differences(row):
    row.check()


@pytest.mark.parametrize(("path", "left"), [("name_servers", "a"), ("containers/a", "b")])
def test_tolerance_covers_no_other_client(path, left):
    before, after = (state(**site(WORKS, containers)) for containers in (WORKS, EMPTY))
    entry = Tolerance(path=f"hosts/nas/{path}", reason="it is intended", until=date.max)
    (loss,) = assess("nas", before, after, tolerate=[entry]).losses
    assert loss.path == f"hosts/nas/clients/container {left}/names"


@pytest.mark.parametrize(("method", "expected"), [("static", True), ("dhcp", False)])
def test_name_server_is_awaited_if_a_lease_may_bring_it(method, expected):
    before, after = (
        state(**site(host, links={"eth0": {"method": method}})) for host in (WORKS, EMPTY)
    )
    assert is_set_once(compare(before, after).lost[0], before, after) is expected


@pytest.mark.parametrize(
    "manager",
    ["resolvconf", "openresolv", "systemd-resolved", "NetworkManager", "dhclient", "dhcpcd", ""],
)
def test_name_server_is_named_in_advice_for_each_manager(manager):
    after = site(EMPTY, resolv_conf_manager=manager, links={"eth0": {"manager": manager}})
    (problem,) = compare(state(**site(WORKS)), state(**after)).lost
    assert not is_repair(problem.fix)
    assert ROUTER in problem.fix


def test_containers_without_a_name_server_are_one_loss_that_names_daemon_json():
    before, after = (state(**site(WORKS, own, uses_daemon_json=True)) for own in (WORKS, EMPTY))
    (loss,) = assess("nas", before, after).losses
    assert not is_repair(loss.problem.fix)
    assert f"{ROUTER} in /etc/docker/daemon.json" in loss.problem.fix


@pytest.mark.parametrize("is_online", [True, False])
@pytest.mark.parametrize(
    ("server", "interface", "is_private"),
    [
        ("100.100.100.100", "eth0", True),
        ("fd7a:115c:a1e0::53", "tailscale0", True),
        ("100.70.0.53", "tailscale0", True),
        ("10.8.0.1", "wg0", True),
        ("100.70.0.53", "eth0", False),
        (PUBLIC, "wg0", False),
    ],
)
def test_resolver_of_a_vpn_is_lost_while_the_internet_works(
    server, interface, is_private, is_online
):
    paths = {"paths": {server: {"address": server, "interface": interface}}}
    works = client(server, replies={server: "NOERROR"}) | paths
    fails = client(server, error="SERVFAIL", replies={server: "SERVFAIL"}) | paths
    changes = compare(state(**site(works)), state(**site(fails, reaches_mirror=is_online)))
    assert bool(changes.lost) is (is_private and is_online)


def test_lost_default_route_is_not_replaced_by_a_neighbour_that_still_answers():
    def read(routes, interface):
        paths = {
            "2001:db8::1": {"address": "2001:db8::1", "interface": interface},
            ROUTER: {"address": ROUTER, "interface": "eth0", "works": True},
        }
        return state(**site({"paths": paths}), routes=routes)

    (loss,) = compare(read({"default": "eth1"}, "eth1"), read({}, "")).lost
    assert loss.part == "routes"


def test_lost_link_route_of_another_table_is_a_loss():
    before = state(**site(WORKS), routes={"192.0.2.0/24 in table 7": "eth0"})
    (loss,) = compare(before, state(**site(WORKS), routes={})).lost
    assert loss.part == "routes"


def test_lost_secondary_address_does_not_hide_a_lost_route():
    addresses = ADDRESSES | {"192.0.2.77/24": AddressInterfaceInfo(name="eth0")}
    before = state(addresses=addresses, routes={"10.9.0.0/16 via 192.0.2.5": "eth0"})
    losses = assess("nas", before, state(addresses=ADDRESSES, routes={})).losses
    assert [loss.problem.part for loss in losses] == ["addresses", "routes"]


def test_resolver_gets_five_queries_a_second_until_the_deadline(monkeypatch):
    pauses = []
    monkeypatch.setattr(
        client_network, "time", SimpleNamespace(monotonic=lambda: sum(pauses), sleep=pauses.append)
    )
    limits = client_network.SharedDnsQueryLimits(1, 1.5, (), {})
    sent = [int(sum(pauses)) for stub in "abcdefghijkl" if limits.acquire([stub, ROUTER])]
    assert sent == [0] * 5 + [1] * 5


@pytest.mark.parametrize(("setup_s", "is_sent"), [(3, True), (9, False)])
def test_slow_setup_does_not_use_up_the_time_for_queries(monkeypatch, setup_s, is_sent):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr(client_network, "time", clock)
    limits = client_network.SharedDnsQueryLimits(1, 1.5, (), {})
    clock.monotonic = lambda: setup_s
    limits.exclude_setup_time(4)
    assert limits.acquire([ROUTER]) is is_sent


@pytest.mark.parametrize(
    ("server", "delay_s", "result", "queries"),
    [
        ("127.0.0.11", 4, "timed out", 2),
        ("127.0.0.11", 0, "SERVFAIL", 4),
        (ROUTER, 4, "SERVFAIL", 4),
    ],
)
def test_stub_that_times_out_on_its_upstream_is_not_queried_for_each_name(
    monkeypatch, server, delay_s, result, queries
):
    delays = []
    monkeypatch.setattr(client_network, "time", SimpleNamespace(monotonic=lambda: sum(delays)))
    monkeypatch.setattr(client_network, "enter_network", lambda _: None)
    monkeypatch.setattr(
        client_network, "ask", lambda *_: delays.append(delay_s) or {"result": "SERVFAIL"}
    )
    limits = client_network.SharedDnsQueryLimits(6, 60, (), {})
    namespace = client_network.NetworkNamespace(1, limits)
    assert {namespace.query(server, name, ["203.0.113.53"])[0] for name in "abcd"} == {result}
    assert len(delays) == queries


def test_other_container_is_resolved_although_the_engines_upstream_is_dead(monkeypatch):
    replies = {"db": {"result": "NOERROR", "addresses": ["172.18.0.3"]}}
    monkeypatch.setattr(client_network, "enter_network", lambda _: None)
    monkeypatch.setattr(
        client_network, "ask", lambda query, *_: replies.get(query["name"], {"error": "timed out"})
    )
    namespace = client_network.NetworkNamespace(
        1, client_network.SharedDnsQueryLimits(1, 9, (), {})
    )
    settings = DnsResolverSettings(servers=("127.0.0.11",), upstreams=(ROUTER,)).model_dump()
    resolver = ClientDnsResolver(namespace, settings, {})
    assert resolver.look_up("mirror.example.org") == {"error": "timed out"}
    assert resolver.look_up("db", is_local=True) == {"addresses": ["172.18.0.3"]}


def test_names_are_found_in_a_services_files_unless_excluded(tmp_path):
    for directory, text in {
        "a": "url: http://nas.lan/x",
        "b": "host = db.lan",
        "c": "host=no.lan",
    }.items():
        (tmp_path / directory).mkdir()
        (tmp_path / directory / "app.conf").write_text(f"# http://example.lan\n{text}\n")
    (tmp_path / "a/app.conf").rename(tmp_path / "a/script").chmod(0o755)
    services = SimpleNamespace(
        container_of=lambda _: {"volumes": {"/data": str(tmp_path)}},
        disks=FilesystemDeviceIndex({}, [], {}, ""),
        request={"exclude_paths": [str(tmp_path / "c")]},
    )
    assert hosts_in_files_of(services, "container a") == ["nas.lan", "db.lan"]


def test_lost_zone_is_explained_by_the_error_that_names_it():
    before, after = (
        state(answers=dns(result, name="lab.lan")) for result in ("NOERROR", "SERVFAIL")
    )
    log = ["named: zone old.lan/IN: bad name", "named: zone lab.lan/IN: journal rollforward failed"]
    assert explain(compare(before, after).lost[0], log, before).endswith(f"“{log[1]}”")


def test_edited_daemon_json_is_named_with_a_containers_lookups():
    before = state(**site(WORKS, WORKS), **boot("first"), edited=("/etc/docker/daemon.json",))
    (loss,) = assess("nas", before, state(**site(WORKS, EMPTY), **boot("second"))).losses
    assert "/etc/docker/daemon.json" in loss.explanation


def test_no_secret_is_taken_for_a_host_name():
    environment = {
        "DB": "postgres://app:secret@db:5432/x",
        "ODD": "redis://secret/x@cache",
        "PUSH": "tgram://secret/1",
        "KEY": "secret",
        "MQTT_HOST": "nas.lan",
    }
    assert hosts_named_by([SimpleNamespace(arguments=[], environment=environment)]) == [
        "nas.lan",
        "db",
    ]


@pytest.mark.parametrize(("setting", "is_cause"), [("iptables", True), ("userland-proxy", False)])
def test_setting_that_disables_dockers_rules_is_named(setting, is_cause):
    after = state(**site(WORKS, WORKS, docker_disabled=(setting,)))
    cause, fix = docker_rules_cause_and_fix(after)
    assert (setting in cause) == is_cause
    assert ("flushing" in fix) != is_cause


@pytest.mark.parametrize(
    ("disabled", "works", "is_lost"),
    [(("iptables",), True, False), (("iptables",), False, True), ((), True, True)],
)
def test_owners_nat_may_replace_that_of_docker(disabled, works, is_lost):
    def read(works, *programs):
        path = {"address": ROUTER, "interface": "eth0", "gateway": "172.17.0.1", "works": works}
        parts = site(WORKS, {"paths": {"gateway": path}}, docker_disabled=disabled)
        return state(**parts, firewall=FirewallState(nat_of=programs))

    losses = compare(read(True, "Docker"), read(works)).lost
    assert any(loss.key == "firewall/Docker" for loss in losses) == is_lost


@pytest.mark.parametrize("is_leased", [True, False])
def test_advice_for_a_changed_name_server_names_dhcp_on_a_dhcp_client(is_leased):
    dead = client("192.0.2.99", error="timed out", replies={ROUTER: "NOERROR"})
    addresses = {"192.0.2.10/24": AddressInterfaceInfo(name="eth0", dynamic=is_leased)}
    before, after = (state(**site(host) | {"addresses": addresses}) for host in (WORKS, dead))
    (loss,) = compare(before, after).lost
    assert ("that the DHCP server offers" in loss.fix) is is_leased


def test_dangling_resolv_conf_is_replaced_by_a_file():
    after = site(EMPTY, dangling_resolv_conf="/run/systemd/resolve/resolv.conf")
    (loss,) = compare(state(**site(WORKS)), state(**after)).lost
    assert "is a link to /run/systemd/resolve/resolv.conf, which is missing" in loss.text
    assert f"{ROUTER} in a regular file" in loss.fix
    assert not is_repair(loss.fix)
