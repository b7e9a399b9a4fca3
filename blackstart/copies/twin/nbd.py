"""Export one cached disk to QEMU over a socket pair, read-only, with the NBD protocol."""

import errno
import socket
import struct
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from typing import BinaryIO

from blackstart.copies.twin.blocks import DiskBlockCache

_OPTION, _OPTION_REPLY = struct.Struct(">8sII"), struct.Struct(">QIII")
_REQUEST, _REPLY = struct.Struct(">IHH8sQI"), struct.Struct(">II8s")
_OPT_GO, _REP_ACK, _REP_INFO, _REP_UNSUPPORTED = 7, 1, 3, 2**31 + 1
_CMD_READ, _CMD_WRITE, _CMD_DISCONNECT = 0, 1, 2
_HAS_FLAGS, _READ_ONLY = 1, 2
_QEMU_REQUESTS = 16
_LARGEST_REQUEST = 32 << 20


def export(cache: DiskBlockCache, disk: int) -> socket.socket:
    """Return the client's end of a new export, which is served until that end is closed."""
    ours, theirs = socket.socketpair()
    threading.Thread(
        target=_NbdExport(cache, disk, ours).serve, name="twin-nbd", daemon=True
    ).start()
    return theirs


class _NbdExport:
    def __init__(self, cache: DiskBlockCache, disk: int, connection: socket.socket) -> None:
        self._cache, self._disk, self._connection = cache, disk, connection
        self._size = cache.disks[disk].size
        self._sending = threading.Lock()

    def serve(self) -> None:
        with (
            self._connection,
            self._connection.makefile("rb") as incoming,
            suppress(OSError, struct.error),  # QEMU has ended
        ):
            self._negotiate(incoming)
            self._transmit(incoming)

    def _negotiate(self, incoming: BinaryIO) -> None:
        self._connection.sendall(b"NBDMAGICIHAVEOPT\0\3")  # fixed newstyle, no zeroes
        incoming.read(4)
        while True:
            _, option, length = _OPTION.unpack(incoming.read(_OPTION.size))
            incoming.read(length)
            if option == _OPT_GO:
                info = struct.pack(">HQH", 0, self._size, _HAS_FLAGS | _READ_ONLY)
                self._reply_to_option(option, _REP_INFO, info)
                self._reply_to_option(option, _REP_ACK)
                return
            self._reply_to_option(option, _REP_UNSUPPORTED)

    def _reply_to_option(self, option: int, kind: int, data: bytes = b"") -> None:
        self._connection.sendall(
            _OPTION_REPLY.pack(0x3E889045565A9, option, kind, len(data)) + data
        )

    def _transmit(self, incoming: BinaryIO) -> None:
        pool = ThreadPoolExecutor(_QEMU_REQUESTS, "twin-nbd")
        try:
            while True:
                _, _, kind, handle, offset, length = _REQUEST.unpack(incoming.read(_REQUEST.size))
                if kind in (_CMD_DISCONNECT, _CMD_WRITE):  # a write ends a read-only export
                    return
                if kind != _CMD_READ or not 0 < length <= min(
                    self._size - offset, _LARGEST_REQUEST
                ):
                    self._reply(handle, errno.EINVAL)
                elif waiting := self._cache.request(self._disk, offset, length):
                    pool.submit(self._answer, handle, offset, length, waiting)
                else:
                    self._answer(handle, offset, length, [])
        finally:
            pool.shutdown(wait=False, cancel_futures=True)

    def _answer(self, handle: bytes, offset: int, length: int, waiting: list[Future[None]]) -> None:
        with suppress(OSError, ValueError):  # QEMU has ended, or the cache is closed
            if not self._cache.wait(waiting):
                self._reply(handle, errno.EIO)
            else:
                self._reply(handle, 0, self._cache.read(self._disk, offset, length))

    def _reply(self, handle: bytes, error: int, data: bytes = b"") -> None:
        with self._sending:
            self._connection.sendall(_REPLY.pack(0x67446698, error, handle) + data)
