"""When addresses, routes, sysctls and WireGuard peers count as lost."""

import json

import pytest

from blackstart.observe.hoststate.model import AddressInterfaceInfo, FirewallState
from blackstart.observe.hoststate.subjects.addresses import ADDRESSES, IPV6_DEFAULT, ROUTES
from blackstart.observe.hoststate.subjects.kernel_settings import SYSCTLS, WIREGUARD
from tests.support.states.subject_cases import case, counted, lost, parse, table, warning


@pytest.mark.parametrize(
    ("fields", "is_recorded"),
    [
        ({}, True),
        ({"scope": "link"}, False),
        ({"temporary": True}, False),
        ({"tentative": True}, False),
        ({"dadfailed": True}, False),
        ({"deprecated": True}, True),
        ({"dynamic": True}, True),
        ({"deprecated": True, "dynamic": True}, False),
    ],
)
def test_only_stable_global_ip_addresses_are_recorded(fields, is_recorded):
    entry = {"local": "2001:db8::1", "prefixlen": 64, "scope": "global"} | fields
    found = parse(ADDRESSES, json.dumps([{"ifname": "eth0", "addr_info": [entry, {}]}]))
    assert [*found] == ["2001:db8::1/64"] * is_recorded


def static(*addresses, name="eth0", dynamic=False):
    return {"addresses": dict.fromkeys(addresses, AddressInterfaceInfo(name=name, dynamic=dynamic))}


def leased(*addresses, name="eth0"):
    return static(*addresses, name=name, dynamic=True)


A, B, V6, ULA = "10.0.0.1/24", "10.0.0.2/24", "2001:db8:0:1::5/64", "fd00::5/64"
MISSING, NEW = lost("is missing"), warning("is new")


@pytest.mark.extended(keep=5)
@table(
    case("gone", static(A), static(), lost("on eth0 is missing", needs=("interface eth0",))),
    case("second gone", static(A, B), static(A), lost("is missing", needs=())),
    case("gone at a boot", static(A, B), static(A), lost("adds it at boot"), rebooted=True),
    case("interface gone at a boot", static(A), static(), MISSING, rebooted=True),
    case("lease gone at a boot", leased(A, B), leased(A), MISSING, rebooted=True),
    case("after a floating one", static(A, B), static(), lost(before=B), floating={"10.0.0.1"}),
    case("new floating one", static(), static(A), floating={"10.0.0.1"}),
    case("container's", static(A, name="veth1"), static(B, name="veth2")),
    case("new", static(), static(A), NEW),
    case("prefix length", static(A), static("10.0.0.1/16"), warning("prefix length"), NEW),
    case("static replaced", static(A), static(B), MISSING, NEW),
    case("other lease", leased(A), leased(B), lost(f"it has {B} instead", after=B)),
    case("lease on another NIC", leased(A), leased(B, name="eth1"), MISSING, NEW),
    case("lease of another version", leased(A), leased(V6), MISSING, NEW),
    case("public lease", leased("8.8.8.8/24"), leased("8.8.4.4/24"), warning("assigned another")),
    case("public lease gone", leased("8.8.8.8/24"), leased(), MISSING),
    case("carrier NAT", leased("100.64.0.1/10"), leased("100.64.0.2/10"), warning("another")),
    case("same network first", leased(A), leased("10.9.0.1/24", B), lost(after=B), NEW),
    case(
        "same prefix length first",
        leased(A),
        leased("10.8.0.1/16", "10.9.0.1/24"),
        lost(after="10.9.0.1/24"),
        NEW,
    ),
    case("new prefix", leased(V6), leased("2001:db8:0:2::5/64"), warning("prefix was delegated")),
    case("same prefix", leased(V6), leased("2001:db8:0:1:ff00::6/64"), lost("instead")),
    case("DHCPv6 to SLAAC", leased("2001:db8:1::5/128"), leased(V6), lost("instead")),
    case("global to local", leased(V6), leased(ULA), MISSING, NEW),
    case("local to global", leased("fc00::5/64"), leased(V6), MISSING, NEW),
    case("new local prefix", leased(ULA), leased("fd01::5/64"), warning("was delegated")),
    case("advertised in a twin", leased(V6), leased(), isolated=True),
    case("static IPv6 in a twin", static(V6), static(), MISSING, isolated=True),
    case("lease in a twin", leased(A), leased(), MISSING, isolated=True),
)
def test_missing_ip_address_is_a_regression_unless_it_is_floating_or_the_isp_replaced_it(row):
    row.check()


