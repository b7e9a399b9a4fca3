"""Read a host's disks, with some regions replaced by snapshots or by saved copies."""

import threading
from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import NamedTuple

from blackstart.copies.twin.reader import CHUNK, OpenStream, RemoteDiskReader, digest
from blackstart.errors import Unproven

PROBE = 4096


@dataclass(frozen=True, slots=True)
class InMemoryDiskRegion:
    """A region of a disk that is served from a copy in memory."""

    disk: int
    start: int
    data: bytes

    @property
    def length(self) -> int:
        """The size in bytes."""
        return len(self.data)


@dataclass(frozen=True, slots=True)
class SnapshotDiskRegion:
    """A region of a disk that is read from ``offset`` in the snapshot device ``path``."""

    disk: int
    start: int
    length: int
    path: str
    offset: int


Region = InMemoryDiskRegion | SnapshotDiskRegion


class _ByteRange(NamedTuple):
    device: int
    offset: int
    length: int


class SnapshotDiskReader(RemoteDiskReader):
    """A ``RemoteDiskReader`` whose regions, which must not overlap, replace those of the disks.

    ``trouble`` returns why the snapshots can no longer be trusted, if so; every read then fails.

    Attributes:
        lines: What the snapshots cover, and what is read from the running host.
        is_frozen: Whether anything is read from a snapshot.
    """

    def __init__(
        self,
        open_stream: OpenStream,
        paths: Sequence[str],
        lines: Sequence[str],
        regions: Sequence[Region] = (),
        trouble: Callable[[], str | None] = lambda: None,
    ) -> None:
        snapshots = sorted({it.path for it in regions if isinstance(it, SnapshotDiskRegion)})
        super().__init__(open_stream, [*paths, *snapshots])
        self.lines, self.is_frozen = tuple(lines), bool(regions)
        self._disk_count, self._trouble = len(paths), trouble
        self._devices = {path: len(paths) + index for index, path in enumerate(snapshots)}
        self._regions = sorted(regions, key=lambda it: (it.disk, it.start))
        self._ends = [(it.disk, it.start + it.length) for it in self._regions]

    def read(self, disk: int, offset: int, length: int) -> Future[bytes]:
        if not self.is_frozen:
            return super().read(disk, offset, length)
        return self._request(list(self._split(disk, offset, length)), super().read, b"".join)

    def digests(self, disk: int, offset: int, length: int) -> Future[bytes]:
        if not self.is_frozen:
            return super().digests(disk, offset, length)
        pieces = list(self._split(disk, offset, length))
        if len(pieces) == 1 and isinstance(pieces[0], _ByteRange):
            return self._request(pieces, super().digests, b"".join)
        return self._request(pieces, super().read, _digests_of)

    def _split(self, disk: int, offset: int, length: int) -> Iterator[bytes | _ByteRange]:
        """Yield the saved data and the ranges of devices that make up a range of a disk."""
        end = offset + length
        for index in range(bisect_right(self._ends, (disk, offset)), len(self._regions)):
            region = self._regions[index]
            if region.disk != disk or region.start >= end:
                break
            if region.start > offset:
                yield _ByteRange(disk, offset, region.start - offset)
                offset = region.start
            skip, size = offset - region.start, min(end, self._ends[index][1]) - offset
            if isinstance(region, InMemoryDiskRegion):
                yield region.data[skip : skip + size]
            else:
                yield _ByteRange(self._devices[region.path], region.offset + skip, size)
            offset += size
        if offset < end:
            yield _ByteRange(disk, offset, end - offset)

    def _request(
        self,
        pieces: Sequence[bytes | _ByteRange],
        fetch: Callable[[int, int, int], Future[bytes]],
        combine: Callable[[Iterable[bytes]], bytes],
    ) -> Future[bytes]:
        parts = [it if isinstance(it, bytes) else fetch(*it) for it in pieces]
        # A read that is under way while a snapshot overflows may get newer data. Every later read
        # fails, so one more that succeeds proves the earlier ones.
        probes = [
            RemoteDiskReader.read(self, it.device, it.offset, min(it.length, PROBE))
            for it in pieces
            if isinstance(it, _ByteRange) and it.device >= self._disk_count
        ]
        result: Future[bytes] = Future()

        def finish() -> None:
            failed = next((error for it in probes if (error := it.exception())), None)
            hint = "" if self._error else "; the snapshot is probably full"
            if trouble := self._trouble() or (failed and f"{failed}{hint}"):
                result.set_exception(Unproven(trouble))
                return
            try:
                data = [it if isinstance(it, bytes) else it.result() for it in parts]
            except Unproven as error:
                result.set_exception(error)
            else:
                result.set_result(combine(data))

        _when_done([*(it for it in parts if isinstance(it, Future)), *probes], finish)
        return result


def _digests_of(parts: Iterable[bytes]) -> bytes:
    data = b"".join(parts)
    return b"".join(digest(data[at : at + CHUNK]) for at in range(0, len(data), CHUNK))


def _when_done(futures: Sequence[Future[bytes]], action: Callable[[], None]) -> None:
    """Call ``action`` once, when all futures are done."""
    remaining = threading.Semaphore(len(futures))

    def count(_: object) -> None:
        if not remaining.acquire(blocking=False):
            action()

    for future in futures:
        future.add_done_callback(count)
    count(None)
