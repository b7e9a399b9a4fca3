"""A DHCP client that behaves like a new machine, and keeps no address.

It uses its own, locally administered MAC address, so that its lease cannot be confused with a real
machine's, and it releases every lease. An OFFER does not bind a server (RFC 2131, section 3.1), so
listing the servers takes no address from the pool.
"""

import asyncio
import errno
import re
import secrets
import socket
import struct
import time
from collections.abc import AsyncGenerator, Callable, Iterator
from contextlib import aclosing, suppress
from dataclasses import dataclass, field, replace
from enum import IntEnum
from ipaddress import IPv4Address

from blackstart.drivers.timeouts import call_with_timeout
from blackstart.errors import Rejected, TimedOut, UsageError
from blackstart.model.network.dhcp_facts import DhcpLeaseTestResult
from blackstart.model.network.dhcp_offer import DhcpOffer, DhcpOfferOptions
from blackstart.model.values.observed import Observed
from blackstart.pace import paced
lazy from blackstart.drivers.dhcp.options import REQUESTED_OPTIONS, parse_network_options

# --- Encoding and decoding of DHCP messages (RFC 2131, options of RFC 2132)
#
# Existing libraries accept truncated messages or have a licence that this project cannot use. Here,
# anything that cannot be parsed is an error.

_FIXED = struct.Struct("!BBBBIHH4s4s4s4s16s64s128s4s")
_COOKIE = b"\x63\x82\x53\x63"
_BROADCAST = 0x8000
_MOST_SECS = 0xFFFF
_ETHERNET = 1
_MAC_BYTES = 6
_MIN_MESSAGE_BYTES = 300
"""The minimum size of a BOOTP message; servers and relays may drop shorter ones (RFC 1542)."""
NOWHERE = IPv4Address(0)


class DhcpMessageType(IntEnum):
    """DHCP message types (RFC 2132, section 9.6)."""

    DISCOVER = 1
    OFFER = 2
    REQUEST = 3
    DECLINE = 4
    ACK = 5
    NAK = 6
    RELEASE = 7
    INFORM = 8


class DhcpOption(IntEnum):
    """The options of the protocol itself; ``options.py`` has those that configure a client."""

    PAD = 0
    REQUESTED_ADDRESS = 50
    LEASE_TIME = 51
    OVERLOAD = 52
    MESSAGE_TYPE = 53
    SERVER_IDENTIFIER = 54
    PARAMETER_REQUEST_LIST = 55
    MESSAGE = 56
    CLIENT_IDENTIFIER = 61
    END = 255


class MalformedDhcpMessageError(ValueError):
    """The bytes are not a valid DHCP message."""


@dataclass(frozen=True, slots=True)
class DhcpMessage:
    """The fields of a DHCP message that this client uses.

    ``given`` is ``yiaddr`` and ``held`` is ``ciaddr``. ``secs`` is how long the client has been
    trying (0 to 65535 seconds); a server's reply does not set it. ``text`` explains a refusal.
    """

    kind: DhcpMessageType
    xid: int
    mac: str
    given: IPv4Address = NOWHERE
    held: IPv4Address = NOWHERE
    server: IPv4Address | None = None
    requested: IPv4Address | None = None
    lease_s: int | None = None
    secs: int = 0
    options: DhcpOfferOptions = field(default_factory=DhcpOfferOptions)
    text: str = ""


def encode(message: DhcpMessage) -> bytes:
    """Encode a client's message, requesting a broadcast reply (RFC 2131, section 4.1)."""
    hardware = bytes.fromhex(message.mac.replace(":", ""))
    fixed = _FIXED.pack(
        *(1, _ETHERNET, _MAC_BYTES, 0, message.xid, min(message.secs, _MOST_SECS), _BROADCAST),
        *(message.held.packed, bytes(4), bytes(4), bytes(4), hardware, b"", b"", _COOKIE),
    )
    options = [
        (DhcpOption.MESSAGE_TYPE, bytes([message.kind])),
        (DhcpOption.CLIENT_IDENTIFIER, bytes([_ETHERNET]) + hardware),
    ]
    if message.kind is not DhcpMessageType.RELEASE:
        options.append((DhcpOption.PARAMETER_REQUEST_LIST, REQUESTED_OPTIONS))
    if message.requested is not None:
        options.append((DhcpOption.REQUESTED_ADDRESS, message.requested.packed))
    if message.server is not None:
        options.append((DhcpOption.SERVER_IDENTIFIER, message.server.packed))
    body = b"".join(bytes([code, len(value)]) + value for code, value in options)
    return (fixed + body + bytes([DhcpOption.END])).ljust(_MIN_MESSAGE_BYTES, b"\0")


