"""The role of the NAS: its exports, and the cluster's quorum device."""

from datetime import UTC, datetime
from pathlib import Path

from blackstart.practice.rack.seed import backups, base, corosync, files, guests, hypervisor
from blackstart.practice.rack.topology import RackMachine, RackTopology

# Clients wait for the server's grace period after its restart; the default is 90 s.
GRACE_S = 15
UNUSED = (  # NFS before version 4, and Kerberos
    "rpcbind.service",
    "rpcbind.socket",
    "rpc-statd.service",
    "rpc-statd-notify.service",
    "nfs-idmapd.service",
    "auth-rpcgss-module.service",
    "rpc-svcgssd.service",
    "rpc-gssd.service",
    "nfs-blkmap.service",
)


def write_nas_files(
    topology: RackTopology, _machine: RackMachine, secrets: Path, dest: Path
) -> None:
    """Add the NAS's files to a machine's seed, with the disks of the guests that it stores."""
    root = dest / "root"
    options = "rw,sync,no_root_squash,no_subtree_check"
    exports = "".join(
        f"/export/{store} {topology.network}({options},fsid={number})\n"
        for number, store in enumerate(hypervisor.STORES, start=1)
    )
    base.write(root / "etc/exports", exports)
    base.write(
        root / "etc/nfs.conf",
        f"[nfsd]\nthreads=2\nvers3=n\nvers4=y\ngrace-time={GRACE_S}\nlease-time={GRACE_S}\n",
    )
    files.mask_units(root, UNUSED)
    base.enable_unit(root, "nfs-server.service")
    for store in hypervisor.STORES:
        (dest / "data" / store).mkdir()
    # The hypervisors' storage daemon would create them at its first check.
    (dest / "data/backups/dump").mkdir()
    (dest / "data/vms/images").mkdir()
    for guest in topology.guests:
        if guest.store == "nas":
            guests.create_guest_disks(topology, guest, secrets, dest / "data/vms/images")
    if corosync.has_quorum_device(topology):
        base.write(root / "etc/default/corosync-qnetd", 'COROSYNC_QNETD_OPTIONS="-s off"\n')
        base.enable_unit(root, "corosync-qnetd.service")
    if corosync.nodes(topology):
        backups.write_initial_backups(topology, secrets, dest / "data/backups", datetime.now(UTC))
