"""The fix for an unusable storage follows from a reason code, whatever the message says."""

import pytest

from blackstart.model.hypervisors.guest_storage import find_storage_problem, storage_problem_fix
from blackstart.model.hypervisors.guest_volumes import GuestVolume
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig, ProxmoxStorageState

DISK = GuestVolume(key="scsi0", store="fast", volid="fast:vm-100-disk-0")


@pytest.mark.parametrize(
    ("defined", "state", "kind", "fix"),
    [
        ({"name": "other"}, {}, "missing", "add the storage fast"),
        ({"disabled": True}, {}, "disabled", "pvesm set fast --disable 0"),
        ({"nodes": ("pve2",)}, {}, "other-nodes", "--nodes pve2,backup-only"),
        ({"content": ("iso",)}, {}, "content", "--content iso,images"),
        ({}, {"active": False}, "inactive", "pvesm status"),
        ({}, {"used": 100}, "full", "pvesm list fast"),
    ],
)
def test_missing_or_disabled_proxmox_storage_gets_the_matching_pvesm_fix_command(
    defined, state, kind, fix
) -> None:
    node = "backup-only"
    named = {"name": "fast", "kind": "dir", "content": ()}
    usable = {"enabled": True, "active": True, "total": 100, "used": 1, "available": 99}
    problem = find_storage_problem(
        DISK,
        node,
        [ProxmoxStorageConfig(**named | defined)],
        [ProxmoxStorageState(**named | usable | state)],
    )
    assert problem is not None
    assert problem.kind == kind
    assert fix in storage_problem_fix(problem, "fast", node)
