"""The remote reader and the block cache, against a disk image."""

import os
import random
import shutil
import struct
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.copies.twin import blocks, reader, stored
from blackstart.copies.twin.reader import CHUNK
from blackstart.errors import Unproven
from tests.support.copies.twin_host import LocalStreams, cache_of, read, wait_until

SIZE = 64 * CHUNK + 4096


@pytest.fixture
def image(tmp_path):
    path = tmp_path / "disk"
    path.write_bytes(random.Random(1).randbytes(SIZE))
    return path


@pytest.fixture(params=["python3", "perl", "perl-base"])
def streams(request, tmp_path):
    """A host that has only this interpreter."""
    name = request.param.partition("-")[0]
    programs = tmp_path / "bin"
    programs.mkdir()
    for program in (name, "nice", "true"):
        if (path := shutil.which(program, path="/usr/bin:/bin")) is None:
            pytest.skip(f"needs {program}")
        (programs / program).symlink_to(path)
    streams = LocalStreams(programs)
    if request.param == "perl-base":
        (programs / "Digest").mkdir()
        (programs / "Digest/MD5.pm").write_text("die;")
        streams.environment["PERL5LIB"] = str(programs)
    return streams


def overwrite(image, offset, data):
    with image.open("r+b") as file:
        file.seek(offset)
        file.write(data)


@pytest.mark.extended(keep=1)
def test_block_cache_returns_disk_content_and_picks_up_changed_blocks_only_after_refresh(
    image, streams
):
    content = image.read_bytes()
    with cache_of(image, streams) as cache:
        for offset, length in ((0, 512), (CHUNK - 1, 2), (SIZE - 512, 512), (0, SIZE)):
            assert read(cache, offset, length) == content[offset : offset + length]
        overwrite(image, 5 * CHUNK, b"new")
        assert read(cache, 5 * CHUNK, 3) == content[5 * CHUNK :][:3]
        assert cache.changed() == [(0, 5)]
        assert cache.refresh() == 0
        assert read(cache, 5 * CHUNK, 3) == b"new"


def test_block_cache_wait_time_does_not_double_count_concurrent_reads(image, monkeypatch):
    clock, reply = SimpleNamespace(monotonic=lambda: 100.0), Future()
    monkeypatch.setattr(blocks, "time", clock)
    with cache_of(image, LocalStreams()) as cache, ThreadPoolExecutor() as pool:
        entered = []

        def requested():
            entered.append(True)
            yield reply

        waits = [pool.submit(cache.wait, requested()) for _ in range(2)]
        wait_until(lambda: len(entered) == 2)
        clock.monotonic = lambda: 107.0
        reply.set_exception(Unproven("the disk cannot be read"))
        assert ([it.result() for it in waits], cache.waited_s) == ([False, False], 7)


@pytest.mark.extended(keep=1)
def test_remote_disk_reader_opens_the_disk_read_only(image, streams):
    with cache_of(image, streams) as cache:
        read(cache, 0, 512)
        pid = streams.processes[0].pid
        (descriptor,) = (it for it in Path(f"/proc/{pid}/fd").iterdir() if it.resolve() == image)
        flags = Path(f"/proc/{pid}/fdinfo/{descriptor.name}").read_text().split()[3]
        assert int(flags, 8) & os.O_ACCMODE == os.O_RDONLY
    wait_until(lambda: streams.processes[0].returncode is not None)


@pytest.mark.extended
def test_disk_reader_reconnects_and_returns_data_after_its_connection_breaks(image):
    streams = LocalStreams()
    with cache_of(image, streams) as cache:
        read(cache, 0, 512)
        streams.processes[0].kill()
        assert read(cache, 40 * CHUNK, 9) == image.read_bytes()[40 * CHUNK :][:9]
        assert len(streams.processes) == 2


