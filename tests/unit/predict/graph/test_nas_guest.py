"""A NAS that is a guest, in the boot graph and the cycle check."""

import pytest

from blackstart.predict.graph.cycles import find_boot_dependency_cycles
from tests.support.sites.graph_sites import (
    NOFAIL,
    PLAIN,
    fstab,
    graph,
    inputs,
    with_fstab,
    with_guest,
)

MOUNT = {"host": "pve1", "path": "/mnt/nas/vms", "server": "docker1", "export": "/export/vms"}
ON_SHARE = "nas-vms:100/disk.raw,size=8G"


def site(options):
    """Return a site whose only hypervisor mounts a share of its third guest."""
    given = inputs(4, 1, mounts={"vms": MOUNT})
    return with_fstab(given, pve1=fstab(options, str(given.inventory.guests["docker1"].address)))


def cycles(given):
    return [(cycle.deadlock, {*cycle.parts}) for cycle in find_boot_dependency_cycles(graph(given))]


def test_declared_mount_needs_the_guest_that_serves_it():
    given = inputs(3, 2, mounts={"vms": {**MOUNT, "host": "pve2", "path": "/mnt/other"}})
    assert {link.before for link in graph(given).needs["mount/vms"]} == {
        "node/pve2",
        "guest/docker1",
    }


def test_mount_by_the_name_of_a_guest_needs_that_guest():
    given = with_fstab(site(NOFAIL), pve1=fstab(NOFAIL, "docker1"))
    assert "guest/docker1" in {link.before for link in graph(given).needs["mount/vms"]}


def test_hypervisor_that_waits_for_its_own_nas_guest_is_a_deadlock():
    ((deadlock, parts),) = cycles(site(PLAIN))
    assert deadlock
    assert {"boot/pve1", "guest/docker1", "mount/vms"} <= parts


@pytest.mark.parametrize(("guest", "expected"), [("docker1", {True}), ("dns2", {False})])
def test_disk_on_the_share_is_a_cycle_for_the_nas_and_for_an_earlier_guest(guest, expected):
    given = with_guest(site(NOFAIL), guest, scsi1=ON_SHARE)
    assert {deadlock for deadlock, _ in cycles(given)} == expected
