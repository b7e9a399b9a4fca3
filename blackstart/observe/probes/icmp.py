"""Probe hosts with ICMP echo (RFC 792, RFC 4443). icmplib opens the sockets and decodes errors.

One socket per IP version serves all targets. A raw socket receives every ICMP packet of the
machine, so with one socket per request (icmplib's ``async_ping``) the work would grow
quadratically. Without privileges, ``net.ipv4.ping_group_range`` (icmp(7)) must allow the group.
"""

import asyncio
import secrets
import socket
import sys
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from itertools import count
from struct import Struct, error, iter_unpack
from typing import Any, NamedTuple

from icmplib import (
    ICMPLibError,
    ICMPReply,
    ICMPSocketError,
    ICMPv4Socket,
    ICMPv6Socket,
    SocketPermissionError,
    multiping,
)

from blackstart.errors import ProbeBroken
from blackstart.model.values.ip_addresses import family
from blackstart.observe.probes.base import (
    OnAnswer,
    ProbeRequestSkippedError,
    ProbeResult,
    failure_from_error,
)

# --- Timeouts, with one timer for all requests that expire at about the same time
#
# ``asyncio.timeout`` creates and cancels a timer per request, which costs more than the request.

TICK_S = 0.01
"""The granularity of timeouts, in seconds."""


class TimeoutWheel:
    """Tracks the timeouts of many numbered requests with a few shared timers (a timer wheel).

    ``late`` is called with the number of each request that times out.
    """

    def __init__(self, late: Callable[[int], None]) -> None:
        self._on_timeout = late
        self._ticks: dict[int, set[int]] = {}

    def requests_expiring_after(self, seconds: float) -> set[int]:
        """Return the set of requests that expire after ``seconds``; callers add and discard."""
        loop = asyncio.get_running_loop()
        tick = int((loop.time() + seconds) / TICK_S) + 1
        waiting = self._ticks.get(tick)
        if waiting is None:
            waiting = self._ticks[tick] = set()
            loop.call_at(tick * TICK_S, self._expire_tick, tick)
        return waiting

    def _expire_tick(self, tick: int) -> None:
        for number in tuple(self._ticks.pop(tick)):
            self._on_timeout(number)


# --- Encoding echo requests and decoding replies (RFC 792, RFC 4443)
#
# icmplib builds each request anew, with a checksum loop in Python, an address lookup and two socket
# options. With its reader, that is two thirds of the processor time of a ping. Here only the
# sequence number and the checksum change from one request to the next.

PAYLOAD = b"blackstart probe"
REQUESTS = {4: 8, 6: 128}
REPLIES = {4: 0, 6: 129}
FAILURES = {4: frozenset({3, 11, 12}), 6: frozenset({1, 3, 4})}
"""The ICMP types that report an undelivered request. Others, such as a redirect, do not."""
_HEADER = Struct("!BBHHH")
_IPV6_HEADER = 40


class IcmpMessage(NamedTuple):
    """A decoded ICMP message about an echo request: its reply, or a delivery error."""

    kind: int
    code: int
    ident: int
    sequence: int


@dataclass(slots=True)
class IcmpEchoCodec:
    """Encodes and decodes the ICMP echo packets of one socket.

    ``headed`` is true if the socket's received packets begin with the IP header.
    """

    version: int
    ident: int
    headed: bool
    _request: int = field(init=False)
    _sum: int = field(init=False)

    def __post_init__(self) -> None:
        self._request = REQUESTS[self.version]
        header = _HEADER.pack(self._request, 0, 0, self.ident, 0)
        self._sum = sum(word for (word,) in iter_unpack("!H", header + PAYLOAD))

    def encode_request(self, sequence: int) -> bytes:
        """Encode the echo request with this sequence number. For IPv6 the kernel sets the sum."""
        total = self._sum + sequence
        total = (total & 0xFFFF) + (total >> 16)
        total = (total & 0xFFFF) + (total >> 16)
        checksum = ~total & 0xFFFF
        return _HEADER.pack(self._request, 0, checksum, self.ident, sequence) + PAYLOAD

    def decode_packet(self, packet: bytes) -> IcmpMessage | None:
        """Decode a packet about an echo request; return ``None`` for any other packet."""
        try:
            start = (packet[0] & 15) * 4 if self.headed else 0
            kind, code, _, ident, sequence = _HEADER.unpack_from(packet, start)
            if kind in FAILURES[self.version]:
                start += _HEADER.size  # the request that failed follows, with its IP header
                start += (packet[start] & 15) * 4 if self.version == 4 else _IPV6_HEADER
                request, _, _, ident, sequence = _HEADER.unpack_from(packet, start)
                return (
                    IcmpMessage(kind, code, ident, sequence) if request == self._request else None
                )
        except IndexError, error:
            return None
        return IcmpMessage(kind, code, ident, sequence) if kind == REPLIES[self.version] else None


