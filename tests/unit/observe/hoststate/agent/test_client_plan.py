"""The agent groups equivalent clients, and chooses the names and peers that it tests."""

import pytest

from blackstart.observe.hoststate.agent.client_plan import (
    ConnectivityTestPlanner,
    is_routable,
    read_connections,
)
from tests.support.agent.client_site import (
    BRIDGE,
    DOCKER_STUB,
    HOST_ADDRESS,
    MIRROR,
    NAS,
    RESOLVED_STUB,
    ROUTER,
    ClientSite,
)
from tests.support.agent.fake_kernel import Route

WEB, DB = "container web", "container db"


@pytest.fixture
def site(host, monkeypatch):
    return ClientSite(host, monkeypatch)


def plan(site, baseline=None, *, remote=(), **request):
    """Return each group by its first member."""
    groups = ConnectivityTestPlanner(site.services(baseline, **request)).plan(remote)
    return {group.members[0]: group for group in groups}


def upstreams_of(site, member):
    return plan(site)[member].resolver.settings["upstreams"]


def test_containers_with_the_same_network_and_settings_form_one_group(site, host):
    for name, address in (("db", "172.18.0.2"), ("web", "172.18.0.3")):
        site.add_container(name)
        host.write(f"/proc/{site.containers[name]['pid']}/root/etc/hosts", f"{address} {name}\n")
    assert [group.members for group in plan(site).values()] == [["host"], [DB, WEB]]


@pytest.mark.parametrize(
    ("change", "is_repeat", "shares_namespace"),
    [
        ({"networks": ["other"]}, True, False),
        ({"user": "ann"}, True, False),
        ({"dns": ["10.0.0.53"]}, False, False),
        ({"resolv_conf": f"nameserver {DOCKER_STUB}\nsearch lan\n"}, False, True),
    ],
)
def test_container_that_differs_is_tested_separately(site, change, is_repeat, shares_namespace):
    site.add_container("db")
    site.add_container("web", **change)
    groups = plan(site)
    assert groups[WEB].is_repeat is is_repeat
    assert (groups[WEB].resolver.namespace is groups[DB].resolver.namespace) is shares_namespace


def test_containers_without_a_named_network_are_tested_separately(site):
    site.add_container("db", networks=[])
    site.add_container("web", networks=[])
    assert [*plan(site)] == ["host", DB, WEB]


@pytest.mark.parametrize(
    "change", [{"one_off": True}, {"on_demand": True}, {"engine": "kubernetes"}]
)
def test_temporary_container_or_pod_is_not_tested(site, change):
    site.add_container("web", **change)
    assert [*site.read().clients] == ["host"]


def test_container_that_has_ended_has_an_error_and_does_not_hide_others(site):
    site.add_container("db", pid=404)
    site.add_container("web")
    clients = site.read().clients
    assert (clients[DB].error, clients[WEB].error) == ("No such file or directory", "")


@pytest.mark.parametrize(
    ("container_dns", "daemon_dns", "upstream"),
    [(["10.0.0.7"], ["10.0.0.8"], "10.0.0.7"), ([], ["10.0.0.8"], "10.0.0.8"), ([], [], ROUTER)],
    ids=["container", "daemon", "host"],
)
def test_dockers_resolver_forwards_to_the_most_specific_servers(
    site, container_dns, daemon_dns, upstream
):
    site.start_docker({"dns": daemon_dns})
    site.add_container("web", dns=container_dns)
    assert upstreams_of(site, WEB) == [upstream]


def test_upstreams_that_docker_lists_in_resolv_conf_take_precedence(site):
    resolv_conf = f"nameserver {DOCKER_STUB}\n# ExtServers: [10.0.0.9]\n"
    site.add_container("web", resolv_conf=resolv_conf, dns=["10.0.0.7"])
    assert upstreams_of(site, WEB) == ["10.0.0.9"]


def test_container_that_bypasses_its_engines_resolver_has_no_upstreams(site):
    site.add_container("web", resolv_conf="nameserver 10.0.0.7\n")
    assert upstreams_of(site, WEB) == []


