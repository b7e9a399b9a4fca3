"""Serve fixed replies to one connection of the agent."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from tests.support.agent.fake_host import FakeHost


@contextmanager
def scripted_server(
    host: FakeHost, address: str | tuple[str, int], replies: dict[bytes, bytes]
) -> Iterator[None]:
    """Answer each request in ``replies`` once, at a socket path or TCP address of the host."""
    is_unix = isinstance(address, str)

    def serve():
        with suppress(OSError), server.accept()[0] as client, client.makefile("rb") as requests:
            for _ in replies:
                client.sendall(replies.get(requests.readline(), b""))

    with socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET) as server:
        server.bind("" if is_unix else ("127.0.0.1", 0))
        server.listen()
        host.servers[address] = server.getsockname()
        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield
        finally:
            server.shutdown(socket.SHUT_RDWR)
            thread.join()
