"""Snapshot the subvolumes of btrfs file systems, and save the rest of their metadata."""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from blackstart.copies.twin.frozen.btrfs_trees import MOST_BYTES, copy_unshared
from blackstart.copies.twin.frozen.disks import Region
from blackstart.copies.twin.frozen.layout import (
    BlockDeviceLayout,
    DiskExtent,
    Query,
    SnapshotUnsupportedError,
)
from blackstart.copies.twin.frozen.steps import TakeBtrfsSnapshotsStep, script
from blackstart.copies.twin.reader import RemoteDiskReader

MOST_SUBVOLUMES = 16
MOST_DATA = MOST_BYTES * 512
"""The checksums of this much data, at 4 bytes for 4 KiB, are half of what may be copied."""
Fields = dict[str, list[str]]
Mount = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class BtrfsFilesystem:
    """A mounted btrfs, with the places of its devices."""

    change: TakeBtrfsSnapshotsStep
    devices: Sequence[str]
    places: Sequence[DiskExtent]

    @property
    def title(self) -> str:
        """Its name in messages."""
        return f"btrfs at {self.change.mount}"

    @property
    def lines(self) -> Sequence[str]:
        """Describe the snapshots."""
        paths = ", ".join(path for _, path in self.change.subvolumes)
        return [f"btrfs snapshot of {paths}; the file system's other metadata is copied"]

    @property
    def changes(self) -> Sequence[TakeBtrfsSnapshotsStep]:
        """The step that takes the snapshots."""
        return [self.change]

    @property
    def status(self) -> str:
        """A command that prints each subvolume's id, and its snapshot's id and generation."""
        return script("btrfs_status", directory=self.change.directory)

    def freeze(
        self, reader: RemoteDiskReader, take: Callable[[], str], _: Query
    ) -> Sequence[Region]:
        """Take the snapshots, and then copy what they do not keep."""
        rows = (line.split() for line in take().splitlines())
        return copy_unshared(reader, self.places, {int(row[0]): int(row[1]) for row in rows})


def find(layout: BlockDeviceLayout, name: str) -> Iterator[BtrfsFilesystem | str]:
    """Yield each btrfs that can be snapshotted, and a line for each other one."""
    found: list[Fields] = []
    for line in layout.answers["btrfs"].output():
        key, _, value = line.partition(" ")
        if key == "fs":
            found.append({})
        found[-1].setdefault(key, []).append(value)
    for fields in found:
        try:
            yield _file_system(layout, name, fields)
        except SnapshotUnsupportedError as reason:
            where = ", ".join(fields.get("member", fields["fs"]))
            yield f"no snapshot of btrfs on {where}: {reason}"


def _file_system(layout: BlockDeviceLayout, name: str, fields: Fields) -> BtrfsFilesystem:
    if "member" not in fields:
        raise SnapshotUnsupportedError("the command btrfs is not installed")
    places = [layout.place(member) for member in fields["member"]]
    if striped := {"raid0", "raid10", "raid5", "raid6"} & {*fields.get("profile", ())}:
        raise SnapshotUnsupportedError(f"the profile {min(striped)} is not supported")
    if not fields["checksum"][0].startswith("crc32c"):
        raise SnapshotUnsupportedError("only the checksum crc32c is supported")
    if fields["operation"] != ["none"]:
        raise SnapshotUnsupportedError(f"it is busy with: {fields['operation'][0]}")
    if int(fields["used"][0]) > MOST_DATA:
        raise SnapshotUnsupportedError(
            f"the metadata of over {MOST_DATA >> 30} GiB is too large to copy"
        )
    sources = {f"/dev/{member}" for member in fields["member"]}
    mounts = [
        it
        for it in layout.document("mounts")["filesystems"]
        if it["source"] in sources and "rw" in it["options"].split(",")
    ]
    subvolumes = dict(_writable_subvolumes(fields, mounts))
    if not subvolumes:
        raise SnapshotUnsupportedError("no writable subvolume is mounted")
    if len(subvolumes) > MOST_SUBVOLUMES:
        raise SnapshotUnsupportedError(
            f"it has {len(subvolumes)} subvolumes; the limit is {MOST_SUBVOLUMES}"
        )
    for mount in mounts:
        mounted = re.search(r"\bsubvolid=(\d+)", mount["options"])
        if mounted and int(mounted[1]) not in subvolumes and mounted[1] not in _read_only(fields):
            raise SnapshotUnsupportedError(f"{mount['target']} shows only a part of its subvolume")
    home = min(set(subvolumes.values()) & {it["target"] for it in mounts}, key=len, default=None)
    if home is None:
        raise SnapshotUnsupportedError("no writable subvolume is mounted")
    change = TakeBtrfsSnapshotsStep(mount=home, name=name, subvolumes=tuple(subvolumes.items()))
    return BtrfsFilesystem(change, fields["member"], places)


def _read_only(fields: Fields) -> Sequence[str]:
    return fields.get("readonly", ())


def _writable_subvolumes(fields: Fields, mounts: Sequence[Mount]) -> Iterator[tuple[int, str]]:
    """Yield the id and a path of each subvolume that the host can write to."""
    for number, _, inner in (it.partition(" ") for it in ("5 ", *fields.get("subvolume", ()))):
        path = PurePosixPath("/", inner)
        above = [it for it in mounts if path.is_relative_to(it["fsroot"])]
        if above and number not in _read_only(fields):
            nearest = max(above, key=lambda it: len(it["fsroot"]))
            yield int(number), str(nearest["target"] / path.relative_to(nearest["fsroot"]))