DEFAULT = {"dst": "default", "dev": "eth0"}


@pytest.mark.parametrize(
    ("route", "expected"),
    [
        ({"dst": "10.0.0.0/8", "dev": "a", "table": "7"}, {"10.0.0.0/8 in table 7": "a"}),
        ({"dst": "10.0.0.1", "type": "blackhole"}, {"blackhole 10.0.0.1": ""}),
        ({"dst": "10.0.0.1", "type": "local"}, {}),
        ({"dst": "10.0.0.1", "table": "52"}, {}),
        ({"dst": "10.0.0.1", "gateway": "10.0.0.2", "protocol": "dhcp"}, {}),
        (DEFAULT | {"protocol": "dhcp"}, {}),
        (DEFAULT | {"gateway": "10.0.0.2", "protocol": "dhcp"}, {"default via 10.0.0.2": "eth0"}),
        (DEFAULT | {"gateway": "fe80::1", "protocol": "ra"}, {IPV6_DEFAULT: "eth0"}),
        (DEFAULT | {"nexthops": [{"gateway": "a", "dev": "b"}]}, {"default via a": "b"}),
    ],
)
def test_only_configured_and_default_routes_are_recorded(route, expected):
    routes = json.dumps([{"dst": "10.0.0.255", "type": "broadcast"}, route])
    assert parse(ROUTES, routes, "", "", "") == expected


def test_routing_policy_rules_are_recorded_without_the_kernel_defaults():
    rules = [{"priority": it, "table": it, "not": None} for it in (0, 1, 32765, 32766, 32767)]
    found = parse(ROUTES, "", "", json.dumps(rules), json.dumps(rules[:2]))
    assert [*found] == [
        f"rule {it} not" for it in ("(IPv4) table 1", "(IPv4) table 32765", "(IPv6) table 1")
    ]


def routes(*names, on="eth0"):
    return {"routes": dict.fromkeys(names, on)}


VIA_A, VIA_B = routes("default via a"), routes("default via b")


@table(
    case(
        "gone",
        routes("a", "b"),
        routes("a"),
        lost("route b on eth0 is missing"),
    ),
    case("rule", routes("rule a", on=""), routes(), lost("policy rule a is missing")),
    case("ban", routes("blackhole 10.0.0.1", on=""), routes(), warning("10.0.0.1 is missing")),
    case("container's", routes("a", on="veth1"), routes()),
    case("leased gateway", VIA_A, VIA_B | leased(A), warning("has another gateway")),
    case("static gateway", VIA_A, VIA_B | static(A), MISSING),
    case("no gateway", VIA_A, routes("a") | leased(A), MISSING),
    case("beside a leased gateway", routes("a"), VIA_B | leased(A), MISSING),
    case("advertised", routes(IPV6_DEFAULT), routes(), MISSING),
    case("advertised in a twin", routes(IPV6_DEFAULT), routes(), isolated=True),
    case("configured in a twin", VIA_A, routes(), MISSING, isolated=True),
)
def test_missing_route_is_a_regression_unless_it_came_from_dhcp_or_an_ip_ban(row):
    row.check()


def test_sysctls_of_transient_interfaces_are_not_recorded():
    assert parse(SYSCTLS, "net/veth1/a:1", "net/range:1\t2") == {"net/range": "1 2"}


def sysctls(value, *paths, **more):
    return {"sysctls": more | dict.fromkeys(paths, value)}


