"""The agent tests the name lookups and network paths of a host and its containers."""

import pytest

from blackstart.observe.hoststate.agent.clients import start_clients
from blackstart.observe.hoststate.clients.model import (
    ClientConnectivity,
    DnsResolverSettings,
    HostConnectivityState,
    HostInterface,
    KernelRoute,
    NameLookupResult,
)
from tests.support.agent.client_site import (
    BRIDGE,
    DOCKER_STUB,
    HOST_ADDRESS,
    MIRROR,
    MIRROR_ADDRESS,
    NAS,
    RESOLVED_STUB,
    ROUTER,
    ClientSite,
)
from tests.support.agent.fake_kernel import Route

WEB, PUBLIC_DNS, SECOND_DNS = "container web", "198.51.100.53", "10.0.0.53"
NAS_MOUNT = "nas.lan:/export /mnt nfs defaults 0 0\n"


@pytest.fixture
def site(host, monkeypatch):
    return ClientSite(host, monkeypatch)


def use_resolved(host, *upstreams):
    host.write("/etc/resolv.conf", f"nameserver {RESOLVED_STUB}\n")
    lines = (f"nameserver {server}\n" for server in upstreams)
    host.write("/run/systemd/resolve/resolv.conf", "".join(lines))


def test_healthy_host_reports_its_settings_lookups_and_routes(site):
    report = start_clients(site.services())()
    uplink = {"interface": "eth0", "source": HOST_ADDRESS, "mtu": 1500}
    router = KernelRoute(address=ROUTER, works=True, **uplink)
    client = ClientConnectivity(
        settings=DnsResolverSettings(servers=(ROUTER,)),
        lookups={MIRROR: NameLookupResult(addresses=(MIRROR_ADDRESS,))},
        replies={ROUTER: {MIRROR: "NOERROR"}},
        paths={
            "internet": KernelRoute(address="203.0.113.1", gateway=ROUTER, **uplink),
            "IPv6 internet": KernelRoute(address="2001:db8:ffff::1"),
            "gateway": router,
            ROUTER: router,
        },
    )
    assert HostConnectivityState.model_validate(report) == HostConnectivityState(
        clients={"host": client},
        outside_name=MIRROR,
        outside_port=443,
        links={"eth0": HostInterface(mtu=1500)},
    )


def test_report_is_empty_unless_clients_are_requested(site):
    services = site.services()
    del services.request["clients"]
    assert start_clients(services)() == {}


def test_docker_settings_are_reported(site):
    site.start_docker({"iptables": False, "ipv6": True, "mtu": 0, "dns": [SECOND_DNS, "invalid"]})
    state = site.read()
    assert state.uses_daemon_json
    assert (state.docker_disabled, state.docker_servers) == (("iptables",), (SECOND_DNS,))


def test_routes_are_read_but_nothing_is_sent_if_requests_are_disabled(site):
    client = site.read(requests=False).host
    assert (client.paths["gateway"].interface, client.paths["gateway"].works) == ("eth0", None)
    assert (client.lookups, site.lan.queries, site.lan.pings) == ({}, [], [])


def test_excluding_port_53_stops_queries_but_not_pings(site):
    client = site.read(exclude_ports=[53]).host
    assert (client.lookups, site.lan.queries, client.paths["gateway"].works) == ({}, [], True)


@pytest.mark.parametrize(("may_send", "result"), [(True, {MIRROR: "NOERROR"}), (False, None)])
def test_forwarders_of_a_local_dns_server_are_queried(site, host, may_send, result):
    host.start(20, "dnsmasq")
    host.listen(20, 53, "udp")
    host.write("/etc/dnsmasq.conf", f"no-resolv\nserver={PUBLIC_DNS}\n")
    host.start(21, "app")
    host.listen(21, 7000)
    site.lan.name_servers[PUBLIC_DNS] = site.zone
    state = site.read(requests=may_send)
    assert state.forwarders == {"dnsmasq.service": (PUBLIC_DNS,)}
    assert state.host.replies.get(PUBLIC_DNS) == result


def test_public_resolver_is_queried_but_not_pinged(site, host):
    host.write("/etc/resolv.conf", f"nameserver {PUBLIC_DNS}\n")
    site.lan.name_servers[PUBLIC_DNS] = site.zone
    client = site.read().host
    assert (client.paths[PUBLIC_DNS].gateway, client.paths[PUBLIC_DNS].works) == (ROUTER, None)
    assert client.resolved_by(PUBLIC_DNS) == [MIRROR]