# --- The shared sockets and the probe

REMEDY = (
    "no permission to send ICMP; run as root, or add your group to the sysctl "
    "net.ipv4.ping_group_range"
)
BUFFER = 1 << 22
"""The size of the send and receive buffers in bytes.

The default of 208 KiB holds a few hundred small packets, and all targets share it with dead
neighbours, whose packets wait for an ARP reply.
"""
_FORCED = {socket.SO_SNDBUF: 32, socket.SO_RCVBUF: 33}
"""SO_SNDBUFFORCE and SO_RCVBUFFORCE, which Python lacks; root can exceed limits with them."""
ANSWERED = ProbeResult(True)
AT_ONCE = 8192
"""The most packets to read in a row, which is more than the buffer holds.

If sending outpaced reading, the probe would mistake its own delay for an outage.
"""
_SOL_RAW, _ICMP_FILTER = 255, 1
"""The raw(7) constants for filtering ICMP types, which Python lacks."""


@dataclass(frozen=True, slots=True)
class _OpenIcmpSocket:
    """An open ICMP socket of one IP version, with its codec."""

    opened: ICMPv4Socket | ICMPv6Socket
    sock: socket.socket
    echo: IcmpEchoCodec


class IcmpEchoSocket:
    """The shared ICMP sockets of a drill, which match replies to requests by sequence number."""

    def __init__(self) -> None:
        self._sockets: dict[int, _OpenIcmpSocket] = {}
        self._destinations: dict[str, tuple[_OpenIcmpSocket, Any]] = {}
        self._waiting: dict[int, tuple[OnAnswer, float, set[int]]] = {}
        self._timeouts = TimeoutWheel(self._on_timeout)
        self._sequence = count(1)

    def send_echo_request(self, address: str, timeout_s: float, on_result: OnAnswer) -> None:
        """Send one echo request, and call ``on_result`` once, within ``timeout_s`` seconds.

        Raises ``OSError``, ``ProbeBroken`` or ``ProbeRequestSkippedError`` if the request was not
        sent.
        """
        line, destination = self._destinations.get(address) or self._resolve_destination(address)
        number = next(self._sequence) & 0xFFFF
        if number in self._waiting:
            raise ProbeRequestSkippedError("65536 ICMP requests are already waiting for a reply")
        try:
            line.sock.sendto(line.echo.encode_request(number), destination)
        except BlockingIOError as error:
            raise ProbeRequestSkippedError("the send buffer of the ICMP socket is full") from error
        bound = self._timeouts.requests_expiring_after(timeout_s)
        bound.add(number)
        self._waiting[number] = on_result, timeout_s, bound

    def _on_timeout(self, number: int) -> None:
        timeout_s = self._waiting[number][1]
        self._deliver_result(number, ProbeResult(False, f"no ping reply within {timeout_s:g} s"))

    def _deliver_result(self, number: int, outcome: ProbeResult | Exception) -> None:
        waiting = self._waiting.pop(number, None)
        if waiting is not None:
            on_result, _, bound = waiting
            bound.discard(number)
            on_result(outcome)

    def _resolve_destination(self, address: str) -> tuple[_OpenIcmpSocket, Any]:
        """Look up and cache the socket and the socket address for a target."""
        line = self._socket_for(family(address) or 4)
        found = socket.getaddrinfo(address, None, line.sock.family, line.sock.type)
        self._destinations[address] = line, found[0][4]
        return self._destinations[address]

    def _socket_for(self, version: int) -> _OpenIcmpSocket:
        if version not in self._sockets:
            opened = _open_icmp_socket(version)
            opened.blocking = False
            headed = _is_unfiltered(opened) and version == 4
            if sys.platform == "linux":
                _enlarge_buffers(opened.sock)
            if headed and sys.platform == "linux":
                wanted = sum(1 << kind for kind in (REPLIES[4], *FAILURES[4]))
                mask = (~wanted & 0xFFFFFFFF).to_bytes(4, sys.byteorder)
                opened.sock.setsockopt(_SOL_RAW, _ICMP_FILTER, mask)
            echo = IcmpEchoCodec(version, ident=secrets.randbelow(1 << 16), headed=headed)
            line = self._sockets[version] = _OpenIcmpSocket(opened, opened.sock, echo)
            asyncio.get_running_loop().add_reader(line.sock, self._read_replies, line)
        return self._sockets[version]

    def _read_replies(self, line: _OpenIcmpSocket) -> None:
        raw, ident = _is_unfiltered(line.opened), line.echo.ident
        try:
            for _ in range(AT_ONCE):
                heard = line.echo.decode_packet(line.sock.recv(1024))
                # Linux assigns a ping socket its own identifier, and filters by it.
                if heard is None or (raw and heard.ident != ident):
                    continue
                self._deliver_result(heard.sequence, _interpret_message(line.echo.version, heard))
        except BlockingIOError:
            return
        except OSError as error:
            asyncio.get_running_loop().remove_reader(line.sock)
            self._fail_pending(ProbeBroken(f"the ICMP socket failed: {error}"))

    def _fail_pending(self, error: ProbeBroken) -> None:
        for number in tuple(self._waiting):
            self._deliver_result(number, error)

    async def close(self) -> None:
        """Stop reading and close. Safe to repeat."""
        lines, self._sockets = self._sockets, {}
        self._destinations.clear()
        for line in lines.values():
            asyncio.get_running_loop().remove_reader(line.sock)
            line.opened.close()


