"""Find the backup from which each guest would be restored, and the resources its copy needs."""

from collections.abc import Iterable, Mapping

from blackstart.checking.guests import find_proxmox_guest, guest_backups
from blackstart.copies.rehearsal.model import BackedUpGuest, RestorePoint, UnrestorableGuest
from blackstart.drivers.base import BackupConfigReader
from blackstart.errors import Unproven
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, ProxmoxGuest, ProxmoxVolume
from blackstart.model.hypervisors.restore_points import BackedUpGuestConfig, restorable_backups
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.runtime.invocation import blackstart_command


def _doctor_hint() -> str:
    return f"run {blackstart_command('doctor')} to find the failing connection or missing privilege"


def points_to_restore(
    inventory: Inventory, proxmox: ProxmoxFacts, read: BackupConfigReader, guests: Iterable[str]
) -> tuple[list[RestorePoint], list[UnrestorableGuest]]:
    """Return each guest's newest restorable backup, in order, and a refusal for those with none.

    Each backup is opened, and its stored configuration is used rather than the guest's current one.
    """
    newest: dict[str, tuple[ProxmoxGuest, ProxmoxVolume]] = {}
    refused: list[UnrestorableGuest] = []
    for name in guests:
        found = _newest_backup(inventory, proxmox, name)
        if isinstance(found, UnrestorableGuest):
            refused.append(found)
        else:
            newest[name] = found
    readers = {name: _nodes_with_backup(proxmox, *found) for name, found in newest.items()}
    opened = read({name: (readers[name][0], it.volid) for name, (_, it) in newest.items()})
    points: list[RestorePoint] = []
    for name, (row, volume) in newest.items():
        point = _build_restore_point(name, row, volume, readers[name], opened)
        if isinstance(point, UnrestorableGuest):
            refused.append(point)
        else:
            points.append(point)
    return points, refused


def _newest_backup(
    inventory: Inventory, proxmox: ProxmoxFacts, guest: str
) -> tuple[ProxmoxGuest, ProxmoxVolume] | UnrestorableGuest:
    if inventory.guests[guest].vmid is None:
        why = "only Proxmox VE guests can be restored, and this guest is not on Proxmox VE"
        return UnrestorableGuest(
            guest=guest, why=why, remedy="leave this guest out of the rehearsal"
        )
    try:
        row = find_proxmox_guest(proxmox, inventory, guest)
        found, sources = guest_backups(proxmox, row)
    except Unproven as error:
        remedy = error.because.fix if error.because is not None else ""
        return UnrestorableGuest(
            guest=guest, why=str(error), remedy=remedy or _doctor_hint(), known=False
        )
    usable = restorable_backups(found)
    if usable:
        return row, usable[0]
    what = "none of the guest's backups can be restored" if found else "the guest has no backup"
    return UnrestorableGuest(
        guest=guest,
        why=f"{what} ({'; '.join(sources)})",
        remedy=f"back up guest {row.vmid} on {row.node}, and add it to a backup job",
    )


def _nodes_with_backup(
    proxmox: ProxmoxFacts, row: ProxmoxGuest, volume: ProxmoxVolume
) -> tuple[str, ...]:
    """Return the nodes whose storage has the backup, with the guest's own node first."""
    nodes = {
        place.partition("/")[0]
        for place, seen in proxmox.volumes_by_storage.items()
        if any(it == volume for it in seen.value or ())
    }
    return tuple(sorted(nodes, key=lambda node: (node != row.node, node)))


def _build_restore_point(
    guest: str,
    row: ProxmoxGuest,
    volume: ProxmoxVolume,
    readers: tuple[str, ...],
    opened: Mapping[str, Observed[BackedUpGuestConfig]],
) -> RestorePoint | UnrestorableGuest:
    seen = opened[guest]
    if seen.value is None:
        why = f"{volume.volid} could not be opened: {seen.source}: {seen.error}"
        return UnrestorableGuest(guest=guest, why=why, remedy=_doctor_hint(), known=False)
    archived = BackedUpGuest(config=seen.value.config, drives=seen.value.drives)
    # A backup server reports the size of the disks; a backup file only reports its own size.
    size = volume.size if ":backup/vm/" in volume.volid or ":backup/ct/" in volume.volid else None
    disk = archived.max_disk_bytes if archived.max_disk_bytes is not None else size
    if disk is None:
        why = f"{volume.volid} does not record the disk sizes of {guest}"
        tool = "qm" if row.kind == "qemu" else "pct"
        remedy = f"{tool} rescan --vmid {row.vmid}, then make a new backup"
        return UnrestorableGuest(guest=guest, why=why, remedy=remedy, known=False)
    return RestorePoint(
        guest=guest,
        kind=row.kind,
        vmid=row.vmid,
        node=row.node,
        archive=volume.volid,
        made_at=volume.made_at or 0.0,
        readers=readers,
        memory=archived.max_memory_bytes(row.kind),
        disk=disk,
        left_out=archived.options_to_remove,
        cards=archived.cards,
        agent=archived.can_run_commands,
    )
