"""Answer the agent's route lookups, echo requests and DNS queries from tables in memory."""

import errno
import os
import socket
import struct
import threading
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from blackstart.observe.hoststate.agent import (
    behaviour_sockets,
    client_names,
    client_network,
    protocols,
)
from tests.support.agent.fake_host import FakeHost

_NLMSG_ERROR, _NLMSG_DONE, _SOCK_DIAG_BY_FAMILY, _RTM_NEWROUTE = 2, 3, 20, 24
_DNS_CODES = {"SERVFAIL": 2, "NXDOMAIN": 3, "REFUSED": 5}


class Route(NamedTuple):
    interface: str
    gateway: str = ""
    source: str = ""
    mtu: int = 0
    expires: int = 0


@dataclass
class FakeNamespace:
    """A network namespace, and the machines that can be reached from it.

    Attributes:
        routes: The route to each network.
        name_servers: Each server's addresses or DNS status by name. ``*`` stands for other names,
            and ``None`` for no reply.
        pingable: The addresses that answer echo requests.
        open_ports: The ``(ADDRESS, PORT)`` pairs that accept connections.
        connections: The remote ``(ADDRESS, PORT)`` of each established TCP connection.
        bound_devices: The index of the interface to which a UDP socket is bound, by inode.
        queries: The ``(SERVER, NAME)`` of each query that was sent.
        pings: The address of each echo request that was sent.
        may_be_entered: Whether setns(2) succeeds.
    """

    routes: dict[str, Route] = field(default_factory=dict)
    name_servers: dict[str, dict] = field(default_factory=dict)
    pingable: set[str] = field(default_factory=set)
    open_ports: set[tuple[str, int]] = field(default_factory=set)
    connections: list[tuple[str, int]] = field(default_factory=list)
    bound_devices: dict[int, int] = field(default_factory=dict)
    queries: list[tuple[str, str]] = field(default_factory=list)
    pings: list[str] = field(default_factory=list)
    may_be_entered: bool = True


