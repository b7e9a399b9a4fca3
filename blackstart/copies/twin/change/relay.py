"""The only two ways out of the sandbox: TCP connections to a twin, and signatures of an agent."""

import socket
import struct
import threading
from collections.abc import Callable
from contextlib import suppress

_LIST_KEYS, _SIGN = b"\x0b", b"\x0d"
_SESSION_BIND = b"\x1b\0\0\0\x18session-bind@openssh.com"
"""An agent needs this message to honour the destination constraints of a key."""
_FAILURE = b"\x05"
_LONGEST_MESSAGE = 256 << 10


def serve(listener: socket.socket, handle: Callable[[socket.socket], None]) -> None:
    """Handle each connection in a thread of its own, until the listener is shut down."""

    def handle_one(client: socket.socket) -> None:
        with client, suppress(OSError, EOFError):
            handle(client)

    def accept() -> None:
        with suppress(OSError):
            while True:
                client = listener.accept()[0]
                threading.Thread(target=handle_one, args=(client,), daemon=True).start()

    threading.Thread(target=accept, name="change-relay", daemon=True).start()


def to_twin(connect: Callable[[], socket.socket], client: socket.socket) -> None:
    """Copy data between a client and the twin. If the twin refuses, the client gets a reset."""
    try:
        twin = connect()
    except OSError:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        return
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with twin:
        twin.settimeout(None)
        sender = threading.Thread(target=_copy, args=(client, twin), daemon=True)
        sender.start()
        _copy(twin, client)
        sender.join()


def _copy(source: socket.socket, target: socket.socket) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_WR)


def to_agent(path: str, client: socket.socket) -> None:
    """Pass on the requests that a login needs. The agent's keys cannot be changed or locked."""
    with socket.socket(socket.AF_UNIX) as agent:
        while True:
            request, reply = _receive(client), _FAILURE
            if request.startswith((_LIST_KEYS, _SIGN, _SESSION_BIND)):
                try:
                    agent.getpeername()
                except OSError:
                    agent.connect(path)
                _send(agent, request)
                reply = _receive(agent)
            _send(client, reply)


def _send(peer: socket.socket, message: bytes) -> None:
    peer.sendall(len(message).to_bytes(4) + message)


def _receive(peer: socket.socket) -> bytes:
    length = int.from_bytes(peer.recv(4, socket.MSG_WAITALL))
    if not 0 < length <= _LONGEST_MESSAGE:
        raise EOFError
    message = peer.recv(length, socket.MSG_WAITALL)
    if len(message) < length:
        raise EOFError
    return message
