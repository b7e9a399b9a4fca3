"""Find the unit files that systemd cannot read, because it loads them before it mounts anything."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from blackstart.checking import value_of
from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES, LoadedSystemdUnit

_MOUNTED_BY_INITRD = ("/usr", "/etc")


class LateUnitFile(NamedTuple):
    """A unit whose ``file`` is on a file system that is mounted during the boot, at ``mount``."""

    unit: str
    file: str
    mount: str


def find_late_unit_files(facts: HostBootFacts) -> Iterator[LateUnitFile]:
    """Yield the active units that a boot should start, but whose files it cannot read yet."""
    links = value_of(facts.linked_unit_files)
    for unit in value_of(facts.units):
        if unit.active != "active" or not unit.wanted_by or not unit.enabled.startswith("enabled"):
            continue
        file = _real_file(unit, links)
        if not file.startswith("/") or file.startswith("/run/"):
            continue
        mount = fstab.non_root_mount_containing(value_of(facts.mounted), file)
        if mount is not None and _is_mounted_during_boot(mount, facts):
            yield LateUnitFile(unit.name, file, mount.target)


def _real_file(unit: LoadedSystemdUnit, links: dict[str, str]) -> str:
    template = re.sub(r"@.*\.", "@.", unit.name)
    is_link = unit.file.startswith(CUSTOM_UNIT_DIRECTORIES[0])
    return (links.get(unit.name) or links.get(template) or unit.file) if is_link else unit.file


def _is_mounted_during_boot(mount: MountedFilesystem, facts: HostBootFacts) -> bool:
    """Return whether systemd makes a mount, rather than the initrd or the host of a container."""
    if mount.target in _MOUNTED_BY_INITRD:
        return False
    if mount.fstype == "zfs":  # the initrd also mounts the children of the root's dataset
        root = fstab.visible_mount_at(value_of(facts.mounted), "/")
        if root is not None and mount.source.startswith(f"{root.source}/"):
            return False
    if entries := [line for line in value_of(facts.fstab) if line.path == mount.target]:
        return not any("x-initrd.mount" in line.options for line in entries)
    has_unit = any(unit.where == mount.target and unit.file for unit in value_of(facts.units))
    return has_unit or (mount.fstype == "zfs" and not value_of(facts.container_type))
