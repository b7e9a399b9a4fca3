"""Find the exports, ZFS datasets, guest disks and mounts that discard flushes.

Formats: exports(5), zfsprops(7), qm.conf(5), libvirt's domain XML, Incus' disk device, ext4(5).
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from pathlib import PurePosixPath
from typing import Any

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.linux.mounts import option_values, unescape
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hypervisors.incus_guests import MAY_ASK, IncusInstance, is_true
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.mounts import MOUNTED, read_mounted
from blackstart.observe.collect.host.storage import ETAB
from blackstart.observe.collect.host.subject import (
    FactParser,
    HostFactTopic,
    Lines,
    Rows,
    derive_fact,
)

Settings = tuple[UnsafeStorageSetting, ...]
_SH = ShellScriptFile(__file__)
_EXPORT = re.compile(r"(/\S*)\s+\S*\((.*)\)")
_DATASET_LINE = re.compile(r"disabled\s+(\S+)\s+(.+)")
_DISK_LINE = re.compile(r"(incus|/.+?\.(?:conf|xml)):(.*)")
_GUEST_DATASET = re.compile(
    r"/(?:vm|subvol)-(\d+)-[^/]+$|/(?:containers|virtual-machines)/([\w-]+)(?:\.block)?$"
)
"""Matches the names that Proxmox VE and Incus give to a guest's datasets."""
_SCRATCH = re.compile(r"/(tmp|var/tmp|var/cache)(/.*)?")
_BARRIER_TYPES = ("ext3", "ext4", "btrfs", "f2fs")
_NO_BARRIERS = frozenset({"nobarrier", "barrier=0"})


def parse_async_exports(rows: Rows) -> Settings:
    """Return the writable ``async`` exports in etab, which spells out every default."""
    exports = (match.groups() for _, text in rows if (match := _EXPORT.match(text)))
    paths = (
        unescape(path) for path, options in exports if {"rw", "async"} <= {*options.split(",")}
    )
    return tuple(
        UnsafeStorageSetting(
            kind="async-export",
            path=path,
            name=path,
            description=f"the export {path} is async",
            advice="Export the directory with the option sync instead of async.",
        )
        for path in dict.fromkeys(paths)
    )


def parse_unsynced_datasets(lines: Lines, mounts: Sequence[MountedFilesystem]) -> Settings:
    """Return the writable datasets with ``sync=disabled``, named after their topmost ancestor.

    A descendant has its own record only if it belongs to a guest, or is mounted elsewhere.
    """
    is_writable = {}
    for line in lines:
        if (row := _DATASET_LINE.fullmatch(line)) is None:
            raise UnexpectedOutputError.quoting(line)
        is_writable[row[2]] = row[1] == "off"
    mount_points = defaultdict(list)
    for mount in mounts:
        if mount.fstype == "zfs":
            mount_points[mount.source].append(mount.target)
    settings: list[UnsafeStorageSetting] = []
    for dataset in sorted(filter(is_writable.get, is_writable)):
        root = dataset
        while (parent := root.rpartition("/")[0]) in is_writable:
            root = parent
        match = _GUEST_DATASET.search(dataset)
        guest = match[1] or match[2] if match else ""
        for path in mount_points.get(dataset, [""]):
            is_covered = any(
                earlier.name == root
                and guest in ("", earlier.guest)
                and (
                    not path or (earlier.path and PurePosixPath(path).is_relative_to(earlier.path))
                )
                for earlier in settings
            )
            if not is_covered and not _SCRATCH.fullmatch(path):
                settings.append(
                    UnsafeStorageSetting(
                        kind="zfs-sync",
                        path=path,
                        guest=guest,
                        name=root,
                        description=f"the ZFS dataset {root} has sync=disabled",
                        advice="Set the dataset's property sync to standard.",
                    )
                )
    return tuple(settings)


def find_mounts_without_barriers(mounts: Sequence[MountedFilesystem]) -> Settings:
    """Return the writable mounts without barriers, named after their device's first mount."""
    first_mount_points: dict[str, str] = {}
    settings = []
    for mount in {mount.target: mount for mount in mounts}.values():
        is_volatile = mount.source.startswith(("/dev/zram", "/dev/ram"))
        if mount.fstype not in _BARRIER_TYPES or is_volatile or _SCRATCH.fullmatch(mount.target):
            continue
        if "rw" in mount.options and _NO_BARRIERS.intersection(mount.options):
            name = first_mount_points.setdefault(mount.source, mount.target)
            settings.append(
                UnsafeStorageSetting(
                    kind="no-barriers",
                    path=mount.target,
                    name=name,
                    description=f"{name} is mounted without write barriers",
                    advice="Mount the file system without the options nobarrier and barrier=0.",
                )
            )
    return tuple(settings)


