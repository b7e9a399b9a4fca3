"""Build a NAS outage while clients have files open for writing."""

from pathlib import Path
from typing import Any

from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.model.faults.strength import KEY, FaultStrength
from blackstart.model.hosts.open_writes import FileOpenForWriting, HostShareWrites, ShareMount
from blackstart.model.snapshots.facts import Observed
from tests.support.drills.guard_inputs import at, planned, request_for, under
from tests.support.sites.inventories import small_site

SITE = small_site(
    mounts={"vms": {"host": "a1", "path": "/mnt/vms", "server": "a2", "export": "/export/vms"}}
)
CLIENT, SERVER = (str(SITE.nodes[name].address) for name in ("a1", "a2"))
HARD = ShareMount(
    path="/mnt/vms", source="a2:/export/vms", protocol="nfs", address=SERVER, mode="hard"
)
SOFT = HARD.model_copy(update={"mode": "soft"})


def outage(
    drills: Path,
    fault: str = "nas-stop",
    strength: FaultStrength | None = None,
    **writes: Observed[HostShareWrites],
) -> SafetyGuardContext:
    """Return the request for an outage of a2's shares, of 10 s by default."""
    request = planned(
        at(request_for(drills), inventory=SITE),
        fault=fault,
        target="a1" if fault == "nas-cut-off" else "a2",
        blast_radius=("mount/vms",),
        parameters={KEY: (strength or lasting(10)).model_dump()},
    )
    return under(request, writes=writes)


def lasting(seconds: float, **values: Any) -> FaultStrength:
    return FaultStrength(values={"duration": seconds, **values}, defaults={"duration": 20.0})


def writing(mount: ShareMount, content: Any = "guest disk", **changes: str) -> HostShareWrites:
    """Return a host on which one file is open for writing on ``mount``."""
    mount = mount.model_copy(update=changes)
    path = f"{mount.path}/disk.raw"
    file = FileOpenForWriting(
        path=path, mount=mount, holder="kvm (pid 7)", content=content, inode=12
    )
    return HostShareWrites(mounts=(mount,), files=(file,))
