"""What is snapshotted in a storage layout, and the reason for what is not."""

import pytest

from blackstart.copies.twin.frozen.disks import SnapshotDiskRegion
from blackstart.copies.twin.frozen.layout import DiskExtent
from blackstart.copies.twin.frozen.planning import plan_layout
from tests.unit.copies.twin.frozen.storage import (
    EXTENT,
    MIB,
    PARTITION,
    ROOT,
    SIZE,
    SPLIT_ROOT,
    block,
    extents,
    layout_of,
)

POOL = "pool tank ONLINE 12 off - enabled\nmember /dev/vda2"
BTRFS = "fs 1234\nchecksum crc32c (crc32c-intel)\noperation none\nused 4096\nmember vda2\n"


def plan(**storage):
    return plan_layout(layout_of(**storage))


def mount(target, root, number):
    options = f"rw,relatime,subvolid={number},subvol={root}"
    return {"target": target, "source": "/dev/vda2", "fsroot": root, "options": options}


def test_snapshot_plan_is_empty_for_a_host_without_lvm_zfs_or_btrfs():
    planned = plan(on_partition=())
    assert planned.lines == ("no snapshot: the host has no LVM, ZFS or btrfs",)
    assert not planned.sources


def test_snapshot_plan_maps_each_segment_of_a_split_lvm_volume_to_its_snapshot_offset():
    planned = plan(rows=SPLIT_ROOT)
    (group,) = planned.sources
    path, first = f"/dev/vg0/{planned.name}-0", PARTITION + MIB
    assert group.extents == [
        SnapshotDiskRegion(0, first, EXTENT, path, EXTENT),
        SnapshotDiskRegion(0, first + 2 * EXTENT, EXTENT, path, 0),
    ]
    assert group.metadata == [DiskExtent(0, PARTITION, MIB), DiskExtent(0, SIZE - MIB, MIB)]
    assert planned.lines == (
        "LVM snapshot of vg0/root, with room for 64 MiB of changes",
        "read from the running host: /boot",
    )


def test_snapshot_plan_divides_half_of_the_free_lvm_extents_among_volumes_and_skips_swap():
    sizes = {"lv_size": 100 << 30}
    rows = [
        extents(**sizes),
        extents(lv_name="data", lv_kernel_minor=1, pvseg_start=1, **sizes),
        extents(lv_name="swap", lv_kernel_minor=2, pvseg_start=2, **sizes),
    ]
    volumes = (ROOT, block("dm-1", "253:1", "xfs", "/srv"), block("dm-2", "253:2", "swap"))
    (group,) = plan(rows=rows, on_partition=volumes).sources
    assert {it.volume: it.size for it in group.changes} == {"root": 256 * MIB, "data": 256 * MIB}


def test_two_snapshot_plans_for_the_same_layout_get_different_names():
    assert plan(rows=SPLIT_ROOT).name != plan(rows=SPLIT_ROOT).name


def test_snapshot_plan_for_a_zfs_pool_covers_its_partition_and_states_checkpoint_side_effects():
    planned = plan(pools=POOL, on_partition=())
    assert planned.sources[0].places == [DiskExtent(0, PARTITION, SIZE - PARTITION)]
    assert "no disk can be attached, replaced or removed" in planned.lines[0]


def test_snapshot_plan_includes_every_mounted_writable_btrfs_subvolume():
    listed = {256: "@", 257: "@home", 258: "@/var/lib/my machines", 259: "@/old", 260: "@other"}
    text = "".join(f"subvolume {number} {path}\n" for number, path in listed.items())
    mounts = [mount("/home", "/@home", 257), mount("/", "/@", 256)]
    (source,) = plan(btrfs=f"{BTRFS}{text}readonly 259", mounts=mounts).sources
    assert source.change.mount == "/"
    assert source.change.subvolumes == ((256, "/"), (257, "/home"), (258, "/var/lib/my machines"))


TOP = [mount("/", "/", 5)]
ON_RAID = [block("md0", "9:0", "LVM2_member", children=[ROOT])]
MANY = "".join(f"subvolume {number} s{number}\n" for number in range(256, 280))


@pytest.mark.parametrize(
    ("storage", "reason"),
    [
        ({"rows": [extents(vg_free=100 * MIB)]}, "100 MiB of free extents and needs 128 MiB"),
        ({"rows": [extents(vg_attr="wz--ns")]}, "shared"),
        ({"rows": [extents(vg_attr="wz-pn-")]}, "incomplete"),
        ({"rows": [extents(segtype="striped")]}, "only linear volumes"),
        ({"rows": [extents(lv_attr="Twi-ao----")]}, "only linear volumes"),
        ({"rows": [extents(pe_start=300 * MIB)]}, "too large to copy"),
        (
            {"rows": [extents(pv_major=9, pv_minor=0)], "on_partition": ON_RAID},
            "md0 is not a local disk or partition",
        ),
        ({"rows": [extents()], "on_partition": [block("dm-0", "253:0")]}, "may share it"),
        (
            {"rows": [extents()], "on_partition": [block("dm-0", "253:0", "btrfs", "/")]},
            "could mistake a copy of btrfs",
        ),
        ({"pools": POOL.replace("ONLINE", "DEGRADED")}, "it is DEGRADED"),
        ({"pools": POOL.replace("12", "85")}, "85% full"),
        ({"pools": POOL.replace("off", "on")}, "read-only"),
        ({"pools": POOL.replace("- enabled", "4096 active")}, "has a checkpoint already"),
        ({"pools": POOL.replace("enabled", "disabled")}, "lacks the feature"),
        ({"pools": POOL.replace("/dev/vda2", "/srv/file")}, "not a local disk"),
        ({"btrfs": "fs 1234"}, "not installed"),
        ({"btrfs": f"{BTRFS}profile raid0", "mounts": TOP}, "raid0 is not supported"),
        ({"btrfs": BTRFS.replace("crc32c", "xxhash64"), "mounts": TOP}, "only the checksum"),
        ({"btrfs": BTRFS.replace("none", "balance"), "mounts": TOP}, "busy with: balance"),
        ({"btrfs": BTRFS.replace("4096", str(1 << 40)), "mounts": TOP}, "too large to copy"),
        ({"btrfs": BTRFS + MANY, "mounts": TOP}, "25 subvolumes"),
        ({"btrfs": BTRFS}, "no writable subvolume"),
        (
            {
                "btrfs": f"{BTRFS}subvolume 256 @",
                "mounts": [mount("/", "/@", 256), mount("/srv", "/directory", 5)],
            },
            "/srv shows only a part",
        ),
    ],
)
def test_snapshot_plan_is_empty_and_gives_the_reason_when_the_storage_layout_is_unsupported(
    storage, reason
):
    planned = plan(**storage)
    assert not planned.sources
    assert reason in planned.lines[0]
