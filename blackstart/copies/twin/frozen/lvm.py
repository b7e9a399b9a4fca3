"""Snapshot LVM volumes, and read their extents from the snapshots."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from blackstart.copies.twin.frozen.disks import InMemoryDiskRegion, Region, SnapshotDiskRegion
from blackstart.copies.twin.frozen.layout import (
    BlockDeviceLayout,
    DiskExtent,
    Query,
    SnapshotUnsupportedError,
)
from blackstart.copies.twin.frozen.steps import TakeLvmSnapshotStep, script
from blackstart.copies.twin.reader import LARGEST_READ, RemoteDiskReader

MIB = 1 << 20
SMALLEST, LARGEST = 64 * MIB, 8192 * MIB
"""The limits of one snapshot's room for changes."""
MOST_VOLUMES = 16
MOST_METADATA = 256 * MIB
Row = Mapping[str, str]
"""A run of physical extents, as pvs(8) reports it."""


@dataclass(frozen=True, slots=True)
class LvmVolumeGroup:
    """A volume group. ``metadata`` is what lies before and after the extents of its disks."""

    title: str
    lines: Sequence[str]
    devices: Sequence[str]
    changes: Sequence[TakeLvmSnapshotStep]
    metadata: Sequence[DiskExtent]
    extents: Sequence[SnapshotDiskRegion]

    @property
    def status(self) -> str:
        """A command that fails once a snapshot is full or removed."""
        paths = (f"/dev/{it.group}/{it.name}" for it in self.changes)
        return " && ".join(script("lvm_status", device=path) for path in paths)

    def freeze(
        self, reader: RemoteDiskReader, take: Callable[[], str], _: Query
    ) -> Sequence[Region]:
        """Save the metadata first, so that the twin knows nothing of the snapshots."""
        saved = [
            InMemoryDiskRegion(
                disk, at, reader.read(disk, at, min(LARGEST_READ, start + size - at)).result()
            )
            for disk, start, size in self.metadata
            for at in range(start, start + size, LARGEST_READ)
        ]
        take()
        return [*saved, *self.extents]


def find(layout: BlockDeviceLayout, name: str) -> Iterator[LvmVolumeGroup | str]:
    """Yield each volume group that can be snapshotted, and a line for what cannot."""
    groups: dict[str, list[Row]] = {}
    for report in (layout.document("extents") or {}).get("report", ()):
        for row in report.get("pv") or report.get("pvseg") or ():
            groups.setdefault(row["vg_name"], []).append(row)
    groups.pop("", None)
    for group, rows in groups.items():
        try:
            yield _group(layout, name, group, rows)
        except SnapshotUnsupportedError as reason:
            yield f"no snapshot of LVM group {group}: {reason}"


def _group(layout: BlockDeviceLayout, name: str, group: str, rows: Sequence[Row]) -> LvmVolumeGroup:
    places = _physical_volumes(layout, rows)
    extent, free = int(rows[0]["vg_extent_size"]), int(rows[0]["vg_free"])
    volumes, lines = _choose_volumes(layout, group, rows)
    # Half stays free, for the owner's own snapshots.
    share = min(free // 2 // len(volumes), LARGEST) // extent * extent
    if share < SMALLEST:
        needed = 2 * len(volumes) * max(SMALLEST, extent)
        raise SnapshotUnsupportedError(
            f"it has {free // MIB} MiB of free extents and needs {needed // MIB} MiB"
        )
    changes, extents, devices = [], [], []
    for index, (volume, runs) in enumerate(volumes.items()):
        change = TakeLvmSnapshotStep(
            group=group,
            volume=volume,
            name=f"{name}-{index}",
            size=min(share, max(int(runs[0]["lv_size"]) * 9 // 8 // extent * extent, SMALLEST)),
            seqno=int(rows[0]["vg_seqno"]),
        )
        changes.append(change)
        device = layout.numbered(runs[0]["lv_kernel_major"], runs[0]["lv_kernel_minor"])
        devices += [device.name] if device else []
        lines.insert(
            index,
            f"LVM snapshot of {group}/{volume}, with room for {change.size // MIB} MiB of changes",
        )
        for run in runs:
            disk, start, _ = places[run["pv_name"]]
            start += int(run["pe_start"]) + int(run["pvseg_start"]) * extent
            length, path = int(run["pvseg_size"]) * extent, f"/dev/{group}/{change.name}"
            extents.append(SnapshotDiskRegion(disk, start, length, path, int(run["seg_start"])))
    metadata = list(dict.fromkeys(it for row in rows for it in _metadata(row, places)))
    if sum(it.size for it in metadata) > MOST_METADATA:
        raise SnapshotUnsupportedError("its metadata areas are too large to copy")
    return LvmVolumeGroup(f"LVM group {group}", lines, devices, changes, metadata, extents)


def _physical_volumes(layout: BlockDeviceLayout, rows: Sequence[Row]) -> dict[str, DiskExtent]:
    attributes = rows[0]["vg_attr"]
    if attributes[0] != "w" or attributes[2:4] != "--" or attributes[5] != "-":
        raise SnapshotUnsupportedError("it is read-only, exported, incomplete or shared")
    devices = {row["pv_name"]: layout.numbered(row["pv_major"], row["pv_minor"]) for row in rows}
    places = {name: layout.place(it.name if it else name) for name, it in devices.items()}
    if not any(device and device.mounts for device in devices.values()):
        raise SnapshotUnsupportedError(
            "the host mounts nothing from it, so other hosts may share it"
        )
    return places


def _choose_volumes(
    layout: BlockDeviceLayout, group: str, rows: Sequence[Row]
) -> tuple[dict[str, list[Row]], list[str]]:
    """Return the runs of each volume to snapshot, and a line for each other volume in use."""
    volumes: dict[str, list[Row]] = {}
    for row in rows:
        if row["lv_name"]:
            volumes.setdefault(row["lv_name"], []).append(row)
    chosen: dict[str, list[Row]] = {}
    lines = []
    for volume, runs in volumes.items():
        device = layout.numbered(runs[0]["lv_kernel_major"], runs[0]["lv_kernel_minor"])
        if device is None or device.type == "swap":
            continue  # nothing writes to it, or a boot does not read it
        if runs[0]["lv_attr"][:2] != "-w" or any(run["segtype"] != "linear" for run in runs):
            reason = "only linear volumes without snapshots are supported"
        elif device.type in ("btrfs", "zfs_member", "linux_raid_member", "LVM2_member"):
            reason = f"the host could mistake a copy of {device.type} for the original"
        elif len(chosen) == MOST_VOLUMES:
            reason = f"the limit is {MOST_VOLUMES} volumes"
        else:
            chosen[volume] = runs
            continue
        lines.append(f"no snapshot of {group}/{volume.strip('[]')}: {reason}")
    if not chosen:
        raise SnapshotUnsupportedError(
            "; ".join(line.removeprefix("no snapshot of ") for line in lines)
        )
    return chosen, lines


def _metadata(row: Row, places: Mapping[str, DiskExtent]) -> Iterator[DiskExtent]:
    disk, start, size = places[row["pv_name"]]
    head = int(row["pe_start"])
    end = head + int(row["pv_pe_count"]) * int(row["vg_extent_size"])
    yield DiskExtent(disk, start, head)
    # A second copy may follow the extents. Much more than that is space that LVM does not use.
    yield DiskExtent(
        disk, start + end, min(max(size - end, 0), int(row["vg_extent_size"]) + 2 * head)
    )
