"""Read how a host's storage is laid out, and define what can be snapshotted in it."""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from blackstart.copies.twin.frozen.disks import Region
from blackstart.copies.twin.frozen.steps import TakeSnapshotStep
from blackstart.copies.twin.host import SECTOR, HostHardwareProfile
from blackstart.copies.twin.reader import RemoteDiskReader
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    FOUND,
    ShellScriptFile,
    only_if_installed,
    program_section,
    shell_section,
)

_SH = ShellScriptFile(__file__)
_EXTENTS = (
    "pv_name,pv_major,pv_minor,pe_start,pv_pe_count,pvseg_start,pvseg_size,"
    "vg_name,vg_attr,vg_extent_size,vg_free,vg_seqno,"
    "lv_name,lv_attr,lv_size,lv_kernel_major,lv_kernel_minor,segtype,seg_start"
)
_BLOCKS = "NAME,KNAME,MAJ:MIN,FSTYPE,SIZE,MOUNTPOINT"  # NAME makes it a tree
_PVS = f"pvs --segments --reportformat json --units b --nosuffix -o {_EXTENTS}"
SECTIONS = (
    program_section("blocks", 30, "lsblk", "-Jb", "-o", _BLOCKS),
    shell_section("starts", 30, _SH("starts"), statuses=(*FOUND, 2)),
    program_section("mounts", 30, "findmnt", "-Jlv", "-o", "TARGET,SOURCE,FSTYPE,FSROOT,OPTIONS"),
    only_if_installed(program_section("extents", 60, *_PVS.split()), "pvs", ":"),
    shell_section("pools", 60, _SH("pools")),
    shell_section("btrfs", 60, _SH("btrfs")),
)
Query = Callable[[str], str]
"""Runs a command on the host and returns its output. Raises ``DriverError`` if it fails."""


class SnapshotUnsupportedError(Exception):
    """Something cannot be snapshotted; the message says why."""


class DiskExtent(NamedTuple):
    """Where a disk or partition lies: the index of its disk, and a range of bytes."""

    disk: int
    start: int
    size: int


@dataclass(frozen=True, slots=True)
class HostBlockDevice:
    """A block device. ``mounts`` includes those of the devices on top of it."""

    name: str
    number: str
    type: str
    mounts: tuple[str, ...]
    place: DiskExtent | None


class SnapshottableStorage(Protocol):
    """A volume group, pool or file system that can be snapshotted."""

    @property
    def title(self) -> str:
        """Its name in messages."""

    @property
    def lines(self) -> Sequence[str]:
        """Describe the snapshots and their side effects."""

    @property
    def devices(self) -> Sequence[str]:
        """The block devices that the snapshots cover."""

    @property
    def changes(self) -> Sequence[TakeSnapshotStep]:
        """The steps that take the snapshots."""

    @property
    def status(self) -> str:
        """A command that succeeds, with unchanging output, while the snapshots are intact."""

    def freeze(
        self, reader: RemoteDiskReader, take: Callable[[], str], query: Query
    ) -> Sequence[Region]:
        """Call ``take``, and return the regions that show the disks as they were at that moment.

        ``take`` makes the changes and returns the output of ``status``. Raises ``Unproven`` or
        ``DriverError``.
        """


@dataclass(frozen=True, slots=True)
class BlockDeviceLayout:
    """A host's block devices by kernel name, and the output of the other ``SECTIONS``."""

    devices: Mapping[str, HostBlockDevice]
    answers: Mapping[str, sections.ScriptSectionOutput]

    def place(self, name: str) -> DiskExtent:
        """Locate a disk or partition. Raises ``SnapshotUnsupportedError`` for any other device."""
        device = self.devices.get(name.removeprefix("/dev/"))
        if device is None or device.place is None:
            raise SnapshotUnsupportedError(f"{name} is not a local disk or partition")
        return device.place

    def numbered(self, major: str, minor: str) -> HostBlockDevice | None:
        """Return the device with this device number."""
        return next((it for it in self.devices.values() if it.number == f"{major}:{minor}"), None)

    def document(self, section: str) -> Any:
        """Parse the JSON output of a section, if it has any. Raises ``Rejected`` if it failed."""
        return json.loads("\n".join(self.answers[section].output()) or "null")


def read_layout(runner: CommandRunner, name: str, host: HostHardwareProfile) -> BlockDeviceLayout:
    """Read a host's storage without changing it. Raises ``DriverError``."""
    timeout_s = sections.max_duration_s(SECTIONS)
    return parse(sections.run(runner, name, SECTIONS, timeout_s=timeout_s), host)


def parse(
    answers: Mapping[str, sections.ScriptSectionOutput], host: HostHardwareProfile
) -> BlockDeviceLayout:
    """Build the layout from the output of ``SECTIONS``."""
    starts = {
        line.split("/")[-2]: int(line.rpartition(":")[2]) * SECTOR
        for line in answers["starts"].output()
    }
    indexes = {disk.name: index for index, disk in enumerate(host.disks)}
    devices: dict[str, HostBlockDevice] = {}

    def add(entry: Mapping[str, Any], disk: int | None, start: int | None) -> None:
        place = (
            None if disk is None or start is None else DiskExtent(disk, start, int(entry["size"]))
        )
        name, mounts = entry["kname"], tuple(_mount_points(entry))
        devices[name] = HostBlockDevice(
            name, entry["maj:min"], entry["fstype"] or "", mounts, place
        )
        for child in entry.get("children", ()):
            add(child, disk if name in indexes else None, starts.get(child["kname"]))

    for entry in json.loads("\n".join(answers["blocks"].output()))["blockdevices"]:
        add(entry, indexes.get(entry["kname"]), 0)
    return BlockDeviceLayout(devices, answers)


def _mount_points(entry: Mapping[str, Any]) -> Iterator[str]:
    if (entry["mountpoint"] or "").startswith("/"):  # not [SWAP]
        yield entry["mountpoint"]
    for child in entry.get("children", ()):
        yield from _mount_points(child)
