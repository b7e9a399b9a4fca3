"""Tests that a request is followed to the server that answers it, or that the search fails."""

import json

import pytest

from blackstart.errors import Rejected
from blackstart.observe.services.servers import ServerLocator
from tests.support.hosts.server_host import ServerHost, ServerRunner

HOME, OTHER = "192.0.2.10", "192.0.2.11"
DOCKER = """*nat
:PREROUTING ACCEPT [0:0]
:DOCKER - [0:0]
-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
-A DOCKER -i docker0 -j RETURN
-A DOCKER ! -i docker0 -p tcp -m tcp --dport 53 -j DNAT --to-destination 172.17.0.9:53
-A DOCKER ! -i docker0 -p udp -m udp --dport 53 -j DNAT --to-destination 172.17.0.3:53
COMMIT"""
KUBE_PROXY = """*nat
:KUBE-SERVICES - [0:0]
:KUBE-SVC - [0:0]
:KUBE-SEP - [0:0]
:KUBE-MARK-MASQ - [0:0]
-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
-A KUBE-SERVICES -d 192.0.2.53/32 -p udp -m udp --dport 53 -j KUBE-SVC
-A KUBE-SVC ! -s 10.42.0.0/16 -j KUBE-MARK-MASQ
-A KUBE-SVC -m comment --comment "default/lan -> 10.42.1.5:53" -j KUBE-SEP
-A KUBE-SEP -p udp -m udp -j DNAT --to-destination 10.42.1.5:53
COMMIT"""


def find(home, *addresses, port=53, other=None, logins=("home", "other")):
    hosts = {"home": home, "other": other or ServerHost(OTHER)}
    locator = ServerLocator(ServerRunner(hosts), {"home": HOME, "other": OTHER}, logins)
    return locator.find("home", addresses, port)


def prerouting(*rules):
    return "\n".join(["*nat", *(f"-A PREROUTING {rule}" for rule in rules), "COMMIT"])


def nft_rule(*statements):
    names = {"family": "inet", "table": "site"}
    chain = {**names, "name": "pre", "type": "nat", "hook": "prerouting"}
    port = {"payload": {"protocol": "udp", "field": "dport"}}
    address_type = {"fib": {"result": "type", "flags": ["daddr"]}}
    matches = [
        {"match": {"op": "==", "left": left, "right": right}}
        for left, right in ((port, 53), (address_type, "local"))
    ]
    rule = {**names, "chain": "pre", "expr": [*matches, *statements]}
    return json.dumps({"nftables": [{"chain": chain}, {"rule": rule}]})


@pytest.mark.parametrize(
    ("wanted", "rival", "port"),
    [
        ("0.0.0.0:53", "127.0.0.1:5335", 53),
        ("0.0.0.0:53", "127.0.0.53%lo:53", 53),
        ("192.0.2.10:53", "0.0.0.0:53", 53),
        ("[::ffff:192.0.2.10]:53", "*:53", 53),
        ("0.0.0.0:53", "*:53", 53),
        ("*:53", "[::]:53", 53),
        ("0.0.0.0:67", "0.0.0.0%virbr0:67", 67),
        ("0.0.0.0%eth0:67", "0.0.0.0:67", 67),
    ],
)
def test_socket_is_chosen_as_by_the_kernel(wanted, rival, port):
    host = ServerHost(HOME).unit("unbound", rival).unit("blocky", wanted)
    assert str(find(host, HOME, port=port)) == "blocky.service on home"


def test_socket_that_systemd_also_holds_belongs_to_its_service():
    host = ServerHost(HOME).unit("resolver").listen("0.0.0.0:53", with_systemd=True)
    assert find(host, HOME).service.name == "resolver.service"


def test_dns_server_that_holds_port_67_also_serves_dhcp():
    host = ServerHost(HOME).unit("pihole-FTL", "0.0.0.0:53")
    assert not find(host, HOME).serves_dhcp
    assert find(host.listen("0.0.0.0:67"), HOME).serves_dhcp


def test_published_port_leads_to_its_container_despite_a_wildcard_listener():
    host = ServerHost(HOME, iptables=DOCKER).unit("unbound", "*:53")
    assert str(find(host.container("pihole", "172.17.0.3"), HOME)) == "the container pihole on home"


def test_docker_proxy_is_followed_without_nat_rules():
    host = ServerHost(HOME).container("pihole", "172.17.0.3")
    host.services.process("/system.slice/docker.service", "docker-proxy")
    host.listen("0.0.0.0:53").sockets["1"].append(
        f"{host.services.last_pid}/proxy:docker-proxy -container-ip 172.17.0.3 -container-port 53"
    )
    assert find(host, HOME).service.name == "pihole"


