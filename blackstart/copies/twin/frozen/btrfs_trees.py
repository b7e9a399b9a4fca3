"""Copy the blocks of a mounted btrfs that its snapshots do not keep.

A snapshot keeps one subvolume's tree and data, but not the root, chunk, extent or checksum trees.
btrfs reuses a block only after a newer superblock is on disk. So whatever is read between two
reads of the same superblock belongs to it. When the superblock changes, the copy starts again
from the new one, and keeps the nodes that both share.

The offsets are those of the structures in Linux's ``linux/btrfs_tree.h``.
"""

import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from blackstart.copies.twin.frozen.disks import InMemoryDiskRegion
from blackstart.copies.twin.frozen.layout import DiskExtent
from blackstart.copies.twin.reader import LARGEST_READ, RemoteDiskReader
from blackstart.errors import Unproven

MOST_BYTES = 256 << 20
ATTEMPTS = 50
BATCH = 128
SUPERBLOCKS, SUPERBLOCK_SIZE = (64 << 10, 64 << 20, 256 << 30), 4096
_HEADER = 101
_FILE_EXTENT, _ROOT, _CHUNK = 108, 132, 228
_TOP_LEVEL, _FIRST_SUBVOLUME, _LAST_SUBVOLUME = 5, 256, 2**64 - 256
_STRIPED = 8 | 64 | 128 | 256
Range = tuple[int, int]
"""A logical address and a length."""


class _BtrfsGenerationChangedError(Exception):
    """The host has committed another transaction."""


class _BtrfsBlockPointer(NamedTuple):
    address: int
    generation: int
    level: int


class _BtrfsChunk(NamedTuple):
    address: int
    length: int
    copies: tuple[tuple[int, int], ...]
    """The id of a device and an offset in it."""


def copy_unshared(
    reader: RemoteDiskReader, places: Sequence[DiskExtent], snapshots: Mapping[int, int]
) -> list[InMemoryDiskRegion]:
    """Return what is needed, besides the snapshots, to show the file system at one transaction.

    ``snapshots`` maps the id of each subvolume to that of its snapshot. Raises ``Unproven``.
    """
    nodes: dict[_BtrfsBlockPointer, bytes] = {}
    for _ in range(ATTEMPTS):
        try:
            return _BtrfsTransactionCopier(reader, places, nodes).copy(snapshots)
        except _BtrfsGenerationChangedError:
            continue
        except (struct.error, LookupError) as error:
            raise Unproven(f"could not parse the metadata of btrfs: {error!r}") from None
    raise Unproven("btrfs commits transactions faster than its metadata can be copied")


