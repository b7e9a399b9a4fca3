"""List the sockets of a network namespace with their traffic, through sock_diag(7)."""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Container, Iterator
from contextlib import suppress
from itertools import product
from typing import NamedTuple

from blackstart.observe.hoststate.agent.jobs import enter_network
from blackstart.observe.hoststate.agent.processes import ListeningSocket

_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST = 4, 20, 0x301
_NLMSG_ERROR, _NLMSG_DONE = 2, 3
_ESTABLISHED, _UNCONNECTED, _LISTEN = 1, 7, 10
_QUERIES = {
    "tcp": (socket.IPPROTO_TCP, 1 << _ESTABLISHED | 1 << _LISTEN),
    "udp": (socket.IPPROTO_UDP, 1 << _UNCONNECTED),
}
_INET_DIAG_INFO = 2
_UNIX_DIAG_NAME, _UNIX_DIAG_PEER, _UDIAG_SHOW_NAME_AND_PEER = 0, 2, 5
_TCP_INFO = struct.Struct("=44xI4xI64xQQ16xII")
"""last_data_sent, last_data_recv, bytes_acked, bytes_received, data_segs_in and data_segs_out."""

Address = tuple[str, int]


class InetSocket(NamedTuple):
    """A TCP or UDP socket; ``message`` is the kernel's record of it."""

    local: Address
    remote: Address
    message: bytes

    def traffic(self) -> dict[str, int]:
        """Return the seconds since its last data, and the bytes and segments of data so far."""
        info = netlink_attributes(self.message, 72).get(_INET_DIAG_INFO, b"")
        if len(info) < _TCP_INFO.size:
            return {}
        sent_ms, received_ms, sent, received, *segments = _TCP_INFO.unpack_from(info)
        idle_s = min(sent_ms, received_ms) // 1000
        return {
            "idle_s": idle_s,
            "sent": sent,
            "received": received,
            "segments": sum(segments),
            "exchanges": min(segments),
        }


class UnixSocket(NamedTuple):
    """A Unix socket. A listener and the connections that it has accepted have a ``path``."""

    path: str
    peer: int
    is_listening: bool


def read_namespace(
    pid: int, inodes: Container[int]
) -> tuple[dict[int, InetSocket], dict[int, UnixSocket], dict[int, ListeningSocket]]:
    """Return the TCP connections, Unix sockets and listening ports that a process can see.

    Each is keyed by its inode; of TCP and UDP, only ``inodes`` are decoded. The caller stays in
    that network namespace, so it must be a child process. Raises ``OSError``.
    """
    enter_network(pid)
    tcp: dict[int, InetSocket] = {}
    unix: dict[int, UnixSocket] = {}
    listeners: dict[int, ListeningSocket] = {}
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as channel:
        for transport, family in product(_QUERIES, (socket.AF_INET, socket.AF_INET6)):
            try:
                for inode, end in _inet_sockets(channel, family, *_QUERIES[transport], inodes):
                    if end.remote[1]:
                        tcp[inode] = end
                    else:
                        (device,) = struct.unpack_from("=I", end.message, 40)
                        listeners[inode] = ListeningSocket(
                            transport, *end.local, f"socket:[{inode}]", device
                        )
            except FileNotFoundError:  # a kernel may lack IPv6 and udp_diag
                if (transport, family) == ("tcp", socket.AF_INET):
                    raise OSError("the kernel has no tcp_diag") from None
        with suppress(FileNotFoundError):
            unix.update(_unix_sockets(channel))
    return tcp, unix, listeners


def next_inode() -> int:
    """Return the inode of a new socket. The kernel numbers sockets and pipes from one counter."""
    with socket.socket(socket.AF_UNIX) as new:
        return os.fstat(new.fileno()).st_ino


def _inet_sockets(
    channel: socket.socket, family: int, protocol: int, states: int, inodes: Container[int]
) -> Iterator[tuple[int, InetSocket]]:
    size, extensions = 4 if family == socket.AF_INET else 16, 1 << (_INET_DIAG_INFO - 1)
    request = struct.pack("=BBBxI48x", family, protocol, extensions, states)
    for message in _dump(channel, request):
        (inode,) = struct.unpack_from("=I", message, 68)
        if inode not in inodes:
            continue
        local_port, remote_port = struct.unpack_from("!HH", message, 4)
        local = socket.inet_ntop(family, message[8 : 8 + size]).removeprefix("::ffff:")
        remote = socket.inet_ntop(family, message[24 : 24 + size]).removeprefix("::ffff:")
        yield inode, InetSocket((local, local_port), (remote, remote_port), message)


def _unix_sockets(channel: socket.socket) -> Iterator[tuple[int, UnixSocket]]:
    states = 1 << _ESTABLISHED | 1 << _LISTEN
    request = struct.pack("=B3xI4xI8x", socket.AF_UNIX, states, _UDIAG_SHOW_NAME_AND_PEER)
    for message in _dump(channel, request):
        kind, state, inode = struct.unpack_from("=xBBxI", message)
        if kind != socket.SOCK_DGRAM:
            attributes = netlink_attributes(message, 16)
            path = attributes.get(_UNIX_DIAG_NAME, b"").rstrip(b"\0").replace(b"\0", b"@")
            (peer,) = struct.unpack("=I", attributes.get(_UNIX_DIAG_PEER, bytes(4)))
            yield inode, UnixSocket(path.decode(errors="replace"), peer, state == _LISTEN)


def _dump(channel: socket.socket, request: bytes) -> Iterator[bytes]:
    header = struct.pack("=IHH8x", 16 + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST)
    channel.send(header + request)
    while True:
        data, offset = channel.recv(1 << 16), 0
        while offset < len(data):
            length, kind, status = struct.unpack_from("=IH10xi", data, offset)
            if kind in (_NLMSG_ERROR, _NLMSG_DONE):
                if status < 0:
                    raise OSError(-status, os.strerror(-status))
                return
            yield data[offset + 16 : offset + length]
            offset += (length + 3) & ~3


def netlink_attributes(message: bytes, offset: int) -> dict[int, bytes]:
    """Return the attributes that begin at an offset of a netlink message, by their type."""
    attributes = {}
    while offset + 4 <= len(message):
        length, kind = struct.unpack_from("=HH", message, offset)
        attributes[kind] = message[offset + 4 : offset + length]
        offset += max(4, (length + 3) & ~3)
    return attributes
