"""ICMP echo (RFC 792, RFC 4443). icmplib opens the sockets and explains the errors.

One socket for each family serves all targets: a raw socket receives every ICMP packet of the
machine, so that one socket for each question (icmplib's ``async_ping``) would process questions
times answers. Without privileges, ``net.ipv4.ping_group_range`` (icmp(7)) must allow the group.
"""

from __future__ import annotations

import asyncio
import secrets
import socket
import sys
from collections.abc import Callable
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
)

from blackstart.errors import ProbeBroken
from blackstart.model.families import family
from blackstart.probes.base import Answer, NotAsked, OnAnswer, down

# --- Ends what waits too long, with one timer for all that is due at about the same time.
#
# ``asyncio.timeout`` makes and cancels a timer for every question, which costs more than to ask it.

TICK_S = 0.01
"""Seconds by which a wait may exceed its bound."""


class Bounds:
    """Bounds of questions, by their numbers, on the running event loop.

    ``late`` is called with each whose time is over.
    """

    def __init__(self, late: Callable[[int], None]) -> None:
        self._late = late
        self._ticks: dict[int, set[int]] = {}

    def after(self, seconds: float) -> set[int]:
        """Those that are late after so many seconds. Add questions, and discard answered ones."""
        loop = asyncio.get_running_loop()
        tick = int((loop.time() + seconds) / TICK_S) + 1
        waiting = self._ticks.get(tick)
        if waiting is None:
            waiting = self._ticks[tick] = set()
            loop.call_at(tick * TICK_S, self._end, tick)
        return waiting

    def _end(self, tick: int) -> None:
        for number in tuple(self._ticks.pop(tick)):
            self._late(number)


# --- Echo requests and what answers them, as bytes (RFC 792, RFC 4443).
#
# icmplib builds each request anew, with a checksum in a loop of Python, a look-up of the address
# and two socket options; with its reader, that was two thirds of the processor time of a question.
# Here only the sequence number and the checksum change from one request to the next.

PAYLOAD = b"blackstart probe"
REQUESTS = {4: 8, 6: 128}
REPLIES = {4: 0, 6: 129}
FAILURES = {4: frozenset({3, 11, 12}), 6: frozenset({1, 3, 4})}
"""Types that say that a request was not delivered. Others, such as a redirect, do not."""
_HEADER = Struct("!BBHHH")
_IPV6_HEADER = 40


class Heard(NamedTuple):
    """An ICMP message about an echo request: the reply, or why there is none."""

    kind: int
    code: int
    ident: int
    sequence: int


@dataclass(slots=True)
class Echo:
    """The requests of one socket. ``headed``: the socket gives IP headers, too (raw, IPv4)."""

    version: int
    ident: int
    headed: bool
    _request: int = field(init=False)
    _sum: int = field(init=False)

    def __post_init__(self) -> None:
        self._request = REQUESTS[self.version]
        header = _HEADER.pack(self._request, 0, 0, self.ident, 0)
        self._sum = sum(word for (word,) in iter_unpack("!H", header + PAYLOAD))

    def request(self, sequence: int) -> bytes:
        """The request with this number (16 bits). For IPv6 the kernel makes the checksum."""
        total = self._sum + sequence
        total = (total & 0xFFFF) + (total >> 16)
        total = (total & 0xFFFF) + (total >> 16)
        checksum = ~total & 0xFFFF
        return _HEADER.pack(self._request, 0, checksum, self.ident, sequence) + PAYLOAD

    def hear(self, packet: bytes) -> Heard | None:
        """What a received packet says about an echo request; ``None`` for every other packet."""
        try:
            start = (packet[0] & 15) * 4 if self.headed else 0
            kind, code, _, ident, sequence = _HEADER.unpack_from(packet, start)
            if kind in FAILURES[self.version]:
                start += _HEADER.size  # the request that failed follows, with its IP header
                start += (packet[start] & 15) * 4 if self.version == 4 else _IPV6_HEADER
                request, _, _, ident, sequence = _HEADER.unpack_from(packet, start)
                return Heard(kind, code, ident, sequence) if request == self._request else None
        except (IndexError, error):
            return None
        return Heard(kind, code, ident, sequence) if kind == REPLIES[self.version] else None


# --- ICMP echo (RFC 792, RFC 4443). icmplib opens the sockets and explains the errors.

REMEDY = (
    "no permission to send ICMP; run as root, or add your group to the sysctl "
    "net.ipv4.ping_group_range"
)
BUFFER = 1 << 22
"""Bytes for packets on their way out and in. The usual 208 KiB hold a few hundred small ones, and
all targets share them with dead neighbours, whose packets wait for an answer to ARP."""
_FORCED = {socket.SO_SNDBUF: 32, socket.SO_RCVBUF: 33}
"""Options for the privileged, beyond the system's limits (socket(7)); Python does not name them."""
ANSWERED = Answer(True)
AT_ONCE = 8192
"""The most packets read in a row, more than the buffer holds: who asks faster than he reads takes
his own delay for an outage."""
_SOL_RAW, _ICMP_FILTER = 255, 1
"""Of raw(7), for the types that a socket does not want; Python does not name them."""


@dataclass(frozen=True, slots=True)
class _Line:
    """An open socket of one family."""

    opened: ICMPv4Socket | ICMPv6Socket
    sock: socket.socket
    echo: Echo


