"""The only network that a twin has: a gateway with DHCP and DNS, and a client, in this process.

Each NIC of QEMU is one end of a socket pair, and this module holds the other. It opens no other
socket and has no code that forwards a frame, so nothing that the twin sends can leave.
"""

import errno
import itertools
import queue
import selectors
import socket
import struct
import threading
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_address

from blackstart.copies.twin import packets, tcp
from blackstart.copies.twin.dns_replay import replay
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.link import count_unanswered
from blackstart.copies.twin.packets import ARP, BROADCAST, ICMP, ICMPV6, TCP, UDP, IpPacket
from blackstart.copies.twin.segments import NetworkSegment, NicVlan
from blackstart.linux.dhcp_server import dhcp_reply

MAC = bytes.fromhex("02b1ac57a271")
"""Of the gateway and of this computer, on every segment."""
_BACKLOG = 256 << 10
_SOLICITATION, _ADVERTISEMENT = 135, 136
_DNS_PORT = 53
_OWN_PORTS = range(33000, 60000)


@dataclass
class _NicSocket:
    """Our end of a NIC. QEMU puts its length before each frame."""

    connection: socket.socket
    incoming: bytearray = field(default_factory=bytearray)
    outgoing: bytearray = field(default_factory=bytearray)


class UserspaceNetwork:
    """Answers a twin's frames, and lets this process connect to the twin. Thread-safe.

    Attributes:
        nic_sockets: QEMU's end of each NIC, by the NIC's name.
        frames: How many frames the twin has sent.
        leased: Whether the twin has asked for a DHCP lease and got one.
        unanswered: How many frames were dropped or refused, by the address that they were for.
        peers: Empty, because this twin is alone.
    """

    def __init__(self, host: HostHardwareProfile) -> None:
        self._host = host
        self._cables: dict[str, _NicSocket] = {}
        self.nic_sockets: dict[str, socket.socket] = {}
        for nic in host.nics:
            ours, self.nic_sockets[nic.name] = socket.socketpair()
            ours.setblocking(False)
            self._cables[nic.name] = _NicSocket(ours)
        self._segments = {it.ip.packed: seg for seg in host.segments for it in seg.addresses}
        self._neighbours: dict[bytes, tuple[NicVlan, bytes]] = {}
        self._connections: dict[int, tcp.RelayedTcpConnection] = {}
        self._datagrams: dict[int, queue.SimpleQueue[bytes]] = {}
        self._ports = itertools.cycle(_OWN_PORTS)
        self._lock = threading.RLock()
        self._closed = False
        self._wake, self._woken = socket.socketpair()
        self.frames = 0
        self.leased = False
        self.unanswered: Counter[str] = Counter()
        self.peers: frozenset[str] = frozenset()
        self._thread = threading.Thread(target=self._run, name="twin-network", daemon=True)
        self._thread.start()

    # --- The client.

    def has(self, address: str) -> bool:
        """Report whether a wire leads to this address of the host."""
        return ip_address(address).packed in self._segments

    def resolve(self, address: str, timeout_s: float) -> bool:
        """Report whether the twin answers for an address on a wire on which the host does."""
        target = ip_address(address).packed
        deadline = time.monotonic() + timeout_s
        for attempt in itertools.count():
            if target in self._neighbours or time.monotonic() > deadline or self._closed:
                break
            if attempt % 20 == 0:
                with self._lock:
                    self._solicit(target)
                self._wake_up()
            time.sleep(0.05)
        return target in self._neighbours

    def connect(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a TCP connection to the twin. Raises ``OSError`` as a real connection would."""
        target = self._resolved(address, timeout_s)
        with self._lock:
            own = next(self._ports)
            connection = tcp.RelayedTcpConnection((own, port), partial(self._send_to, target, TCP))
            self._connections[own] = connection
        self._wake_up()
        with suppress(TimeoutError):
            connection.opened.exception(timeout_s)
        with self._lock:
            if not connection.opened.done():
                connection.close()
        return connection.opened.result()

    def exchange(self, address: str, port: int, data: bytes, timeout_s: float) -> bytes:
        """Send a UDP datagram to the twin and return the reply. Raises ``OSError`` without one."""
        target = self._resolved(address, timeout_s)
        with self._lock:
            own = next(self._ports)
            replies = self._datagrams[own] = queue.SimpleQueue()
            self._send_to(target, UDP, packets.udp(own, port, data))
        self._wake_up()
        try:
            return replies.get(timeout=timeout_s)
        except queue.Empty:
            raise TimeoutError("timed out") from None
        finally:
            del self._datagrams[own]

    def reset(self) -> None:
        """Forget the twin's addresses and connections, because it reboots."""
        with self._lock:
            self._neighbours.clear()
            self.frames, self.leased = 0, False
            for connection in self._connections.values():
                connection.close()

    def close(self) -> None:
        """Stop the thread and close every socket."""
        self._closed = True
        self._wake_up()
        self._thread.join()
        self.reset()
        cables = (cable.connection for cable in self._cables.values())
        for end in (self._wake, self._woken, *cables, *self.nic_sockets.values()):
            end.close()

    def _wake_up(self) -> None:
        with suppress(OSError):
            self._wake.send(b"\0", socket.MSG_DONTWAIT)

    def _resolved(self, address: str, timeout_s: float) -> bytes:
        if not self.has(address) or not self.resolve(address, timeout_s):
            raise OSError(errno.EHOSTUNREACH, "No route to host")
        return ip_address(address).packed

    def _client_for(self, target: bytes) -> bytes:
        """Return our address: the one that the host sees, so that its firewall treats us alike."""
        login = self._host.login
        if login is not None and ip_address(login.server).packed == target:
            client = ip_address(login.client).packed
            if client not in self._segments:
                return client
        network = next(
            it.network for it in self._segments[target].addresses if it.ip.packed == target
        )
        preferred = [*([login.client] if login else []), *self._segments[target].gateways]
        local = (address for address in map(ip_address, preferred) if address in network)
        foreign = [it for it in map(ip_address, preferred) if it.version == network.version]
        fallback = ip_address("192.0.2.254" if network.version == 4 else "2001:db8::fe")
        candidates = itertools.chain(local, network.hosts(), reversed(foreign), [fallback])
        return next(it.packed for it in candidates if it.packed not in self._segments)

    def _solicit(self, target: bytes) -> None:
        for wire in self._segments[target].wires:
            if len(target) == 4:  # as an address probe, which a reverse path filter lets through
                self._send(wire, BROADCAST, ARP, packets.arp(1, MAC, bytes(4), bytes(6), target))
            else:
                group = ip_address("ff02::1:ff00:0").packed[:13] + target[13:]
                message = bytes([_SOLICITATION]) + bytes(7) + target + b"\1\1" + MAC
                packet = IpPacket(self._client_for(target), group, ICMPV6, message)
                self._send(wire, b"\x33\x33" + group[12:], packet.kind, bytes(packet))

    def _send_to(self, target: bytes, protocol: int, payload: bytes) -> None:
        if target in self._neighbours:
            packet = IpPacket(self._client_for(target), target, protocol, payload)
            self._send(*self._neighbours[target], packet.kind, bytes(packet))

    # --- The wires.

    def _send(self, wire: NicVlan, mac: bytes, kind: int, payload: bytes) -> None:
        cable = self._cables[wire.nic]
        if len(cable.outgoing) < _BACKLOG:
            data = packets.frame(mac, MAC, wire.vlan, kind, payload)
            cable.outgoing += len(data).to_bytes(4) + data

    def _run(self) -> None:
        while not self._closed:
            with selectors.PollSelector() as selector:
                with self._lock:
                    self._pump()
                    sockets = [self._woken, *(it.connection for it in self._cables.values())]
                    sockets += [it.local for it in self._connections.values() if it.wants_input]
                    for end in sockets:
                        selector.register(end, selectors.EVENT_READ)
                selector.select(0.1 if self._connections else 1.0)
            with suppress(BlockingIOError):
                self._woken.recv(4096, socket.MSG_DONTWAIT)

    def _pump(self) -> None:
        for nic, cable in self._cables.items():
            with suppress(OSError):
                cable.incoming += cable.connection.recv(_BACKLOG)
            while len(cable.incoming) >= (end := 4 + int.from_bytes(cable.incoming[:4])):
                with suppress(struct.error, IndexError, ValueError):  # a truncated frame
                    self._receive(nic, bytes(cable.incoming[4:end]))
                del cable.incoming[:end]
        for port, connection in list(self._connections.items()):
            if not connection.closed:
                connection.pump()
            if connection.closed:
                del self._connections[port]
        for cable in self._cables.values():
            if cable.outgoing:
                with suppress(OSError):
                    del cable.outgoing[: cable.connection.send(cable.outgoing)]

    def _receive(self, nic: str, frame: bytes) -> None:
        self.frames += 1
        sender, kind, data, vlan = frame[6:12], int.from_bytes(frame[12:14]), frame[14:], 0
        if kind == packets.VLAN:
            vlan, kind, data = int.from_bytes(data[:2]) & 0xFFF, int.from_bytes(data[2:4]), data[4:]
        wire = NicVlan(nic, vlan)
        segments = [segment for segment in self._host.segments if wire in segment.wires]

        def reply(packet: IpPacket) -> None:
            self._send(wire, sender, packet.kind, bytes(packet))

        if kind == ARP:
            self._receive_arp(wire, segments, data)
        elif not segments or (packet := IpPacket.parse(kind, data)) is None:
            return
        elif packet.protocol == ICMPV6 and packet.payload[0] in (_SOLICITATION, _ADVERTISEMENT):
            self._receive_discovery(wire, sender, segments, packet)
        elif packet.protocol == UDP and packet.payload[:4] == b"\0\x44\0\x43":
            self._receive_dhcp(wire, segments, packet.payload[8:])
        elif frame[:6] == MAC and (answer := self._replay_dns(packet)):
            reply(answer)
        elif frame[:6] == MAC and self._is_ours(segments, packet.destination):
            self._receive_ours(packet, data, reply)
        elif frame[:6] == MAC:
            self._remember(packet.destination)
            reply(_unreachable(packet, data, self._client_for(segments[0].addresses[0].ip.packed)))

    def _replay_dns(self, packet: IpPacket) -> IpPacket | None:
        """Answer a query as its name server has answered the host, if it has."""
        names = self._host.dns_replies.get(str(ip_address(packet.destination)))
        source_port, port = struct.unpack_from(">HH", packet.payload.ljust(4, b"\0"))
        if not names or (packet.protocol, port) != (UDP, _DNS_PORT):
            return None
        message = replay(names, packet.payload[8:])
        return packet.reply(UDP, packets.udp(port, source_port, message)) if message else None

    def _is_ours(self, segments: list[NetworkSegment], address: bytes) -> bool:
        return address not in self._segments and any(
            str(ip_address(address)) in segment.gateways
            or any(self._client_for(own.ip.packed) == address for own in segment.addresses)
            for segment in segments
        )

    def _is_name_server(self, segments: list[NetworkSegment], address: bytes) -> bool:
        """Return whether an address is that of a replayed name server on one of these segments."""
        server = ip_address(address)
        networks = (own.network for segment in segments for own in segment.addresses)
        return str(server) in self._host.dns_replies and any(server in own for own in networks)

    def _remember(self, address: bytes) -> None:
        if address not in self._segments:
            count_unanswered(self.unanswered, address)

    def _learn(self, wire: NicVlan, address: bytes, mac: bytes) -> None:
        if address in self._segments and wire in self._segments[address].wires:
            self._neighbours[address] = (wire, mac)

    def _receive_arp(self, wire: NicVlan, segments: list[NetworkSegment], data: bytes) -> None:
        operation, mac, source, _, target = struct.unpack_from(">H6s4s6s4s", data, 6)
        if operation == 2:
            self._learn(wire, source, mac)
        elif source in (bytes(4), target):  # it checks whether an address is free
            return
        elif self._is_ours(segments, target) or self._is_name_server(segments, target):
            self._send(wire, mac, ARP, packets.arp(2, MAC, target, mac, source))
        elif segments:
            self._remember(target)

    def _receive_discovery(
        self, wire: NicVlan, sender: bytes, segments: list[NetworkSegment], packet: IpPacket
    ) -> None:
        target = packet.payload[8:24]
        if packet.payload[0] == _ADVERTISEMENT:
            self._learn(wire, target, sender)
        elif any(packet.source) and self._is_ours(segments, target):
            message = bytes([_ADVERTISEMENT, 0, 0, 0, 0xE0, 0, 0, 0]) + target + b"\2\1" + MAC
            answer = IpPacket(target, packet.source, ICMPV6, message)
            self._send(wire, sender, answer.kind, bytes(answer))

    def _receive_dhcp(self, wire: NicVlan, segments: list[NetworkSegment], request: bytes) -> None:
        mac = request[28:34].hex(":")
        of_a_nic = any(nic.mac == mac for nic in self._host.nics)
        for segment in sorted(segments, key=lambda it: it.mac != mac):
            if segment.lease is None or not (segment.mac == mac or of_a_nic):
                continue
            own = segment.lease.ip.packed
            server = ip_address(segment.router).packed if segment.router else self._client_for(own)
            dns = [it for it in self._host.name_servers if "." in it and not it.startswith("127.")]
            terms = (segment.lease, server, segment.router, dns)
            if answer := dhcp_reply(request, *terms, search=self._host.search_domains):
                packet = IpPacket(server, b"\xff" * 4, UDP, packets.udp(67, 68, answer))
                self._send(wire, BROADCAST, packet.kind, bytes(packet))
                self.leased = True
            return

    def _receive_ours(
        self, packet: IpPacket, raw: bytes, reply: Callable[[IpPacket], None]
    ) -> None:
        payload, port = packet.payload, int.from_bytes(packet.payload[2:4])
        if packet.is_request and port not in _OWN_PORTS:
            self._remember(packet.destination)
        if packet.protocol == TCP:
            connection = self._connections.get(port)
            if connection is not None and not connection.closed:
                connection.receive(payload)
            elif refusal := tcp.reset_for(payload):
                reply(packet.reply(TCP, refusal))
        elif packet.protocol == UDP and (replies := self._datagrams.get(port)) is not None:
            replies.put(payload[8:])
        elif packet.protocol == UDP:
            reply(_unreachable(packet, raw, None))
        elif (
            echo := {(ICMP, 8): 0, (ICMPV6, 128): 129}.get((packet.protocol, payload[0]))
        ) is not None:
            reply(packet.reply(packet.protocol, bytes([echo, 0, 0, 0]) + payload[4:]))


def _unreachable(packet: IpPacket, raw: bytes, router: bytes | None) -> IpPacket:
    """Build "network unreachable" from a router, or "port unreachable" without one."""
    source = router if router and len(router) == len(packet.source) else packet.destination
    protocol, kind, port_code = (ICMP, 3, 3) if packet.kind == packets.IPV4 else (ICMPV6, 1, 4)
    message = bytes([kind, 0 if router else port_code]) + bytes(6) + raw[:512]
    return IpPacket(source, packet.source, protocol, message)
