"""A host with a disk image for a disk, and a reader that runs on this computer."""

import os
import socket
import subprocess
import time
from collections import Counter
from contextlib import closing, contextmanager
from ipaddress import ip_interface
from types import SimpleNamespace

from blackstart.copies.twin import hardware
from blackstart.copies.twin.blocks import DiskBlockCache
from blackstart.copies.twin.host import (
    HostDisk,
    HostHardwareProfile,
    HostNic,
    SshConnectionAddresses,
)
from blackstart.copies.twin.machine import TwinVmSpec
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.copies.twin.segments import NetworkSegment, NicVlan

MAC = "52:54:00:12:34:56"
ADDRESS, GATEWAY, CLIENT = "192.0.2.10", "192.0.2.1", "192.0.2.77"


def segment(vlan=0, lease=None):
    addresses = (ip_interface(f"{ADDRESS}/24"), ip_interface("2001:db8::10/64"))
    return NetworkSegment(
        "eth0", MAC, (NicVlan("eth0", vlan),), addresses, (GATEWAY,), GATEWAY, lease
    )


def host(size=1 << 20, **changes):
    fields = {
        "architecture": "x86_64",
        "memory_mib": 64,
        "used_mib": 10,
        "cpus": 1,
        "disks": (HostDisk("vda", size, "virtio_blk"),),
        "nics": (HostNic("eth0", MAC, "virtio_net"),),
        "segments": (segment(),),
        "login": SshConnectionAddresses(CLIENT, ADDRESS, 22),
        "name_servers": ("127.0.0.53", "192.0.2.53"),
    }
    return HostHardwareProfile(**fields | changes)


def link(*unanswered):
    return SimpleNamespace(unanswered=Counter(unanswered), peers=frozenset())


class LocalStreams:
    """Runs the remote reader here. ``processes`` has each one that was started."""

    def __init__(self, path=None):
        self.processes = []
        # A copy, because the reader's thread may start a process while pytest changes os.environ.
        self.environment = {**os.environ, "PATH": str(path or os.environ["PATH"])}
        self.refuse = False

    @contextmanager
    def __call__(self, command):
        if self.refuse:
            raise ConnectionRefusedError("Connection refused")
        ours, theirs = socket.socketpair()
        with ours, theirs:
            process = subprocess.Popen(
                ["/bin/sh", "-c", command], stdin=theirs, stdout=theirs, env=self.environment
            )
            theirs.close()
            self.processes.append(process)
            with process, ours:  # the process ends when our side closes
                yield ours


@contextmanager
def cache_of(image, streams=None, limit=1 << 30, **disk):
    disks = [HostDisk("vda", image.stat().st_size, "virtio_blk", **disk)]
    reader = RemoteDiskReader(streams or LocalStreams(), [str(image)])
    with closing(DiskBlockCache(reader, disks, limit)) as cache:
        yield cache


def read(cache, offset, length):
    for future in cache.request(0, offset, length):
        future.result(60)
    return cache.read(0, offset, length)


def plan(qemu, described):
    return TwinVmSpec(described, qemu, hardware.devices(described, range(len(described.disks))), 64)


def boot_sector(path, text):
    """Write a disk whose boot sector overwrites the second sector, prints a text and halts."""
    code = bytes.fromhex(
        "31c0 8ed8 8ec0"  # xor ax, ax; mov ds, ax; mov es, ax
        "b80103 b90200 30f6 bb007c cd13"  # int 13h: write this sector to sector 2
        "be287c"  # mov si, text
        "ac 84c0 7406 b40e cd10 ebf5"  # print until NUL
        "f4 ebfd"  # halt
    )
    sector = (code.ljust(0x28, b"\0") + text.encode()).ljust(510, b"\0") + b"\x55\xaa"
    path.write_bytes(sector.ljust(1 << 20, b"\0"))
    return path


def wait_until(condition, timeout_s=120):
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.1)
    return result