@pytest.mark.extended
def test_disk_read_raises_unproven_when_reconnecting_to_the_host_fails(image, monkeypatch):
    monkeypatch.setattr(reader, "RECONNECT_DELAYS_S", (0.0, 0.0))
    streams = LocalStreams()
    with cache_of(image, streams) as cache:
        read(cache, 0, 512)
        streams.refuse = True
        streams.processes[0].kill()
        with pytest.raises(Unproven, match="Connection refused"):
            read(cache, 40 * CHUNK, 9)
        assert cache.error is not None


def test_disk_read_raises_unproven_with_the_offset_when_the_host_cannot_read_the_block(
    image, streams
):
    with cache_of(image, streams) as cache:
        os.truncate(image, CHUNK)
        with pytest.raises(Unproven, match=f"byte {9 * CHUNK}"):
            read(cache, 9 * CHUNK, 512)


def test_block_cache_raises_unproven_when_the_twin_reads_more_than_the_byte_limit(image):
    with cache_of(image, limit=1 << 20) as cache:
        with pytest.raises(Unproven, match="more than 1 MiB"):
            [read(cache, index * CHUNK, CHUNK) for index in range(64)]
        assert cache.fetched <= 1 << 20


def test_block_cache_reads_ahead_only_for_sequential_reads(image):
    with cache_of(image) as cache:
        for index in (60, 50, 40):
            read(cache, index * CHUNK, 512)
        assert cache.fetched == 3 * CHUNK
        for index in range(16):
            read(cache, index * CHUNK, CHUNK)
        assert 19 * CHUNK < cache.fetched <= 27 * CHUNK


@pytest.mark.extended
def test_block_cache_marks_the_superblock_of_a_running_md_array_as_clean(image):
    superblock = bytearray(260)
    struct.pack_into("<I", superblock, 0, 0xA92B4EFC)
    struct.pack_into("<I", superblock, 220, 2)
    overwrite(image, 4096, superblock)
    with cache_of(image, raid_superblocks=(4096,)) as cache:
        resync_offset, checksum = struct.unpack("<QI", read(cache, 4096 + 208, 12))
        assert (resync_offset, checksum) == (2**64 - 1, 0xA92B4EFC + 2)
        assert cache.changed() == []


@pytest.mark.extended
def test_saved_block_cache_is_owner_only_and_changed_or_corrupt_blocks_are_fetched_again(
    image, tmp_path
):
    file = tmp_path / "kept/host.blocks"
    with cache_of(image) as cache:
        read(cache, 0, SIZE)
        stored.save_blocks(cache, file)
    assert (file.stat().st_mode & 0o777, file.parent.stat().st_mode & 0o777) == (0o600, 0o700)
    assert "host keys" in file.with_name("README").read_text()
    overwrite(image, 7 * CHUNK, b"changed on the host")
    overwrite(file, 20 * CHUNK, b"damaged here")
    with cache_of(image) as cache:
        stored.load_blocks(cache, file)
        assert read(cache, 0, SIZE) == image.read_bytes()
        assert cache.fetched == 2 * CHUNK


@pytest.mark.extended
def test_interrupted_twin_keeps_its_blocks_and_those_of_the_earlier_run(image, tmp_path):
    caches = stored.OpenBlockCaches(tmp_path / "records", tmp_path / "kept")
    with cache_of(image) as cache, caches.using(cache, "host"):
        read(cache, 9 * CHUNK, 1)
    with cache_of(image) as cache, caches.using(cache, "host"):
        read(cache, 2 * CHUNK, 1)
        caches.store_unfinished()
        with cache_of(image) as later:
            stored.load_blocks(later, tmp_path / "kept/host.blocks")
            assert all(map(later.export, [(0, 2), (0, 9)]))


@pytest.mark.extended
def test_prefetch_list_stores_only_block_numbers_and_loads_as_empty_when_truncated(image, tmp_path):
    file = tmp_path / "records/host.chunks"
    with cache_of(image) as cache:
        read(cache, 9 * CHUNK, 1)
        read(cache, 2 * CHUNK, 1)
        stored.save_order(cache, file)
        assert stored.load_order(cache, file) == [(0, 9), (0, 2)]
        assert file.stat().st_size < 100
        file.write_bytes(file.read_bytes()[:-3])
        assert stored.load_order(cache, file) == []
