"""The agent reads a client's resolver settings, and looks up names as its C library would."""

import os
import socket
import threading

import pytest

from blackstart.observe.hoststate.agent.client_names import (
    ClientDnsResolver,
    HostDnsResolver,
    read_hosts,
    read_settings,
)
from blackstart.observe.hoststate.agent.client_network import NetworkNamespace, SharedDnsQueryLimits
from blackstart.observe.hoststate.clients.model import DnsResolverSettings
from tests.support.agent.fake_kernel import FakeKernel

FIRST, SECOND, STUB, NAS = "192.0.2.53", "192.0.2.54", "127.0.0.53", "192.0.2.5"
FROM_DNS, FROM_FILE = {"addresses": [NAS]}, {"addresses": ["192.0.2.6"], "is_from_file": True}
HOSTS = {"nas": ["192.0.2.6"]}
WITH_MDNS = ("files", "mdns4_minimal", "dns")


@pytest.fixture
def network(host, monkeypatch):
    return FakeKernel(host, monkeypatch).host_namespace


@pytest.fixture
def c_library(network, monkeypatch):
    """Let the C library resolve only ``tv.local``."""

    def getaddrinfo(name, *_):
        if name != b"tv.local":
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        addresses = ("192.0.2.9", "192.0.2.8", "192.0.2.9")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, 0)) for address in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def make_resolver(kind=ClientDnsResolver, hosts=None, timeout_s=60, **settings):
    """Return a resolver with time for five queries to each server."""
    namespace = NetworkNamespace(1, SharedDnsQueryLimits(timeout_s, 1, (), {}))
    values = DnsResolverSettings(**{"servers": (FIRST,)} | settings).model_dump(mode="json")
    return kind(namespace, values, hosts or {})


def parsed_settings(root=""):
    return DnsResolverSettings.model_validate(read_settings(root))


def test_missing_files_give_the_defaults_of_the_c_library(host):
    assert parsed_settings() == DnsResolverSettings()


def test_last_search_ndots_and_hosts_lines_apply(host):
    lines = ["search old", "domain older", "search LAN. corp.example $x # home", "options ndots:2"]
    host.write("/etc/resolv.conf", "\n".join([*lines, "options rotate ndots:12"]))
    host.write("/etc/nsswitch.conf", "hosts: dns\nhosts: files [!UNAVAIL=return] mdns # dns\n")
    assert parsed_settings() == DnsResolverSettings(
        search=("lan", "corp.example"), ndots=12, sources=("files", "[!UNAVAIL=return]", "mdns")
    )


def test_only_the_first_three_valid_name_servers_count(host):
    ignored = " nameserver 10.0.0.7\nnameserver 10.0.0.8\r\nnameserver router\n"
    valid = "".join(f"nameserver 10.0.0.{number}\n" for number in range(1, 5))
    host.write("/etc/resolv.conf", ignored + valid)
    assert parsed_settings().servers == ("10.0.0.1", "10.0.0.2", "10.0.0.3")


@pytest.mark.parametrize(("mode", "is_private"), [(0o640, True), (0o604, False)])
def test_resolv_conf_is_private_if_other_users_cannot_read_it(host, mode, is_private):
    host.write("/etc/resolv.conf", mode=mode)
    assert parsed_settings().is_private is is_private


@pytest.mark.parametrize(("server", "upstreams"), [(STUB, (FIRST, SECOND)), ("192.0.2.1", ())])
def test_upstreams_of_resolved_include_those_of_single_links(host, server, upstreams):
    host.write("/etc/resolv.conf", f"nameserver {server}\n")
    host.write("/run/systemd/resolve/resolv.conf", f"nameserver {FIRST}\n")
    host.write("/run/systemd/resolve/netif/3", f"LLMNR=no\nSERVERS={SECOND} {FIRST}\n")
    assert parsed_settings().upstreams == upstreams


def test_local_dns_server_is_not_its_own_upstream(host):
    host.write("/etc/resolv.conf", "nameserver 127.0.0.1\n")
    assert parsed_settings().upstreams == ()


def test_upstreams_of_a_container_are_read_from_dockers_comment(host):
    text = f"nameserver 127.0.0.11\n# ExtServers: [host({STUB}) {FIRST}]\n"
    host.write("/web/etc/resolv.conf", text)
    assert parsed_settings("/web").upstreams == (STUB, FIRST)


@pytest.mark.parametrize("link", ["/etc", "/etc/resolv.conf"])
def test_links_are_followed_on_the_host_but_not_in_a_container(host, link):
    host.write("/run/resolv.conf", f"nameserver {FIRST}\n")
    host.link("/etc/resolv.conf", "/run/resolv.conf")
    host.link(f"/web{link}", link.replace("/etc", "/run"))
    assert (parsed_settings().servers, parsed_settings("/web").servers) == ((FIRST,), ())