class _BtrfsTransactionCopier:
    """One attempt to copy the latest committed transaction. ``nodes`` outlives it."""

    def __init__(
        self,
        reader: RemoteDiskReader,
        places: Sequence[DiskExtent],
        nodes: dict[_BtrfsBlockPointer, bytes],
    ) -> None:
        self._reader, self._nodes = reader, nodes
        self._superblocks = {place: self._read_superblock(place) for place in places}
        self._first, self._super = next(iter(self._superblocks.items()))
        self._generation = _u64(self._super, 72)
        for block in self._superblocks.values():
            if block[:4] != _checksum(block) or _u64(block, 72) != self._generation:
                raise _BtrfsGenerationChangedError
        self._devices = {_u64(block, 201): place for place, block in self._superblocks.items()}
        if len(self._devices) != _u64(self._super, 136):
            raise Unproven("a device of btrfs is missing")
        self._node_size = int.from_bytes(self._super[148:152], "little")
        self._chunks = sorted(_system_chunks(self._super))
        self._needed: set[_BtrfsBlockPointer] = set()

    def copy(self, snapshots: Mapping[int, int]) -> list[InMemoryDiskRegion]:
        """Return the saved regions. Raises ``_BtrfsGenerationChangedError`` or ``Unproven``."""
        block = self._super
        leaves = self._walk([_BtrfsBlockPointer(_u64(block, 88), _u64(block, 164), block[199])])
        self._chunks = sorted(_chunk(at, item) for _, at, item in _items(leaves, _CHUNK))
        trees, subvolumes = [], {}
        leaves = self._walk([_BtrfsBlockPointer(_u64(block, 80), self._generation, block[198])])
        for number, _, item in _items(leaves, _ROOT):
            root = _BtrfsBlockPointer(_u64(item, 176), _u64(item, 160), item[238])
            if number != _TOP_LEVEL and not _FIRST_SUBVOLUME <= number <= _LAST_SUBVOLUME:
                trees.append(root)
            elif item[216:220] == bytes(4):  # no references
                raise Unproven("btrfs is still deleting a subvolume; try again later")
            else:
                subvolumes[number] = root
        self._walk(trees)
        data = _merge(
            extent
            for number, snapshot in snapshots.items()
            for extent in self._compare(subvolumes[number], subvolumes[snapshot])
        )
        self._require_room(len(self._needed) * self._node_size + sum(size for _, size in data))
        copies = [(it.address, self._nodes[it]) for it in self._needed]
        copies += zip((address for address, _ in data), self._read(data), strict=True)
        regions = [
            InMemoryDiskRegion(*at, copy)
            for address, copy in copies
            for at in self._locate(address)
        ]
        return [*regions, *self._superblock_copies()]

    def _walk(self, pointers: Sequence[_BtrfsBlockPointer]) -> list[bytes]:
        """Copy whole trees, and return their leaves."""
        leaves = []
        while pointers:
            self._load(pointers)
            self._needed.update(pointers)
            leaves += [self._nodes[it] for it in pointers if not it.level]
            pointers = [child for it in pointers for child in self._children(it)]
        return leaves

    def _compare(self, subvolume: _BtrfsBlockPointer, snapshot: _BtrfsBlockPointer) -> list[Range]:
        """Copy the nodes that only the subvolume has, and return the data that only it has."""
        ours, theirs = {subvolume}, {snapshot}
        while True:
            ours, theirs = ours - theirs, theirs - ours
            level = max((it.level for it in ours | theirs), default=0)
            self._load([it for it in ours | theirs if it.level == level])
            self._needed.update(it for it in ours if it.level == level)
            if not level:
                break
            ours, theirs = self._descend(ours, level), self._descend(theirs, level)
        # btrfs frees only whole extents, so any reference in the snapshot keeps all of one.
        kept = {extent for extent, _ in _file_extents(self._nodes[it] for it in theirs)}
        extents = _file_extents(self._nodes[it] for it in ours)
        return [used for extent, used in extents if extent not in kept]

    def _descend(self, pointers: set[_BtrfsBlockPointer], level: int) -> set[_BtrfsBlockPointer]:
        return {
            below
            for it in pointers
            for below in (self._children(it) if it.level == level else [it])
        }

    def _children(self, pointer: _BtrfsBlockPointer) -> list[_BtrfsBlockPointer]:
        node = self._nodes[pointer]
        entries = node[_HEADER : _HEADER + 33 * _count(node)] if pointer.level else b""
        return [
            _BtrfsBlockPointer(address, generation, pointer.level - 1)
            for address, generation in struct.iter_unpack("<17xQQ", entries)
        ]

    def _load(self, pointers: Sequence[_BtrfsBlockPointer]) -> None:
        missing = [it for it in pointers if it not in self._nodes]
        self._require_room((len(self._nodes) + len(missing)) * self._node_size)
        nodes = self._read([(it.address, self._node_size) for it in missing])
        for pointer, node in zip(missing, nodes, strict=True):
            if (_u64(node, 48), _u64(node, 80), node[100]) != pointer:
                raise Unproven(f"the btrfs node at {pointer.address} is not the expected one")
            self._nodes[pointer] = node

    def _read(self, ranges: Sequence[Range]) -> Iterator[bytes]:
        """Yield the data of logical ranges, once it is known to belong to this transaction."""
        for first in range(0, len(ranges), BATCH):
            futures = [
                self._reader.read(*self._locate(address)[0], length)
                for address, length in ranges[first : first + BATCH]
            ]
            if _u64(self._read_superblock(self._first), 72) != self._generation:
                raise _BtrfsGenerationChangedError
            yield from (future.result() for future in futures)

    def _locate(self, address: int) -> list[tuple[int, int]]:
        """Return the disk and the offset of each copy of a logical address."""
        chunk = self._chunks[bisect_right(self._chunks, address, key=lambda it: it.address) - 1]
        if not chunk.address <= address < chunk.address + chunk.length:
            raise Unproven(f"no chunk of btrfs has the address {address}")
        places = ((self._devices[device], offset) for device, offset in chunk.copies)
        return [(it.disk, it.start + offset + address - chunk.address) for it, offset in places]

    def _read_superblock(self, place: DiskExtent) -> bytes:
        return self._reader.read(place.disk, place.start + SUPERBLOCKS[0], SUPERBLOCK_SIZE).result()

    def _superblock_copies(self) -> Iterator[InMemoryDiskRegion]:
        """Yield every copy, since GRUB takes the newest, without the log of later fsync calls."""
        for place, original in self._superblocks.items():
            for offset in SUPERBLOCKS:
                if offset + SUPERBLOCK_SIZE < _u64(original, 209):  # the size of the device
                    block = bytearray(original)
                    struct.pack_into("<Q", block, 48, offset)
                    block[96:104], block[200] = bytes(8), 0  # log_root and its level
                    block[:4] = _checksum(block)
                    yield InMemoryDiskRegion(place.disk, place.start + offset, bytes(block))

    def _require_room(self, size: int) -> None:
        if size > MOST_BYTES:
            raise Unproven(f"more than {MOST_BYTES >> 20} MiB of btrfs would have to be copied")


