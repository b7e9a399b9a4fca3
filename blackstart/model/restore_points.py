"""Backups as points to restore: which of them are whole, as far as their store tells."""

from __future__ import annotations

from collections.abc import Iterable

from blackstart.model.observed import Record
from blackstart.model.proxmox_facts import Volume

LONGEST_BACKUP_S = 12 * 3600.0
"""An unfinished backup that began later than this may still be running."""
KNOWN = "backups.known"
"""The step of a drill's journal that has the ``KnownBackup`` of each guest."""
UPGRADE_JUDGEMENT = "copies-upgraded"
"""The invariant in a drill's journal whose evidence describes a rehearsed upgrade."""
SERVING_AFTER = "serving after at most"
"""Precedes a restored copy's recovery time in the judgement ``copies-well``. Forecasts read that
time from stored journals, so these words are part of the journal format."""
_NOTHING = 1
"""Bytes: what Proxmox VE lists for a snapshot whose server knows no size (PVE::Storage::PBSPlugin),
as it has no manifest: it was never finished."""


class KnownBackup(Record):
    """The newest backup of a guest, or of ``/etc/pve``, as it was known before a drill.

    ``name`` is empty where none was seen; ``note`` says why, or what is wrong with it. ``age_s``
    may be at most ``rpo_s`` (the recovery point objective, RPO).
    """

    of: str
    rpo_s: float
    name: str = ""
    age_s: float | None = None
    note: str = ""


def is_unfinished(volume: Volume) -> bool:
    """Whether it is an empty file, or a snapshot that was never finished."""
    return volume.size is not None and volume.size <= _NOTHING


def damage(volume: Volume) -> str | None:
    """Why a backup cannot be restored, in words; ``None`` when its store knows of no reason."""
    if is_unfinished(volume):
        return "is empty or was never finished"
    return "failed its verification" if volume.verified == "failed" else None


def restorable(volumes: Iterable[Volume]) -> tuple[Volume, ...]:
    """Those without a known damage, in the same order."""
    return tuple(volume for volume in volumes if damage(volume) is None)


def may_be_running(volume: Volume, now: float) -> bool:
    """Whether an unfinished backup may still be written; ``now`` in seconds since the epoch."""
    return now - (volume.made_at or 0.0) < LONGEST_BACKUP_S


class ArchivedConfig(Record):
    """The configuration that is kept in a backup.

    ``drives``: the disks of a virtual machine that the backup has; a container's configuration says
    it by itself.
    """

    config: dict[str, str]
    drives: tuple[str, ...] = ()
