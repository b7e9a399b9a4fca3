"""Reading through regions, with files in place of the disk and its snapshot."""

import os
import struct
from contextlib import closing

import pytest

from blackstart.copies.twin.frozen import zfs
from blackstart.copies.twin.frozen.disks import (
    InMemoryDiskRegion,
    SnapshotDiskReader,
    SnapshotDiskRegion,
)
from blackstart.copies.twin.reader import CHUNK, RemoteDiskReader, digest
from blackstart.errors import Unproven
from tests.support.copies.twin_host import LocalStreams

SIZE = 8 * CHUNK


@pytest.fixture
def files(tmp_path):
    paths = tmp_path / "first", tmp_path / "disk", tmp_path / "snapshot"
    for path in paths:
        path.write_bytes(os.urandom(SIZE))
    return paths


def open_disks(files, trouble=lambda: None):
    regions = [
        SnapshotDiskRegion(1, CHUNK + 512, 3 * CHUNK, str(files[2]), 4096),
        InMemoryDiskRegion(1, 512, b"s" * 1024),
        InMemoryDiskRegion(1, 4 * CHUNK + 512, b"t" * CHUNK),
    ]
    return closing(
        SnapshotDiskReader(LocalStreams(), [str(it) for it in files[:2]], (), regions, trouble)
    )


def test_frozen_disk_returns_snapshot_data_and_digests_for_ranges_that_overlap_a_snapshot(files):
    expected = bytearray(files[1].read_bytes())
    expected[512:1536] = b"s" * 1024
    expected[CHUNK + 512 : 5 * CHUNK + 512] = (
        files[2].read_bytes()[4096 : 4096 + 3 * CHUNK] + b"t" * CHUNK
    )
    with open_disks(files) as disks:
        assert disks.read(0, 0, SIZE).result() == files[0].read_bytes()
        assert disks.read(1, 512, 512).result() == b"s" * 512
        for start in range(0, SIZE, CHUNK):
            for end in range(start + CHUNK, SIZE + 1, CHUNK):
                digests = (digest(expected[at : at + CHUNK]) for at in range(start, end, CHUNK))
                assert disks.read(1, start, end - start).result() == expected[start:end]
                assert disks.digests(1, start, end - start).result() == b"".join(digests)


def test_snapshot_read_raises_unproven_if_the_snapshot_runs_out_of_space_just_after_the_read(
    files, monkeypatch
):
    submit = RemoteDiskReader._submit

    def overflow_after_the_first(reader, request):
        future = submit(reader, request)
        future.exception()
        files[2].write_bytes(b"")
        return future

    monkeypatch.setattr(RemoteDiskReader, "_submit", overflow_after_the_first)
    with open_disks(files) as disks, pytest.raises(Unproven, match="probably full"):
        disks.read(1, 2 * CHUNK, CHUNK).result()


@pytest.mark.parametrize("offset", [512, 2 * CHUNK, 7 * CHUNK])
def test_frozen_disk_read_raises_unproven_after_the_dead_man_timer_has_fired(files, offset):
    with open_disks(files, lambda: "fired") as disks, pytest.raises(Unproven, match="fired"):
        disks.read(1, offset, 512).result()


def label_with(txgs, offset, slot_size):
    label = b"c" * (zfs.LABEL - zfs.RING)
    for txg in txgs:
        slot = struct.pack("<3Q", 0x00BAB10C, 5000, txg).ljust(slot_size, b"\0")
        label += zfs.with_checksum(slot, offset + len(label))
    return label.ljust(zfs.LABEL, b"\0")


@pytest.mark.parametrize("slot_size", [1024, 4096, 8192])
def test_rewinding_a_zfs_label_keeps_only_the_uberblock_of_the_checkpoint(slot_size):
    label = label_with([40, 41, 42], zfs.LABEL, slot_size)
    rewound = zfs.rewind(label, zfs.LABEL, 41)
    at = zfs.LABEL - zfs.RING + slot_size
    slot = rewound[at : at + slot_size]
    assert rewound == (label[: at - slot_size] + bytes(slot_size) + slot).ljust(zfs.LABEL, b"\0")
    assert struct.unpack_from("<16xQ176xQ", slot) == (41, 41)
    assert slot == zfs.with_checksum(slot, zfs.LABEL + at)


@pytest.mark.parametrize(
    ("txgs", "expected"),
    [([27, 30, 31], 30), ([27, 28, 31], 28), ([31, 32], None), ([28, 31, 61], None)],
    ids=["written", "without changes", "overwritten", "the ring has wrapped"],
)
def test_zfs_uberblock_search_returns_the_last_txg_written_at_or_before_the_checkpoint(
    txgs, expected
):
    assert zfs.last_written([(0, label_with(txgs, 0, 4096))], 30) == expected


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        pytest.param([6, 7], [6, 7, 901, 902], 7, id="idle"),
        pytest.param([6, 7], [6, 901], 7, id="slot reused after the checkpoint"),
        pytest.param([6, 7], [6, 7, 899, 901], None, id="written before the checkpoint"),
        pytest.param([6, 7], [940, 941], None, id="ring wrapped after the checkpoint"),
        pytest.param([], [901], None, id="no uberblock"),
    ],
)
def test_last_zfs_uberblock_is_selected_only_if_the_pool_stayed_idle_until_the_checkpoint(
    before, after, expected
):
    before, after = ([(0, label_with(it, 0, 4096))] for it in (before, after))
    assert zfs.last_of_idle_pool(before, after, 900) == expected


def test_zfs_uberblock_search_ignores_an_uberblock_with_a_bad_checksum():
    torn = label_with([30], 0, 4096).replace(struct.pack("<Q", 5000), bytes(8))
    assert zfs.last_written([(0, torn)], 30) is None
