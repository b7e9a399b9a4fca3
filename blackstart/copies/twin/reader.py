"""Read a host's disks through one pipelined stream, and reconnect when it breaks."""

import hashlib
import shlex
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import AbstractContextManager, suppress
from pathlib import Path
from typing import Protocol

from paramiko import Channel, SSHException

from blackstart.errors import DriverError, Unproven
from blackstart.pace import paced

CHUNK = 32 << 10
"""The unit in which disks are fetched, cached and compared."""
LARGEST_READ = 1 << 20
DIGEST_SIZE = 16
SILENCE_S = paced(90.0)
"""Long enough for a sleeping disk to spin up."""
RECONNECT_DELAYS_S = (0.0, 2.0, 5.0, 10.0, 20.0)
MAY_GROW = "+"
"""Marks a path as an image file, which may grow. Whatever is beyond its end reads as zeros."""
GREETING = b"\nblackstart-reader "
REQUEST, REPLY = struct.Struct(">cBIQ"), struct.Struct(">cI")
_BROKEN = (OSError, EOFError, SSHException, DriverError)


class CommandStream(Protocol):
    """The standard input and output of a command; a paramiko channel or a socket."""

    def sendall(self, data: bytes, /) -> None: ...
    def recv(self, size: int, /) -> bytes: ...
    def settimeout(self, timeout: float | None, /) -> None: ...


OpenStream = Callable[[str], AbstractContextManager[CommandStream]]
"""Starts a shell command on the host as root."""


def digest(data: bytes) -> bytes:
    """Return the digest that the remote reader computes for a chunk."""
    return hashlib.md5(data, usedforsecurity=False).digest()


def command(paths: Sequence[str]) -> str:
    """Return the shell command that serves these disks with Python or Perl."""
    python, perl = (
        shlex.quote(Path(__file__).with_name(f"remote_reader.{suffix}").read_text())
        for suffix in ("py", "pl")
    )
    arguments = shlex.join([str(CHUNK), *paths])
    # A busy host would starve the idle I/O class, or a low CPU priority, and stall the twin.
    return f"""\
low='ionice -c 2 -n 7'; $low true 2>/dev/null || low=
for python in python3 /usr/libexec/platform-python; do
    command -v $python >/dev/null && $python -I -S -B -c 'import hashlib, mmap' 2>/dev/null &&
        exec $low $python -I -S -B -c {python} {arguments}
done
LC_ALL=C exec $low perl -e {perl} {arguments}
"""


