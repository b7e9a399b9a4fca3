"""Test the report on who may connect to the Unix sockets of services."""

import pytest

from blackstart.observe.hoststate.agent.sockets import account_id, local_listeners, read_sockets
from blackstart.observe.hoststate.model import UnixSocket
from tests.support.agent.live_host import APP_UID, DIALOUT, DOCKER, LiveHost

SOCKET = "/run/app.sock"


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        host.start(100, "app")
        yield host


@pytest.mark.parametrize(
    ("mode", "acl", "clients"),
    [
        (0o660, [], ("group docker", "user app")),
        (0o640, [], ("user app",)),
        (0o460, [], ("group docker",)),
        (
            0o460,
            [("owning group", 0, 4), ("group", DIALOUT, 2), ("user", 0, 6)],
            ("group dialout",),
        ),
    ],
)
def test_clients_are_the_accounts_with_write_permission(host, mode, acl, clients):
    host.bind_unix(100, SOCKET, mode, uid=APP_UID, gid=DOCKER, acl=acl)
    socket = UnixSocket(**read_sockets(host.services())[SOCKET])
    assert socket == UnixSocket(owner="app.service", clients=clients, gid=DOCKER)


def test_activated_socket_belongs_to_systemd_until_its_service_runs(host):
    inode = host.bind_unix(1, SOCKET)
    assert local_listeners(host.services()) == {SOCKET: "init.scope"}
    host.open_socket(100, inode)
    assert local_listeners(host.services()) == {SOCKET: "app.service"}


def test_private_remote_and_invisible_sockets_are_left_out(host):
    host.mount("/mnt/share", "nfs4")
    host.mount("/mnt/auto", "autofs")
    host.start(200, "tmux", unit="session-2.scope")
    host.bind_unix(200, "/run/tmux.sock")
    paths = ("/run/user/1000/bus", "/run/app-12345.sock", "/mnt/share/api", "/mnt/auto/api")
    for path in (*paths, "/tmp/private.sock", SOCKET):
        host.bind_unix(100, path)
    host.path("/tmp/private.sock").unlink()
    services = host.services()
    assert ([*read_sockets(services)], services.failures) == ([SOCKET], {})


def test_failure_to_read_the_sockets_is_recorded(host):
    host.bind_unix(100, SOCKET)
    services = host.services()
    services.disks = None
    assert read_sockets(services) == {}
    assert [*services.failures] == ["the permissions of Unix sockets"]


@pytest.mark.parametrize(
    ("kind", "name", "number"),
    [
        ("user", "app", APP_UID),
        ("group", "docker", DOCKER),
        ("user", "docker", None),
        ("user", "", 0),
        ("group", "77", 77),
    ],
)
def test_account_is_given_by_name_or_number(host, kind, name, number):
    assert account_id(kind, name) == number
