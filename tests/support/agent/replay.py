"""Load the recorded output of real programs, and serve it to the agent."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import BufferedRWPair

from tests.support.paths import TESTS

RECORDED = TESTS / "unit/observe/hoststate/agent/recorded"


def recording(name: str) -> bytes:
    """Return the content of a file below ``recorded/``."""
    return (RECORDED / name).read_bytes()


@contextmanager
def stream_server(
    handle: Callable[[BufferedRWPair], None], family: int = socket.AF_UNIX
) -> Iterator[object]:
    """Pass each connection to ``handle``, and yield the address for ``host.servers``."""

    def serve() -> None:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            connection.settimeout(30)
            with suppress(OSError), connection, connection.makefile("rwb") as stream:
                handle(stream)

    with socket.socket(family) as listener:
        # Linux chooses an abstract address for an empty one. A path could exceed the length limit.
        listener.bind("" if family == socket.AF_UNIX else ("127.0.0.1", 0))
        listener.listen()
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield listener.getsockname()
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


def http_server(respond: Callable[[str], tuple[int, bytes]]):
    """Return a ``stream_server`` that sends the status and body for each requested path."""

    def handle(stream):
        while request := stream.readline():
            while stream.readline().strip():
                pass
            status, body = respond(request.split()[1].decode())
            send(stream, b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n" % (status, len(body)) + body)

    return stream_server(handle)


@contextmanager
def scripted_server(host, address: str | tuple[str, int], replies: dict[bytes, bytes]):
    """Answer each request in ``replies`` once, at a socket path or TCP address of a fake host."""

    def handle(stream):
        for _ in replies:
            send(stream, replies.get(stream.readline(), b""))

    family = socket.AF_UNIX if isinstance(address, str) else socket.AF_INET
    with stream_server(handle, family) as host.servers[address]:
        yield


def send(stream: BufferedRWPair, reply: bytes) -> None:
    """Write a reply without buffering it."""
    stream.write(reply)
    stream.flush()