def decode(data: bytes) -> DhcpMessage:
    """Decode a server's message.

    Raises ``MalformedDhcpMessageError`` if it is invalid or truncated.
    """
    if len(data) < _FIXED.size:
        raise MalformedDhcpMessageError(
            f"the message has {len(data)} bytes, but a DHCP message has at least {_FIXED.size}"
        )
    fields = _FIXED.unpack_from(data)
    operation, hardware, length, xid = *fields[:3], fields[4]
    held, given, chaddr, name, file, cookie = *fields[7:9], *fields[11:15]
    if (operation, hardware, length) != (2, _ETHERNET, _MAC_BYTES):
        raise MalformedDhcpMessageError("the message is not a server's reply to an Ethernet client")
    if cookie != _COOKIE:
        raise MalformedDhcpMessageError("the message is BOOTP without the DHCP magic cookie")
    options = _parse_options(data[_FIXED.size :], name, file)
    kind = options.get(DhcpOption.MESSAGE_TYPE, b"")
    if len(kind) != 1 or kind[0] not in set(DhcpMessageType):
        raise MalformedDhcpMessageError(f"invalid DHCP message type: {kind.hex() or 'missing'}")
    lease = options.get(DhcpOption.LEASE_TIME)
    if lease is not None and len(lease) != 4:
        raise MalformedDhcpMessageError(
            f"the lease time option has {len(lease)} bytes instead of 4"
        )
    return DhcpMessage(
        kind=DhcpMessageType(kind[0]),
        xid=xid,
        mac=chaddr[:_MAC_BYTES].hex(":"),
        given=IPv4Address(given),
        held=IPv4Address(held),
        server=_address_option(options, DhcpOption.SERVER_IDENTIFIER),
        lease_s=int.from_bytes(lease, "big") if lease is not None else None,
        options=parse_network_options(options),
        text=options.get(DhcpOption.MESSAGE, b"").decode(errors="replace").rstrip("\0"),
    )


def _address_option(options: dict[int, bytes], option: DhcpOption) -> IPv4Address | None:
    value = options.get(option)
    if value is not None and len(value) != 4:
        raise MalformedDhcpMessageError(
            f"option {option} has {len(value)} bytes, so it is not an IPv4 address"
        )
    return IPv4Address(value) if value is not None else None


def _parse_options(body: bytes, name: bytes, file: bytes) -> dict[int, bytes]:
    """Parse all options, including overloaded fields, and join repeated ones (RFC 3396)."""
    found: dict[int, bytes] = {}
    _merge_options(found, body)
    overload = found.get(DhcpOption.OVERLOAD, b"\0")
    if len(overload) != 1 or overload[0] > 3:
        raise MalformedDhcpMessageError(f"invalid value of the overload option: {overload.hex()}")
    for bit, area in ((1, file), (2, name)):
        if overload[0] & bit:
            _merge_options(found, area)
    return found


def _merge_options(found: dict[int, bytes], field: bytes) -> None:
    for code, value in _iter_options(field):
        found[code] = found.get(code, b"") + value


def _iter_options(field: bytes) -> Iterator[tuple[int, bytes]]:
    at = 0
    while at < len(field):
        code = field[at]
        if code == DhcpOption.END:
            return
        at += 1
        if code == DhcpOption.PAD:
            continue
        length = field[at] if at < len(field) else len(field)
        value = field[at + 1 : at + 1 + length]
        if len(value) != length:
            raise MalformedDhcpMessageError(f"DHCP option {code} is truncated")
        yield code, value
        at += 1 + length
    raise MalformedDhcpMessageError("the DHCP options have no end marker")