def test_routed_network_is_looked_up_at_its_middle_address_and_not_pinged(site):
    site.lan.routes["10.8.0.0/24"] = Route("eth0", "10.0.0.8")
    path = site.read(clients={"routes": ["10.8.0.0/24"]}).host.paths["10.8.0.0/24"]
    assert (path.address, path.gateway, path.works) == ("10.8.0.128", "10.0.0.8", None)


def test_host_without_a_route_has_no_gateway_and_pings_nothing(site):
    site.lan.routes.clear()
    client = site.read().host
    assert "gateway" not in client.paths
    assert client.paths[ROUTER] == KernelRoute(address=ROUTER)
    assert MIRROR in client.lookups


@pytest.mark.parametrize(("flags", "is_neighbour"), [("0x2", True), ("0x0", False)])
def test_silent_peer_is_a_neighbour_if_it_answers_arp(site, host, flags, is_neighbour):
    host.write("/proc/1/net/arp", f"{ROUTER} 0x1 {flags} 02:00:00:00:00:01 * eth0\n")
    site.lan.pingable.clear()
    path = site.read().host.paths["gateway"]
    assert (path.works, path.is_neighbour) == (False, is_neighbour)


def test_later_read_pings_only_the_peers_that_answered_before(site):
    site.lan.connections = [(NAS, 445), ("10.0.0.6", 445)]
    baseline = site.read()
    site.lan.connections, site.lan.pingable = [], {ROUTER, "10.0.0.6"}
    paths = site.read(baseline).host.paths
    assert [paths[peer].works for peer in (ROUTER, NAS, "10.0.0.6")] == [True, False, None]


def test_each_resolver_gets_the_first_two_names_that_are_not_in_the_hosts_file(site, host):
    host.write("/etc/resolv.conf", f"nameserver {ROUTER}\nnameserver {SECOND_DNS}\nsearch lan\n")
    host.write("/etc/hosts", f"{MIRROR_ADDRESS} {MIRROR}\n")
    host.write("/etc/fstab", "nas:/export /mnt nfs\ntv:/export /tv nfs\n")
    site.lan.name_servers[SECOND_DNS] = {}
    client = site.read().host
    assert client.replies[SECOND_DNS] == {"nas.lan": "NXDOMAIN", "tv.lan": "NXDOMAIN"}
    assert client.lookups["nas"].addresses == (NAS,)


def test_resolver_is_asked_for_localhost_if_the_host_uses_no_name(site, host):
    host.write("/etc/apt/sources.list")
    client = site.read().host
    assert (client.lookups, client.replies) == ({}, {ROUTER: {"localhost": "NOERROR"}})


def test_host_without_a_name_server_queries_the_loopback(site, host):
    host.write("/etc/resolv.conf")
    site.lan.name_servers["127.0.0.1"] = site.zone
    assert site.read().host.resolved_by("127.0.0.1") == [MIRROR]


def test_upstream_of_the_hosts_stub_is_queried_and_pinged(site, host):
    use_resolved(host, SECOND_DNS)
    site.lan.name_servers |= {RESOLVED_STUB: site.zone, SECOND_DNS: {"*": "SERVFAIL"}}
    client = site.read().host
    assert client.replies == {RESOLVED_STUB: {MIRROR: "NOERROR"}, SECOND_DNS: {MIRROR: "SERVFAIL"}}
    assert client.paths[SECOND_DNS].works is False
    assert RESOLVED_STUB not in client.paths


def test_refused_name_is_reported_and_not_sent_in_a_later_read(site):
    site.zone[MIRROR] = "REFUSED"
    baseline = site.read()
    assert baseline.refused == {ROUTER: (MIRROR,)}
    assert site.read(baseline).host.lookups[MIRROR].error == "REFUSED"
    assert site.lan.queries == [(ROUTER, MIRROR)]


@pytest.mark.parametrize("has_stub", [False, True])
@pytest.mark.parametrize(
    ("new_zone", "resolved_by_former"),
    [({}, [MIRROR, "nas.lan"]), ({"*": [NAS]}, [])],
    ids=["name is lost", "name resolves"],
)
def test_former_server_is_queried_only_if_the_new_one_loses_a_name(
    site, host, has_stub, new_zone, resolved_by_former
):
    host.write("/etc/fstab", NAS_MOUNT)
    if has_stub:
        use_resolved(host, ROUTER)
    site.lan.name_servers |= {RESOLVED_STUB: site.zone, SECOND_DNS: new_zone}
    baseline = site.read()
    host.write("/etc/resolv.conf", f"nameserver {SECOND_DNS}\n")
    assert site.read(baseline).host.resolved_by(ROUTER) == resolved_by_former


