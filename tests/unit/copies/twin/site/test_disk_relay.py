"""The only requests that the drill process can make of the reader process."""

import os
import socket
from contextlib import closing

import pytest

from blackstart.copies.twin.host import HostDisk
from blackstart.copies.twin.reader import (
    CHUNK,
    GREETING,
    LARGEST_READ,
    REQUEST,
    RemoteDiskReader,
    digest,
)
from blackstart.copies.twin.site import disk_relay
from blackstart.errors import Unproven
from tests.support.copies.twin_host import LocalStreams

SIZE = 4 << 20
DISKS = [HostDisk("vda", SIZE, "virtio_blk")]


@pytest.fixture
def served(tmp_path):
    image = tmp_path / "disk"
    image.write_bytes(os.urandom(SIZE))
    ours, theirs = socket.socketpair()
    with ours, theirs, closing(RemoteDiskReader(LocalStreams(), [str(image)])) as source:
        disk_relay.serve(ours, source, DISKS)
        yield theirs, image.read_bytes(), source


def test_disk_relay_returns_the_data_and_digests_of_the_source_disk(served):
    connection, data, _ = served
    with closing(disk_relay.relayed_reader(connection, DISKS)) as reader:
        assert reader.read(0, CHUNK, LARGEST_READ).result(60) == data[CHUNK:][:LARGEST_READ]
        assert reader.digests(0, 0, CHUNK).result(60) == digest(data[:CHUNK])


def test_disk_relay_passes_a_source_read_error_to_the_client_as_unproven(served):
    connection, _, source = served
    source.close()
    with (
        closing(disk_relay.relayed_reader(connection, DISKS)) as reader,
        pytest.raises(Unproven, match="the disks were closed"),
    ):
        reader.read(0, 0, CHUNK).result(60)


@pytest.mark.parametrize(
    "fields",
    [(b"W", 0, 512, 0), (b"R", 1, 512, 0), (b"R", 0, 512, SIZE), (b"R", 0, LARGEST_READ + 1, 0)],
    ids=["write", "other disk", "past the end", "too long"],
)
def test_disk_relay_closes_the_connection_on_a_write_or_out_of_range_request(served, fields):
    connection = served[0]
    connection.settimeout(60)
    connection.sendall(REQUEST.pack(*fields) + REQUEST.pack(b"R", 0, 512, 0))
    with connection.makefile("rb") as stream:
        assert len(stream.read()) == len(GREETING) + 37