# --- The client

SERVER_PORT, CLIENT_PORT = 67, 68
MAC = "02:62:6c:6b:73:74"
"""The client's locally administered MAC address; it spells ``blkst``, to stand out in logs."""
MOST_BYTES = 4096
AGAIN_S = paced(2.0)
"""The interval at which a request is repeated until it is answered.

A slow server that receives more requests than it can answer drops those of its real clients, which
then lose their leases.
"""
OFFER_S = paced(8.0)
"""The time within which every running DHCP server has made its offer.

dnsmasq pings an address for 3 s before it offers it, and tries another one if that is in use
(dhcp.c, PING_WAIT). A failover partner of ISC dhcpd leaves the first 3 s to the other server
(``load balance max seconds``), and then pings for one more.
"""
LISTEN_S = 5.0 + paced(3.0)
"""How long to listen for all offers. A slow computer does not lengthen the servers' own delays."""

_OWN_MAC = re.compile(r"[0-9a-f][26ae](:[0-9a-f]{2}){5}")


@dataclass(frozen=True, slots=True)
class DhcpSocketAddresses:
    """The interface that DHCP packets are bound to, and the server and client endpoints."""

    interface: str
    server: tuple[str, int] = ("255.255.255.255", SERVER_PORT)
    client: tuple[str, int] = ("", CLIENT_PORT)

    def open(self) -> socket.socket:
        """Open a broadcast socket on the interface; the caller closes it.

        Raises ``OSError``, for example without the necessary privileges.
        """
        if not hasattr(socket, "SO_BINDTODEVICE"):
            raise OSError(errno.ENOPROTOOPT, "that needs Linux")
        made = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        try:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            made.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            made.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self.interface.encode())
            made.setblocking(False)
            made.bind(self.client)
        except OSError:
            made.close()
            raise
        return made


@dataclass(frozen=True, slots=True)
class DhcpClientLease:
    """An address that a DHCP server has offered or leased to this client.

    ``xid`` is the transaction id, which must be repeated to accept an offer (RFC 2131, 4.4.1).
    ``secs`` is how long the client had been trying; relays and servers use it to decide which of
    them answers.
    """

    address: IPv4Address
    server: IPv4Address
    lease_s: int
    xid: int
    secs: int = 0
    options: DhcpOfferOptions = field(default_factory=DhcpOfferOptions)