class FakeKernel:
    """Replaces the sockets and the clock of the client modules, so that nothing is sent or awaited.

    Attributes:
        mtus: The MTU of each interface, in the order of their indexes. All namespaces share them.
        lost_pings: How many further echo requests get no reply.
        now_s: The fake monotonic time. The agent's sleeps advance it and return at once.
    """

    def __init__(self, host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
        self.mtus = {"lo": 65536, "eth0": 1500}
        self.allows_icmp, self.lost_pings, self.now_s = True, 0, 100.0
        self._host, self._thread = host, threading.local()
        self._namespaces: dict[str, FakeNamespace] = {}
        self.host_namespace = self.namespace_of(1)
        sockets = _SocketModule(socket=self._open, create_connection=self._create_connection)
        for module in (behaviour_sockets, client_network, protocols):
            monkeypatch.setattr(module, "socket", sockets)
        for module in (behaviour_sockets, client_names, client_network):
            monkeypatch.setattr(module, "enter_network", self._enter)
        clock = SimpleNamespace(monotonic=self._monotonic, sleep=self._sleep)
        monkeypatch.setattr(client_network, "time", clock)
        monkeypatch.setattr(client_network, "fcntl", SimpleNamespace(ioctl=self._read_mtu))
        monkeypatch.setattr(socket, "if_nameindex", lambda: [*enumerate(self.mtus, 1)])
        monkeypatch.setattr(socket, "if_indextoname", lambda index: [*self.mtus][index - 1])
        monkeypatch.setattr(socket, "gethostname", lambda: "Server.example.org")
        monkeypatch.setenv("RES_OPTIONS", "")  # The agent sets it.

    def namespace_of(self, pid: int) -> FakeNamespace:
        """Return the network namespace of a process. Raises ``OSError`` if it has ended."""
        link = self._host.directory / f"proc/{pid}/ns/net"
        return self._namespaces.setdefault(str(link.readlink()), FakeNamespace())

    @property
    def current_namespace(self) -> FakeNamespace:
        return getattr(self._thread, "namespace", self.host_namespace)

    def _enter(self, pid):
        if not self.namespace_of(pid).may_be_entered:
            raise OSError(errno.EPERM, "Operation not permitted")
        self._thread.namespace = self.namespace_of(pid)

    def _monotonic(self):
        self._thread.now_s = self.now_s
        return self._thread.now_s

    def _sleep(self, seconds):
        self.now_s = max(self.now_s, self._thread.now_s + seconds)

    def _read_mtu(self, _socket, _command, request):
        mtu = self.mtus[request[:16].rstrip(b"\0").decode()]
        if mtu is None:
            raise OSError(errno.ENODEV, os.strerror(errno.ENODEV))
        return struct.pack("=16xi20x", mtu)

    def _create_connection(self, address, _timeout_s):
        if address not in self.current_namespace.open_ports:
            raise TimeoutError("timed out")
        return _FakeSocket(None, self.current_namespace)

    def _open(self, family, kind, protocol=0):
        if family == socket.AF_NETLINK:
            respond = self._route if protocol == socket.NETLINK_ROUTE else _list_sockets
        elif kind == socket.SOCK_DGRAM:
            respond = _resolve
        elif self.allows_icmp:
            assert (family, protocol) in ((socket.AF_INET, 1), (socket.AF_INET6, 58))
            respond = self._echo
        else:
            raise OSError(errno.EPERM, os.strerror(errno.EPERM))
        return _FakeSocket(respond, self.current_namespace)

    def _route(self, namespace, _peer, request):
        address = ip_address(request[32:])
        family = socket.AF_INET if address.version == 4 else socket.AF_INET6
        header = (len(request), 26, 1, family, address.max_prefixlen, len(request) - 28, 1)
        assert struct.unpack_from("=IHH8xBB10xHH", request) == header
        networks = [network for network in namespace.routes if address in ip_network(network)]
        if not networks:
            return [_message(_NLMSG_ERROR, struct.pack("=i", -errno.ENETUNREACH))]
        route = namespace.routes[max(networks, key=lambda network: ip_network(network).prefixlen)]
        body = bytes(12) + _attribute(4, struct.pack("=I", [*self.mtus].index(route.interface) + 1))
        for kind, value in ((5, route.gateway), (7, route.source)):
            body += _attribute(kind, ip_address(value).packed) if value else b""
        body += _attribute(8, _attribute(2, struct.pack("=I", route.mtu))) if route.mtu else b""
        body += _attribute(12, struct.pack("=iiii16x", -1, -1, route.expires, -1))
        return [_message(_RTM_NEWROUTE, body)]

    def _echo(self, namespace, peer, request):
        """Return the request, which a raw socket may see too, another reply, and the reply."""
        address = peer[0]
        namespace.pings.append(address)
        request_type, reply_type = (128, 129) if ":" in address else (8, 0)
        has_checksum = ":" in address or sum(struct.unpack("!8H", request)) % 0xFFFF == 0
        packets = [request, bytes([reply_type]) + bytes(15)]
        if self.lost_pings:
            self.lost_pings -= 1
        elif address in namespace.pingable and request[0] == request_type and has_checksum:
            packets.append(bytes([reply_type]) + request[1:])
        return [(b"" if ":" in address else bytes(20)) + packet for packet in packets]


class _SocketModule(SimpleNamespace):
    def __getattr__(self, name):
        return getattr(socket, name)


class _FakeSocket:
    def __init__(self, respond, namespace: FakeNamespace) -> None:
        self._respond, self._namespace, self._peer, self._replies = respond, namespace, None, []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        return None

    def close(self):
        return None

    def settimeout(self, _seconds):
        return None

    def connect(self, address):
        self._peer = address

    def send(self, request):
        self._replies += self._respond(self._namespace, self._peer, request)

    def recv(self, _size):
        if not self._replies:
            raise TimeoutError("timed out")
        return self._replies.pop(0)


def _message(kind: int, body: bytes) -> bytes:
    return struct.pack("=IH10x", 16 + len(body), kind) + body


def _attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(value), kind) + value


def _list_sockets(namespace, _peer, request):
    rows = {
        (socket.AF_INET, socket.IPPROTO_TCP): [
            (inode, *remote, 0) for inode, remote in enumerate(namespace.connections, 1)
        ],
        (socket.AF_INET, socket.IPPROTO_UDP): [
            (inode, "0.0.0.0", 0, device) for inode, device in namespace.bound_devices.items()
        ],
    }.get(tuple(request[16:18]), ())
    bodies = (
        struct.pack("!6xH16x16s", port, socket.inet_aton(address))
        + struct.pack("=I24xI", device, inode)
        for inode, address, port, device in rows
    )
    messages = [_message(_SOCK_DIAG_BY_FAMILY, body) for body in bodies]
    return [*messages, _message(_NLMSG_DONE, bytes(4))]


def _resolve(namespace, peer, query):
    (server, port), labels, offset = peer, [], 12
    while length := query[offset]:
        labels.append(query[offset + 1 : offset + 1 + length].decode())
        offset += 1 + length
    name, (kind,) = ".".join(labels), struct.unpack("!H", query[-4:-2])
    namespace.queries.append((server, name))
    zone = namespace.name_servers.get(server, {"*": None})
    answer = zone.get(name, zone.get("*", "NXDOMAIN"))
    if answer is None or port != 53:
        return []
    code, addresses = (_DNS_CODES[answer], []) if isinstance(answer, str) else (0, answer)
    values = [ip_address(text).packed for text in addresses if (":" in text) == (kind == 28)]
    records = (struct.pack("!HHHIH", 0xC00C, kind, 1, 60, len(value)) + value for value in values)
    header = query[:2] + struct.pack("!3H4x", 0x8180 | code, 1, len(values))
    return [header + query[12:] + b"".join(records)]