def test_hosts_file_is_read_without_blocked_built_in_and_omitted_entries(host):
    lines = [
        *("127.0.0.1 localhost", "::1 ip6-loopback", "0.0.0.0 ads.example", ":: ads.example"),
        *("192.0.2.7 0123456789ab 1.2", "192.0.2.8 web", "invalid tv", "# 192.0.2.9 old"),
        *(f"  {NAS}\tNAS.lan nas # storage", "2001:db8::5 nas"),
    ]
    host.write("/etc/hosts", "\n".join(lines))
    assert read_hosts(omit=["192.0.2.8"]) == {"nas.lan": [NAS], "nas": [NAS, "2001:db8::5"]}


@pytest.mark.parametrize(("ndots", "names"), [(1, ["a.b", "a.b.lan"]), (2, ["a.b.lan", "a.b"])])
def test_ndots_decides_whether_the_search_list_comes_first(ndots, names):
    assert make_resolver(search=("lan",), ndots=ndots).candidates("a.b") == names


@pytest.mark.parametrize(
    ("sources", "zone", "result"),
    [
        (("files", "dns"), {"nas": [NAS]}, FROM_FILE),
        (("dns", "files"), {"nas": [NAS]}, FROM_DNS),
        (("dns", "files"), {}, FROM_FILE),
        (("dns",), {}, {"error": "NXDOMAIN"}),
        (("myhostname",), {"nas": [NAS]}, {"error": "not found"}),
    ],
)
def test_sources_are_tried_in_the_order_of_nsswitch_conf(network, sources, zone, result):
    network.name_servers[FIRST] = zone
    assert make_resolver(hosts=HOSTS, sources=sources).look_up("nas") == result


@pytest.mark.parametrize(
    ("answer", "result"),
    [
        (None, FROM_DNS),
        ("SERVFAIL", FROM_DNS),
        ("REFUSED", FROM_DNS),
        ("NXDOMAIN", {"error": "NXDOMAIN"}),
        ([], {"error": "NOERROR without a record"}),
    ],
)
def test_second_server_is_asked_unless_the_first_denies_the_name(network, answer, result):
    network.name_servers = {FIRST: {"nas": answer}, SECOND: {"nas": [NAS]}}
    assert make_resolver(servers=(FIRST, SECOND)).look_up("nas") == result


@pytest.mark.parametrize(
    ("answer", "result"),
    [
        ("NXDOMAIN", FROM_DNS),
        ("SERVFAIL", FROM_DNS),
        ("REFUSED", {"error": "REFUSED"}),
        (None, {"error": "timed out"}),
    ],
)
def test_search_list_ends_at_a_refusal_or_timeout(network, answer, result):
    network.name_servers[FIRST] = {"nas.home": answer, "nas.lan": [NAS]}
    assert make_resolver(search=("home", "lan")).look_up("nas") == result


@pytest.mark.parametrize(("is_local", "result"), [(False, {"error": "not sent"}), (True, FROM_DNS)])
def test_only_a_forwarded_name_counts_against_the_upstreams_rate_limit(network, is_local, result):
    network.name_servers = {STUB: {"nas": [NAS]}, FIRST: {}}
    resolver = make_resolver(servers=(STUB,), upstreams=(FIRST,))
    assert {resolver.query(FIRST, name)[0] for name in "abcde"} == {"NXDOMAIN"}
    assert resolver.look_up("nas", is_local=is_local) == result


@pytest.mark.parametrize(
    ("sources", "name", "result"),
    [
        (WITH_MDNS, "tv.local", {"addresses": ["192.0.2.8", "192.0.2.9"]}),
        (WITH_MDNS, "absent.local", {"error": "name or service not known"}),
        (WITH_MDNS, "nas", FROM_FILE),
        (("resolve",), "nas", {"error": "name or service not known"}),
        (("files", "dns"), "tv.local", {"error": "NXDOMAIN"}),
    ],
)
def test_host_uses_its_c_library_only_for_other_sources(network, c_library, sources, name, result):
    network.name_servers[FIRST] = {}
    assert make_resolver(HostDnsResolver, HOSTS, sources=sources).look_up(name) == result


def test_refused_name_is_not_sent_again_through_the_c_library(c_library):
    resolver = make_resolver(HostDnsResolver, sources=WITH_MDNS)
    resolver.namespace.limits.refused[FIRST] = ["tv.local"]
    assert resolver.look_up("tv.local") == {"error": "REFUSED"}


def test_c_library_is_subject_to_the_upstreams_rate_limit(c_library):
    resolver = make_resolver(
        HostDnsResolver, servers=(STUB,), upstreams=(FIRST,), sources=WITH_MDNS
    )
    for _ in range(5):
        resolver.namespace.limits.acquire([FIRST])
    assert resolver.look_up("tv.local") == {"error": "not sent"}


def test_lookup_that_hangs_in_the_c_library_times_out(network, monkeypatch):
    release = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: release.wait(60) and [])
    result = make_resolver(HostDnsResolver, timeout_s=0, sources=WITH_MDNS).look_up("tv.local")
    release.set()
    assert result == {"error": "timed out"}


def test_c_library_is_limited_to_one_short_attempt(c_library):
    make_resolver(HostDnsResolver, sources=WITH_MDNS).look_up("tv.local")
    assert os.environ["RES_OPTIONS"].split() == ["timeout:1", "attempts:1"]