class DhcpClient:
    """A DHCP client for one interface and one MAC address. Timeouts are in seconds."""

    def __init__(self, wire: DhcpSocketAddresses, mac: str = MAC) -> None:
        """Create a client. Raises ``UsageError`` if the MAC address may belong to a real NIC."""
        if not _OWN_MAC.fullmatch(mac):
            raise UsageError(
                f"{mac} is not a locally administered MAC address, so it may belong to a real NIC"
            )
        self._wire = wire
        self._mac = mac

    async def discover_offers(
        self, window_s: float, until: IPv4Address | None = None
    ) -> tuple[DhcpClientLease, ...]:
        """Send DISCOVER and return one offer per server, sorted by server.

        Listens for the whole window, or until the server ``until`` has made an offer. Raises
        ``OSError`` if this machine cannot send the request.
        """
        found: dict[IPv4Address, DhcpClientLease] = {}
        async with aclosing(
            self._send_and_receive(self._new_message(DhcpMessageType.DISCOVER), window_s)
        ) as answers:
            async for answer in answers:
                offered = _lease_from_reply(answer, DhcpMessageType.OFFER)
                if offered is not None:
                    found.setdefault(offered.server, offered)
                if until in found:
                    break
        return tuple(found[server] for server in sorted(found))

    async def accept_offer(self, offered: DhcpClientLease, timeout_s: float) -> DhcpClientLease:
        """Accept an offer and return the lease. Raises the same errors as ``keep``."""
        accept = replace(
            self._new_message(
                DhcpMessageType.REQUEST, requested=offered.address, server=offered.server
            ),
            xid=offered.xid,
            secs=offered.secs,
        )
        return await self._request_lease(offered, accept, timeout_s)

    async def keep(self, lease: DhcpClientLease, timeout_s: float) -> DhcpClientLease:
        """Confirm that a lease is still valid, as a rebooted client does (INIT-REBOOT).

        An ordinary renewal would not work, because the server replies to the leased address, which
        this machine does not use. Raises ``Rejected`` for a NAK or a different address, and
        ``TimedOut`` if there is no reply.
        """
        ask = self._new_message(DhcpMessageType.REQUEST, requested=lease.address)
        return await self._request_lease(lease, ask, timeout_s)

    def release_lease(self, lease: DhcpClientLease) -> None:
        """Release a lease; servers do not reply to this. Raises ``OSError``."""
        release = self._new_message(
            DhcpMessageType.RELEASE, held=lease.address, server=lease.server
        )
        with self._wire.open() as sock:
            sock.sendto(encode(release), (str(lease.server), self._wire.server[1]))

    async def _request_lease(
        self, lease: DhcpClientLease, message: DhcpMessage, timeout_s: float
    ) -> DhcpClientLease:
        async with aclosing(self._send_and_receive(message, timeout_s)) as answers:
            async for answer in answers:
                if answer.server != lease.server:
                    continue
                if answer.kind is DhcpMessageType.NAK:
                    raise Rejected(f"{lease.server} refused the request for {lease.address} (NAK)")
                given = _lease_from_reply(answer, DhcpMessageType.ACK)
                if given is not None and given.address != lease.address:
                    raise Rejected(
                        f"{lease.server} assigned {given.address} instead of {lease.address}"
                    )
                if given is not None:
                    return given
        raise TimedOut(f"{lease.server} did not answer within {timeout_s:g} s")

    async def _send_and_receive(
        self, message: DhcpMessage, window_s: float
    ) -> AsyncGenerator[DhcpMessage]:
        """Send a DHCP message every 2 s, and yield the replies until ``window_s`` has passed.

        One request is not enough: dhcpd ignores a client while it pings the address that it is
        about to offer ("already acking lease").

        The ``secs`` field grows with each repetition, because a failover partner answers only above
        a threshold. A REQUEST that accepts an offer keeps the value of its DISCOVER instead (RFC
        2131, 4.4.1). Each reply carries the ``secs`` that was sent last.
        """
        accepts = message.kind is DhcpMessageType.REQUEST and message.server is not None
        loop = asyncio.get_running_loop()
        again = time.monotonic()
        began, until = again, again + window_s
        with self._wire.open() as sock:
            # Check the deadline in every iteration: while data is waiting, no await times out.
            while (now := time.monotonic()) < until:
                if now >= again:
                    if not accepts:
                        message = replace(message, secs=round(now - began))
                    await loop.sock_sendto(sock, encode(message), self._wire.server)
                    again += AGAIN_S
                with suppress(TimeoutError):
                    async with asyncio.timeout(min(again, until) - now):
                        data = await loop.sock_recv(sock, MOST_BYTES)
                    answer = _decode_own_reply(data, message)
                    if answer is not None:
                        yield replace(answer, secs=message.secs)

    def _new_message(
        self,
        kind: DhcpMessageType,
        *,
        held: IPv4Address = NOWHERE,
        requested: IPv4Address | None = None,
        server: IPv4Address | None = None,
    ) -> DhcpMessage:
        xid = secrets.randbits(32)
        return DhcpMessage(kind, xid, self._mac, held=held, requested=requested, server=server)


def _decode_own_reply(data: bytes, asked: DhcpMessage) -> DhcpMessage | None:
    """Decode a reply to this request; return ``None`` for invalid or other clients' replies."""
    try:
        answer = decode(data)
    except MalformedDhcpMessageError:
        return None
    return answer if (answer.xid, answer.mac) == (asked.xid, asked.mac) else None


def _lease_from_reply(answer: DhcpMessage, kind: DhcpMessageType) -> DhcpClientLease | None:
    """Extract the lease from a reply of the given type; ``None`` if a field is missing."""
    if answer.kind is not kind or answer.server is None or answer.lease_s is None:
        return None
    if answer.given == NOWHERE:
        return None
    return DhcpClientLease(
        answer.given, answer.server, answer.lease_s, answer.xid, answer.secs, answer.options
    )


