"""Each listener is compared under a stable key, or listed once under its unit or container."""

from itertools import permutations

import pytest

from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.model import (
    ListeningPort,
    ListeningPorts,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.reading import external_requests
from tests.support.hosts.fake_processes import HOST, Program, read_host
from tests.support.states.host_states import database, page, state

RESOLVED = Program("systemd-resolved", "127.0.0.53:53/udp")
COREDNS = Program("coredns", f"127.0.0.1:53/udp {HOST}:53/udp")
BLOCKY = Program("blocky", "198.51.100.1:53/udp")
LAN = {"IPAddress": "192.0.2.53", "Gateway": "192.0.2.1", "IPPrefixLen": 24}
ON_MACVLAN = Program("coredns", ":53/udp", network=LAN)


def gaps(*programs, **options):
    host, _ = read_host(*programs, **options)
    return compare(host, host).uncompared


@pytest.mark.parametrize("earlier", [(COREDNS, BLOCKY), (BLOCKY, RESOLVED, COREDNS)])
@pytest.mark.parametrize("later", [*permutations([RESOLVED, COREDNS, BLOCKY]), (COREDNS, BLOCKY)])
def test_probe_ids_of_dns_servers_sharing_a_port_number_do_not_depend_on_their_start_order(
    earlier, later
):
    before, first = read_host(*earlier)
    after, second = read_host(*later, baseline=before)
    assert compare(before, after).lost == ()
    old, new = ({sent["id"]: sent["address"] for sent in run} for run in (first, second))
    assert old == new


@pytest.mark.parametrize(("stopped", "left"), list(permutations([COREDNS, BLOCKY])))
def test_stopped_server_is_reported_even_if_another_server_listens_on_the_same_port(stopped, left):
    before, _ = read_host(COREDNS, BLOCKY)
    after, _ = read_host(left, baseline=before)
    assert {loss.owner for loss in compare(before, after).lost} == {f"{stopped.name}.service"}


def test_host_state_is_independent_of_the_start_order_of_two_dns_servers():
    assert read_host(RESOLVED, COREDNS) == read_host(COREDNS, RESOLVED)


@pytest.mark.parametrize(
    ("command", "port", "paths"),
    [
        ("influxd", 8086, ["/ping"]),
        ("influxd", 8088, []),
        ("syncthing serve", 8384, ["/"]),
        ("syncthing serve", 22000, []),
        ("python3 /usr/bin/radicale", 5232, ["/"]),
        ("minidlnad", 8200, ["/"]),
        ("transmission-daemon", 9091, []),
    ],
)
def test_known_application_is_queried_only_at_its_public_paths(command, port, paths):
    _, sent = read_host(Program(command, f":{port}/tcp"))
    assert [question["path"] for question in sent] == paths


def test_ports_that_were_not_compared_are_listed_on_one_line_per_service():
    assert gaps(
        Program("transmission-daemon", ":51413/tcp :9091/tcp :51413/udp"),
        Program("influxd", ":8086/tcp :8088/tcp", "influxdb.service"),
        Program("avahi-daemon", ":5353/udp :40000/udp"),
        exclude_ports=[8086],
    ) == (
        "avahi-daemon: port 5353/udp: no harmless request is known",
        (
            "influxdb: port 8088/tcp: no harmless request is known; "
            "port 8086 (/ping): compare.exclude_ports"
        ),
        "transmission-daemon: ports 9091/tcp, 51413/tcp: no harmless request is known",
    )


@pytest.mark.parametrize(
    ("program", "name"), [("aardvark-dns", "Podman's DNS server"), ("relay", "relay")]
)
def test_gap_does_not_show_the_generated_name_of_a_scope(program, name):
    server = Program(program, "10.89.0.1:53/udp", f"run-r{'a5' * 16}.scope")
    assert gaps(server) == (f"{name}: port 53/udp: no harmless request is known",)


def test_coverage_gap_names_only_the_unprobed_port_when_a_programs_other_port_is_probed():
    assert gaps(Program("syncthing", ":8384/tcp :22000/tcp")) == (
        "syncthing (port 22000/tcp skipped): no harmless request is known",
    )


def test_saved_coverage_gap_for_a_socket_activated_port_is_dropped_if_its_database_is_compared():
    ports = ListeningPorts(listeners={"3306/tcp": ListeningPort(unit="db.service")})
    stored = {"gaps": {"the answer of port 3306/tcp (systemd)": "it starts on demand"}}
    host = state(ports=ports, **database()).model_copy(update=stored)
    assert compare(host, host).uncompared == ()


def test_no_coverage_gap_is_reported_for_mariadb_dns_dhcp_client_or_chrony_ports():
    assert not gaps(
        Program("systemd", ":3306/tcp", "init.scope"),
        Program("mariadbd", ":3306/tcp"),
        Program("coredns", ":53/udp :53/tcp"),
        Program("dhclient", ":68/udp"),
        Program("chronyd", "127.0.0.1:323/udp"),
    )


def test_idle_activation_socket_is_listed_as_not_compared_under_its_service():
    host, _ = read_host(Program("systemd", ":9090/tcp", "init.scope"))
    socket = SystemdUnit(
        active="active", sub="listening", listens="[::]:9090", triggers=("ui.service",)
    )
    units = state(units=SystemdState(state="running", units={"ui.socket": socket})).units
    host = host.model_copy(update={"units": units})
    assert compare(host, host).uncompared == ("ui: port 9090/tcp: it starts on demand",)


def test_skipped_comparisons_stored_in_the_legacy_format_are_reported_grouped_by_service():
    ports = ListeningPorts(listeners={"81/tcp": ListeningPort(unit="nginx.service")})
    stored = {"gaps": {"the answer of port 81/tcp (worker)": "unknown"}, "varying": ("answers/q",)}
    host = state(ports=ports, **page()).model_copy(update=stored)
    assert compare(host, host).uncompared == (
        "nginx: port 81/tcp: unknown; answers/q: it varies by itself",
    )


@pytest.mark.parametrize(
    ("program", "start"),
    [
        (ON_MACVLAN, "container coredns: port 53/udp: only other machines on 192.0.2.0/24"),
        (Program("sonarr", ":8989/tcp", network={}), "container sonarr: port 8989/tcp: the host"),
        (Program("wiki", network={}, is_rootless=True), "container 111111111111 (wiki): its"),
        (Program("wiki", network={}, in_pod=True), "the answers and data of pods: their cluster"),
    ],
)
def test_unreachable_container_is_listed_as_not_compared_and_gets_no_request(program, start):
    (line,) = gaps(program)
    assert line.startswith(start)
    assert read_host(program)[1] == []


def test_macvlan_container_is_probed_from_the_machine_that_runs_blackstart(monkeypatch):
    def read(address, result, baseline=None):
        program = Program("coredns", ":53/udp", network=LAN | {"IPAddress": address})
        inside = read_host(program, baseline=baseline)[0].answers.value
        servers = {address: {"result": result}}
        monkeypatch.setattr(
            external_requests, "ask", lambda question, *_: servers[question["address"]]
        )
        way = external_requests.ExternalHostConnector(DirectSocketTransport(), HOST)
        questions = way.follow(baseline.answers.value, inside) if baseline else way.choose(inside)
        return state(answers=inside | way.send(questions, (), 1))

    before = read("192.0.2.53", "NOERROR")
    healthy = compare(before, read("192.0.2.54", "NOERROR", before))
    assert (healthy.lost, healthy.uncompared, healthy.compared) == ((), (), {"answer": 1})
    broken = read("192.0.2.53", "SERVFAIL", before)
    assert [loss.owner for loss in compare(before, broken).lost] == ["container coredns"]
    copy = compare(before, broken, StateComparisonOptions(isolated=True))
    assert (len(copy.lost), len(copy.uncompared)) == (0, 1)


@pytest.mark.parametrize(
    ("address", "options"),
    [("203.0.113.7", {}), (HOST, {"exclude_ports": [53]}), (HOST, {"requests": False})],
)
def test_macvlan_address_is_not_probed_over_a_vpn_on_an_excluded_port_or_with_requests_disabled(
    address, options
):
    host, _ = read_host(ON_MACVLAN, **options)
    assert (
        external_requests.ExternalHostConnector(DirectSocketTransport(), address).choose(
            host.answers.value
        )
        == []
    )
