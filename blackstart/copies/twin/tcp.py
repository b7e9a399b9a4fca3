"""The client side of TCP, enough for a link that seldom loses and never reorders a frame."""

import errno
import secrets
import socket
import struct
import time
from collections.abc import Callable
from concurrent.futures import Future

FIN, SYN, RST, PSH, ACK = 1, 2, 4, 8, 16
HEADER = struct.Struct(">HHIIBBHHH")
SEGMENT_SIZE = 1200
WINDOW = 65535
RETRANSMIT_S = 1.0
_MODULUS = 1 << 32


def reset_for(segment: bytes) -> bytes | None:
    """Return the segment that refuses this one, or ``None`` if it is a reset itself."""
    source, port, sequence, acknowledged, _, flags, *_ = HEADER.unpack_from(segment)
    if flags & RST:
        return None
    if flags & ACK:
        return HEADER.pack(port, source, acknowledged, 0, 5 << 4, RST, 0, 0, 0)
    return HEADER.pack(port, source, 0, (sequence + 1) % _MODULUS, 5 << 4, RST | ACK, 0, 0, 0)


class RelayedTcpConnection:
    """A connection to a twin, relayed to a socket pair. Not thread-safe.

    Attributes:
        opened: Gets the application's socket, or the error of the handshake.
        local: Our end of the pair.
    """

    def __init__(self, ports: tuple[int, int], send: Callable[[bytes], None]) -> None:
        self._ports, self._send = ports, send
        self.opened: Future[socket.socket] = Future()
        self.local, self._application = socket.socketpair()
        self.local.setblocking(False)
        self.closed = False
        self._unacknowledged = secrets.randbelow(_MODULUS)
        self._expected = self._window = self._in_flight = 0
        self._outgoing, self._incoming = bytearray(), bytearray()
        self._peer_finished = False
        self._sent_at = 0.0

    @property
    def wants_input(self) -> bool:
        """Whether it can take more from the application."""
        return self.opened.done() and len(self._outgoing) < WINDOW

    def receive(self, segment: bytes) -> None:
        """Process a segment from the twin."""
        _, _, sequence, acknowledged, words, flags, window, *_ = HEADER.unpack_from(segment)
        progress = (acknowledged - self._unacknowledged) % _MODULUS
        if flags & RST:
            self.close(ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused"))
        elif not self.opened.done():
            if flags & SYN and flags & ACK and progress == 1:
                self._unacknowledged, self._window = acknowledged, window
                self._expected = (sequence + 1) % _MODULUS
                self._transmit(ACK)
                self.opened.set_result(self._application)
        else:
            if flags & ACK and progress <= len(self._outgoing):
                del self._outgoing[:progress]
                self._in_flight = max(0, self._in_flight - progress)
                self._unacknowledged, self._window = acknowledged, window
            data = segment[(words >> 4) * 4 :]
            if sequence == self._expected and len(self._incoming) < 16 * WINDOW:
                self._incoming += data
                self._peer_finished |= bool(flags & FIN)
                self._expected = (sequence + len(data) + (flags & FIN)) % _MODULUS
            if data or flags & (FIN | SYN) or sequence != self._expected:
                self._transmit(ACK, self._in_flight)

    def pump(self) -> None:
        """Relay what is ready in both directions, and retransmit what is overdue."""
        overdue = time.monotonic() - self._sent_at > RETRANSMIT_S
        if not self.opened.done():
            if overdue:
                self._transmit(SYN, options=struct.pack(">BBH", 2, 4, SEGMENT_SIZE))
                self._sent_at = time.monotonic()
            return
        finished = self._relay()
        if overdue:
            self._in_flight = 0
        while self._in_flight < (end := min(len(self._outgoing), self._window or int(overdue))):
            data = self._outgoing[self._in_flight : min(end, self._in_flight + SEGMENT_SIZE)]
            self._transmit(ACK | PSH, self._in_flight, bytes(data))
            self._in_flight += len(data)
            self._sent_at = time.monotonic()
        if (finished and not self._outgoing) or (self._peer_finished and not self._incoming):
            self._transmit(FIN | ACK, self._in_flight)
            self.close()

    def close(self, error: OSError | None = None) -> None:
        """End the connection; a handshake in progress fails with ``error``."""
        self.closed = True
        self.local.close()
        if not self.opened.done():
            self._application.close()
            self.opened.set_exception(error or TimeoutError("timed out"))

    def _relay(self) -> bool:
        """Exchange data with the application, and report whether it has closed its socket."""
        try:
            if self._incoming:
                del self._incoming[: self.local.send(self._incoming)]
        except BlockingIOError:
            pass
        except OSError:
            return True
        try:
            if self.wants_input:
                data = self.local.recv(WINDOW)
                self._outgoing += data
                return not data
        except BlockingIOError:
            pass
        except OSError:
            return True
        return False

    def _transmit(
        self, flags: int, offset: int = 0, data: bytes = b"", options: bytes = b""
    ) -> None:
        sequence = (self._unacknowledged + offset) % _MODULUS
        words = (HEADER.size + len(options)) // 4
        header = HEADER.pack(
            *self._ports, sequence, self._expected, words << 4, flags, WINDOW, 0, 0
        )
        self._send(header + options + data)
