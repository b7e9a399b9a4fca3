"""Test the description of a service's listeners and connections."""

import pytest

from blackstart.observe.hoststate.agent import behaviour_network
from blackstart.observe.hoststate.behaviour.model import OutgoingConnection, ServiceListener
from tests.support.agent.fake_sock_diag import ESTABLISHED, NEXT_INODE, TcpInfo
from tests.support.agent.live_host import ADDRESS, LiveHost

APP, DB = 100, 101
LOOPBACK, REMOTE = "127.0.0.1", "198.51.100.1"


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        host.start(APP, "app")
        host.start(DB, "db")
        yield host


def test_listeners_are_keyed_by_port_or_path(host):
    tcp, udp = host.bind(APP, 80), host.bind(APP, 53, "::1", "udp")
    unix = host.bind_unix(APP, "/run/app7.sock")
    host.bind_unix(APP, "\0abstract")
    host.bind(APP, 41000, "127.0.0.11")
    common = {"holder": "app", "held_s": 1000}
    assert host.service().listeners == {
        "80/tcp": ServiceListener(id=tcp, **common),
        "53/udp": ServiceListener(id=udp, is_local=True, **common),
        "/run/app*.sock": ServiceListener(id=unix, is_local=True, **common),
    }


@pytest.mark.parametrize(
    ("addresses", "is_local"),
    [((LOOPBACK, "::1"), True), ((LOOPBACK, ADDRESS), False), ((ADDRESS, LOOPBACK), False)],
)
def test_port_is_local_only_if_all_its_addresses_are(host, addresses, is_local):
    for address in addresses:
        host.bind(APP, 80, address)
    assert host.service().listeners["80/tcp"].is_local is is_local


def test_listening_unix_sockets_of_the_host_name_their_programs(host):
    host.bind_unix(DB, "/run/db5.sock")
    host.connect_unix(APP, "/run/db5.sock", DB)
    assert host.behaviour().unix_listeners == {"/run/db*.sock": "db"}


def test_connection_has_its_peer_count_and_traffic(host):
    host.bind(DB, 5432)
    traffic = TcpInfo(9000, 4500, sent=300, received=7000, segments_in=12, segments_out=5)
    inode = host.connect(APP, (LOOPBACK, 5432), local=LOOPBACK, server=DB, traffic=traffic)
    host.bind(APP, 80)
    host.start(102, "worker", unit="app.service")
    host.open_socket(102, inode)
    host.connect(102, (LOOPBACK, 5432), local=LOOPBACK, server=DB)
    services = host.behaviour().services
    assert services["app.service"].connections == {
        "db.service": OutgoingConnection(
            **{"id": inode, "holder": "app", "held_s": 1000, "descriptor": 3, "first_listener": 4},
            **{"peer": "db.service", "address": LOOPBACK, "port": 5432, "count": 2},
            **{"idle_s": 4, "sent": 300, "received": 7000, "segments": 17, "exchanges": 5},
        )
    }
    assert (services["db.service"].clients, services["db.service"].connections) == (2, {})


@pytest.mark.parametrize(
    ("local", "address", "key"),
    [
        (LOOPBACK, "127.0.0.2", "db.service"),
        (ADDRESS, ADDRESS, "db.service"),
        (ADDRESS, REMOTE, f"{REMOTE}:5432"),
    ],
)
def test_connection_that_is_not_yet_accepted_belongs_to_the_local_listener(
    host, local, address, key
):
    host.bind(DB, 5432)
    host.connect(APP, (address, 5432), local=local)
    assert [*host.service().connections] == [key]


def test_udp_listener_is_not_the_peer_of_a_tcp_connection(host):
    host.bind(DB, 53, transport="udp")
    host.connect(APP, (LOOPBACK, 53), local=LOOPBACK)
    assert [*host.service().connections] == [f"{LOOPBACK}:53"]


def test_connection_of_a_service_to_itself_is_neither_a_peer_nor_a_client(host):
    host.bind(APP, 80)
    host.connect(APP, (LOOPBACK, 80), local=LOOPBACK, server=APP)
    host.accept(APP, (ADDRESS, 80))
    service = host.service()
    assert (service.connections, service.clients) == ({}, 1)