def test_podmans_resolver_at_the_gateway_ignores_dockers_servers(site):
    site.start_docker({"dns": ["10.0.0.8"]})
    site.add_container("web", resolv_conf=f"nameserver {BRIDGE}\n", engine="podman")
    assert upstreams_of(site, WEB) == [ROUTER]


def test_upstreams_include_the_servers_behind_the_hosts_stub(site, host):
    host.write("/etc/resolv.conf", f"nameserver {RESOLVED_STUB}\n")
    host.write("/run/systemd/resolve/resolv.conf", f"nameserver {ROUTER}\n")
    site.add_container("web")
    assert upstreams_of(site, WEB) == [RESOLVED_STUB, ROUTER]


@pytest.mark.parametrize(
    ("change", "upstream"),
    [
        ({"networks": ["bridge"]}, "10.0.0.7"),
        ({"networks": ["bridge"], "dns": ["10.0.0.7"]}, ROUTER),
        ({"networks": ["other"]}, ROUTER),
    ],
)
def test_default_bridge_shows_dockers_servers_after_daemon_json_was_edited(site, change, upstream):
    site.start_docker({"dns": ["10.0.0.8"]}, is_edited=True)
    site.add_container("db", resolv_conf="nameserver 10.0.0.7\n", **change)
    site.add_container("web")
    assert upstreams_of(site, WEB) == [upstream]


def test_host_gets_three_site_names_their_short_forms_and_its_hosts_file(site, host):
    host.write("/etc/resolv.conf", f"nameserver {ROUTER}\nsearch lan\n")
    host.write("/etc/hosts", f"{NAS} nas.lan\n")
    mounts = (f"{name}:/export /mnt nfs\n" for name in ("nas.lan", "a.home", "b.lan", "c.lan"))
    host.write("/etc/fstab", "".join(mounts))
    names = ["a.home", "server.lan", "b.lan", "server", "b", "nas.lan"]
    assert plan(site)["host"].names == names


def test_mirror_in_a_search_domain_is_not_the_outside_name(site, host):
    host.write("/etc/resolv.conf", f"nameserver {ROUTER}\nsearch example.org\n")
    assert site.read().outside_name == ""


def test_host_peers_come_from_mounts_connections_arp_the_hosts_file_and_routes(site, host):
    host.write("/etc/fstab", "10.0.0.11:/export /mnt nfs\n")
    rows = (f"10.0.0.{number} 0x1 0x2 02:00:00:00:00:01 * eth0\n" for number in (14, 13, 15))
    host.write("/proc/1/net/arp", "".join(rows))
    host.write("/etc/hosts", "10.0.0.16 printer\n")
    peers = plan(site, remote=["10.0.0.12"], clients={"routes": ["10.8.0.0/24"]})["host"].peers
    assert peers == ["10.0.0.11", "10.0.0.12", "10.0.0.13", "10.0.0.16", "10.8.0.0/24"]


def test_peers_are_other_machines_of_the_site(site):
    site.add_container("web")
    site.kernel.mtus["docker0"] = 1500
    site.lan.routes["172.17.0.0/16"] = Route("docker0")
    ignored = [HOST_ADDRESS, "127.0.0.1", "172.18.0.2", "172.17.0.9", "198.51.100.7", "fd00::7"]
    groups = plan(site, remote=[*ignored, NAS, "192.0.2.7"], clients={"networks": ["192.0.2.2/24"]})
    assert groups["host"].peers == [NAS, "192.0.2.7"]


def test_at_most_eight_peers_are_chosen(site):
    remote = [f"10.0.0.{number}" for number in range(20, 30)]
    assert plan(site, remote=remote)["host"].peers == remote[:8]


