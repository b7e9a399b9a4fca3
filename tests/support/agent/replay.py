"""Load the recorded output of real programs, and serve it to the agent."""

from __future__ import annotations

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


def send(stream: BufferedRWPair, reply: bytes) -> None:
    """Write a reply without buffering it."""
    stream.write(reply)
    stream.flush()
