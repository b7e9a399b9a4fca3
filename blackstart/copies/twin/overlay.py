"""Create the throw-away qcow2 file that takes a twin's writes, and search it for log messages."""

import os
import struct
from collections.abc import Iterator
from typing import BinaryIO

from blackstart.copies.twin.blocks import anonymous_file

_CLUSTER_BITS = 17
_CLUSTER = 1 << _CLUSTER_BITS
_EXTENDED_L2 = 1 << 4
"""Gives subclusters of 4 KiB, so that a small write does not read its cluster from the host."""
_WINDOW = 4 << 20


def create(size: int) -> BinaryIO:
    """Return an empty qcow2 image in a file without a name, which qemu-img could not make."""
    l1_entries = -(-size // (_CLUSTER // 16 * _CLUSTER))
    clusters = 3 + -(-l1_entries * 8 // _CLUSTER)  # header, refcount table, its block, L1 table
    header = struct.pack(
        ">4sIQIIQIIQQIIQQQQII",
        *(b"QFI\xfb", 3, 0, 0, _CLUSTER_BITS, size, 0),
        *(l1_entries, 3 * _CLUSTER, _CLUSTER, 1, 0, 0),
        *(_EXTENDED_L2, 0, 0, 4, 104),
    )
    file = anonymous_file()
    file.truncate(clusters * _CLUSTER)
    os.pwrite(file.fileno(), header, 0)
    os.pwrite(file.fileno(), struct.pack(">Q", 2 * _CLUSTER), _CLUSTER)
    os.pwrite(file.fileno(), b"\0\1" * clusters, 2 * _CLUSTER)
    return file


def allocated(file: BinaryIO) -> int:
    """Return the bytes that an overlay takes on this computer."""
    return os.fstat(file.fileno()).st_blocks * 512


def journal_messages(file: BinaryIO) -> Iterator[str]:
    """Yield the messages that journald wrote to this disk, roughly in order.

    This is the only log of a twin that accepts no login. It has nothing if the journal is
    volatile, or on an encrypted or compressed file system.
    """
    for offset in range(0, os.fstat(file.fileno()).st_size, _WINDOW):
        data = os.pread(file.fileno(), _WINDOW, offset)
        start = 0
        while (start := data.find(b"MESSAGE=", start + 1)) > 0:
            # In a journal's data object the size of the object is 56 or 64 bytes before the text.
            for header in (72, 64):
                length = int.from_bytes(data[start - header + 8 : start - header + 16], "little")
                if start >= header and data[start - header] == 1 and header < length < 1024:
                    text = data[start + len("MESSAGE=") : start - header + length]
                    yield text.decode(errors="replace")
                    break