@pytest.mark.parametrize(
    ("remote", "key"),
    [
        (("172.17.0.2", 6379), "container cache"),
        ((LOOPBACK, 16379), "container cache"),
        ((ADDRESS, 16379), "container cache"),
        ((ADDRESS, 6379), f"{ADDRESS}:6379"),
        ((REMOTE, 16379), f"{REMOTE}:16379"),
    ],
)
def test_container_is_found_by_its_address_or_published_port(host, remote, key):
    host.start_container(200, "cache", address="172.17.0.2", ports={"6379/tcp": 16379})
    host.start(201, "docker-proxy", unit="docker.service")
    host.bind(201, 16379)
    host.connect(APP, remote)
    assert [*host.service().connections] == [key]


def test_loopback_of_a_container_is_not_that_of_the_host(host):
    host.start_container(200, "web")
    host.bind(DB, 5432)
    host.accept(DB, (LOOPBACK, 5432))
    host.accept(DB, (ADDRESS, 5432))
    host.connect(200, (LOOPBACK, 5432), local=LOOPBACK)
    host.connect(200, (ADDRESS, 5432), local="172.17.0.2")
    assert host.service("container web").connections.keys() == {f"{LOOPBACK}:5432", "db.service"}


def test_unix_connection_names_the_service_and_not_systemd_that_shares_its_socket(host):
    client_end, server_end = host.open_socket(APP), host.open_socket(DB)
    host.open_socket(1, server_end)
    host.sock_diag.add_unix(APP, client_end, ESTABLISHED, peer=server_end)
    host.sock_diag.add_unix(DB, server_end, ESTABLISHED, "/run/db5.sock", peer=client_end)
    services = host.behaviour().services
    connection = services["app.service"].connections["db.service"]
    assert (connection.address, connection.port) == ("/run/db*.sock", 0)
    assert (services["app.service"].clients, services["db.service"].clients) == (0, 1)


@pytest.mark.parametrize("path", ["/run/dbus/system_bus_socket", "\0abstract", ""])
def test_system_bus_and_unnamed_sockets_are_no_connections(host, path):
    host.connect_unix(APP, path, DB)
    assert host.service().connections == {}


def test_server_in_a_login_session_is_keyed_by_its_address(host):
    host.start(200, "ssh-agent", unit="session-7.scope")
    host.connect_unix(APP, "/run/user/1000/agent", 200)
    assert host.service().connections["/run/user/*/agent"].peer == "session-7.scope"


def test_numbers_of_listeners_and_peers_are_limited(host, monkeypatch):
    monkeypatch.setattr(behaviour_network, "MOST_PEERS", 2)
    for port in (81, 82, 83):
        host.bind(APP, port)
        host.connect(APP, (REMOTE, port))
    service = host.service()
    assert (len(service.listeners), len(service.connections)) == (2, 2)


@pytest.mark.parametrize(
    ("between", "follows_client"), [("file", False), ("client", True), ("gap", True)]
)
def test_connection_follows_a_client_whose_descriptor_precedes_it(host, between, follows_client):
    host.bind(APP, 80)
    if between == "file":
        host.open_file(APP, "/srv/data")
    elif between == "client":
        host.accept(APP, (ADDRESS, 80))
    host.connect(APP, (REMOTE, 443), number=5)
    assert host.service().connections[f"{REMOTE}:443"].follows_client is follows_client


@pytest.mark.parametrize(
    ("inode", "held_s"), [(5096, 1000), (5097, 959), (76_000, 250), (NEXT_INODE + 500, 0)]
)
def test_age_of_a_connection_is_interpolated_from_its_inode(host, inode, held_s):
    host.open_file(APP, "pipe:[1000]")
    host.connect(APP, (REMOTE, 443), inode=inode)
    assert host.service().connections[f"{REMOTE}:443"].held_s == held_s


def test_sockets_in_the_arguments_are_named_with_their_servers(host):
    host.start(200, "client --db=/run/db --bus=unix:///run/bus.sock /etc/client.conf")
    host.bind_unix(DB, "/run/db")
    expected = {"/run/db": "db.service", "/run/bus.sock": ""}
    assert host.service("client.service").named_sockets == expected
