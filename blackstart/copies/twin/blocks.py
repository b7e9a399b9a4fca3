"""Cache the blocks of a host's disks, which change while they are read."""

import os
import struct
import tempfile
import threading
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import BinaryIO

from blackstart.copies.twin.host import HostDisk
from blackstart.copies.twin.reader import CHUNK, DIGEST_SIZE, LARGEST_READ, RemoteDiskReader, digest
from blackstart.errors import Unproven

Key = tuple[int, int]
"""The index of a disk, and that of a chunk on it."""
Run = tuple[int, int, int]
"""A disk, a first chunk and a number of chunks."""
MOST_CHUNKS = LARGEST_READ // CHUNK
PIPELINE = 16
"""Requests in flight while many chunks are prefetched or compared."""
REFRESH_PASSES = 3
FULL_PASSES_S = 15.0
"""After this long, further passes compare only the chunks that have changed before."""
_MD_MAGIC = struct.pack("<I", 0xA92B4EFC)


def anonymous_file() -> BinaryIO:
    """Open a private file without a name, which the kernel frees however this process ends."""
    on_disk = "/var/tmp"  # noqa: S108 - /tmp is often in memory
    directory = os.environ.get("TMPDIR") or (on_disk if os.access(on_disk, os.W_OK) else None)
    return tempfile.TemporaryFile(dir=directory, buffering=0)


