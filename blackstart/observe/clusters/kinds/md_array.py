"""The disks of md RAID arrays, from ``/proc/mdstat`` (md(4)).

Device names can change at a boot. An array is therefore known by its UUID, or without udev by its
level and size, and a disk by its slot.

A resync is awaited. If it outlasts the budget, the result is unproven.
"""

import re
from collections import Counter
from collections.abc import Iterator, Mapping

from blackstart.drivers.sections import ShellScriptFile, builtin_section
from blackstart.model.hosts.raid_status import SYNOLOGY, read_arrays
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines
lazy from blackstart.model.hosts.storage import RaidArray

NAME = "md"
ARRAYS = builtin_section(
    "arrays", ShellScriptFile(__file__)("arrays", SYNOLOGY=SYNOLOGY), source="/proc/mdstat"
)
_SLOTS = re.compile(r"\[([U_]+)\]")
# Neither a failed disk (F) nor one that is replacing another (R) will stay in the array.
_WORKING_DISK = re.compile(r"\[\d+\](?!(?:\([A-Z]\))*\([FR]\))")
_SHOW_ALL = "cat /proc/mdstat"


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    lines = sections[ARRAYS.name]
    uuids = dict(line.split()[1:] for line in lines if line.startswith("uuid "))
    _, *pieces = re.split(r"^(md\S*) : ", "\n".join(lines), flags=re.MULTILINE)
    entries = dict(zip(pieces[::2], pieces[1::2], strict=True))
    seen: Counter[str] = Counter()
    # Arrays that look alike are matched in the order of their health.
    for array in sorted(read_arrays(lines), key=lambda array: -(array.present or 0)):
        entry = entries[array.name]
        if not (slots := _SLOTS.search(entry)):
            continue
        size = "".join(re.findall(r"(\d+) blocks", entry))
        name = uuids.get(array.name, "").partition(":")[0] or f"{array.level}-{size}"
        seen[name] += 1
        name = f"{name}-{seen[name]}" if seen[name] > 1 else name
        title = f"RAID array {array.name}"
        text = f"{title} is resynchronizing ({_progress(entry)})"
        resync = ClusterDefect(key="resync", text=text, fix=_SHOW_ALL, is_recovering=True)
        yield Cluster(
            kind=NAME,
            name=name,
            id=name,
            title=title,
            noun="the disk in",
            members=tuple(_members(array, entry, slots[1])),
            defects=(resync,) if array.work == "resync" and array.whole else (),
            is_within_host=True,
        )


def _members(array: RaidArray, entry: str, slots: str) -> Iterator[ClusterMember]:
    """Yield a member for each slot that should have a disk, and for each spare."""
    spares = len(_WORKING_DISK.findall(entry)) - slots.count("U")
    for number, slot in enumerate(slots):
        member = ClusterMember(
            instance=f"slot {number}", health=ClusterMemberHealth.HEALTHY, fix=_SHOW_ALL
        )
        if slot == "U":
            yield member
        elif array.present != array.disks:  # otherwise an empty bay of a NAS
            if spares > 0 and array.work in ("recovery", "resync"):
                spares -= 1
                health, problem = (
                    ClusterMemberHealth.RECOVERING,
                    f"is being rebuilt ({_progress(entry)})",
                )
            else:
                health, problem = (
                    ClusterMemberHealth.UNHEALTHY,
                    f"is missing or has failed: [{slots}]",
                )
            yield member.model_copy(
                update={
                    "health": health,
                    "problem": f"of RAID array {array.name} {problem}",
                    "fix": f"mdadm --detail /dev/{array.name}",
                }
            )
    # A disk that waits for an empty slot is not yet a spare.
    for number in range(spares if array.present == array.disks else 0):
        yield ClusterMember(
            instance=f"spare slot {number}",
            health=ClusterMemberHealth.HEALTHY,
            fix=_SHOW_ALL,
            votes=0,
        )


def _progress(entry: str) -> str:
    match = re.search(r"= *([\d.]+%).* finish=([\d.]+)min", entry)
    return f"{match[1]} done, {float(match[2]):.0f} min left" if match else "waiting for its turn"


KIND = ClusterKind(NAME, "the RAID arrays", sections=(ARRAYS,), parse=_parse)