@pytest.mark.parametrize("is_online", [True, False])
def test_mirror_is_tried_at_its_former_address_when_its_name_stops_resolving(site, is_online):
    baseline = site.read()
    site.zone[MIRROR] = "SERVFAIL"
    if not is_online:
        site.lan.open_ports.clear()
    assert site.read(baseline).reaches_mirror is is_online


def test_mirror_is_not_tried_while_its_name_resolves(site, host):
    baseline = site.read()
    assert site.read(baseline).reaches_mirror is None
    host.write("/etc/resolv.conf", f"nameserver {SECOND_DNS}\n")
    site.lan.name_servers[SECOND_DNS] = site.zone
    assert site.read(baseline).reaches_mirror is None


def test_mirror_is_not_tried_at_an_excluded_port(site):
    baseline = site.read()
    site.zone[MIRROR] = "SERVFAIL"
    assert site.read(baseline, exclude_ports=[443]).reaches_mirror is None


def test_mirror_inside_the_site_is_no_test_of_the_internet(site):
    site.zone[MIRROR] = [NAS]
    baseline = site.read()
    site.zone[MIRROR] = "SERVFAIL"
    assert site.read(baseline).reaches_mirror is None


def test_time_server_is_not_connected_to(site, host):
    host.write("/etc/apt/sources.list")
    host.write("/etc/ntp.conf", f"pool {MIRROR}\n")
    baseline = site.read()
    site.zone[MIRROR] = "SERVFAIL"
    assert site.read(baseline).reaches_mirror is None


@pytest.mark.parametrize(
    ("route", "works"),
    [
        (Route("eth0", ROUTER, HOST_ADDRESS), None),
        (Route("eth0", "10.0.0.254", HOST_ADDRESS), True),
        (Route("eth1", ROUTER, HOST_ADDRESS), True),
        (Route("eth0", ROUTER, "10.0.0.3"), True),
    ],
    ids=["unchanged", "gateway", "interface", "source"],
)
def test_changed_default_route_is_tested_with_the_mirror(site, route, works):
    baseline = site.read()
    site.kernel.mtus["eth1"] = 1500
    site.lan.routes["0.0.0.0/0"] = route
    assert site.read(baseline).host.paths["internet"].works is works


@pytest.mark.parametrize(("gateway", "works"), [(BRIDGE, None), ("172.18.0.254", False)])
def test_default_route_of_a_container_is_tested_only_if_its_gateway_changed(site, gateway, works):
    namespace = site.add_container("web")
    baseline = site.read()
    namespace.routes["0.0.0.0/0"] = Route("eth0", gateway, "172.18.0.77")
    assert site.read(baseline).clients[WEB].paths["internet"].works is works


def test_container_is_tested_in_its_own_namespace(site):
    namespace = site.add_container("web")
    namespace.name_servers[DOCKER_STUB] = {MIRROR: ["198.51.100.81"]}
    state = site.read()
    client = state.clients[WEB]
    assert client.lookups[MIRROR].addresses == ("198.51.100.81",)
    assert client.replies == {DOCKER_STUB: {MIRROR: "NOERROR"}}
    assert (client.networks, client.has_own_servers, client.is_internal) == (("app",), False, False)
    assert client.paths["gateway"].address == ROUTER
    assert state.containers_that_reach_gateway == {WEB}


def test_container_on_the_lan_keeps_its_own_gateway(site):
    site.add_container("web").routes["0.0.0.0/0"] = Route("eth0", "10.0.0.254")
    assert site.read().clients[WEB].paths["gateway"].address == "10.0.0.254"


def test_container_on_the_hosts_network_has_lookups_but_no_paths(site, host):
    site.add_container("web", resolv_conf=f"nameserver {ROUTER}\nsearch lan\n", networks=["host"])
    host.link(f"/proc/{site.containers['web']['pid']}/ns/net", "net:[0]")
    client = site.read().clients[WEB]
    assert (client.paths, client.lookups[MIRROR].addresses) == ({}, (MIRROR_ADDRESS,))


