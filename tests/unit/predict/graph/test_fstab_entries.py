"""The boot graph reads an entry of fstab as the checks do."""

from dataclasses import replace

import pytest

from blackstart.predict.graph.cycles import find_boot_dependency_cycles
from blackstart.predict.graph.spec import mount_server
from tests.support.invariants.drill_evidence import seen
from tests.support.sites import graph_sites

NAME = graph_sites.NAS_NAME


def deadlocks(*lines):
    """Return the cycles through the boot of a host whose only resolver is its own guest."""
    given = graph_sites.with_fstab(
        graph_sites.inputs(3), pve1=graph_sites.fstab(graph_sites.NOFAIL, graph_sites.NAS, *lines)
    )
    own = replace(given.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    graph = graph_sites.graph(replace(given, names={**given.names, "pve1": own}))
    return [cycle for cycle in find_boot_dependency_cycles(graph) if "boot/pve1" in cycle.parts]


@pytest.mark.parametrize(
    ("spec", "fstype"),
    [
        (f"https://{NAME}:8443/dav", "davfs"),
        (f"me@{NAME}:/data", "sshfs"),
        (f"sshfs#me@{NAME}:/data", "fuse"),
        (f"{NAME}:/data", "auto"),
        (f"//{NAME}/data", "smbfs"),
        (f"{NAME}:6789,other:6789:/", "ceph"),
        (f"{NAME}@tcp:/data", "lustre"),
    ],
)
def test_boot_deadlock_is_found_for_any_network_file_system_type_mounted_by_name(spec, fstype):
    (cycle,) = deadlocks((spec, "/mnt/data", fstype, "_netdev"))
    assert f"replace the name {NAME} with its IP address" in cycle.fix
    assert not deadlocks((spec, "/mnt/data", fstype, "_netdev,nofail"))


@pytest.mark.parametrize(
    ("options", "waits"),
    [
        ("bg", False),
        ("noauto,x-systemd.automount", False),
        ("x-systemd.wanted-by=backup.service", False),
        ("nofail,x-systemd.required-by=remote-fs.target", True),
    ],
)
def test_mount_causes_a_boot_deadlock_only_if_its_fstab_options_make_the_boot_wait(options, waits):
    assert bool(deadlocks((f"{NAME}:/data", "/mnt/data", "nfs", options))) == waits


def test_required_bind_mount_of_a_nofail_share_still_causes_a_boot_deadlock():
    share = (f"{NAME}:/data", "/mnt/data", "nfs", "nofail")
    assert deadlocks(share, ("/mnt/data/www", "/srv/www", "none", "rbind"))


def test_cifs_share_with_an_ip_option_does_not_depend_on_dns_at_boot():
    assert not deadlocks((f"//{NAME}/data", "/mnt/data", "cifs", f"ip={graph_sites.NAS}"))


def test_server_is_parsed_from_webdav_and_glusterfs_sources_and_is_none_for_a_local_disk():
    assert mount_server("https://192.0.2.9/dav", "fuse") == "192.0.2.9"
    assert mount_server("a,b:/volume", "fuse.glusterfs") == "a"
    assert mount_server("/dev/sda1", "ext4") is None