# --- Testing a server with a real lease
#
# An offer is not a lease: a server that cannot write its lease file makes offers but acknowledges
# nothing. A guest needs the acknowledgement at boot and halfway through its lease.

GRACE_S = paced(3.0)


class DhcpLeaseTester:
    """The ``DhcpLeaseTesterProtocol`` implementation, based on ``DhcpClient``."""

    def __init__(
        self,
        *,
        answer_s: float = OFFER_S,
        wire: Callable[[str], DhcpSocketAddresses] = DhcpSocketAddresses,
    ) -> None:
        """Set ``answer_s`` as the timeout of each of the three requests."""
        self._answer_s = answer_s
        self._wire = wire

    def test_lease_cycle(
        self, interface: str, server: IPv4Address
    ) -> Observed[DhcpLeaseTestResult]:
        """Take, renew and release one lease. A problem on this machine is the fact's error."""
        source = f"dhcp {interface}: REQUEST to {server}"
        client = DhcpClient(self._wire(interface))
        try:
            # Run in a thread, so that an interrupted drill still releases the lease.
            trial = call_with_timeout(
                lambda: asyncio.run(self._try_lease(client, server)),
                timeout_s=3 * self._answer_s + GRACE_S,
                what=f"dhcp {interface}",
            )
        except TimedOut as error:
            return Observed(source=source, error=str(error))
        except OSError as error:
            return Observed(
                source=source, error=f"this machine cannot send DHCP requests: {error.strerror}"
            )
        return Observed(source=source, value=trial)

    async def _try_lease(self, client: DhcpClient, server: IPv4Address) -> DhcpLeaseTestResult:
        offers = await client.discover_offers(self._answer_s, until=server)
        offered = next((offer for offer in offers if offer.server == server), None)
        if offered is None:
            return DhcpLeaseTestResult(refused=f"made no DHCP offer within {self._answer_s:g} s")
        try:
            return await self._take_and_renew(client, offered)
        finally:
            # Release even without an acknowledgement, which may only have been lost.
            client.release_lease(offered)

    async def _take_and_renew(
        self, client: DhcpClient, offered: DhcpClientLease
    ) -> DhcpLeaseTestResult:
        address = str(offered.address)
        try:
            taken = await client.accept_offer(offered, self._answer_s)
        except (Rejected, TimedOut) as error:
            return DhcpLeaseTestResult(
                address=address, refused=f"offered an address but granted no lease: {error}"
            )
        try:
            kept = await client.keep(taken, self._answer_s)
        except (Rejected, TimedOut) as error:
            return DhcpLeaseTestResult(
                address=address, refused=f"granted a lease but did not renew it: {error}"
            )
        return DhcpLeaseTestResult(address=address, lease_s=kept.lease_s)


# --- Discovering the DHCP servers that answer an unknown client


class DhcpOfferScanner:
    """The ``DhcpScannerProtocol`` implementation, based on ``DhcpClient``."""

    def __init__(
        self,
        *,
        window_s: float = LISTEN_S,
        wire: Callable[[str], DhcpSocketAddresses] = DhcpSocketAddresses,
    ) -> None:
        """Set how long to listen; the whole window is always used, to catch a second server."""
        self._window_s = window_s
        self._wire = wire

    def scan(self, interface: str) -> Observed[tuple[DhcpOffer, ...]]:
        """Return the offer of each server that makes one, which may be none.

        A problem on this machine is the fact's error.
        """
        source = f"dhcp {interface}: DISCOVER, {self._window_s:g} s"
        try:
            offers = asyncio.run(DhcpClient(self._wire(interface)).discover_offers(self._window_s))
        except OSError as error:
            return Observed(
                source=source, error=f"this machine cannot send DHCP requests: {error.strerror}"
            )
        return Observed(source=source, value=tuple(map(_as_offer, offers)))


def _as_offer(offer: DhcpClientLease) -> DhcpOffer:
    return DhcpOffer(
        server=str(offer.server),
        address=str(offer.address),
        lease_s=offer.lease_s,
        options=offer.options,
    )
