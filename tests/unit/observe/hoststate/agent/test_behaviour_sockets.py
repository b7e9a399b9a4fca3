"""Test the decoding of the kernel's sock_diag replies."""

import errno
import socket
import struct

import pytest

from blackstart.observe.hoststate.agent.behaviour_sockets import (
    UnixSocket,
    netlink_attributes,
    read_namespace,
)
from blackstart.observe.hoststate.agent.processes import ListeningSocket
from tests.support.agent.fake_sock_diag import ESTABLISHED, LISTEN, TIME_WAIT, UNCONNECTED, TcpInfo
from tests.support.agent.live_host import LiveHost

LOCAL, REMOTE = ("192.0.2.10", 40000), ("198.51.100.1", 443)


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def test_listeners_have_their_transport_address_and_interface(host):
    host.sock_diag.add_inet(1, 5, LISTEN, ("2001:db8::1", 80))
    host.sock_diag.add_inet(1, 6, UNCONNECTED, ("0.0.0.0", 67), transport="udp", device=3)
    assert read_namespace(1, {5, 6})[2] == {
        5: ListeningSocket("tcp", "2001:db8::1", 80, "socket:[5]"),
        6: ListeningSocket("udp", "0.0.0.0", 67, "socket:[6]", 3),
    }


def test_only_established_connections_with_the_requested_inodes_are_listed(host):
    for inode, state in ((4, ESTABLISHED), (5, ESTABLISHED), (6, TIME_WAIT)):
        host.sock_diag.add_inet(1, inode, state, LOCAL, remote=REMOTE)
    assert [*read_namespace(1, {5, 6})[0]] == [5]


def test_ipv4_connection_of_an_ipv6_socket_has_plain_addresses(host):
    local, remote = [(f"::ffff:{address}", port) for address, port in (LOCAL, REMOTE)]
    host.sock_diag.add_inet(1, 5, ESTABLISHED, local, remote=remote)
    connection = read_namespace(1, {5})[0][5]
    assert (connection.local, connection.remote, connection.traffic()) == (LOCAL, REMOTE, {})


@pytest.mark.parametrize(("last_sent_ms", "idle_s"), [(2999, 2), (90_000, 60)])
def test_idle_time_counts_from_the_last_data_in_either_direction(host, last_sent_ms, idle_s):
    traffic = TcpInfo(
        last_sent_ms, 60_000, sent=1 << 33, received=20, segments_in=3, segments_out=8
    )
    host.sock_diag.add_inet(1, 5, ESTABLISHED, LOCAL, remote=REMOTE, traffic=traffic)
    expected = {"idle_s": idle_s, "sent": 1 << 33, "received": 20, "segments": 11, "exchanges": 3}
    assert read_namespace(1, {5})[0][5].traffic() == expected


def test_unix_sockets_are_listed_without_datagram_sockets(host):
    host.sock_diag.add_unix(1, 5, LISTEN, "\0bus")
    host.sock_diag.add_unix(1, 6, ESTABLISHED, "/run/a.sock", peer=7)
    host.sock_diag.add_unix(1, 7, ESTABLISHED, peer=6)
    host.sock_diag.add_unix(1, 8, ESTABLISHED, "/dev/log", kind=socket.SOCK_DGRAM)
    assert read_namespace(1, ())[1] == {
        5: UnixSocket("@bus", 0, is_listening=True),
        6: UnixSocket("/run/a.sock", 7, is_listening=False),
        7: UnixSocket("", 6, is_listening=False),
    }


@pytest.mark.parametrize(
    "query",
    [
        (socket.AF_INET6, socket.IPPROTO_TCP),
        (socket.AF_INET, socket.IPPROTO_UDP),
        (socket.AF_UNIX, 0),
    ],
    ids=["ipv6", "udp_diag", "unix_diag"],
)
def test_kernel_may_lack_an_optional_module(host, query):
    inode = host.bind(1, 80)
    host.sock_diag.errors[query] = errno.ENOENT
    assert [*read_namespace(1, {inode})[2]] == [inode]


@pytest.mark.parametrize(
    ("error", "message"), [(errno.ENOENT, "no tcp_diag"), (errno.EPERM, "not permitted")]
)
def test_failure_to_list_tcp_sockets_is_an_error(host, error, message):
    host.sock_diag.errors[socket.AF_INET, socket.IPPROTO_TCP] = error
    with pytest.raises(OSError, match=message):
        read_namespace(1, ())


def test_attributes_are_aligned_and_may_be_empty():
    attributes = ((5, 1, b"a\0\0\0"), (0, 2, b""), (8, 3, b"bcde"), (4, 4, b""))
    message = b"".join(struct.pack("=HH", size, kind) + value for size, kind, value in attributes)
    assert netlink_attributes(b"head" + message, 4) == {1: b"a", 2: b"", 3: b"bcde", 4: b""}
