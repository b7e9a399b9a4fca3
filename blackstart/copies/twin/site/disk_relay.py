"""Pass disk reads from the drill process to the reader process.

This is all that the drill process can ask of the process that reaches the real site. A request has
a fixed size, and asks for the data or the digests of a range of one disk.
"""

import queue
import socket
import threading
import uuid
from collections.abc import Sequence
from concurrent.futures import Future
from contextlib import nullcontext, suppress

from blackstart.copies.twin.host import HostDisk
from blackstart.copies.twin.reader import GREETING, LARGEST_READ, REPLY, REQUEST, RemoteDiskReader
from blackstart.errors import Unproven


def relayed_reader(connection: socket.socket, disks: Sequence[HostDisk]) -> RemoteDiskReader:
    """Return the drill process's reader for the other end of a connection that is served."""
    paths = [f"/dev/{disk.name}" for disk in disks]
    return RemoteDiskReader(lambda _command: nullcontext(connection), paths, reconnect=False)


def serve(connection: socket.socket, source: RemoteDiskReader, disks: Sequence[HostDisk]) -> None:
    """Answer requests in the background, until the connection closes or sends anything else."""
    replies: queue.SimpleQueue[tuple[bytes, Future[bytes]] | None] = queue.SimpleQueue()

    def receive() -> None:
        with suppress(OSError), connection.makefile("rb") as stream:
            while len(request := stream.read(REQUEST.size)) == REQUEST.size:
                operation, disk, length, offset = REQUEST.unpack(request)
                size = disks[disk].size if disk < len(disks) else 0
                if operation not in (b"R", b"H") or length > min(LARGEST_READ, size - offset):
                    break
                if operation == b"R":
                    replies.put((b"D", source.read(disk, offset, length)))
                else:
                    replies.put((b"H", source.digests(disk, offset, length)))
        replies.put(None)

    def send() -> None:
        with suppress(OSError):
            connection.sendall(GREETING + f"{uuid.uuid4()}\n".encode())
            for kind, future in iter(replies.get, None):
                try:
                    header, payload = kind, future.result()
                except Unproven as error:
                    header, payload = b"E", str(error).encode()
                connection.sendall(REPLY.pack(header, len(payload)) + payload)
            connection.shutdown(socket.SHUT_RDWR)

    for task in (receive, send):
        threading.Thread(target=task, name="twin-relay", daemon=True).start()
