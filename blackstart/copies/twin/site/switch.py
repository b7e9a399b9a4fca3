"""The private Ethernet switch between a site's twins.

Its ports are the socket pairs of QEMU's NICs, and TAP devices in the sandbox. It has no other.
"""

import os
import selectors
import socket
import threading
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address

from blackstart.copies.twin import packets
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.link import count_unanswered
from blackstart.copies.twin.site.lans import BroadcastDomain
from blackstart.copies.twin.site.layout import GUEST_VLANS

_BACKLOG = 1 << 20
_LOOP_S = 1.0
"""A frame whose sender was on another machine this recently has come round a bridge there."""
_MOST_REMEMBERED = 4096
Domain = str | int
"""The interface of a ``BroadcastDomain``, or a VLAN tag in which no host has an address."""


@dataclass(eq=False)
class _SwitchPort:
    """Our end of a NIC or of a TAP device. QEMU puts its length before each frame."""

    descriptor: int
    link: VirtualSwitchLink | None = None
    domains: dict[int, Domain] = field(default_factory=dict)
    incoming: bytearray = field(default_factory=bytearray)
    outgoing: bytearray = field(default_factory=bytearray)


class VirtualSwitchLink:
    """One twin's connection to the switch; see ``TwinNetworkLink``.

    Frames pass only while ``is_on``.
    """

    def __init__(self, used: set[bytes]) -> None:
        self._used = used
        self.nic_sockets: dict[str, socket.socket] = {}
        self.frames = 0
        self.unanswered: Counter[str] = Counter()
        self.senders: set[bytes] = set()
        self.is_on = True

    @property
    def peers(self) -> frozenset[str]:
        """Return the addresses that any twin on the switch has used."""
        return frozenset(str(ip_address(it)) for it in self._used.copy())

    def resolve(self, address: str, timeout_s: float) -> bool:
        """Report whether the twin has sent a packet from an address, after asking for one."""
        if ip_address(address).packed not in self.senders:
            with suppress(OSError):  # any datagram makes the kernel look for the neighbour
                self.exchange(address, 9, b"", 0.01)
            time.sleep(timeout_s)
        return ip_address(address).packed in self.senders

    def connect(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a TCP connection through the sandbox's network. Raises ``OSError``."""
        return socket.create_connection((address, port), timeout_s)

    def exchange(self, address: str, port: int, data: bytes, timeout_s: float) -> bytes:
        """Send a UDP datagram and return the reply. Raises ``OSError`` without one."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        with socket.socket(family, socket.SOCK_DGRAM) as client:
            client.settimeout(timeout_s)
            client.sendto(data, (address, port))
            return client.recv(65535)

    def reset(self) -> None:
        """Forget the twin's addresses, because it reboots."""
        self.frames, self.senders = 0, set()

    def close(self) -> None:
        """Close QEMU's ends of the NICs."""
        for end in self.nic_sockets.values():
            end.close()


class VirtualSwitch:
    """A learning switch with VLANs, which runs in a thread until ``close``.

    Args:
        taps: The descriptor of this computer's TAP device on each ``BroadcastDomain``, and on
            ``GUEST_VLANS``.

    Attributes:
        links: The connection of each twin.
    """

    def __init__(
        self,
        hosts: Mapping[str, HostHardwareProfile],
        lans: Sequence[BroadcastDomain],
        taps: Mapping[str, int],
    ) -> None:
        self._used: set[bytes] = set()
        self.links = {name: VirtualSwitchLink(self._used) for name in hosts}
        self._taps = {name: _SwitchPort(descriptor) for name, descriptor in taps.items()}
        self._nics: list[_SwitchPort] = []
        by_tag = {tag: lan.interface for lan in lans for tag in lan.tags}
        for name, host in hosts.items():
            for nic in host.nics:
                ours, self.links[name].nic_sockets[nic.name] = socket.socketpair()
                domains: dict[int, Domain] = dict(by_tag)
                for lan in lans:
                    own = [tag for *cable, tag in lan.ports if cable == [name, nic.name]]
                    if any(port[0] == name for port in lan.ports):  # it needs no second path
                        domains = {tag: it for tag, it in domains.items() if it != lan.interface}
                    domains |= dict.fromkeys(own, lan.interface)
                self._nics.append(_SwitchPort(ours.detach(), self.links[name], domains))
        self._by_tag = by_tag
        self._guest_vlans: set[int] = set()
        self._learnt: dict[tuple[Domain, bytes], tuple[_SwitchPort, int, float]] = {}
        self._closed = False
        self._thread = threading.Thread(target=self._run, name="twin-switch", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop forwarding, and close our ends of the NICs."""
        self._closed = True
        self._thread.join()
        for port in self._nics:
            os.close(port.descriptor)

    def _run(self) -> None:
        with selectors.PollSelector() as selector:
            for port in (*self._nics, *self._taps.values()):
                os.set_blocking(port.descriptor, False)
                selector.register(port.descriptor, selectors.EVENT_READ, port)
            while not self._closed:
                waiting = any(port.outgoing for port in self._nics)
                for key, _ in selector.select(0.005 if waiting else 0.2):
                    try:
                        self._read(key.data)
                    except BlockingIOError:
                        continue
                    except OSError, EOFError:  # QEMU has ended
                        selector.unregister(key.fd)
                for port in self._nics:
                    self._flush(port)

    def _read(self, port: _SwitchPort) -> None:
        data = os.read(port.descriptor, 1 << 18)
        if not data:
            raise EOFError
        if port.link is None:
            name = next(name for name, tap in self._taps.items() if tap is port)
            for domain in tuple(self._guest_vlans) if name == GUEST_VLANS else (name,):
                self._forward(port, 0, domain, data)
            return
        port.incoming += data
        while len(port.incoming) >= (end := 4 + int.from_bytes(port.incoming[:4])):
            if port.link.is_on and end >= 4 + 14:
                self._receive(port, port.link, bytes(port.incoming[4:end]))
            del port.incoming[:end]

    def _receive(self, port: _SwitchPort, link: VirtualSwitchLink, frame: bytes) -> None:
        tag = 0
        if int.from_bytes(frame[12:14]) == packets.VLAN:
            tag, frame = int.from_bytes(frame[14:16]) & 0xFFF, frame[:12] + frame[16:]
        link.frames += 1
        self._note_addresses(link, frame)
        domain = port.domains.get(tag) or self._by_tag.get(tag, tag)
        port.domains[tag] = domain
        if isinstance(domain, int):
            self._guest_vlans.add(domain)
        self._forward(port, tag, domain, frame)

    def _note_addresses(self, link: VirtualSwitchLink, frame: bytes) -> None:
        """Remember who sent a frame, and count a request to a machine that has no twin."""
        kind, target = int.from_bytes(frame[12:14]), b""
        sender = {packets.ARP: frame[28:32], packets.IPV6: frame[22:38]}.get(kind, b"")
        if len(link.senders) < _MOST_REMEMBERED:
            link.senders.add(sender)
        if len(sender) in (4, 16) and len(self._used) < _MOST_REMEMBERED:
            self._used.add(sender)
        if kind == packets.ARP and frame[20:22] == b"\0\1" and len(frame) >= 42:
            target = frame[38:42]
        elif not frame[0] & 1 and (packet := packets.IpPacket.parse(kind, frame[14:])):
            target = packet.destination if packet.is_request else b""
        if target and target not in self._used:
            count_unanswered(link.unanswered, target)

    def _forward(self, port: _SwitchPort, tag: int, domain: Domain, frame: bytes) -> None:
        now, source = time.monotonic(), (domain, frame[6:12])
        earlier = self._learnt.get(source)
        if earlier and earlier[0].link is not port.link and now - earlier[2] < _LOOP_S:
            return
        if len(self._learnt) >= _MOST_REMEMBERED:
            self._learnt.clear()
        self._learnt[source] = (port, tag, now)
        known = self._learnt.get((domain, frame[:6]))
        for other, other_tag in [known[:2]] if known else self._members(domain):
            if other.link is not port.link:
                self._send(other, other_tag, frame)

    def _members(self, domain: Domain) -> Iterator[tuple[_SwitchPort, int]]:
        """Yield each port of a broadcast domain, with the tag that it has there."""
        if tap := self._taps.get(GUEST_VLANS if isinstance(domain, int) else domain):
            yield tap, 0
        for port in self._nics:
            tags = [tag for tag, it in port.domains.items() if it == domain]
            if isinstance(domain, int) and domain not in port.domains:
                tags = [domain]
            yield from ((port, tag) for tag in tags)

    def _send(self, port: _SwitchPort, tag: int, frame: bytes) -> None:
        if port.link is None:
            with suppress(OSError):
                os.write(port.descriptor, frame)
        elif port.link.is_on and len(port.outgoing) < _BACKLOG:
            if tag:
                frame = frame[:12] + packets.VLAN.to_bytes(2) + tag.to_bytes(2) + frame[12:]
            port.outgoing += len(frame).to_bytes(4) + frame

    def _flush(self, port: _SwitchPort) -> None:
        try:
            if port.outgoing:
                del port.outgoing[: os.write(port.descriptor, port.outgoing)]
        except BlockingIOError:
            return
        except OSError:  # QEMU has ended
            port.outgoing.clear()