def _u64(data: bytes, at: int) -> int:
    return int(struct.unpack_from("<Q", data, at)[0])


def _count(node: bytes) -> int:
    return int.from_bytes(node[96:100], "little")


def _items(leaves: Iterable[bytes], wanted: int) -> Iterator[tuple[int, int, bytes]]:
    """Yield the object id, the key's offset and the data of each item of one type."""
    for leaf in leaves:
        entries = struct.iter_unpack("<QBQII", leaf[_HEADER : _HEADER + 25 * _count(leaf)])
        for number, kind, offset, at, size in entries:
            if kind == wanted:
                yield number, offset, leaf[_HEADER + at : _HEADER + at + size]


def _file_extents(leaves: Iterable[bytes]) -> Iterator[tuple[int, Range]]:
    """Yield the address of each written data extent, and the range of it that a file uses."""
    for _, _, item in _items(leaves, _FILE_EXTENT):
        if item[20] == 1:  # neither inline nor preallocated
            address, size, offset, length = struct.unpack_from("<4Q", item, 21)
            if address:  # not a hole
                is_compressed = item[16]
                yield address, (address, size) if is_compressed else (address + offset, length)


def _chunk(address: int, item: bytes) -> _BtrfsChunk:
    length, flags, count = struct.unpack_from("<Q16xQ12xH", item)
    if flags & _STRIPED:
        raise Unproven("btrfs has striped chunks, which are not supported")
    return _BtrfsChunk(
        address, length, tuple(struct.iter_unpack("<QQ16x", item[48 : 48 + 32 * count]))
    )


def _system_chunks(superblock: bytes) -> Iterator[_BtrfsChunk]:
    array = superblock[811 : 811 + int.from_bytes(superblock[160:164], "little")]
    while array:
        chunk = _chunk(_u64(array, 9), array[17:])
        yield chunk
        array = array[17 + 48 + 32 * len(chunk.copies) :]


def _merge(ranges: Iterable[Range]) -> list[Range]:
    """Return ranges with the same addresses that do not overlap, and each fit into one read."""
    merged: list[Range] = []
    done = 0
    for address, length in sorted(ranges):
        end = address + length
        starts = range(max(address, done), end, LARGEST_READ)
        merged += [(at, min(LARGEST_READ, end - at)) for at in starts]
        done = max(done, end)
    return merged


def _checksum(superblock: bytes | bytearray) -> bytes:
    """Compute the CRC-32C of a superblock."""
    crc = 0xFFFFFFFF
    for byte in superblock[32:]:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return struct.pack("<I", crc ^ 0xFFFFFFFF)
