"""Drill evidence for the invariant ``mounts-answer``."""

from blackstart.drills.invariants.base import DrillEvidence
from tests.support.invariants.drill_evidence import MEDIA as WELL
from tests.support.invariants.drill_evidence import When, good, put, seen, series, with_series

MEDIA = "mount/media"


def mounted(when: When, *changes: dict[str, object]) -> DrillEvidence:
    """Something else at the path of the mount; nothing, without changes."""
    found = tuple(WELL.model_copy(update=change) for change in changes)
    return put(good(), when, "mounts.media", seen(found))


BROKEN = {
    "not mounted": (
        mounted("after"),
        "nothing is mounted at /mnt/media on box; mount it: mount /mnt/media",
    ),
    "from another server": (
        mounted("after", {"source": "192.0.2.99:/export/media"}),
        "/mnt/media on box is mounted from 192.0.2.99:/export/media (nfs4), but the inventory "
        "declares server nas",
    ),
    "a local disk": (
        mounted("after", {"source": "/dev/sda1", "fstype": "ext4"}),
        "/mnt/media on box is mounted from /dev/sda1 (ext4), but the inventory declares server nas",
    ),
    "another export": (
        mounted("after", {"source": "nas:/export/other"}),
        "/mnt/media on box is mounted from nas:/export/other, but the inventory declares export "
        "/export/media",
    ),
    "no answer": (
        mounted("after", {"answers": False}),
        "/mnt/media on box is mounted but does not respond",
    ),
    "something else over it": (
        mounted("after", {}, {"source": "/dev/sdb1", "fstype": "xfs"}),
        "/mnt/media on box is mounted from /dev/sdb1 (xfs), but the inventory declares server nas",
    ),
    "never back": (
        with_series(good(), series(MEDIA, (101.0, 999.0))),
        "probe icmp mount/media was still failing 1m40s after the fault; its budget is 60s",
    ),
    "too late": (
        with_series(good(), series(MEDIA, (101.0, 171.0))),
        "probe icmp mount/media recovered late, 70s after the fault; its budget is 60s",
    ),
}
