"""Test addresses from this computer's interface on the network of DHCP clients."""

import socket
import time
from pathlib import Path

from blackstart.pace import paced

ARP_TIMEOUT_S = 1.0 + paced(3.0)
"""The kernel sends three ARP requests, one each second."""
_ARP_POLL_S = 0.05
_ARP_TABLE = Path("/proc/thread-self/net/arp")
_COMPLETE = 0x2
_DISCARD_PORT = 9


class LocalLink:
    """The ``LocalLinkProtocol`` implementation for Linux. It needs no privileges."""

    def source_address(self, destination: str) -> str | None:
        """Return the address from which this computer reaches another; this sends nothing."""
        try:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.connect((destination, _DISCARD_PORT))
                return str(sock.getsockname()[0])
        except OSError:
            return None

    def answers_arp(self, address: str, timeout_s: float = ARP_TIMEOUT_S) -> bool | None:
        """Return whether a machine on the link has an address, or ``None`` if that is unknown.

        Routers often drop pings, but must answer ARP. An empty datagram makes the kernel ask.
        """
        if self.source_address(address) == address:
            return True
        deadline = time.monotonic() + timeout_s
        try:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_DONTROUTE, 1)
                sock.sendto(b"", (address, _DISCARD_PORT))
            while not _has_arp_entry(address):
                if time.monotonic() >= deadline:
                    return False
                time.sleep(_ARP_POLL_S)
        except OSError:
            return None
        return True


def _has_arp_entry(address: str) -> bool:
    rows = (line.split() for line in _ARP_TABLE.read_text("ascii", "replace").splitlines()[1:])
    return any(row[0] == address and int(row[2], 16) & _COMPLETE for row in rows)
