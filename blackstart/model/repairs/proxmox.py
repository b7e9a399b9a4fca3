"""Fixes for the storage, backups, high availability and quorum of Proxmox VE."""

from __future__ import annotations

from shlex import quote

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

CREATE_VM_DRIVE = FixKind(
    "create-vm-drive", Proof.VENDOR_SOURCE, source="proxmox/qemu-server: src/PVE/API2/Qemu.pm"
)
SET_STORAGE_OPTION = FixKind(
    "set-storage-option",
    Proof.VENDOR_SOURCE,
    source="proxmox/pve-storage: src/PVE/API2/Storage/Config.pm",
)
BACK_UP_GUEST = FixKind(
    "back-up-guest", Proof.VENDOR_SOURCE, source="proxmox/pve-manager: PVE/VZDump.pm"
)
REPEAT_MISSED_BACKUPS = FixKind(
    "repeat-missed-backups", Proof.VENDOR_SOURCE, source="proxmox/pve-manager: PVE/API2/Backup.pm"
)
RUN_REPLICATION = FixKind(
    "run-replication", Proof.VENDOR_SOURCE, source="proxmox/pve-manager: PVE/API2/Replication.pm"
)
SET_HA_MAINTENANCE = FixKind(
    "set-ha-maintenance",
    Proof.VENDOR_SOURCE,
    source="proxmox/pve-ha-manager: src/PVE/CLI/ha_manager.pm",
)
_HA_RESOURCES = "proxmox/pve-ha-manager: src/PVE/API2/HA/Resources.pm"
CLEAR_HA_ERROR = FixKind("clear-ha-error", Proof.VENDOR_SOURCE, source=_HA_RESOURCES)
START_HA_GUEST = FixKind("start-ha-guest", Proof.VENDOR_SOURCE, source=_HA_RESOURCES)
MIGRATE_HA_GUEST = FixKind("migrate-ha-guest", Proof.VENDOR_SOURCE, source=_HA_RESOURCES)
FORCE_QUORUM = FixKind(
    "force-quorum",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-cluster: src/PVE/CLI/pvecm.pm",
)


def create_vm_drive(vmid: int, key: str, drive: str, *, replace: bool = False) -> Fix:
    """Return the fix that allocates an EFI disk or a cloud-init drive.

    A replaced EFI disk is kept as an unused disk. A cloud-init image is generated at each start.
    """
    detach = [f"qm set {vmid} --delete {key}"] if replace else []
    return CREATE_VM_DRIVE.fix(*detach, f"qm set {vmid} --{key} {quote(drive)}")


def set_storage_option(storage: str, key: str, *values: str) -> Fix:
    """Return the fix that sets one option of a storage. A list is replaced as a whole."""
    return SET_STORAGE_OPTION.fix(f"pvesm set {quote(storage)} --{key} {quote(','.join(values))}")


def back_up_guest(vmid: int, storage: str) -> Fix:
    """Return the fix that backs up a guest, and prunes no older backup.

    With ``--remove 0`` alone, vzdump fails if the storage's retention limit is reached.
    """
    options = "--mode snapshot --remove 0 --prune-backups keep-all=1"
    return BACK_UP_GUEST.fix(f"vzdump {vmid} --storage {quote(storage)} {options}")


def repeat_missed_backups(job: str) -> Fix:
    """Return the fix that makes a backup job catch up after its node was off."""
    return REPEAT_MISSED_BACKUPS.fix(f"pvesh set /cluster/backup/{quote(job)} --repeat-missed 1")


def run_replication(job: str) -> Fix:
    """Return the fix that runs a replication job as soon as possible."""
    return RUN_REPLICATION.fix(f"pvesr schedule-now {quote(job)}")


def set_ha_maintenance(node: str, *, enabled: bool) -> Fix:
    """Return the fix that begins or ends a node's maintenance mode. Both migrate its HA guests."""
    verb = "enable" if enabled else "disable"
    return SET_HA_MAINTENANCE.fix(f"ha-manager crm-command node-maintenance {verb} {quote(node)}")


def start_ha_guest(sid: str) -> Fix:
    """Return the fix that makes the HA manager keep a guest running."""
    return START_HA_GUEST.fix(f"ha-manager set {quote(sid)} --state started")


def clear_ha_error(sid: str) -> Fix:
    """Return the fix that starts a guest whose HA state is ``error``.

    Only ``disabled`` is accepted in that state, and the manager needs a round of 10 s to leave it.
    That request would shut down a guest that has recovered, so the state is checked first.
    """
    return CLEAR_HA_ERROR.fix(
        f"ha-manager status | grep {quote(f'{sid} .*, error)')}",
        f"ha-manager set {quote(sid)} --state disabled",
        "sleep 30",
        f"ha-manager set {quote(sid)} --state started",
    )


def migrate_ha_guest(sid: str, node: str) -> Fix:
    """Return the fix that makes the HA manager migrate a guest."""
    return MIGRATE_HA_GUEST.fix(f"ha-manager migrate {quote(sid)} {quote(node)}")


def force_quorum(votes: int) -> Fix:
    """Return the command that lowers the expected votes. The other nodes must be off."""
    return FORCE_QUORUM.fix(f"pvecm expected {votes}")