FORWARD, ETH0 = "net/ipv4/ip_forward", "net/ipv4/conf/eth0/forwarding"
PROXY, ALL6 = "net/ipv4/conf/eth0/proxy_arp", "net/ipv6/conf/all/forwarding"


@table(
    case("off", sysctls("1", PROXY, a="1"), sysctls("0", PROXY, a="1"), lost("at boot", needs=())),
    case("on", sysctls("0", PROXY), sysctls("1", PROXY), warning("was 0, and is now 1")),
    case("tuning", sysctls("1", "vm/swappiness"), sysctls("0", "vm/swappiness"), warning()),
    case("interface gone", sysctls("1", PROXY), sysctls("1")),
    case("one interface", sysctls("1", ETH0), sysctls("0", ETH0), lost(needs=("docker.service",))),
    case(
        "all interfaces",
        sysctls("1", ETH0, FORWARD, PROXY),
        sysctls("0", ETH0, FORWARD, PROXY),
        lost(subject="net.ipv4.ip_forward"),
        lost(subject="net.ipv4.conf.eth0.proxy_arp"),
    ),
    case("IPv6", sysctls("1", ALL6), sysctls("0", ALL6), lost()),
    case(
        "idle Podman explains only forwarding",
        sysctls("1", FORWARD, PROXY) | {"firewall": FirewallState(nat_of=("Podman",))},
        sysctls("0", FORWARD, PROXY) | {"podman": {}},
        lost(subject="net.ipv4.conf.eth0.proxy_arp"),
        warning(subject="net.ipv4.ip_forward"),
    ),
)
def test_sysctl_that_reverts_to_its_default_is_reported_as_a_single_regression(row):
    row.check()


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("wg0\tabcdefghij", {"wg0/key": "abcdefgh"}),
        ("wg0\t32767", {"wg0/port": "32767"}),
        ("wg0\t32768", {}),
        ("wg0\t40000", {}),
        ("wg0\t51820", {"wg0/port": "51820"}),
        ("wg0\tabcdefghij\t10.0.0.1/32", {"wg0/abcdefgh": "10.0.0.1/32"}),
        ("wg0\tabcdefghij\t(none)", {"wg0/abcdefgh": ""}),
        ("wg0\tabcdefghij\tpreshared\t0a1b", {"wg0/abcdefgh/preshared": "0a1b"}),
        ("no tab", {}),
    ],
)
def test_wireguard_keys_are_shortened_and_random_ports_are_left_out(line, expected):
    assert parse(WIREGUARD, line) == expected


def wg(**items):
    return {"wireguard": {f"wg0/{key.replace('_', '/')}": it for key, it in items.items()}}


@table(
    case("peer gone", wg(a="1", b="2"), wg(a="1"), lost("b... (2) of wg0 is missing", after="")),
    case("peer gone at a boot", wg(a="1"), wg(), lost("does not have it"), rebooted=True),
    case("fewer addresses", wg(a="1 2"), wg(a="1"), lost("allowed only 1", after="1")),
    case("no addresses", wg(a="1"), wg(a=""), lost("allowed only nothing")),
    case("more addresses", wg(a="1"), wg(a="1 2")),
    case("preshared key", wg(a_preshared="x", a="1"), wg(a="1"), lost("it cannot connect")),
    case("port", wg(port="1"), wg(port="2"), lost("no longer listens on port 1")),
    case("key", wg(key="a"), wg(key="b"), lost("its peers do not know")),
    case("key unknown now", wg(key="a", b="1"), wg(), lost(subject="wg0/b")),
)
def test_wireguard_peer_that_can_no_longer_connect_is_a_regression(row):
    row.check()


def test_network_summary_counts_wireguard_peers_but_not_veth_addresses():
    parts = static(A, name="veth1") | wg(a="1", key="a", port="1", a_preshared="x")
    assert counted(**parts) == {"WireGuard peer": 1}