class RemoteDiskReader:
    """The client of the remote reader. Thread-safe.

    Requests are sent at once and answered in order. A future fails with ``Unproven`` when the
    disk cannot be read or the connection cannot be restored; without ``reconnect``, when it breaks.
    """

    def __init__(
        self, open_stream: OpenStream, paths: Sequence[str], *, reconnect: bool = True
    ) -> None:
        self._open_stream, self._paths = open_stream, paths
        self._most_attempts = len(RECONNECT_DELAYS_S) if reconnect else 0
        self._lock = threading.Lock()
        self._pending: deque[tuple[bytes, Future[bytes]]] = deque()
        self._stream: CommandStream | None = None
        self._received = bytearray()
        self._boot_id: bytes | None = None
        self._error: Unproven | None = None
        self._closed = threading.Event()
        self._attempt = 0
        threading.Thread(target=self._run, name="twin-reader", daemon=True).start()

    def read(self, disk: int, offset: int, length: int) -> Future[bytes]:
        """Request the data of an aligned range of at most ``LARGEST_READ`` bytes."""
        return self._submit(REQUEST.pack(b"R", disk, length, offset))

    def digests(self, disk: int, offset: int, length: int) -> Future[bytes]:
        """Request the concatenated digests of the chunks in such a range."""
        return self._submit(REQUEST.pack(b"H", disk, length, offset))

    def close(self) -> None:
        """Fail what is pending, and end the remote reader."""
        self._closed.set()
        self._fail(Unproven("the disks were closed"))

    def _submit(self, request: bytes) -> Future[bytes]:
        future: Future[bytes] = Future()
        with self._lock:
            if self._error is not None:
                future.set_exception(self._error)
                return future
            self._pending.append((request, future))
            if self._stream is not None:
                with suppress(*_BROKEN):  # the receiving thread reconnects and sends it again
                    self._stream.sendall(request)
        return future

    def _fail(self, error: Unproven) -> None:
        with self._lock:
            self._error = self._error or error
            pending, self._pending = self._pending, deque()
        for _, future in pending:
            future.set_exception(self._error)

    def _run(self) -> None:
        while not self._closed.is_set():
            try:
                with self._open_stream(command(self._paths)) as stream:
                    self._serve(stream)
            except Unproven as error:
                return self._fail(error)
            except _BROKEN as error:
                with self._lock:
                    self._stream = None
                if self._boot_id is None or self._attempt == self._most_attempts:
                    return self._fail(Unproven(f"could not read the host's disks: {error}"))
                self._closed.wait(RECONNECT_DELAYS_S[self._attempt])
                self._attempt += 1
        return None

    def _serve(self, stream: CommandStream) -> None:
        stream.settimeout(1.0)
        _tune(stream, socket.TCP_NODELAY)
        self._received.clear()
        while GREETING not in self._received:  # a login script may print something first
            self._receive(stream)
        self._take(stream, self._received.index(GREETING) + len(GREETING))
        boot_id = self._take(stream, 37)
        if self._boot_id not in (None, boot_id):
            raise Unproven("the host rebooted while its disks were being read")
        self._boot_id = boot_id
        with self._lock:
            self._stream = stream
            stream.sendall(b"".join(request for request, _ in self._pending))
        while True:
            kind, length = REPLY.unpack(self._take(stream, REPLY.size))
            if length > LARGEST_READ:
                raise Unproven("the disk reader on the host sent a malformed reply")
            self._deliver(kind, self._take(stream, length))
            self._attempt = 0

    def _deliver(self, kind: bytes, payload: bytes) -> None:
        with self._lock:
            if not self._pending:
                raise Unproven("the disk reader on the host sent a reply without a request")
            request, future = self._pending.popleft()
        operation, disk, _, offset = REQUEST.unpack(request)
        if kind == b"E":
            reason = payload.decode(errors="replace")
            future.set_exception(Unproven(f"{self._paths[disk]}, byte {offset}: {reason}"))
        elif (operation, kind) == (b"H", b"D"):  # perl-base has no digest
            starts = range(0, len(payload), CHUNK)
            future.set_result(b"".join(digest(payload[at : at + CHUNK]) for at in starts))
        else:
            future.set_result(payload)

    def _take(self, stream: CommandStream, size: int) -> bytes:
        while len(self._received) < size:
            self._receive(stream)
        data = bytes(self._received[:size])
        del self._received[:size]
        return data

    def _receive(self, stream: CommandStream) -> None:
        since = time.monotonic()
        while not self._closed.is_set():
            # sshd leaves Nagle's algorithm on, so a delayed ACK would hold up the end of a reply.
            _tune(stream, socket.TCP_QUICKACK)
            try:
                data = stream.recv(LARGEST_READ)
            except TimeoutError:
                if self._stream is not None and not self._pending:
                    since = time.monotonic()
                if time.monotonic() - since > SILENCE_S:
                    raise TimeoutError(f"no answer for {SILENCE_S:.0f} s") from None
                continue
            if not data:
                raise EOFError(_stderr(stream) or "the connection was closed")
            self._received += data
            return
        raise Unproven("the disks were closed")


def _tune(stream: CommandStream, option: int) -> None:
    if isinstance(stream, Channel):
        with suppress(OSError, AttributeError):  # behind a jump host it is not a socket
            stream.get_transport().sock.setsockopt(socket.IPPROTO_TCP, option, 1)  # type: ignore[union-attr]


def _stderr(stream: CommandStream) -> str:
    if not isinstance(stream, Channel) or not stream.recv_stderr_ready():
        return ""
    return stream.recv_stderr(4096).decode(errors="replace").strip().rpartition("\n")[2]
