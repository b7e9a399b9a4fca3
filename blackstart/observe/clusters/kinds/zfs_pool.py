"""The health of ZFS pools, from the kernel's statistics and zpool-status(8).

Only a pool that is damaged or being scanned lists its disks, so its one member is the root vdev.
Device names can change at a boot, so damaged disks are compared by their number.

Cache disks and spares are not compared. The resilver of an ``ONLINE`` pool is seen only once it has
begun to copy data.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from shlex import quote

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.hosts.raid_status import read_pool
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
)
from blackstart.observe.clusters.kind import ClusterKind, Lines
lazy from blackstart.model.hosts.storage import MultiDiskPool

NAME = "zfs"
_SH = ShellScriptFile(__file__)
_DETAILS = shell_section("pools", 8, _SH("details"), source="/proc/spl/kstat/zfs, zpool status")
_POOLS = replace(_DETAILS, line=_SH("states", DETAILS=_DETAILS.line))
# The pool's own row has no indentation after its tab, and the rows of groups have fixed names.
_DAMAGED_DISK = re.compile(
    r"^\t +(?!(?:mirror|raidz\d?|draid\S*|spare|replacing)-\d+ )(\S+) +"
    r"(DEGRADED|FAULTED|OFFLINE|REMOVED|UNAVAIL)\b(?!.*resilver)",
    re.MULTILINE,
)


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    lines = sections[_POOLS.name]
    details = (line.removeprefix("status ") for line in lines if line.startswith("status "))
    _, *pieces = re.split(r"^ *pool: (.+)$", "\n".join(details), flags=re.MULTILINE)
    statuses = dict(zip(pieces[::2], pieces[1::2], strict=True))
    for pool in (read_pool(line) for line in lines if line.startswith("zfs ")):
        yield _cluster(pool, statuses.get(pool.name, ""))


def _cluster(pool: MultiDiskPool, status: str) -> Cluster:
    title, fix = f"ZFS pool {pool.name}", f"zpool status {quote(pool.name)}"
    is_online = pool.health == "ONLINE"
    disks = [] if is_online else [" is ".join(disk) for disk in _DAMAGED_DISK.findall(status)]
    is_resilvering = re.search(r"scan: resilver.* in progress", status)
    new_disks = len(re.findall(r"\((?:resilvering|awaiting resilver)\)", status))
    works = is_online or pool.health == "DEGRADED"
    if works and is_resilvering and new_disks >= len(disks):
        progress = re.search(r"[\d.]+% done(, .* to go)?", status)
        health = ClusterMemberHealth.RECOVERING
        problem = f"is resilvering ({progress[0] if progress else 'just started'})"
    elif is_online:
        health, problem = ClusterMemberHealth.HEALTHY, ""
    else:
        health, problem = (
            ClusterMemberHealth.UNHEALTHY,
            ": ".join([f"is {pool.health}", *disks[:1]]),
        )
    # These show that a pool which was degraded already has got worse.
    defects = [
        ClusterDefect(
            key=f"disks/{count}",
            text=f"{title} has {count} damaged disks: {', '.join(disks)}",
            fix=fix,
            is_recovering=health is ClusterMemberHealth.RECOVERING,
        )
        for count in range(2, len(disks) + 1)
    ]
    if not works:
        defects.append(ClusterDefect(key="stopped", text=f"{title} no longer serves data", fix=fix))
    # A healthy pool's fix is printed only if the pool is gone.
    fix = "zpool import" if health is ClusterMemberHealth.HEALTHY else fix
    return Cluster(
        kind=NAME,
        name=pool.name,
        id=pool.name,
        title=title,
        noun="ZFS pool",
        members=(ClusterMember(instance=pool.name, health=health, problem=problem, fix=fix),),
        defects=tuple(defects),
        is_within_host=True,
    )


KIND = ClusterKind(NAME, "the ZFS pools", sections=(_POOLS,), parse=_parse)
