"""Answer the agent's sock_diag(7) requests from sockets that exist only in a list."""

import errno
import itertools
import socket
import struct
from types import SimpleNamespace
from typing import NamedTuple

import pytest

from blackstart.observe.hoststate.agent import behaviour_network, behaviour_sockets

ESTABLISHED, TIME_WAIT, UNCONNECTED, LISTEN = 1, 6, 7, 10
NEXT_INODE = 101_000
_PROTOCOLS = {"tcp": socket.IPPROTO_TCP, "udp": socket.IPPROTO_UDP}
_NLMSG_ERROR, _NLMSG_DONE, _SOCK_DIAG_BY_FAMILY = 2, 3, 20


class TcpInfo(NamedTuple):
    """The counters of a connection's ``struct tcp_info``."""

    last_sent_ms: int = 0
    last_received_ms: int = 0
    sent: int = 0
    received: int = 0
    segments_in: int = 0
    segments_out: int = 0


class _Record(NamedTuple):
    network: str
    family: int
    protocol: int
    state: int
    message: bytes
    tcp_info: bytes = b""


class FakeSockDiag:
    """The socket tables of all network namespaces.

    Attributes:
        errors: The errno with which a query fails, by address family and protocol.
        forbidden: The namespaces that the agent may not enter.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, network_of) -> None:
        self.errors, self.forbidden = {}, set()
        self.inodes = itertools.count(1000)
        self._network_of, self._network = network_of, ""
        self._records, self._replies = [], []
        module = SimpleNamespace(**vars(socket) | {"socket": lambda *_: self})
        monkeypatch.setattr(behaviour_sockets, "socket", module)
        monkeypatch.setattr(behaviour_sockets, "enter_network", self._enter)
        monkeypatch.setattr(behaviour_network, "next_inode", lambda: NEXT_INODE)

    def add_inet(
        self, pid, inode, state, local, *, remote=None, transport="tcp", traffic=None, device=0
    ) -> None:
        family = socket.AF_INET6 if ":" in local[0] else socket.AF_INET
        ends = local, remote or ("::" if ":" in local[0] else "0.0.0.0", 0)
        message = struct.pack("!BB2xHH", family, state, *(port for _, port in ends))
        message += b"".join(socket.inet_pton(family, host).ljust(16, b"\0") for host, _ in ends)
        message += struct.pack("=I24xI", device, inode)
        info = _attribute(2, struct.pack("=44xI4xI64xQQ16xII", *traffic)) if traffic else b""
        network = self._network_of(pid)
        self._records.append(_Record(network, family, _PROTOCOLS[transport], state, message, info))

    def add_unix(self, pid, inode, state, path="", *, peer=0, kind=socket.SOCK_STREAM) -> None:
        """Add a Unix socket. An abstract one has a ``path`` that starts with a null byte."""
        message = struct.pack("=BBBxI8x", socket.AF_UNIX, kind, state, inode)
        message += _attribute(0, path.encode() + b"\0") if path else b""
        message += _attribute(2, struct.pack("=I", peer)) if peer else b""
        self._records.append(_Record(self._network_of(pid), socket.AF_UNIX, 0, state, message))

    def send(self, request: bytes) -> None:
        length, family, protocol, extensions, states = struct.unpack_from("=I12xBBBxI", request)
        if error := self.errors.get((family, protocol), length != len(request) and errno.EINVAL):
            self._replies = [_message(_NLMSG_ERROR, struct.pack("=i", -error))]
            return
        messages = b"".join(
            _message(_SOCK_DIAG_BY_FAMILY, record.message + record.tcp_info * (extensions == 2))
            for record in self._records
            if record[:3] == (self._network, family, protocol) and states >> record.state & 1
        )
        self._replies = [*filter(None, [messages]), _message(_NLMSG_DONE, bytes(4))]

    def recv(self, size: int) -> bytes:
        return self._replies.pop(0)[:size]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        return None

    def _enter(self, pid: int) -> None:
        self._network = self._network_of(pid)
        if self._network in self.forbidden:
            raise OSError(errno.EPERM, "Operation not permitted")


def _attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)


def _message(kind: int, payload: bytes) -> bytes:
    return struct.pack("=IH10x", 16 + len(payload), kind) + payload
