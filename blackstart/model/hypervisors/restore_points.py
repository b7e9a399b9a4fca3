"""Decides which backups can be restored, as far as their storage reports."""

from collections.abc import Iterable

from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.values.observed import Record

LONGEST_BACKUP_S = 12 * 3600.0
"""How long an unfinished backup is assumed to be still running."""
RESTORE_JUDGEMENT = "copies-well"
"""The invariant in a drill's journal whose targets are the restored guests."""
UPGRADE_JUDGEMENT = "copies-upgraded"
"""The invariant in a drill's journal whose evidence describes a rehearsed upgrade."""
_NOTHING = 1
"""The size in bytes that Proxmox VE lists for a snapshot that was never finished, and so has no
manifest (PVE::Storage::PBSPlugin).
"""


class LatestBackupRecord(Record):
    """The newest backup of a guest, or of ``/etc/pve``, as recorded before a drill.

    ``name`` is empty if none was found; ``note`` says why, or what is wrong with the backup.
    ``age_s`` must not exceed ``rpo_s``, the recovery point objective.
    """

    of: str
    rpo_s: float
    name: str = ""
    age_s: float | None = None
    note: str = ""


def is_backup_unfinished(volume: ProxmoxVolume) -> bool:
    """Return whether a backup is an empty file or a snapshot that was never finished."""
    return volume.size is not None and volume.size <= _NOTHING


def backup_damage(volume: ProxmoxVolume) -> str | None:
    """Return why a backup cannot be restored; ``None`` if its storage reports no problem."""
    if is_backup_unfinished(volume):
        return "is empty or was never finished"
    return "failed its verification" if volume.verified == "failed" else None


def restorable_backups(volumes: Iterable[ProxmoxVolume]) -> tuple[ProxmoxVolume, ...]:
    """Return the backups that have no known damage, in the same order."""
    return tuple(volume for volume in volumes if backup_damage(volume) is None)


def is_backup_possibly_running(volume: ProxmoxVolume, now: float) -> bool:
    """Return whether an unfinished backup is recent enough to be still running at ``now``."""
    return now - (volume.made_at or 0.0) < LONGEST_BACKUP_S


class BackedUpGuestConfig(Record):
    """The guest configuration that is stored in a backup.

    ``drives`` are the virtual machine's disks that the backup includes; for a container, the
    configuration itself says so.
    """

    config: dict[str, str]
    drives: tuple[str, ...] = ()
