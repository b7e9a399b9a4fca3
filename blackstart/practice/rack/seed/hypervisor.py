"""Generate the files of a hypervisor: its cluster membership, its storages and its guests."""

import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path

from blackstart.practice.rack.seed import base, corosync, datacenter, files, guests
from blackstart.practice.rack.standins.pve import shipping
from blackstart.practice.rack.topology import RackMachine, RackTopology

STORES = ("vms", "backups")
# By address: a name would need a resolver, which is a guest of this node.
NFS_OPTIONS = (
    "defaults,_netdev,nofail,vers=4.2,x-systemd.device-timeout=10,x-systemd.mount-timeout=15"
)
NODE_EXPORTER = "prometheus-node-exporter.service"
UNITS = ("remote-fs.target", NODE_EXPORTER)
BACKUPS = {"etc-pve-backup": "02:00", "guest-backup": "01:30"}
TIMER = """\
[Unit]
Description=Start %s

[Timer]
OnCalendar=*-*-%02d %s

[Install]
WantedBy=timers.target
"""
"""A timer unit that fires monthly, weeks from now. A backup during a drill would make a guard
refuse, or delay the end of a boot.
"""


def write_hypervisor_files(
    topology: RackTopology, machine: RackMachine, secrets: Path, dest: Path
) -> None:
    """Add the hypervisor's files to a machine's seed, and its guests to its data disk."""
    root = dest / "root"
    files.copy_packaged_tree("hosting", root)
    files.copy_packaged_tree("hypervisor", root)
    _install_standins(root)
    if machine.is_container:  # the setting belongs to the kernel
        (root / "etc/tmpfiles.d/blackstart-thrashing.conf").unlink()
    if topology.has_nas:
        add_nas_fstab_entries(topology, root)
        _schedule_backups(root)
    corosync.write_cluster_node_files(topology, secrets, root)
    datacenter.write_cluster_configuration(topology, root)
    for shipped in shipping.cluster_files(secrets, topology):
        files.write_shipped_file(shipped, root / datacenter.CONFIG)
    shutil.copyfile(secrets / "ca.crt", root / guests.PROGRAMS / "ca.crt")
    token = (secrets / "k3s-token").read_text()
    base.write(root / guests.PROGRAMS / "k3s-token", token, mode=0o600)
    expected = "".join(
        f"{guest.vmid} {guest.name} {guest.address} {guest.role}\n"
        for guest in topology.guests_of(machine.name)
    )
    base.write(root / "etc/blackstart-rack/guests", expected)
    for unit in UNITS:
        if unit != NODE_EXPORTER or topology.has_node_exporter:
            base.enable_unit(root, unit)
    images = dest / "data/vz/images"
    images.mkdir(parents=True)
    for guest in topology.guests_of(machine.name):
        guests.create_guest_disks(topology, guest, secrets, images)


def _schedule_backups(root: Path) -> None:
    yesterday = datetime.now(UTC) - timedelta(days=1)
    for backup, time in BACKUPS.items():
        unit = f"{backup}.timer"
        text = TIMER % (f"{backup}.service", min(yesterday.day, 28), time)
        base.write(root / "etc/systemd/system" / unit, text)
        base.enable_unit(root, unit, target="timers.target")


def nas_mount_points(topology: RackTopology) -> list[str]:
    """Return the directories on which a hypervisor mounts the exports of the NAS."""
    return [f"/mnt/nas/{store}" for store in STORES] if topology.has_nas else []


def add_nas_fstab_entries(topology: RackTopology, root: Path) -> None:
    """Add fstab entries that mount every export of the NAS below ``/mnt/nas``."""
    server = corosync.quorum_device_host(topology).address
    with (root / "etc/fstab").open("a") as fstab:
        for store in STORES:
            fstab.write(f"{server}:/export/{store} /mnt/nas/{store} nfs {NFS_OPTIONS} 0 0\n")
            (root / "mnt/nas" / store).mkdir(parents=True)


def _install_standins(root: Path) -> None:
    for shipped in shipping.files_to_install():
        files.write_shipped_file(shipped, root)
    for unit in shipping.enabled_units():
        base.enable_unit(root, unit)
    for alias, target in shipping.unit_aliases():
        link = root / alias.lstrip("/")
        link.parent.mkdir(parents=True, exist_ok=True)
        link.symlink_to(target)
