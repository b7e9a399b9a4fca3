"""Present an ssh forwarding as a real socket, which TLS and dnspython need."""

import socket
import threading
from contextlib import suppress

from paramiko import Channel

from blackstart.drivers.ssh.exchange import CONNECTION_ERRORS

_CHUNK = 65536


def as_socket(channel: Channel, timeout_s: float) -> socket.socket:
    """Return a socket that is relayed to ``channel``. Closing it closes the channel."""
    ours, theirs = socket.socketpair()

    def relay_from_channel() -> None:
        with suppress(*CONNECTION_ERRORS):
            while data := channel.recv(_CHUNK):
                ours.sendall(data)
        with suppress(OSError):
            ours.shutdown(socket.SHUT_WR)

    def relay_to_channel() -> None:
        with ours, suppress(*CONNECTION_ERRORS), channel:
            while data := ours.recv(_CHUNK):
                channel.sendall(data)

    for relay in (relay_from_channel, relay_to_channel):
        threading.Thread(target=relay, name="ssh tunnel", daemon=True).start()
    theirs.settimeout(timeout_s)
    return theirs