def parse_unsafe_disks(lines: Lines) -> Settings:
    """Return the writable guest disks with an unsafe cache. Raises ``ValueError``."""
    definitions = defaultdict(list)
    for line in lines:
        if (match := _DISK_LINE.fullmatch(line)) is None:
            raise UnexpectedOutputError.quoting(line)
        definitions[match[1]].append(match[2])
    disks: list[tuple[str, str]] = []
    for source, texts in definitions.items():
        file = PurePosixPath(source)
        if file.suffix:
            parse = _proxmox_disks if file.suffix == ".conf" else _libvirt_disks
            disks += ((file.stem, disk) for disk in parse(texts))
        else:
            disks += _incus_disks(texts)
    return tuple(
        UnsafeStorageSetting(
            kind="unsafe-cache",
            guest=guest,
            name=f"{guest}/{disk}",
            description=f"the disk {disk} of guest {guest} has cache=unsafe",
            advice="Set the disk's cache mode to none or writeback, and restart the guest.",
        )
        for guest, disk in dict.fromkeys(disks)
    )


def _proxmox_disks(lines: list[str]) -> Iterator[str]:
    """Yield the unsafe disks before the first section, which is a snapshot or a pending change."""
    current = lines[: lines.index("[")] if "[" in lines else lines
    for line in () if "template: 1" in current else current:
        disk, _, value = line.partition(": ")
        options = option_values(value.split(","))
        # An installer that cannot boot from a CD-ROM is attached as a disk.
        is_image = options.get("media") == "cdrom" or ":iso/" in value
        is_disposable = is_true(options.get("ro", "")) or is_true(options.get("snapshot", ""))
        if options.get("cache") == "unsafe" and not (is_image or is_disposable):
            yield disk


def _libvirt_disks(tags: list[str]) -> Iterator[str]:
    for disk in re.findall(r"<disk .*?</disk", "".join(tags).replace('"', "'")):
        is_disposable = re.search(r"device='(cdrom|floppy)'|<readonly|<transient", disk)
        if "cache='unsafe'" in disk and not is_disposable:
            yield from re.findall(r"<target dev='(\w+)'", disk)


def _incus_disks(lines: list[str]) -> Iterator[tuple[str, str]]:
    # The script drops lines, which can leave a comma before a closing bracket.
    for row in json.loads(re.sub(r",(?=\n[]}])", "", "\n".join(lines))):
        for name, device in row.get("expanded_devices", {}).items():
            # For a shared directory, the same value only selects how the guest caches it.
            is_block_device = device.get("path", "/") == "/"
            is_image = device.get("source", "").endswith((".iso", ":config"))
            is_writable = not (is_image or is_true(device.get("readonly", "")))
            if device.get("io.cache") == "unsafe" and is_block_device and is_writable:
                yield IncusInstance(name=row["name"], project=row["project"]).id, name


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    mounts = reader.fact(MOUNTED.name, lambda lines: tuple(read_mounted(lines)))
    return {
        "async_exports": reader.fact_from_file(ETAB, parse_async_exports),
        "datasets_without_sync": propagate_unknown(mounts)
        if mounts.value is None
        else reader.fact("zfs_sync", partial(parse_unsynced_datasets, mounts=mounts.value)),
        "disks_with_unsafe_cache": reader.fact("disk_caches", parse_unsafe_disks),
        "mounts_without_barriers": derive_fact(mounts, find_mounts_without_barriers),
    }


# Other topics read the mount table and etab.
DURABILITY = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section("zfs_sync", 8, _SH("datasets"), source="zfs list -o sync"),
            "/sys/module/zfs",
        ),
        only_if_path_exists(
            shell_section(
                "disk_caches",
                8,
                HIDDEN + _SH("disks", MAY_ASK=MAY_ASK),
                source="the guests' definitions",
            ),
            # This test has no timeout, and /etc/pve can hang.
            *("/usr/sbin/qm", "/etc/libvirt", "/var/lib/incus"),
        ),
    ),
)
