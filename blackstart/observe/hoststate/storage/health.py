"""Read from the kernel whether it has stopped a mounted file system, without writing to it.

No single source suffices. Since Linux 6.11, and in its backports, ext4 still shows ``rw`` after an
error has stopped all writes, and only 6.15 added the option ``emergency_ro``. The kernel log may
have wrapped, and a container cannot read it.
"""

import re
import shlex
from collections.abc import Sequence
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.observe.hoststate.model import Ext4Errors
from blackstart.observe.hoststate.subject_base import Lines, lines_with_tag
from blackstart.pace import paced_seconds
lazy from blackstart.linux.mounts import MountInfoEntry
lazy from blackstart.model.hosts.fstab import DISK

ABORTED = "the kernel has aborted its journal"
READ_ONLY = "the kernel has made it read-only"
SHUT_DOWN = "the kernel has shut it down"
OFFLINE = "its disk is offline"
_FAILURES = (
    (re.compile(r"Aborting journal on device (\S+)-\d+\."), ABORTED),
    (re.compile(r"EXT4-fs \((\S+)\): Remounting filesystem read-only"), READ_ONLY),
    (re.compile(r"EXT4-fs \((\S+)\): shut down requested"), SHUT_DOWN),
    (re.compile(r"XFS \((\S+)\): .*(?:Shutting down filesystem|has been shut down)"), SHUT_DOWN),
    (re.compile(r"BTRFS info \(device ([^\s:)]+).*forced readonly"), READ_ONLY),
)
_MOUNTED = re.compile(r"(?:EXT4-fs|XFS) \((\S+)\): (?:mounted filesystem|Mounting V)")
_LOST_LOCK = re.compile(
    r"^\[ *([\d.]+)\] (?:NFS: \S+ lost \d+ locks|.*(?i:lock reclaim|reclaim lock))"
)
_EVENTS = (
    "Aborting journal|Remounting filesystem|shut down|Shutting down filesystem|forced readonly"
    "|mounted filesystem|Mounting V|lost [0-9]+ locks"
    "|Lock reclaim failed|failed to reclaim lock"
)
_TICKS_PER_S = 100
SECTION = shell_section(
    "file_systems",
    40,
    ShellScriptFile(__file__)(
        "health", EVENTS=shlex.quote(_EVENTS), JOURNAL_S=paced_seconds(10), STAT_S=paced_seconds(5)
    ),
    source="/sys/fs/ext4, dmesg",
)


class KernelStorageHealth:
    """The output of ``SECTION``, with the mount table that it describes."""

    def __init__(self, lines: Lines, table: Sequence[MountInfoEntry]) -> None:
        self._lines, self._table = lines, table
        blocks = (line.split(" ", 4) for line in lines_with_tag(lines, "block"))
        self._blocks = {fields[1]: fields for fields in blocks if len(fields) == 5}
        self._logged = _latest_failures(lines_with_tag(lines, "kernel"))
        self._journaled = _latest_failures(lines_with_tag(lines, "journal"))

    def describe(self, mount: MountInfoEntry) -> dict[str, Any]:
        """Return the fields of ``MountedFilesystemState`` that the kernel's state provides."""
        if mount.type.startswith("nfs"):
            matches = filter(None, map(_LOST_LOCK.match, lines_with_tag(self._lines, "kernel")))
            return {"lost_lock_at": max((float(match[1]) for match in matches), default=0.0)}
        if mount.type not in DISK or mount.type.startswith(("zfs", "fuse")):
            return {}
        # Btrfs has an anonymous device number.
        name = mount.source.rpartition("/")[2]
        by_name = (fields for fields in self._blocks.values() if fields[0] == name)
        block = self._blocks.get(mount.device) or next(by_name, None)
        name, _, state, offset, backing_file = block or (name, "", "-", "-", "-")
        failure = self._failure(mount, name) or (OFFLINE if state == "offline" else "")
        timestamp = self._journaled.get(name, ("", ""))[1].partition(" ")[0]
        return {
            "device": name,
            "backing_file": backing_file if backing_file.startswith("/") else "",
            "backing_offset": int(offset) if offset.isdecimal() else 0,
            "failure": failure,
            "failed_at": float(timestamp) if failure and timestamp[:1].isdecimal() else None,
            "errors": self._ext4_errors(name),
        }

    def _failure(self, mount: MountInfoEntry, name: str) -> str:
        if "emergency_ro" in mount.options:
            return READ_ONLY
        if "shutdown" in mount.options or f"unreadable {mount.device}" in self._lines:
            return SHUT_DOWN
        # A remount by hand also marks its mount point as read-only.
        same_device = (other for other in self._table if other.device == mount.device)
        if "ro" in mount.options and all(other.is_mounted_rw for other in same_device):
            return READ_ONLY
        if mount.type == "btrfs":  # its flags are reliable, so the log only provides the time
            return ""
        return self._logged.get(name, ("", ""))[0]

    def _ext4_errors(self, name: str) -> Ext4Errors | None:
        fields = "".join(lines_with_tag(self._lines, f"ext4 {name}")[:1]).split()
        if len(fields) < 6:
            return Ext4Errors() if fields == ["0"] else None
        count, first_at, last_at, function, mount_ticks, policy = fields[:6]
        since_mount = None
        if mount_ticks.isdecimal() and last_at.isdecimal():
            now, ticks = map(int, lines_with_tag(self._lines, "clock")[0].split())
            since_mount = int(last_at) > now - (ticks - int(mount_ticks)) / _TICKS_PER_S + 1
        return Ext4Errors(
            count=int(count),
            first_at=int(first_at) if first_at.isdecimal() else 0,
            stop_writes=policy == "errors=remount-ro" or function == "ext4_journal_check_start",
            since_mount=since_mount,
        )


def _latest_failures(log: Sequence[str]) -> dict[str, tuple[str, str]]:
    """Return the reason and line of each device's first failure since its latest mount."""
    failures: dict[str, tuple[str, str]] = {}
    for line in log:
        if mounted := _MOUNTED.search(line):
            failures.pop(mounted[1], None)
        for pattern, reason in _FAILURES:
            if match := pattern.search(line):
                failures.setdefault(match[1], (reason, line))
    return failures