def test_container_with_its_own_lan_address_bypasses_the_rules_of_its_host():
    host = ServerHost(HOME, iptables=prerouting("-p udp -j REDIRECT --to-ports 5335"))
    assert find(host.container("pihole", "192.0.2.53"), "192.0.2.53").service.name == "pihole"


@pytest.mark.parametrize(
    "rules",
    [
        {"nft": nft_rule({"counter": {}}, {"redirect": {"port": 5300}})},
        {"nft": nft_rule({"dnat": {"addr": HOME, "port": 5300}})},
        {"iptables": prerouting("-s 192.0.2.0/24 -p udp -j REDIRECT --to-ports 5300")},
        {
            "iptables": prerouting(
                "-i iot -j DNAT --to-destination 10.0.0.1", "-j DNAT --to-destination :5300"
            )
        },
    ],
)
def test_redirected_port_leads_to_the_listener_on_the_new_port(rules):
    host = ServerHost(HOME, **rules).unit("unbound", "*:53").unit("blocky", "*:5300")
    assert find(host, HOME).service.name == "blocky.service"


def test_port_that_is_forwarded_to_another_machine_leads_there():
    host = ServerHost(HOME, nft=nft_rule({"dnat": {"addr": OTHER}})).unit("unbound", "*:53")
    other = ServerHost(OTHER).unit("named", "*:53")
    assert str(find(host, HOME, other=other)) == "named.service on other"
    with pytest.raises(Rejected, match="other, which has no ssh login"):
        find(host, HOME, other=other, logins=("home",))


def test_load_balancer_address_leads_to_a_pod_on_another_node():
    other = ServerHost(OTHER).pod("10.42.1.5")
    service = find(ServerHost(HOME, iptables=KUBE_PROXY), "192.0.2.53", other=other).service
    assert (service.host, service.consent_name) == ("other", "pod:lan.default")


def test_virtual_address_leads_to_its_holder_unless_the_host_has_a_declared_server_too():
    host = ServerHost(HOME).unit("named", "*:53")
    other = ServerHost(OTHER, addresses=["1 eth0 192.0.2.53/32"]).unit("named", "*:53")
    assert find(host, "192.0.2.53", other=other).service.host == "other"
    assert find(host, "192.0.2.53", HOME, other=other).service.host == "home"


def test_host_without_a_declared_address_has_its_only_listener_as_the_server():
    host = ServerHost(HOME).unit("systemd-resolved", "127.0.0.53%lo:53", program="systemd-resolve")
    assert find(host.unit("unbound", "127.0.0.1:53")).service.name == "unbound.service"
    with pytest.raises(Rejected, match="nothing listens on UDP port 53"):
        find(host, HOME)


def process_in(cgroup):
    host = ServerHost(HOME)
    host.services.process(cgroup, "dnsmasq")
    return host.listen("*:53")


def two_replicas():
    rules = prerouting(
        "-m statistic --mode random --probability 0.5 -j DNAT --to-destination 172.17.0.3",
        "-j DNAT --to-destination 172.17.0.4",
    )
    return (
        ServerHost(HOME, iptables=rules).container("a", "172.17.0.3").container("b", "172.17.0.4")
    )


@pytest.mark.parametrize(
    ("host", "reason"),
    [
        (two_replicas(), "several servers may answer: the container a on home, the container b"),
        (ServerHost(HOME, nft=nft_rule({"dnat": {"addr": "192.0.2.77"}})), "go to 192.0.2.77"),
        (ServerHost(HOME, nft=nft_rule({"dnat": {"addr": {"map": {}}}})), "not understood"),
        (ServerHost(HOME, nft=nft_rule({"xt": None})), "not understood"),
        (ServerHost(HOME).unit("dns", "*:53", program="rootlessport"), "only rootlessport"),
        (process_in("/user.slice/user-0.slice/session-4.scope"), "no system service"),
        (process_in("/user.slice/user-1.slice/user@1.service/dns.service"), "no system service"),
        (process_in("/lxc/101/ns/system.slice/dnsmasq.service"), "runs in a guest"),
    ],
)
def test_server_that_cannot_be_identified_is_not_guessed(host, reason):
    with pytest.raises(Rejected, match=reason):
        find(host, HOME)


def test_forwarding_loop_ends():
    host = ServerHost(HOME, nft=nft_rule({"dnat": {"addr": OTHER}}))
    with pytest.raises(Rejected, match="in a loop"):
        find(host, HOME, other=ServerHost(OTHER, nft=nft_rule({"dnat": {"addr": HOME}})))