def _is_unfiltered(opened: ICMPv4Socket | ICMPv6Socket) -> bool:
    """Return whether a socket gets packets as a raw one does, as every ICMP socket on macOS."""
    return opened.is_privileged or sys.platform != "linux"


def _enlarge_buffers(sock: socket.socket) -> None:
    for option, forced in _FORCED.items():
        try:
            sock.setsockopt(socket.SOL_SOCKET, forced, BUFFER)
        except PermissionError:
            sock.setsockopt(socket.SOL_SOCKET, option, BUFFER)


def _interpret_message(version: int, heard: IcmpMessage) -> ProbeResult | Exception:
    """Convert an ICMP message to a ``ProbeResult``, or an exception if this machine is at fault."""
    if heard.kind == REPLIES[version]:
        return ANSWERED
    try:
        ICMPReply(
            source=None,
            family=version,
            id=heard.ident,
            sequence=heard.sequence,
            type=heard.kind,
            code=heard.code,
            bytes_received=0,
            time=0.0,
        ).raise_for_status()
    except ICMPLibError as error:
        try:
            return failure_from_error(error)
        except ProbeBroken as own:
            return own
    return ProbeResult(False, f"the ping was answered with an ICMP error of type {heard.kind}")


def may_ping() -> bool:
    """Return whether this user may send ICMP echo requests."""
    try:
        _open_icmp_socket(4).close()
    except ProbeBroken:
        return False
    return True


def find_silent(addresses: Iterable[str], timeout_s: float) -> frozenset[str]:
    """Return the addresses that answer neither of two pings; none if pings cannot be sent."""
    silent = list(addresses)
    try:
        with _open_icmp_socket(4) as opened:
            is_raw = opened.is_privileged
        for _ in range(2):
            if silent:
                hosts = multiping(silent, count=1, timeout=timeout_s, privileged=is_raw)
                silent = [host.address for host in hosts if not host.is_alive]
    except ProbeBroken, ICMPLibError:
        return frozenset()
    return frozenset(silent)


def _open_icmp_socket(version: int) -> ICMPv4Socket | ICMPv6Socket:
    """Open a ping socket, whose replies the kernel filters, or else a raw socket."""
    for privileged in (False, True):
        try:
            return (ICMPv6Socket if version == 6 else ICMPv4Socket)(privileged=privileged)
        except SocketPermissionError:
            continue
        except ICMPSocketError as error:
            raise ProbeBroken(f"cannot open an ICMP socket: {error}") from error
    raise ProbeBroken(REMEDY)


@dataclass(frozen=True, slots=True)
class IcmpProbe:
    """A probe of whether an address replies to ping. All probes of a drill share ``sockets``."""

    name: str
    subject: str
    address: str
    timeout_s: float
    sockets: IcmpEchoSocket
    kind: str = "icmp"
    max_rate_hz: float | None = None

    def send(self, on_result: OnAnswer) -> None:
        """Send one ping.

        Raises ``ProbeRequestSkippedError``, or ``ProbeBroken`` without permission or route.
        """
        try:
            self.sockets.send_echo_request(self.address, self.timeout_s, on_result)
        except OSError as error:
            on_result(failure_from_error(error))

    async def probe_once(self) -> ProbeResult:
        """Send one ping and wait for its result."""
        answer: asyncio.Future[ProbeResult] = asyncio.get_running_loop().create_future()

        def on_result(outcome: ProbeResult | Exception) -> None:
            if answer.done():
                return
            if isinstance(outcome, Exception):
                answer.set_exception(outcome)
            else:
                answer.set_result(outcome)

        self.send(on_result)
        return await answer

    async def close(self) -> None:
        """Close the shared sockets; the first probe to be closed does this for all."""
        await self.sockets.close()