class EchoSocket:
    """ICMP sockets on the running event loop; a number assigns answers to questions."""

    def __init__(self) -> None:
        self._lines: dict[int, _Line] = {}
        self._ways: dict[str, tuple[_Line, Any]] = {}
        self._waiting: dict[int, tuple[OnAnswer, float, set[int]]] = {}
        self._bounds = Bounds(self._late)
        self._sequence = count(1)

    def ask(self, address: str, timeout_s: float, told: OnAnswer) -> None:
        """One echo request; ``told`` is called once, after ``timeout_s`` at the latest.

        Raises ``OSError``, ``ProbeBroken`` or ``NotAsked`` when it was not sent.
        """
        line, destination = self._ways.get(address) or self._way(address)
        number = next(self._sequence) & 0xFFFF
        if number in self._waiting:
            raise NotAsked("65536 ICMP requests are already waiting for a reply")
        try:
            line.sock.sendto(line.echo.request(number), destination)
        except BlockingIOError as error:
            raise NotAsked("the send buffer of the ICMP socket is full") from error
        bound = self._bounds.after(timeout_s)
        bound.add(number)
        self._waiting[number] = told, timeout_s, bound

    def _late(self, number: int) -> None:
        timeout_s = self._waiting[number][1]
        self._tell(number, Answer(False, f"no ping reply within {timeout_s:g} s"))

    def _tell(self, number: int, outcome: Answer | Exception) -> None:
        waiting = self._waiting.pop(number, None)
        if waiting is not None:
            told, _, bound = waiting
            bound.discard(number)
            told(outcome)

    def _way(self, address: str) -> tuple[_Line, Any]:
        """The socket for an address, and the address as the socket wants it."""
        line = self._line(family(address) or 4)
        found = socket.getaddrinfo(address, None, line.sock.family, line.sock.type)
        self._ways[address] = line, found[0][4]
        return self._ways[address]

    def _line(self, version: int) -> _Line:
        if version not in self._lines:
            opened = _permitted_socket(version)
            opened.blocking = False
            _widen(opened.sock)
            headed = opened.is_privileged and version == 4
            if headed:
                wanted = sum(1 << kind for kind in (REPLIES[4], *FAILURES[4]))
                mask = (~wanted & 0xFFFFFFFF).to_bytes(4, sys.byteorder)
                opened.sock.setsockopt(_SOL_RAW, _ICMP_FILTER, mask)
            echo = Echo(version, ident=secrets.randbelow(1 << 16), headed=headed)
            line = self._lines[version] = _Line(opened, opened.sock, echo)
            asyncio.get_running_loop().add_reader(line.sock, self._read, line)
        return self._lines[version]

    def _read(self, line: _Line) -> None:
        raw, ident = line.opened.is_privileged, line.echo.ident
        try:
            for _ in range(AT_ONCE):
                heard = line.echo.hear(line.sock.recv(1024))
                # The kernel gives a ping socket a number of its own, and filters by it.
                if heard is None or (raw and heard.ident != ident):
                    continue
                self._tell(heard.sequence, _outcome(line.echo.version, heard))
        except BlockingIOError:
            return
        except OSError as error:
            asyncio.get_running_loop().remove_reader(line.sock)
            self._give_up(ProbeBroken(f"the ICMP socket failed: {error}"))

    def _give_up(self, error: ProbeBroken) -> None:
        for number in tuple(self._waiting):
            self._tell(number, error)

    async def close(self) -> None:
        """Stop reading and close. Safe to repeat."""
        lines, self._lines = self._lines, {}
        self._ways.clear()
        for line in lines.values():
            asyncio.get_running_loop().remove_reader(line.sock)
            line.opened.close()


def _widen(sock: socket.socket) -> None:
    for option, forced in _FORCED.items():
        try:
            sock.setsockopt(socket.SOL_SOCKET, forced, BUFFER)
        except PermissionError:
            sock.setsockopt(socket.SOL_SOCKET, option, BUFFER)


def _outcome(version: int, heard: Heard) -> Answer | Exception:
    """What an ICMP message says of the target; an error is this machine's own."""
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
            return down(error)
        except ProbeBroken as own:
            return own
    return Answer(False, f"the ping was answered with an ICMP error of type {heard.kind}")


def _permitted_socket(version: int) -> ICMPv4Socket | ICMPv6Socket:
    """A ping socket, for which the kernel filters the answers, else a raw one."""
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
    """Whether an address answers to echo. Probes of one drill share ``sockets``."""

    name: str
    subject: str
    address: str
    timeout_s: float
    sockets: EchoSocket
    kind: str = "icmp"
    max_rate_hz: float | None = None

    def send(self, told: OnAnswer) -> None:
        """One echo request. Raises ``ProbeBroken`` without permission or route, or ``NotAsked``."""
        try:
            self.sockets.ask(self.address, self.timeout_s, told)
        except OSError as error:
            told(down(error))

    async def ask(self) -> Answer:
        """The same for a single question."""
        answer: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()

        def told(outcome: Answer | Exception) -> None:
            if answer.done():
                return
            if isinstance(outcome, Exception):
                answer.set_exception(outcome)
            else:
                answer.set_result(outcome)

        self.send(told)
        return await answer

    async def close(self) -> None:
        """Close the shared socket; the first closed probe does it for all."""
        await self.sockets.close()
