"""Find the disks of the file systems that span several: ZFS, btrfs, bcachefs and mergerfs."""

from __future__ import annotations

import glob
import os
import re
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from blackstart.linux.mounts import MountInfoEntry
from blackstart.observe.hoststate.agent.jobs import Json, read_text, run_jobs
from blackstart.observe.hoststate.agent.mounts import mount_at, mounts_of

POOLED = re.compile(r"zfs|btrfs|bcachefs|fuse\.(mergerfs|shfs|unionfs)")
SYSFS = "/sys"


def read_pools(mounts: Sequence[MountInfoEntry]) -> Json:
    """Return the device numbers of each pool's members, by the device number of its mount.

    A pool with an unknown member is left out. Only the kernel and mergerfs are queried, no disk.
    """
    zpools = _read_zpools() if any(mount.type == "zfs" for mount in mounts) else {}
    pools: dict[str, list[str]] = {}
    for mount in sorted(mounts, key=lambda mount: mount.type == "fuse.mergerfs"):
        members = []
        if mount.type == "zfs":
            members = zpools.get(re.split("[/@]", mount.source)[0], [])
        elif mount.type == "btrfs":
            members = _btrfs_members(mount.source)
        elif mount.type == "bcachefs":
            members = [_device_number(path) for path in mount.source.split(":")]
        elif mount.type == "fuse.mergerfs":
            for path in _mergerfs_branches(mount.path):
                branch = mount_at(path, mounts) or mount
                is_pool = POOLED.fullmatch(branch.type)
                members += pools.get(branch.device, [""]) if is_pool else [branch.device]
        if members and all(members):
            pools[mount.device] = members
    return pools


def read_pool_branches(timeout_s: float) -> Json:
    """Return the directories that each mergerfs pool has found when it was mounted."""
    paths = [mount.path for mount in mounts_of("self") if mount.type == "fuse.mergerfs"]

    def read(path: str) -> Json:
        return {"branches": _mergerfs_branches(path)}

    results = run_jobs({path: partial(read, path) for path in paths}, timeout_s)
    return {path: pool["branches"] for path, pool in results.items() if pool.get("branches")}


def _kernel_name(path: str) -> str:
    return os.path.basename(os.path.realpath(path)) if path.startswith("/dev/") else "unknown"


def _device_number(path: str) -> str:
    return read_text(f"{SYSFS}/class/block/{_kernel_name(path)}/dev").strip()


def _btrfs_members(source: str) -> list[str]:
    entries = glob.glob(f"{SYSFS}/fs/btrfs/*/devices/{_kernel_name(source)}")
    names = [name for entry in entries for name in os.listdir(os.path.dirname(entry))]
    return [_device_number(f"/dev/{name}") for name in sorted(names)]


def _read_zpools() -> dict[str, list[str]]:
    """Return the members of each pool; ``zpool list`` shows a cache like a pool of that name."""
    pools = {}
    with suppress(OSError, subprocess.SubprocessError):
        command = ["zpool", "status", "-P"]
        output = subprocess.run(command, capture_output=True, text=True, timeout=5, check=True)
        for block in re.split(r"(?m)^ *pool: ", output.stdout)[1:]:
            paths = re.findall(r"(?m)^\t +(/\S+)", block.partition("\n\tspares")[0])
            pools[block.partition("\n")[0]] = [*map(_device_number, paths)]
    return pools


def _mergerfs_branches(path: str) -> list[str]:
    with suppress(OSError):
        branches = os.fsdecode(os.getxattr(f"{path}/.mergerfs", "user.mergerfs.branches"))
        return [branch.rpartition("=")[0] or branch for branch in branches.split(":")]
    return []
