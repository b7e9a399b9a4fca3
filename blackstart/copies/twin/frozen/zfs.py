"""Checkpoint ZFS pools, and show their labels as they were at the checkpoint.

A dataset's snapshot would not do: ZFS reuses the blocks of the pool's own metadata within seconds.
A checkpoint keeps every block that one uberblock refers to (zpool-checkpoint(8)).

No dataset may be snapshotted, not even as a marker. Since OpenZFS 2.2, that changes the type of the
dataset's directory object for good (``dsl_dir_snap_cmtime_update``). If it is the top dataset, GRUB
before 2.12 no longer recognizes the pool (``fill_fs_info``), and a host that boots from it stops.
"""

import hashlib
import struct
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from blackstart.copies.twin.frozen.disks import InMemoryDiskRegion, Region
from blackstart.copies.twin.frozen.layout import (
    BlockDeviceLayout,
    DiskExtent,
    Query,
    SnapshotUnsupportedError,
)
from blackstart.copies.twin.frozen.steps import TakeZfsCheckpointStep, script
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.errors import Unproven

FULLEST_PERCENT = 80
RELEASE_PERCENT = 90
"""A checkpoint keeps deleted data, so it is given up when the pool is this full."""
LABEL, RING = 256 << 10, 128 << 10
"""The size of each of a device's four labels, and of the ring of uberblocks that ends a label."""
_SLOT_SIZES = (1024, 2048, 4096, 8192)
_UBERBLOCK_MAGIC = struct.pack("<Q", 0x00BAB10C)
_TXG, _CHECKPOINT_TXG = 16, 200


class _ZfsUberblock(NamedTuple):
    txg: int
    at: int
    size: int


@dataclass(frozen=True, slots=True)
class ZfsPoolLayout:
    """A pool, with the places of its devices."""

    change: TakeZfsCheckpointStep
    devices: Sequence[str]
    places: Sequence[DiskExtent]

    @property
    def title(self) -> str:
        """Its name in messages."""
        return f"ZFS pool {self.change.pool}"

    @property
    def lines(self) -> Sequence[str]:
        """Describe the checkpoint and its side effects."""
        return [
            f"checkpoint of {self.title}; meanwhile, deleting frees no space, and no disk can be "
            "attached, replaced or removed"
        ]

    @property
    def changes(self) -> Sequence[TakeZfsCheckpointStep]:
        """The step that takes the checkpoint."""
        return [self.change]

    @property
    def status(self) -> str:
        """A command that fails if the checkpoint is gone, or if the pool needs it gone."""
        return script("zfs_status", pool=self.change.pool, full=RELEASE_PERCENT)

    def freeze(
        self, reader: RemoteDiskReader, take: Callable[[], str], query: Query
    ) -> Sequence[Region]:
        """Save the labels at once, while their rings still have the checkpoint's uberblock."""
        earlier = self._read_labels(reader)
        take()
        labels = self._read_labels(reader)
        txg = query(script("zfs_txg", pool=self.change.pool)).strip()
        if not txg.isdecimal():
            raise Unproven(f"the history of {self.title} does not list the checkpoint")
        before, after = ([(at, label) for _, at, label in it] for it in (earlier, labels))
        if (last := last_written(after, int(txg))) is None:
            last, labels = last_of_idle_pool(before, after, int(txg)), earlier
        if last is None:
            raise Unproven(f"{self.title} overwrote the uberblock of its checkpoint too quickly")
        return [
            InMemoryDiskRegion(it.disk, it.start + at, rewind(label, at, last))
            for it, at, label in labels
        ]

    def _read_labels(self, reader: RemoteDiskReader) -> list[tuple[DiskExtent, int, bytes]]:
        reads = [
            (place, at, reader.read(place.disk, place.start + at, LABEL))
            for place in self.places
            for at in label_offsets(place.size)
        ]
        return [(place, at, future.result()) for place, at, future in reads]


def label_offsets(size: int) -> tuple[int, ...]:
    """Return where a device of this size has its labels."""
    end = size // LABEL * LABEL
    return 0, LABEL, end - 2 * LABEL, end - LABEL


