"""Build and parse the few kinds of packet that a twin's network needs."""

import struct
from dataclasses import dataclass

IPV4, ARP, VLAN, IPV6 = 0x0800, 0x0806, 0x8100, 0x86DD
ICMP, TCP, UDP, ICMPV6 = 1, 6, 17, 58
BROADCAST = b"\xff" * 6


@dataclass(frozen=True, slots=True)
class IpPacket:
    """An IPv4 or IPv6 packet. Addresses are packed."""

    source: bytes
    destination: bytes
    protocol: int
    payload: bytes

    @classmethod
    def parse(cls, kind: int, data: bytes) -> IpPacket | None:
        """Parse the payload of a frame; ``None`` for another protocol or a fragment."""
        if kind == IPV4 and len(data) >= 20 and not int.from_bytes(data[6:8]) & 0x3FFF:
            payload = data[(data[0] & 15) * 4 : int.from_bytes(data[2:4])]
            return cls(data[12:16], data[16:20], data[9], payload)
        if kind == IPV6 and len(data) >= 40:
            return cls(data[8:24], data[24:40], data[6], data[40 : 40 + int.from_bytes(data[4:6])])
        return None

    @property
    def kind(self) -> int:
        """Its EtherType."""
        return IPV4 if len(self.source) == 4 else IPV6

    @property
    def is_request(self) -> bool:
        """Whether it is a UDP datagram, or opens a TCP connection."""
        is_syn = int.from_bytes(self.payload[13:14]) & 0x12 == 0x02
        return self.protocol == UDP or (self.protocol == TCP and is_syn)

    def __bytes__(self) -> bytes:
        """Serialise it, filling in the checksums, which must be zero in the payload."""
        addresses, size = self.source + self.destination, len(self.payload)
        pseudo = (
            b"" if self.protocol == ICMP else addresses + struct.pack(">HH", self.protocol, size)
        )
        at = {TCP: 16, UDP: 6}.get(self.protocol, 2)
        payload = self.payload[:at] + checksum(pseudo + self.payload) + self.payload[at + 2 :]
        if self.kind == IPV6:
            return struct.pack(">IHBB", 6 << 28, size, self.protocol, 255) + addresses + payload
        header = struct.pack(">BBHHHBB", 0x45, 0, 20 + size, 0, 0x4000, 64, self.protocol)
        return header + checksum(header + addresses) + addresses + payload

    def reply(self, protocol: int, payload: bytes) -> IpPacket:
        """Return a packet in the opposite direction."""
        return IpPacket(self.destination, self.source, protocol, payload)


def checksum(data: bytes) -> bytes:
    """Return the Internet checksum (RFC 1071)."""
    return (0xFFFF - int.from_bytes(data + bytes(len(data) % 2)) % 0xFFFF).to_bytes(2)


def frame(destination: bytes, source: bytes, vlan: int, kind: int, payload: bytes) -> bytes:
    """Build an Ethernet frame."""
    tag = struct.pack(">HH", VLAN, vlan) if vlan else b""
    return (destination + source + tag + kind.to_bytes(2) + payload).ljust(60, b"\0")


def arp(operation: int, mac: bytes, address: bytes, target_mac: bytes, target: bytes) -> bytes:
    """Build an ARP request (1) or reply (2)."""
    return struct.pack(">HHBBH", 1, IPV4, 6, 4, operation) + mac + address + target_mac + target


def udp(source_port: int, port: int, data: bytes) -> bytes:
    """Build a UDP datagram."""
    return struct.pack(">HHHH", source_port, port, 8 + len(data), 0) + data
