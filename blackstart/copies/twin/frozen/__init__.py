"""Show a host's disks as they were at one moment, from snapshots that its owner consents to.

``plan`` says what would be snapshotted, and ``hold`` takes the snapshots for a block. See
``docs/how-to/twin-drills.md``.

``layout.py`` reads the host's storage. ``lvm.py``, ``zfs.py`` and ``btrfs.py`` (with
``btrfs_trees.py``) each find what they can snapshot, and which regions of the disks must then be
read from elsewhere. ``disks.py`` serves those regions. ``steps.py`` has the commands that change
the host, and ``change.py`` runs them under the journal and the dead-man timer.
"""

from blackstart.copies.twin.frozen.disks import SnapshotDiskReader
from blackstart.copies.twin.frozen.holding import hold
from blackstart.copies.twin.frozen.planning import CONSENT, DiskSnapshotPlan, plan

__all__ = ["CONSENT", "DiskSnapshotPlan", "SnapshotDiskReader", "hold", "plan"]