def last_written(labels: Iterable[tuple[int, bytes]], txg: int) -> int | None:
    """Return the transaction whose uberblock shows the pool as it was after ``txg``.

    A transaction without changes writes no uberblock, so that may be an earlier one. The result is
    ``None`` if a ring has wrapped around since, which may have overwritten the right one.
    """
    found = [it for offset, label in labels for it in _uberblocks(label, offset)]
    last = max((it.txg for it in found if it.txg <= txg), default=None)
    # With multihost, one slot of the ring has another use.
    if last is None or any(it.txg - last >= RING // it.size - 1 for it in found):
        return None
    return last


def last_of_idle_pool(
    before: Iterable[tuple[int, bytes]], after: Iterable[tuple[int, bytes]], txg: int
) -> int | None:
    """Return the newest uberblock in ``before``, if the pool wrote no other one up to ``txg``.

    An idle pool, such as a boot pool, goes on counting transactions. Its last uberblock is then
    more than a ring's length older than the checkpoint, although nothing was overwritten. The
    result is ``None`` once half a ring has passed since ``txg``, as a margin against a wrap-around.
    """
    last = max((it.txg for at, label in before for it in _uberblocks(label, at)), default=None)
    if last is None or last > txg:
        return None
    newer = (it for at, label in after for it in _uberblocks(label, at) if it.txg > last)
    return last if all(0 < it.txg - txg < RING // it.size // 2 for it in newer) else None


def rewind(label: bytes, offset: int, txg: int) -> bytes:
    """Return a label with no uberblock but that of ``txg``.

    The uberblock is marked as a checkpoint, as by ``zpool import --rewind-to-checkpoint``, so that
    ZFS ignores the intent log, whose blocks a checkpoint does not keep.
    """
    rewound = bytearray(label[: LABEL - RING].ljust(LABEL, b"\0"))
    for found, at, size in _uberblocks(label, offset):
        if found == txg:
            slot = bytearray(label[at : at + size])
            struct.pack_into("<Q", slot, _CHECKPOINT_TXG, txg)
            rewound[at : at + size] = with_checksum(slot, offset + at)
    return bytes(rewound)


def _uberblocks(label: bytes, offset: int) -> Iterator[_ZfsUberblock]:
    """Yield the intact uberblocks of the label at this offset of its device."""
    for at in range(LABEL - RING, LABEL, _SLOT_SIZES[0]):
        if label[at : at + 8] == _UBERBLOCK_MAGIC:
            for size in _SLOT_SIZES:
                if with_checksum(slot := label[at : at + size], offset + at) == slot:
                    yield _ZfsUberblock(struct.unpack_from("<Q", slot, _TXG)[0], at, size)
                    break


def with_checksum(slot: bytes | bytearray, offset: int) -> bytes:
    """Return an uberblock's slot with the checksum that it needs at this offset of its device."""
    body = bytes(slot[:-32])
    words = struct.unpack(">4Q", hashlib.sha256(body + struct.pack("<Q24x", offset)).digest())
    return body + struct.pack("<4Q", *words)


def find(layout: BlockDeviceLayout, name: str) -> Iterator[ZfsPoolLayout | str]:
    """Yield each pool that can be checkpointed, and a line for each other one."""
    pools: list[tuple[list[str], list[str]]] = []
    for line in layout.answers["pools"].output():
        kind, *words = line.split()
        if kind == "pool":
            pools.append((words, []))
        else:
            pools[-1][1].append(words[0].removeprefix("/dev/"))
    for (pool, *properties), members in pools:
        try:
            _require_suitable(properties)
            places = [layout.place(member) for member in dict.fromkeys(members)]
            yield ZfsPoolLayout(TakeZfsCheckpointStep(pool=pool, name=name), members, places)
        except SnapshotUnsupportedError as reason:
            yield f"no checkpoint of ZFS pool {pool}: {reason}"


def _require_suitable(properties: Sequence[str]) -> None:
    if len(properties) != 5 or properties[4] == "disabled":
        raise SnapshotUnsupportedError("it lacks the feature zpool_checkpoint")
    health, capacity, readonly, checkpoint, feature = properties
    if health != "ONLINE":
        raise SnapshotUnsupportedError(
            f"it is {health}, and a checkpoint would prevent replacing a disk"
        )
    if readonly == "on":
        raise SnapshotUnsupportedError("it is read-only")
    if checkpoint != "-" or feature == "active":
        raise SnapshotUnsupportedError("it has a checkpoint already")
    if int(capacity) > FULLEST_PERCENT:
        raise SnapshotUnsupportedError(
            f"it is {capacity}% full, and the limit is {FULLEST_PERCENT}%"
        )
