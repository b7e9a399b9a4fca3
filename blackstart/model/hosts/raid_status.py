"""Parse the status of md arrays (md(4)) and of storage pools."""

import re
from collections.abc import Sequence

from blackstart.model.values.vocabulary import require_known
from blackstart.runtime.redaction import mask_and_shorten
lazy from blackstart.model.hosts.storage import MultiDiskPool, RaidArray

SYNOLOGY = "system: Synology"
"""The line that follows the arrays of a Synology NAS."""
POOL_HEALTHS = (
    *("ONLINE", "DEGRADED", "FAULTED", "OFFLINE", "REMOVED", "UNAVAIL", "SUSPENDED", "SPLIT"),
    *("TRANSITIONING", "UNKNOWN"),
)
"""The states of a ZFS pool (zpoolconcepts(7)), which the other kinds of pool are mapped to."""
_ARRAY = re.compile(r"^(md\S*) : (\S+)(?: \([\w-]+\))*(?: (raid\d+|linear)\b)?")
# The container of a firmware RAID's metadata, which is not an array and is always inactive.
_CONTAINER = re.compile(r" super external:[^/]")
MANY_SLOTS = 12
"""The number of slots from which a mirror is not expected to be fully populated.

A QNAP or Synology NAS mirrors its system to every disk that it could ever hold.
"""
_SYSTEM_ARRAYS = ("md0", "md1")
"""A Synology's system and swap mirrors, which have a slot for each bay, filled or not."""
# NVMe caches and the disks of expansion units (sdga) hold no copy of the system.
_DISK_IN_BAY = re.compile(r" (sd[a-z](?=\d)|(?:sata|sas)\d+(?=p))p?\d+\[")
_REDUNDANT = ("raid1", "raid4", "raid5", "raid6", "raid10")
_MEMBERS = re.compile(r"\[(\d+)/(\d+)\]")
# PENDING is an array that has not been written yet (md(4)).
_WORK = re.compile(r"\b(resync|recovery|reshape|check|repair)\s*=(?!\s*PENDING)")


def read_arrays(lines: Sequence[str]) -> tuple[RaidArray, ...]:
    """Parse the software RAID arrays in ``/proc/mdstat``. Raises ``ValueError``."""
    found: list[RaidArray] = []
    installed = {disk for line in lines for disk in _DISK_IN_BAY.findall(line)}
    for line in lines:
        named, counted = _ARRAY.match(line), _MEMBERS.search(line)
        if named:
            level = named[3] or ""
            state = require_known(named[2], ("active", "inactive", "broken"), "array state")
            found.append(RaidArray(name=named[1], state=state, failed="(F)" in line, level=level))
        elif found and _CONTAINER.search(line):
            found.pop()
        elif found and counted:
            slots, present = int(counted[1]), int(counted[2])
            if found[-1].level == "raid1" and slots >= MANY_SLOTS:
                slots = present
            elif SYNOLOGY in lines and found[-1].name in _SYSTEM_ARRAYS:
                slots = min(slots, max(present, len(installed)))
            found[-1] = found[-1].model_copy(update={"disks": slots, "present": present})
        elif found and (working := _WORK.search(line)):
            found[-1] = found[-1].model_copy(update={"work": working[1]})
    if lines and not lines[0].startswith("Personalities"):
        raise ValueError(mask_and_shorten(lines[0], 80))
    for array in found:
        if array.state == "active" and array.level in _REDUNDANT and array.disks is None:
            raise ValueError(f"{array.name} has no count of its disks")
    return tuple(found)


def read_pool(line: str) -> MultiDiskPool:
    """Parse a storage pool's health from a ``KIND HEALTH NAME`` line. Raises ``ValueError``."""
    kind, health, name = line.split(None, 2)
    if kind not in ("zfs", "btrfs", "lvm") or health not in POOL_HEALTHS:
        raise ValueError(mask_and_shorten(line, 80))
    return MultiDiskPool(kind=kind, name=name, health=health)
