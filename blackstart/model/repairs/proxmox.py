"""Fixes for the storage, backups, high availability and quorum of Proxmox VE.

Proxmox VE refuses to replace the EFI disk of a protected guest.
"""

from collections.abc import Iterable
from shlex import quote

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

CREATE_VM_DRIVE = FixKind(
    "create-vm-drive",
    Proof.VENDOR_SOURCE,
    source="proxmox/qemu-server: src/PVE/API2/Qemu.pm",
    assumes="The volume is lost, not just unmounted, and the guest boots without its EFI settings "
    "(BitLocker may ask for its key).",
    undo="With the guest off, detach and remove the new drive under Hardware. The finding names "
    "the volume that was configured before, if any.",
)
SET_STORAGE_OPTION = FixKind(
    "set-storage-option",
    Proof.VENDOR_SOURCE,
    source="proxmox/pve-storage: src/PVE/API2/Storage/Config.pm",
    assumes="The setting is not deliberate, and the new one suits every node with this storage.",
    undo="With pvesm set, delete is_mountpoint, disable the storage again, or repeat the list of "
    "nodes or content types without its last entry.",
)
BACK_UP_GUEST = FixKind(
    "back-up-guest",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-manager: PVE/VZDump.pm",
    assumes="The storage has room, and the guest may be slowed down or paused now. Each run adds "
    "a backup, which counts towards the retention of the next scheduled run.",
    undo="Remove the new backup from the storage's list of backups.",
)
REPEAT_MISSED_BACKUPS = FixKind(
    "repeat-missed-backups",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-manager: PVE/API2/Backup.pm",
    assumes="The backup job may run right after a boot, at any time of day.",
    undo="Repeat the command with --repeat-missed 0.",
    starts=True,
)
RUN_REPLICATION = FixKind(
    "run-replication",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-manager: PVE/API2/Replication.pm",
    assumes="The cause of the job's failure is gone, and the guest's current data is intact.",
    undo="A replication cannot be undone: it replaces the copy on the target node.",
    starts=True,
)
SET_HA_MAINTENANCE = FixKind(
    "set-ha-maintenance",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-ha-manager: src/PVE/CLI/ha_manager.pm",
    assumes="The node's HA guests may be migrated now, which restarts containers.",
    undo="Repeat the command with enable and disable exchanged. The guests are migrated again.",
)
_HA_RESOURCES = "proxmox/pve-ha-manager: src/PVE/API2/HA/Resources.pm"
CLEAR_HA_ERROR = FixKind(
    "clear-ha-error",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source=_HA_RESOURCES,
    assumes="The cause of the error is gone, and the guest does not run on any node.",
    undo="Set the guest's HA state to disabled with ha-manager set, which shuts it down.",
    starts=True,
)
START_HA_GUEST = FixKind(
    "start-ha-guest",
    Proof.VENDOR_SOURCE,
    source=_HA_RESOURCES,
    assumes="The guest should run, and was not stopped for maintenance.",
    undo="With ha-manager set, request the state that the finding names. The states stopped and "
    "disabled shut the guest down.",
    starts=True,
)
MIGRATE_HA_GUEST = FixKind(
    "migrate-ha-guest",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source=_HA_RESOURCES,
    assumes="The target node has enough memory for the guest. A container is restarted.",
    undo="Migrate the guest back with ha-manager migrate.",
)
FORCE_QUORUM = FixKind(
    "force-quorum",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="proxmox/pve-cluster: src/PVE/CLI/pvecm.pm",
    assumes="Every node that is missing is switched off. Otherwise a guest could run twice.",
    undo="The expected votes rise again when the missing nodes join. Guests that have started in "
    "the meantime keep running.",
    starts=True,
)


