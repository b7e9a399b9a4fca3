"""The listener for DHCPNAK messages, on a loopback socket."""

import socket
from contextlib import closing
from types import SimpleNamespace

from blackstart.drivers.dhcp.client import DhcpMessageType
from blackstart.drivers.dhcp.refusals import DhcpRefusalListener
from tests.support.servers.dhcp_server import answer


def test_only_refusals_are_returned_with_their_client_and_text():
    request = SimpleNamespace(xid=1, mac=bytes.fromhex("525400000010"))
    datagrams = (
        b"noise",
        answer(request, DhcpMessageType.ACK),
        answer(request, DhcpMessageType.NAK, more=bytes([56, 5]) + b"gone\0"),
    )
    with socket.socket(type=socket.SOCK_DGRAM) as unused:
        unused.bind(("127.0.0.1", 0))
        address = unused.getsockname()
    with (
        closing(DhcpRefusalListener("lo", address)) as listener,
        socket.socket(type=socket.SOCK_DGRAM) as server,
    ):
        for datagram in datagrams:
            server.sendto(datagram, address)
        refusals = [(refusal.mac, refusal.text) for refusal in listener.read()]
        assert refusals == [("52:54:00:00:00:10", "gone")]
        assert listener.read() == []
