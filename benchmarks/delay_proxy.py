"""A TCP proxy on loopback that adds a round-trip time: ``delay_proxy.py PORT MILLISECONDS``.

It prints its own port, and ends when its standard input is closed.
"""

import queue
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress


def start(work: Callable[[], None]) -> None:
    """Run ``work`` in a daemon thread."""
    threading.Thread(target=work, daemon=True).start()


def relay(source: socket.socket, sink: socket.socket, delay_s: float) -> None:
    """Copy in one direction. Data in flight does not hold up the data behind it."""
    in_flight: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def receive() -> None:
        with suppress(OSError):
            while data := source.recv(1 << 20):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
                in_flight.put((time.monotonic() + delay_s, data))
        in_flight.put((0.0, b""))

    def send() -> None:
        with suppress(OSError):
            while (item := in_flight.get())[1]:
                time.sleep(max(item[0] - time.monotonic(), 0))
                sink.sendall(item[1])
            sink.shutdown(socket.SHUT_WR)

    start(receive)
    start(send)


def main() -> None:
    """Serve until standard input ends."""
    port, delay_s = int(sys.argv[1]), float(sys.argv[2]) / 2000
    listener = socket.create_server(("127.0.0.1", 0))

    def accept() -> None:
        while True:
            client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
            relay(client, server, delay_s)
            relay(server, client, delay_s)

    start(accept)
    print(listener.getsockname()[1], flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    main()
