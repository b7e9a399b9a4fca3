"""The agent looks up routes, pings peers and queries resolvers in a client's namespace."""

import pytest

from blackstart.observe.hoststate.agent.client_network import (
    NetworkNamespace,
    SharedDnsQueryLimits,
    in_parallel,
)
from tests.support.agent.fake_kernel import FakeKernel, Route

SERVER, PEER, HOST_ADDRESS, PID = "192.0.2.53", "192.0.2.7", "192.0.2.2", 20


@pytest.fixture
def kernel(host, monkeypatch):
    host.start(PID, "web", container="ab" * 32)
    return FakeKernel(host, monkeypatch)


@pytest.fixture
def network(kernel):
    return kernel.namespace_of(PID)


@pytest.fixture
def namespace(kernel):
    """Return the container's namespace, with time for five queries to each resolver."""
    return NetworkNamespace(PID, SharedDnsQueryLimits(1, 1, [HOST_ADDRESS], {}))


def test_all_tasks_run_although_one_raises():
    results = []
    with pytest.raises(ZeroDivisionError):
        in_parallel([lambda: 1 / 0, lambda: results.append("done")])
    assert results == ["done"]


@pytest.mark.parametrize(
    ("destination", "address", "gateway", "source"),
    [
        ("0.0.0.0/0", "198.51.100.7", "192.0.2.1", HOST_ADDRESS),
        ("::/0", "2001:db8:1::7", "fe80::1", "2001:db8::2"),
    ],
)
def test_route_has_its_interface_gateway_source_and_mtu(
    network, namespace, *, destination, address, gateway, source
):
    network.routes[destination] = Route("eth0", gateway, source)
    expected = {"interface": "eth0", "gateway": gateway, "source": source, "mtu": 1500}
    assert namespace.route(address) == {"address": address, **expected}


def test_unreachable_address_has_no_interface(namespace):
    assert namespace.route(PEER) == {"address": PEER}


@pytest.mark.parametrize(
    ("route", "mtu"),
    [
        (Route("eth0", mtu=1400), 1400),
        (Route("eth0", mtu=1400, expires=1), None),
        (Route("eth0", expires=1), 1500),
        (Route("lo"), None),
    ],
    ids=["set on the route", "learnt", "route expires", "loopback"],
)
def test_only_a_configured_mtu_is_reported(network, namespace, route, mtu):
    network.routes["192.0.2.0/24"] = route
    assert namespace.route(PEER).get("mtu") == mtu


@pytest.mark.parametrize("address", [PEER, "2001:db8::7"])
@pytest.mark.parametrize(("lost", "works", "sent"), [(0, True, 1), (1, True, 2), (2, False, 2)])
def test_ping_is_retried_once(kernel, network, namespace, *, address, lost, works, sent):
    network.pingable, kernel.lost_pings = {address}, lost
    assert namespace.ping(address) is works
    assert network.pings == [address] * sent


def test_ping_has_no_result_without_the_permission_for_raw_sockets(kernel, namespace):
    kernel.allows_icmp = False
    assert namespace.ping(PEER) is None


def test_only_an_open_port_connects(network, namespace):
    network.open_ports = {(PEER, 443)}
    assert (namespace.connects(PEER, 443), namespace.connects(PEER, 80)) == (True, False)


def test_name_is_sent_to_a_server_only_once(network, namespace):
    network.name_servers[SERVER] = {"nas.lan": [PEER]}
    assert [namespace.query(SERVER, "nas.lan") for _ in range(2)] == [("NOERROR", [PEER])] * 2
    assert network.queries == [(SERVER, "nas.lan")]


def test_name_without_an_ipv4_address_is_queried_for_ipv6(network, namespace):
    network.name_servers[SERVER] = {"nas.lan": ["2001:db8::7"]}
    assert namespace.query(SERVER, "nas.lan") == ("NOERROR", ["2001:db8::7"])


def test_dead_server_gets_no_further_names(network, namespace):
    assert [namespace.query(SERVER, name) for name in "ab"] == [("timed out", [])] * 2
    assert network.queries == [(SERVER, "a"), (SERVER, "localhost")]


def test_server_that_still_answers_localhost_gets_further_names(network, namespace):
    network.name_servers[SERVER] = {"a": None, "b": [PEER]}
    assert [namespace.query(SERVER, name)[0] for name in "ab"] == ["timed out", "NOERROR"]


def test_other_machine_gets_no_query_after_two_refusals(network, namespace):
    network.name_servers[SERVER] = {"*": "REFUSED"}
    assert [namespace.query(SERVER, name)[0] for name in "abc"] == [
        "REFUSED",
        "REFUSED",
        "not sent",
    ]
    assert namespace.limits.refused == {SERVER: ["a", "b"]}


@pytest.mark.parametrize("server", ["127.0.0.1", HOST_ADDRESS])
def test_refusals_of_the_host_itself_are_not_limited(network, namespace, server):
    network.name_servers[server] = {"*": "REFUSED"}
    assert [namespace.query(server, name)[0] for name in "abc"] == ["REFUSED"] * 3
    assert namespace.limits.refused == {}


@pytest.mark.parametrize(
    ("server", "upstreams", "result"),
    [
        (SERVER, [], "not sent"),
        ("127.0.0.11", [], "NXDOMAIN"),
        ("127.0.0.11", [SERVER], "not sent"),
    ],
    ids=["same server", "separate stubs", "same upstream"],
)
def test_namespaces_share_the_rate_limit_of_a_resolver(
    kernel, network, namespace, *, server, upstreams, result
):
    network.name_servers[server] = kernel.host_namespace.name_servers[server] = {}
    assert {namespace.query(server, name, upstreams)[0] for name in "abcde"} == {"NXDOMAIN"}
    assert NetworkNamespace(1, namespace.limits).query(server, "f", upstreams) == (result, [])


def test_prompt_failure_of_a_stub_is_not_a_timeout(network, namespace):
    network.name_servers["127.0.0.11"] = {"*": "SERVFAIL"}
    assert namespace.query("127.0.0.11", "nas.lan", [SERVER]) == ("SERVFAIL", [])


@pytest.mark.parametrize(("elapsed_s", "is_sent"), [(1, True), (2, False)])
def test_deadline_is_postponed_only_by_the_setup_time(kernel, namespace, elapsed_s, is_sent):
    kernel.now_s += 5
    namespace.limits.exclude_setup_time(60)
    kernel.now_s += elapsed_s
    assert namespace.limits.acquire([SERVER]) is is_sent
