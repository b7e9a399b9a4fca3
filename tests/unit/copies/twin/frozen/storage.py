"""The output of the layout's commands, in the form that Debian 13 prints it."""

import json

from blackstart.copies.twin.frozen import layout
from blackstart.copies.twin.host import HostDisk
from blackstart.drivers.sections import ScriptSectionOutput
from tests.support.copies.twin_host import host

MIB = 1 << 20
EXTENT = 4 * MIB
PARTITION, SIZE = 2 * MIB, 16 * MIB
"""Where the second partition starts, and the size of the disk."""
HOST = host(disks=(HostDisk("vda", SIZE, "virtio_blk"),))


def block(name, number, kind=None, mount=None, children=(), *, size=SIZE - PARTITION):
    entry = {"kname": name, "maj:min": number, "fstype": kind, "size": size, "mountpoint": mount}
    return entry | {"children": list(children)}


def extents(**changes):
    """A run of extents of vg0/root, which is on vda2."""
    row = {
        "pv_name": "/dev/vda2",
        "pv_major": "254",
        "pv_minor": "2",
        "pe_start": MIB,
        "pv_pe_count": 3,
        "pvseg_start": 0,
        "pvseg_size": 1,
        "vg_name": "vg0",
        "vg_attr": "wz--n-",
        "vg_extent_size": EXTENT,
        "vg_free": 1024 * MIB,
        "vg_seqno": 7,
        "lv_name": "root",
        "lv_attr": "-wi-ao----",
        "lv_size": 2 * EXTENT,
        "lv_kernel_major": "253",
        "lv_kernel_minor": "0",
        "segtype": "linear",
        "seg_start": 0,
    }
    return {key: str(value) for key, value in (row | changes).items()}


ROOT = block("dm-0", "253:0", "ext4", "/")
SPLIT_ROOT = (extents(seg_start=EXTENT), extents(pvseg_start=2))
"""A volume whose second half comes first on the disk, with a free extent in between."""


def outputs(*, on_partition=(ROOT,), rows=(), pools="", btrfs="", mounts=()):
    partitions = [
        block("vda1", "254:1", "vfat", "/boot", size=MIB),
        block("vda2", "254:2", children=on_partition),
    ]
    disk = block("vda", "254:0", children=partitions, size=SIZE)
    return {
        "blocks": json.dumps({"blockdevices": [disk]}),
        "starts": "/sys/class/block/vda1/start:2048\n/sys/class/block/vda2/start:4096",
        "mounts": json.dumps({"filesystems": list(mounts)}),
        "extents": json.dumps({"report": [{"pv": list(rows)}]}) if rows else "",
        "pools": pools,
        "btrfs": btrfs,
    }


def layout_of(**storage):
    answers = {
        name: ScriptSectionOutput(tuple(it.splitlines())) for name, it in outputs(**storage).items()
    }
    return layout.parse(answers, HOST)
