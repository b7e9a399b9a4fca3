"""Answer read requests for disks. This runs on the host, with any Python from 3.6 on.

Arguments: the chunk size, then the disks. A request is an operation, a disk's index, a length of at
most 1 MiB and an offset. ``R`` asks for the data, ``H`` for the MD5 of each chunk. A reply is a
kind (``D`` data, ``H`` digests, ``E`` error), a length and the payload. Nothing else is possible.
A disk whose path follows a ``+`` is an image that may grow, and has zeros beyond its end.
"""

import hashlib
import mmap
import os
import struct
import sys

if __name__ == "__main__":
    chunk, disks = int(sys.argv[1]), []
    for path in (it.lstrip("+") for it in sys.argv[2:]):
        # A disk's page cache is not that of its partitions, so it would be stale.
        direct = 0 if os.path.isfile(path) else os.O_DIRECT  # noqa: PTH113
        disks.append(os.open(path, os.O_RDONLY | direct))
    try:
        empty = hashlib.new("md5", usedforsecurity=False)
    except TypeError:
        empty = hashlib.new("md5")  # noqa: S324
    buffer = memoryview(mmap.mmap(-1, 1 << 20))
    out = sys.stdout.buffer
    with open("/proc/sys/kernel/random/boot_id", "rb") as boot:  # noqa: PTH123
        out.write(b"\nblackstart-reader " + boot.read())
    out.flush()
    for request in iter(lambda: sys.stdin.buffer.read(14), b""):
        operation, disk, length, offset = struct.unpack(">cBIQ", request)
        data = buffer[:length]
        try:
            count = 0
            if offset < os.lseek(disks[disk], 0, os.SEEK_END):
                os.lseek(disks[disk], offset, os.SEEK_SET)
                count = os.readv(disks[disk], [data])
            if count != length and sys.argv[2 + disk][0] != "+":
                raise OSError("short read")
            data[count:] = bytes(length - count)
            kind, reply = b"D", data.tobytes()
        except OSError as error:
            kind, reply = b"E", str(error).encode()
        if (operation, kind) == (b"H", b"D"):
            kind, reply = b"H", b""
            for start in range(0, length, chunk):
                digest = empty.copy()
                digest.update(data[start : start + chunk])
                reply += digest.digest()
        out.write(struct.pack(">cI", kind, len(reply)) + reply)
        out.flush()