def create_vm_drive(vmid: int, key: str, drive: str, *, replace: bool = False) -> Fix:
    """Return advice to allocate an EFI disk or a cloud-init drive.

    The command does nothing if the guest has that drive or, with ``replace``, if its volume exists.
    """
    if replace:
        conditions = (
            f"volume=$(qm config {vmid} | grep ^{key}: | cut -d' ' -f2 | cut -d, -f1)",
            'volumes=$(pvesm list "${volume%%:*}")',
            '! echo "$volumes" | grep -qwF "$volume"',
        )
        fix = _replace_drive_if(conditions, vmid, key, drive)
        return fix.as_advice(f"if the volume of {key} is lost")
    has_drive = f"qm config {vmid} | grep -q ^{key}:"
    create = f"qm set {vmid} --{key} {quote(drive)}"
    return CREATE_VM_DRIVE.fix(f"{{ {has_drive} || {create}; }}").as_advice()


def replace_missing_vm_drive(vmid: int, key: str, drive: str, *, missing: str) -> Fix:
    """Return the fix that allocates a drive in place of the volume ``missing``.

    The new volume may get the same name or another. Therefore the command acts only if the next
    start would still use that name, and the storage answers and does not list it.
    """
    storage = missing.partition(":")[0]
    conditions = (
        f"qm config {vmid} | grep ^{key}: | grep -qwF {quote(missing)}",
        f"volumes=$(pvesm list {quote(storage)})",
        f'! echo "$volumes" | grep -qwF {quote(missing)}',
    )
    return _replace_drive_if(conditions, vmid, key, drive)


def _replace_drive_if(conditions: Iterable[str], vmid: int, key: str, drive: str) -> Fix:
    commands = f"qm set {vmid} --delete {key} && qm set {vmid} --{key} {quote(drive)}"
    return CREATE_VM_DRIVE.fix(f"if {' && '.join(conditions)}; then {commands}; fi")


def set_storage_option(storage: str, key: str, *values: str) -> Fix:
    """Return the fix that sets one option of a storage. A list is replaced as a whole."""
    return SET_STORAGE_OPTION.fix(f"pvesm set {quote(storage)} --{key} {quote(','.join(values))}")


def back_up_guest(vmid: int, storage: str) -> Fix:
    """Return advice to back up a guest, without pruning older backups.

    With ``--remove 0`` alone, vzdump fails if the storage's retention limit is reached.
    """
    options = "--mode snapshot --remove 0 --prune-backups keep-all=1"
    return BACK_UP_GUEST.fix(f"vzdump {vmid} --storage {quote(storage)} {options}")


def repeat_missed_backups(job: str) -> Fix:
    """Return advice to make a backup job catch up after its node was off."""
    return REPEAT_MISSED_BACKUPS.fix(f"pvesh set /cluster/backup/{quote(job)} --repeat-missed 1")


def run_replication(job: str) -> Fix:
    """Return advice to run a replication job as soon as possible."""
    return RUN_REPLICATION.fix(f"pvesr schedule-now {quote(job)}")


def retry_failed_replication(job: str) -> Fix:
    """Return advice for a replication job whose last attempt has failed."""
    log = f"/var/log/pve/replicate/{job}"
    return run_replication(job).as_advice(f"correct the error in the log {log}, then")


def set_ha_maintenance(node: str, *, enabled: bool) -> Fix:
    """Return advice to begin or end a node's maintenance mode. Both migrate its HA guests."""
    verb = "enable" if enabled else "disable"
    return SET_HA_MAINTENANCE.fix(f"ha-manager crm-command node-maintenance {verb} {quote(node)}")


def end_ha_maintenance(node: str) -> Fix:
    """Return advice for a node that its owner has put into maintenance mode."""
    return set_ha_maintenance(node, enabled=False).as_advice("once the maintenance is over")


def start_ha_guest(sid: str) -> Fix:
    """Return the fix that makes the HA manager keep a guest running."""
    return START_HA_GUEST.fix(f"ha-manager set {quote(sid)} --state started")


def clear_ha_error(sid: str) -> Fix:
    """Return advice to start a guest whose HA state is ``error``.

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
    """Return advice to make the HA manager migrate a guest."""
    return MIGRATE_HA_GUEST.fix(f"ha-manager migrate {quote(sid)} {quote(node)}")


def force_quorum(votes: int) -> Fix:
    """Return the command that lowers the expected votes. The other nodes must be off."""
    return FORCE_QUORUM.fix(f"pvecm expected {votes}")
