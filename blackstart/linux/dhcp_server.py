"""Answer DHCP requests with fixed leases. A rehearsal's host runs this with ``python3 -c``."""

from __future__ import annotations

import json
import os
import socket
import struct
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Interface, ip_address
from typing import Any

_DHCP_COOKIE = bytes.fromhex("63825363")
_DHCP_REPLIES = {1: 2, 3: 5}  # an offer for a discover, an acknowledgement for a request
_DHCP_REQUEST, _DHCP_NAK = 3, 6
_LEASE_S = 86400
_ETH_P_ALL, _ETH_P_IP = 0x0003, 0x0800
_SERVER_WITHOUT_ROUTER = "192.0.2.254"


def dhcp_reply(  # noqa: PLR0913
    request: bytes,
    lease: IPv4Interface,
    server: bytes,
    router: str | None,
    dns: Sequence[str],
    *,
    search: Sequence[str] = (),
) -> bytes | None:
    """Answer a DHCP message with this lease (RFC 2131); ``None`` if it needs no answer."""
    asked, at = {}, 240
    while at + 1 < len(request) and request[at] != 255:
        if request[at]:
            asked[request[at]] = request[at + 2 : at + 2 + request[at + 1]]
        at += 2 + request[at + 1] if request[at] else 1
    kind = int.from_bytes(asked.get(53, b""), "big")
    if request[236:240] != _DHCP_COOKIE or kind not in _DHCP_REPLIES:
        return None
    refused = kind == _DHCP_REQUEST and asked.get(50, lease.ip.packed) != lease.ip.packed
    options = {53: bytes([_DHCP_NAK if refused else _DHCP_REPLIES[kind]]), 54: server}
    if not refused:
        options |= {51: _LEASE_S.to_bytes(4, "big"), 1: lease.netmask.packed}
        options[3] = ip_address(router).packed if router else b""
        options[6] = b"".join(ip_address(address).packed for address in dns[:8])
        options[15] = "".join(search[:1]).encode()
        options[119] = _encode_domains(search)
    offered = bytes(4) if refused else lease.ip.packed
    head = b"\2\1\6\0" + request[4:16] + offered + bytes(8) + request[28:44] + bytes(192)
    body = b"".join(bytes([code, len(value)]) + value for code, value in options.items() if value)
    return (head + _DHCP_COOKIE + body + b"\xff").ljust(300, b"\0")


def _encode_domains(domains: Sequence[str]) -> bytes:
    """Encode as many search domains as fit into one DHCP option (RFC 3397)."""
    option = b""
    for domain in domains:
        labels = (*domain.encode().split(b"."), b"")
        encoded = b"".join(bytes([len(label)]) + label for label in labels)
        if len(option + encoded) <= 255:
            option += encoded
    return option


def answer_packet(packet: bytes, lease: Mapping[str, Any]) -> bytes | None:
    """Return the IPv4 packet that answers a DHCP request of the lease's client, or ``None``."""
    datagram = packet[(int.from_bytes(packet[:1], "big") & 15) * 4 :]
    is_request = packet[9:10] == b"\x11" and datagram[:4] == struct.pack(">HH", 68, 67)
    if not is_request or datagram[36:42].hex(":") != lease["mac"]:
        return None
    server = ip_address(lease["router"] or _SERVER_WITHOUT_ROUTER).packed
    address = IPv4Interface(lease["address"])
    reply = dhcp_reply(datagram[8:], address, server, lease["router"], lease["name_servers"])
    if reply is None:
        return None
    header = struct.pack(">BBH4xBB", 0x45, 0, 28 + len(reply), 64, 17)
    addresses = server + b"\xff" * 4
    checksum = 0xFFFF - int.from_bytes(header + addresses, "big") % 0xFFFF
    return header + struct.pack(">H8s4H", checksum, addresses, 67, 68, 8 + len(reply), 0) + reply


def serve(bridge: str, leases: Mapping[str, Mapping[str, Any]]) -> None:
    """Answer the requests on a bridge until it is deleted. ``leases`` are keyed by bridge port.

    A packet socket for all protocols sees a broadcast before the bridge's ingress rule drops it.
    The reply is sent on the client's own port, so it crosses neither the bridge nor the IP stack.
    """
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, 0) as link, suppress(OSError):
        link.bind((bridge, _ETH_P_ALL))
        while True:
            packet = link.recv(2048)
            for port, lease in leases.items():
                reply = answer_packet(packet, lease)
                if reply and os.path.lexists(f"/sys/class/net/{bridge}/brif/{port}"):
                    with suppress(OSError):  # its guest is stopping
                        link.sendto(reply, (port, _ETH_P_IP, 0, 0, b"\xff" * 6))


if __name__ == "__main__":
    serve(sys.argv[1], json.loads(sys.argv[2]))