class DiskBlockCache:
    """The chunks that a twin has read. Thread-safe.

    A chunk is fetched once and then stays as it was, until ``refresh``.

    Attributes:
        fetched: Bytes that were requested from the host.
        served: Bytes that the twin has read.
        used: The chunks that the twin has read, in that order.
        waited_s: How long at least one of those reads has waited for the host.
        error: Why a read failed. The twin's result then means nothing.
    """

    def __init__(self, reader: RemoteDiskReader, disks: Sequence[HostDisk], limit: int) -> None:
        self.disks, self.limit = disks, limit
        self._reader = reader
        self._file = anonymous_file()
        self._lock = threading.RLock()
        self._slots: dict[Key, int] = {}
        self._digests: dict[Key, bytes] = {}
        self._loading: dict[Key, Future[None]] = {}
        self.fetched = self.served = 0
        self.used: dict[Key, None] = {}
        self.error: Unproven | None = None
        self.waited_s, self._waiters, self._waiting_since = 0.0, 0, 0.0

    def close(self) -> None:
        """Free the cached data."""
        self._reader.close()
        with self._lock:
            self._file.close()

    @property
    def is_waiting(self) -> bool:
        """Whether a request to the host is unanswered."""
        return bool(self._loading)

    def request(self, disk: int, offset: int, length: int) -> list[Future[None]]:
        """Start to fetch a range, and return what ``read`` must wait for."""
        keys = _keys(disk, offset, length)
        with self._lock:
            self.served += length
            self.used.update(dict.fromkeys(keys))
            waiting = self._fetch(keys)
            self._read_ahead(disk, keys[-1][1])
        return waiting

    def wait(self, requested: Iterable[Future[None]]) -> bool:
        """Wait for what ``request`` returned, and report whether all of it was fetched."""
        with self._lock:
            if not self._waiters:
                self._waiting_since = time.monotonic()
            self._waiters += 1
        has_failed = any(future.exception() for future in requested)
        with self._lock:
            self._waiters -= 1
            if not self._waiters:
                self.waited_s += time.monotonic() - self._waiting_since
        return not has_failed

    def read(self, disk: int, offset: int, length: int) -> bytes:
        """Return a range that has been fetched."""
        keys = _keys(disk, offset, length)
        data = b"".join(self.chunk(key) for key in keys)
        return data[offset % CHUNK : offset % CHUNK + length]

    def chunk(self, key: Key) -> bytes:
        """Return one cached chunk."""
        return os.pread(self._file.fileno(), CHUNK, self._slots[key] * CHUNK)

    def export(self, key: Key) -> tuple[bytes, bytes] | None:
        """Return the digest and the data of a chunk for ``restore``, if it is cached."""
        with self._lock:
            if key not in self._digests:
                return None
            return self._digests[key], self.chunk(key)[: self._range((*key, 1))[2]]

    def restore(self, key: Key, known_digest: bytes, data: bytes) -> None:
        """Add a chunk of an earlier run. ``refresh`` must follow."""
        with self._lock:
            slot = self._slots.setdefault(key, len(self._slots))
            os.pwrite(self._file.fileno(), data, slot * CHUNK)
            self._digests[key] = known_digest

    def exists(self, key: Key) -> bool:
        """Report whether the disks have such a chunk."""
        return 0 <= key[0] < len(self.disks) and 0 <= key[1] * CHUNK < self.disks[key[0]].size

    def prefetch(self, keys: Iterable[Key]) -> None:
        """Fetch chunks in this order, a few at a time so that the twin's own reads get through."""
        waiting: deque[Future[None]] = deque()
        with suppress(Unproven):  # it is in `error`
            for disk, first, count in _runs(filter(self.exists, keys), MOST_CHUNKS // 4):
                if self.fetched > self.limit // 2:
                    return
                with self._lock:
                    waiting += self._fetch([(disk, first + step) for step in range(count)])
                while len(waiting) > PIPELINE:
                    waiting.popleft().result()

    def refresh(self) -> int:
        """Bring the cache to the present, and return how many chunks were still changing.

        Each pass compares all chunks by digest and fetches those that differ, as a live migration
        does. If a pass finds none, the cache is the disks at one moment. No twin may be running.
        """
        for future in list(self._loading.values()):
            future.result()
        changed: list[Key] = []
        volatile: set[Key] = set()
        deadline = time.monotonic() + FULL_PASSES_S
        for _ in range(REFRESH_PASSES):
            changed = self.changed(volatile if time.monotonic() > deadline and volatile else None)
            if not changed:
                break
            volatile.update(changed)
            with self._lock:  # the volatile chunks together, so that they are close in time
                for key in volatile:
                    del self._digests[key]
                waiting = self._fetch(sorted(volatile))
            for future in waiting:
                future.result()
        return len(changed)

    def changed(self, among: Iterable[Key] | None = None) -> list[Key]:
        """Return the cached chunks that differ on the host now."""
        changed: list[Key] = []
        waiting: deque[tuple[Run, Future[bytes]]] = deque()

        def compare_oldest() -> None:
            (disk, first, count), future = waiting.popleft()
            digests = future.result()
            for step in range(count):
                now = digests[step * DIGEST_SIZE : (step + 1) * DIGEST_SIZE]
                if now != self._digests[disk, first + step]:
                    changed.append((disk, first + step))

        with self._lock:
            keys = sorted(self._digests if among is None else among)
        for run in _runs(keys, MOST_CHUNKS):
            waiting.append((run, self._reader.digests(*self._range(run))))
            if len(waiting) > 4 * PIPELINE:
                compare_oldest()
        while waiting:
            compare_oldest()
        return changed

    def _read_ahead(self, disk: int, last: int) -> None:
        """Fetch ahead of a sequential read, by half of what it has covered so far."""
        behind = 1
        while behind < 4 * MOST_CHUNKS and (disk, last - behind) in self.used:
            behind += 1
        ahead = [(disk, last + step) for step in range(1, behind // 2 + 1)]
        if behind >= 4 and ahead[len(ahead) // 2] not in self._slots:
            self._fetch([key for key in ahead if self.exists(key)])

    def _range(self, run: Run) -> tuple[int, int, int]:
        disk, first, count = run
        return disk, first * CHUNK, min(count * CHUNK, self.disks[disk].size - first * CHUNK)

    def _fetch(self, keys: Sequence[Key]) -> list[Future[None]]:
        """Request the missing ones of these chunks. The caller holds the lock."""
        waiting = {self._loading[key] for key in keys if key in self._loading}
        missing = [key for key in keys if key not in self._digests and key not in self._loading]
        for run in _runs(missing, MOST_CHUNKS):
            disk, offset, length = self._range(run)
            done: Future[None] = Future()
            waiting.add(done)
            if self.fetched + length > self.limit:
                self.error = self.error or Unproven(
                    f"the twin read more than {self.limit >> 20} MiB, as a resync, a scrub or a "
                    "backup would; --twin-limit raises the limit"
                )
            if self.error is not None:
                done.set_exception(self.error)
                continue
            self.fetched += length
            for step in range(run[2]):
                self._loading[disk, run[1] + step] = done
                self._slots.setdefault((disk, run[1] + step), len(self._slots))
            reply = self._reader.read(disk, offset, length)
            reply.add_done_callback(partial(self._store, run, done))
        return list(waiting)

    def _store(self, run: Run, done: Future[None], reply: Future[bytes]) -> None:
        disk, first, count = run
        with self._lock:
            try:
                data = reply.result()
                for step in range(count):
                    key, chunk = (disk, first + step), data[step * CHUNK : (step + 1) * CHUNK]
                    self.restore(key, digest(chunk), self._without_resync(key, chunk))
            except Unproven as error:
                self.error = self.error or error
            except (OSError, ValueError) as error:
                self.error = self.error or Unproven(f"blocks cannot be cached here: {error}")
            for step in range(count):
                del self._loading[disk, first + step]
        if self.error is None:
            done.set_result(None)
        else:
            done.set_exception(self.error)

    def _without_resync(self, key: Key, chunk: bytes) -> bytes:
        for offset in self.disks[key[0]].raid_superblocks:
            if offset // CHUNK == key[1]:
                chunk = mark_clean(chunk, offset % CHUNK)
        return chunk


def mark_clean(chunk: bytes, at: int) -> bytes:
    """Mark the md superblock at this offset as in sync.

    A running array is marked dirty, so the twin would resync it and read all of its disks.
    """
    if chunk[at : at + 4] != _MD_MAGIC:
        return chunk
    data = bytearray(chunk)
    size = 256 + 2 * struct.unpack_from("<I", data, at + 220)[0]  # by max_dev
    struct.pack_into("<QI", data, at + 208, 2**64 - 1, 0)  # resync_offset, sb_csum
    padded = bytes(data[at : at + size]) + bytes(-size % 4)
    total = sum(word for (word,) in struct.iter_unpack("<I", padded))
    struct.pack_into("<I", data, at + 216, (total + (total >> 32)) & 0xFFFFFFFF)
    return bytes(data)


def _keys(disk: int, offset: int, length: int) -> list[Key]:
    return [(disk, index) for index in range(offset // CHUNK, (offset + length - 1) // CHUNK + 1)]


def _runs(keys: Iterable[Key], most: int) -> Iterator[Run]:
    """Join consecutive chunks."""
    disk = first = count = 0
    for key in keys:
        if count and (count == most or key != (disk, first + count)):
            yield disk, first, count
            count = 0
        if not count:
            disk, first = key
        count += 1
    if count:
        yield disk, first, count