def test_container_without_a_default_route_looks_up_no_outside_name(site):
    del site.add_container("web", is_internal=True).routes["0.0.0.0/0"]
    client = site.read().clients[WEB]
    assert (client.is_internal, client.lookups, client.replies) == (True, {}, {})


def test_container_without_name_servers_is_queried_only_in_a_later_read(site):
    site.add_container("web", resolv_conf="")
    baseline = site.read()
    assert baseline.clients[WEB].lookups == {}
    assert site.read(baseline).clients[WEB].lookups[MIRROR].error == "timed out"


def test_sibling_is_resolved_without_the_upstream_and_pinged_on_the_shared_network(site):
    namespace = site.add_container("db")
    site.add_container("web", addresses={"172.19.0.3": "172.19.0.1", "172.18.0.3": BRIDGE})
    namespace.pingable.add("172.18.0.3")
    namespace.name_servers[DOCKER_STUB] = {"web": ["172.18.0.3"], "*": None}
    client = site.read().clients["container db"]
    assert (client.paths[WEB].address, client.paths[WEB].works) == ("172.18.0.3", True)
    assert client.lookups["web"].addresses == ("172.18.0.3",)


def test_sibling_that_has_stopped_has_no_path(site):
    site.add_container("db")
    site.add_container("web")
    baseline = site.read()
    del site.containers["web"]
    assert WEB in baseline.clients["container db"].paths
    assert WEB not in site.read(baseline).clients["container db"].paths


@pytest.mark.parametrize("works_for_host", [True, False])
def test_host_pings_a_peer_that_a_container_has_lost(site, works_for_host):
    namespace = site.add_container("web")
    baseline = site.read()
    namespace.pingable.clear()
    if not works_for_host:
        site.lan.pingable.clear()
    path = site.read(baseline).clients[WEB].paths["gateway"]
    assert (path.works, path.works_for_host) == (False, works_for_host)


@pytest.mark.parametrize(
    ("before", "after", "host_replies"),
    [
        ([MIRROR_ADDRESS], "SERVFAIL", {MIRROR: "NOERROR"}),
        ("SERVFAIL", "SERVFAIL", None),
        ("SERVFAIL", [MIRROR_ADDRESS], None),
    ],
    ids=["new error", "old error", "recovered"],
)
def test_host_repeats_a_query_that_newly_fails_in_a_container(site, before, after, host_replies):
    namespace = site.add_container("web", resolv_conf=f"nameserver {SECOND_DNS}\n")
    site.lan.name_servers[SECOND_DNS] = site.zone
    namespace.name_servers[SECOND_DNS] = {MIRROR: before}
    baseline = site.read()
    namespace.name_servers[SECOND_DNS] = {MIRROR: after}
    assert SECOND_DNS not in baseline.host.replies
    assert site.read(baseline).host.replies.get(SECOND_DNS) == host_replies


@pytest.mark.parametrize(
    ("upstreams", "queried"),
    [
        ([SECOND_DNS, PUBLIC_DNS], {SECOND_DNS, PUBLIC_DNS}),
        ([SECOND_DNS], set()),
        ([PUBLIC_DNS, "198.51.100.54"], set()),
        ([SECOND_DNS, RESOLVED_STUB], set()),
    ],
    ids=["fallback", "single", "only public", "loopback"],
)
def test_upstreams_of_docker_are_queried_only_if_a_fallback_can_hide_a_site_server(
    site, upstreams, queried
):
    site.add_container("web", dns=upstreams)
    client = site.read().clients[WEB]
    assert client.has_own_servers
    assert {*client.replies} == {DOCKER_STUB, *queried}


def test_former_upstream_of_docker_is_queried_when_a_container_loses_a_name(site):
    namespace = site.add_container("web", dns=[ROUTER, RESOLVED_STUB])
    baseline = site.read()
    site.containers["web"]["dns"] = [SECOND_DNS]
    namespace.name_servers[DOCKER_STUB] = {}
    client = site.read(baseline).clients[WEB]
    assert {*client.replies} == {DOCKER_STUB, SECOND_DNS, ROUTER}
    assert client.resolved_by(ROUTER) == [MIRROR]


def test_container_whose_namespace_cannot_be_entered_has_an_error(site):
    site.add_container("web").may_be_entered = False
    state = site.read()
    assert state.clients[WEB] == ClientConnectivity(error="Operation not permitted")
    assert state.host.lookups[MIRROR].addresses == (MIRROR_ADDRESS,)
