"""The interface between a twin's NICs and the network that it is plugged into."""

import socket
from collections import Counter
from ipaddress import ip_address
from typing import Protocol

_MOST_ADDRESSES = 1000


class TwinNetworkLink(Protocol):
    """One twin's network: its own ``UserspaceNetwork``, or its ports on a site's switch.

    Attributes:
        nic_sockets: QEMU's end of each NIC, by the NIC's name.
        frames: How many frames the twin has sent since its boot began.
        unanswered: How many frames were dropped or refused, by the address that they were for.
    """

    nic_sockets: dict[str, socket.socket]
    frames: int
    unanswered: Counter[str]

    @property
    def peers(self) -> frozenset[str]:
        """Return the addresses that the twins on the same network have used."""

    def resolve(self, address: str, timeout_s: float) -> bool:
        """Report whether the twin answers ARP or neighbour discovery for an address."""

    def connect(self, address: str, port: int, timeout_s: float) -> socket.socket:
        """Open a TCP connection to the twin. Raises ``OSError``."""

    def exchange(self, address: str, port: int, data: bytes, timeout_s: float) -> bytes:
        """Send a UDP datagram to the twin and return the reply. Raises ``OSError`` without one."""

    def reset(self) -> None:
        """Forget the twin's addresses, because it reboots."""

    def close(self) -> None:
        """Close the sockets."""


def count_unanswered(unanswered: Counter[str], address: bytes) -> None:
    """Count a frame for a packed address. A twin that scans a network cannot fill the memory."""
    text = str(ip_address(address))
    if text in unanswered or len(unanswered) < _MOST_ADDRESSES:
        unanswered[text] += 1
