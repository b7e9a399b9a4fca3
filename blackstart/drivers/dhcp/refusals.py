"""Listens for the DHCPNAK messages that servers broadcast to other clients. It sends nothing."""

from contextlib import suppress

from blackstart.drivers.dhcp.client import (
    CLIENT_PORT,
    DhcpMessage,
    DhcpMessageType,
    DhcpSocketAddresses,
    MalformedDhcpMessageError,
    decode,
)

BROADCAST = ("255.255.255.255", CLIENT_PORT)
"""A socket with this address takes no unicast reply away from this machine's own DHCP client."""
MAX_DATAGRAM_BYTES = 4096


class DhcpRefusalListener:
    """Collects the refusals on one interface. The constructor raises ``OSError``."""

    def __init__(self, interface: str, address: tuple[str, int] = BROADCAST) -> None:
        self._socket = DhcpSocketAddresses(interface, client=address).open()

    def read(self) -> list[DhcpMessage]:
        """Return the refusals that have arrived since the last call, without waiting."""
        messages = []
        with suppress(OSError):
            while True:
                with suppress(MalformedDhcpMessageError):
                    messages.append(decode(self._socket.recv(MAX_DATAGRAM_BYTES)))
        return [message for message in messages if message.kind is DhcpMessageType.NAK]

    def close(self) -> None:
        """Stop listening."""
        self._socket.close()
