"""Mounts, and bounded calls to file systems that may hang."""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from .errors import PveCommandError

REACH_TIMEOUT_S = 2
"""Proxmox VE waits this long for a directory before the storage counts as inactive."""
LISTING_TIMEOUT_S = 10
_NETWORKED = ("nfs", "cifs", "fuse", "9p")


@dataclass(frozen=True, slots=True)
class FilesystemUsage:
    """Size of a file system, in bytes."""

    total: int
    used: int
    available: int


def mount_points(mountinfo: Path) -> dict[str, str]:
    """Map each mount point to its file system type; the last mount on a point counts (proc(5))."""
    points: dict[str, str] = {}
    for line in mountinfo.read_text().splitlines():
        before, _, after = line.partition(" - ")
        point = before.split(" ")[4].encode().decode("unicode_escape")
        points[point] = after.split(" ")[0]
    return points


def is_networked(path: Path, points: dict[str, str]) -> bool:
    """Return whether the path is on a network file system, whose server may be down."""
    for candidate in (path, *path.parents):
        if str(candidate) in points:
            return points[str(candidate)].startswith(_NETWORKED)
    return False


def is_reachable(path: Path, networked: bool) -> bool:
    """Return whether the directory exists and answers, within ``REACH_TIMEOUT_S``."""
    if not networked:
        return path.is_dir()
    try:
        return _run_with_timeout(["test", "-d", str(path)], REACH_TIMEOUT_S).returncode == 0
    except subprocess.TimeoutExpired:
        return False


def file_system_usage(path: Path, networked: bool) -> FilesystemUsage | None:
    """Return the size of a path's file system, or ``None`` if it is missing or too slow."""
    if not networked:
        if not path.is_dir():
            return None
        stat = os.statvfs(path)
        block, total, free, available = stat.f_frsize, stat.f_blocks, stat.f_bfree, stat.f_bavail
    else:
        try:
            answer = _run_with_timeout(
                ["stat", "-f", "-c", "%S %b %f %a", str(path)], REACH_TIMEOUT_S
            )
        except subprocess.TimeoutExpired:
            return None
        if answer.returncode != 0:
            return None
        block, total, free, available = map(int, answer.stdout.split())
    return FilesystemUsage(block * total, block * (total - free), block * available)


@dataclass(frozen=True, slots=True)
class StorageFile:
    """A file in a storage, with its relative path, sizes in bytes and change time in seconds."""

    path: str
    size: int
    used: int
    ctime: int


def list_files(directory: Path) -> list[StorageFile]:
    """List the regular files at most two levels down. Raises ``PveCommandError`` on a timeout."""
    if not directory.is_dir():
        return []
    command = ["find", str(directory), "-maxdepth", "2", "-type", "f"]
    try:
        answer = _run_with_timeout([*command, "-printf", r"%s %b %C@ %P\0"], LISTING_TIMEOUT_S)
    except subprocess.TimeoutExpired as error:
        raise PveCommandError(f"unable to read '{directory}' - got timeout") from error
    found = []
    for record in filter(None, answer.stdout.split("\0")):
        size, blocks, changed, path = record.split(" ", 3)
        found.append(StorageFile(path, int(size), int(blocks) * 512, int(float(changed))))
    return found


def _run_with_timeout(command: list[str], timeout_s: int) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, capture_output=True, text=True, timeout=timeout_s, check=False)