def test_container_is_tested_with_the_names_and_peers_that_it_uses(site, host):
    host.write("/etc/fstab", "nas.lan:/export /mnt nfs\ntv.lan:/export /tv nfs\n")
    host.write("/srv/web/app.conf", "server = 10.0.0.21\nurl = http://10.0.0.22/\n")
    environment = {"DB_HOST": "db.corp.example", "API": "https://api.example.org/"}
    namespace = site.add_container(
        "web",
        resolv_conf=f"nameserver {DOCKER_STUB}\nsearch corp.example\n",
        environment=environment,
        volumes={"/config": "/srv/web"},
    )
    namespace.connections = [("10.0.0.23", 5432)]
    group = plan(site)[WEB]
    assert group.names == ["db.corp.example", "nas.lan", "db"]
    assert group.peers == ["10.0.0.22", "10.0.0.23"]


def test_group_with_repeated_settings_does_not_look_up_the_hosts_name_again(site, host):
    host.write("/etc/fstab", "nas.lan:/export /mnt nfs\n")
    site.add_container("db")
    site.add_container("web", networks=["other"])
    groups = plan(site)
    assert (groups[DB].names, groups[WEB].names) == (["nas.lan"], [])


def test_one_sibling_is_tested_on_each_named_network(site):
    site.add_container("app", networks=["back", "bridge", "front"])
    site.add_container("bridged", networks=["bridge"])
    site.add_container("cache", networks=["back"], user="ann")
    site.add_container("db", networks=["back"], aliases=["Not a name", "db", "shop-db-1"])
    site.add_container("queue", networks=["back"])
    site.add_container("web", networks=["front"])
    group = plan(site)["container app"]
    assert (group.peers, group.names) == ([DB, WEB], ["db", "web"])


def test_later_read_repeats_the_names_that_resolved_and_all_peers(site, host):
    host.write("/etc/fstab", "nas.lan:/export /mnt nfs\nabsent.lan:/export /tv nfs\n")
    site.lan.connections = [(NAS, 2049)]
    baseline = site.read()
    host.write("/etc/fstab", "new.lan:/export /mnt nfs\n")
    host.write("/etc/apt/sources.list", "deb http://new.example.org/debian stable main\n")
    site.lan.connections = [("10.0.0.6", 2049)]
    state = site.read(baseline)
    assert (state.outside_name, state.outside_port) == (MIRROR, 443)
    assert [*state.host.lookups] == [MIRROR, "nas.lan"]
    assert state.host.paths == baseline.host.paths


def test_refusals_in_the_baseline_do_not_stop_the_queries_of_a_later_read(site):
    baseline = site.read().model_copy(update={"refused": {ROUTER: ("a.lan", "b.lan")}})
    assert site.read(baseline).host.resolved_by(ROUTER) == [MIRROR]


@pytest.mark.parametrize(
    ("without_dns", "timeouts_s"),
    [([], [24, 24]), ([WEB], [24, 3]), (["host"], [24, 24]), (["host", WEB], [3, 3])],
)
def test_clients_that_had_no_dns_wait_only_briefly(site, without_dns, timeouts_s):
    site.add_container("web")
    groups = plan(site, timeout_s=64, clients={"without_dns": without_dns})
    assert [group.resolver.namespace.query_timeout_s for group in groups.values()] == timeouts_s


@pytest.mark.parametrize(
    ("is_later", "elapsed_s", "is_sent"),
    [(False, 32, True), (False, 34, False), (True, 52, True), (True, 53, False)],
)
def test_later_read_has_more_time_for_its_queries(site, is_later, elapsed_s, is_sent):
    planner = ConnectivityTestPlanner(site.services(site.read() if is_later else None))
    site.kernel.now_s += elapsed_s
    assert planner.limits.acquire([ROUTER]) is is_sent


@pytest.mark.parametrize("address", ["127.0.0.53", "::1", "fe80::1", "fd00::1%eth0"])
def test_loopback_and_scoped_addresses_need_no_route(address):
    assert not is_routable(address)


def test_outgoing_connections_precede_incoming_ones(site):
    site.lan.connections = [("10.0.0.3", 51000), ("10.0.0.9", 445), ("10.0.0.4", 445)]
    assert read_connections(1) == (["10.0.0.4", "10.0.0.9", "10.0.0.3"], {})


def test_there_are_no_connections_if_netlink_is_not_permitted(host):
    assert read_connections(1) == ([], {})
