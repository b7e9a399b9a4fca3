"""Check that usable backups exist in case a node or its storage is lost.

Reads ``cluster/backup`` and each storage's ``content`` from the API, and the archive of
``/etc/pve`` over ssh on the host that stores it.
"""

import re

import pytest

from blackstart.checking import FindingRootCause, Unproven, expect, value_of
from blackstart.facts import (
    Backup,
    HypervisorAndBmcFacts,
    Inventory,
    ProxmoxFacts,
    ProxmoxGuest,
    ProxmoxStorageConfig,
    ProxmoxVolume,
    PveConfigBackup,
)
from blackstart.helpers.findings import Fix, chain
from blackstart.helpers.guests import (
    back_up_guest,
    backup_damage,
    find_proxmox_guest,
    grant_privileges_command,
    guest_backups,
    guest_config_source,
    guest_current_config,
    guest_next_start_config,
    is_backup_possibly_running,
    is_backup_unfinished,
    mount_points_awaiting_backup,
    mount_points_without_backup,
    proxmox_cluster_members,
    proxmox_guest_commands,
    repeat_missed_backups,
    require_visible_to_token,
    restorable_backups,
    token_privileges,
    with_pending_note,
)
from blackstart.helpers.network import canonical_address

pytestmark = pytest.mark.check

LOST_CONFIGURATION = "hypervisor-down"
MAX_CLOCK_SKEW_S = 120.0
MAX_VERIFIED_AGE_S = 35 * 86_400.0
"""The maximum age of a verified backup. By default, verify jobs repeat after 30 days."""
UNDECLARED = FindingRootCause(
    "backups",
    "the inventory declares no backup of /etc/pve",
    "add `backups: {etc_pve: {host: HOST, path: /DIRECTORY}}` to say where the copies are kept, "
    "such as on a NAS",
)
NO_JOB = FindingRootCause(
    "backup jobs",
    "no backup job is enabled",
    "add a job for all guests under Datacenter > Backup",
)
_DEVICE = re.compile(r"(scsi|virtio|ide|sata|efidisk|tpmstate|rootfs|mp|net)[0-9]*")
"""Configuration keys of disks and NICs (qm.conf(5), pct.conf(5))."""
REQUIRED_FILES = ("storage.cfg", "user.cfg")


@pytest.fixture
def declared(inventory: Inventory) -> Backup:
    """Return where the backups of ``/etc/pve`` are kept. Skips a site without Proxmox VE."""
    if inventory.proxmox is None:
        pytest.skip("the inventory does not declare Proxmox VE")
    return _require_etc_pve_backup(inventory)


@pytest.fixture
def copy(
    declared: Backup, hypervisor_and_bmc_facts: HypervisorAndBmcFacts
) -> tuple[PveConfigBackup, str]:
    """Return the newest backup of ``/etc/pve``, and its source for use as evidence."""
    return _newest_etc_pve_backup(declared, hypervisor_and_bmc_facts)


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_fresh(declared: Backup, copy: tuple[PveConfigBackup, str]) -> None:
    """The backup of ``/etc/pve`` is recent.

    ``/etc/pve`` is a database on the node's own disk. Without a backup, it is lost with that disk.

    Notes: The newest archive must be no older than ``max_age``, by the clock of the host that
    stores it.
    """
    age_s = copy[0].age_s
    expect(
        copy[0].path != "",
        "there is no backup of /etc/pve, so the cluster configuration cannot be restored",
        evidence=copy[1],
        fix=f"create a tar archive of /etc/pve, and keep it in {declared.path} on {declared.host}",
        touches=(declared.host,),
    )
    expect(
        -MAX_CLOCK_SKEW_S <= age_s <= declared.max_age,
        f"the newest backup of /etc/pve is {_format_days(age_s)} old; the limit is "
        f"{_format_days(declared.max_age)}"
        if age_s >= 0
        else f"the newest backup of /etc/pve is dated {_format_days(-age_s)} in the future",
        evidence=copy[1],
        fix="create a new backup and find out why it was not made on schedule; also check the "
        f"clock of {declared.host}",
        touches=(declared.host,),
    )


@pytest.mark.claim(
    severity="warning", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_off_the_cluster(declared: Backup, inventory: Inventory) -> None:
    """The backup of ``/etc/pve`` is stored outside the cluster.

    A backup that is stored on the cluster is lost with the cluster.
    """
    host = inventory.nodes.get(declared.host)
    expect(
        host is not None and declared.host not in proxmox_cluster_members(inventory),
        f"the backup of /etc/pve is on {declared.host}, which is part of the cluster that it "
        "protects",
        evidence="inventory: backups.etc_pve",
        fix="copy the backup to a machine outside the cluster",
        touches=(declared.host,),
    )


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_complete(
    copy: tuple[PveConfigBackup, str], proxmox: ProxmoxFacts
) -> None:
    """The backup of ``/etc/pve`` contains the storage, user, corosync and guest configurations."""
    _skip_without_backup(copy[0])
    needed = [*REQUIRED_FILES]
    if len(value_of(proxmox.votes).nodes) > 1:
        needed.append("corosync.conf")
    directory = {"qemu": "qemu-server", "lxc": "lxc"}
    there = set(copy[0].files)
    lacking = [name for name in needed if name not in there]
    for row in value_of(proxmox.guests):
        name = f"{directory[row.kind]}/{row.vmid}.conf"
        # A guest that has migrated since the backup is under its previous node.
        if not any(file.startswith("nodes/") and file.endswith(f"/{name}") for file in there):
            lacking.append(f"nodes/{row.node}/{name}")
    expect(
        not lacking,
        f"the backup of /etc/pve is missing {', '.join(lacking)}",
        evidence=copy[1],
        fix="back up the whole of /etc/pve again, as a tar archive",
    )
    require_visible_to_token(proxmox, "/vms")


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_can_be_read(copy: tuple[PveConfigBackup, str]) -> None:
    """The backup of ``/etc/pve`` unpacks completely, and its files have the expected content."""
    _skip_without_backup(copy[0])
    empty = [name for name, parts in copy[0].parsed.items() if not parts]
    expect(
        bool(copy[0].parsed) and not empty,
        f"the backup of /etc/pve has no usable content in {', '.join(empty) or 'any file'}",
        evidence=copy[1],
        fix="create a new backup and test it: tar -xOf FILE etc/pve/storage.cfg",
    )


@pytest.mark.claim(
    severity="warning", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_brings_guests_back(
    copy: tuple[PveConfigBackup, str], proxmox: ProxmoxFacts
) -> None:
    """The backup of ``/etc/pve`` lists every disk and NIC that each guest has today.

    Notes: Not checked: values such as disk sizes, because only key names are read from the backup.
    """
    _skip_without_backup(copy[0])
    lacking = []
    for row in value_of(proxmox.guests):
        file = next((it for it in copy[0].parsed if it.endswith(f"/{row.vmid}.conf")), None)
        # configuration_copy_is_complete reports a missing file. Templates are not read.
        if file is not None and not row.template:
            there = copy[0].parsed[file]
            new = [
                key
                for key, value in sorted(guest_current_config(proxmox, row).items())
                if _DEVICE.fullmatch(key) and "media=cdrom" not in value and key not in there
            ]
            if new:
                lacking.append(f"{', '.join(new)} of {row.path}")
    expect(
        not lacking,
        "guests have changed since the newest backup of /etc/pve, which lacks "
        f"{'; '.join(lacking)}",
        evidence=copy[1],
        fix="create a new tar archive of /etc/pve",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_guest_is_in_a_backup_job(guest: str, proxmox: ProxmoxFacts, inventory: Inventory) -> None:
    """The guest is covered by an enabled backup job.

    Proxmox VE's own list of covered guests also counts disabled jobs (vzdump(1)).

    Notes: Each volume of a container must be included (``backup=``); a pending change does not
    count. Not checked: individual disks of a virtual machine, where ``backup=0`` is a deliberate
    choice, and the content of existing backups.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    covering = [job for job in value_of(proxmox.backup_jobs) if job.covers(row)]
    off = [job.id for job in covering if not job.enabled]
    covered = any(job.enabled for job in covering)
    if not covered and row.vmid not in value_of(proxmox.vmids_without_backup_job):
        _require_pools_visible(proxmox, row)
    expect(
        covered and row.vmid not in value_of(proxmox.vmids_without_backup_job),
        f"no enabled backup job covers {guest}" + (f" (disabled: {', '.join(off)})" if off else ""),
        evidence=(proxmox.backup_jobs.source, proxmox.vmids_without_backup_job.source),
        fix="add the guest to a job under Datacenter > Backup, or enable its job",
        because=_no_backup_job_cause(proxmox),
    )
    if row.kind != "lxc":
        return
    config = guest_next_start_config(proxmox, row)
    left_out, commands = mount_points_without_backup(config), proxmox_guest_commands(row)
    include = chain(
        *(commands.set_option(key, f"{text},backup=1") for key, text in left_out.items())
    )
    expect(
        not left_out,
        f"backups of {guest} leave out {', '.join(left_out)}, because backup=1 is not "
        "set on those mount points",
        evidence=guest_config_source(proxmox, row),
        fix=with_pending_note(include, is_running=row.running).as_advice(
            "set backup=0 if that is intended; otherwise"
        ),
    )
    awaiting = mount_points_awaiting_backup(guest_current_config(proxmox, row), config)
    expect(
        not awaiting,
        f"backups of {guest} still leave out {', '.join(awaiting)}, because backup=1 is only "
        "pending",
        evidence=proxmox.next_start_configs[row.path].pending.source,
        fix=Fix.advice(f"restart container {row.vmid} from Proxmox VE, and then back it up"),
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_fresh(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest's last backup is recent.

    An enabled job may have been failing for weeks, so the backups in the storage are checked.

    Notes: The newest restorable backup must be no older than the guest's ``rpo``, or else
    ``backups.guests_max_age``.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    allowed = inventory.rpo_of(guest)
    since = proxmox.taken_at - allowed
    found, source = guest_backups(proxmox, row, since=since)
    newest = next(iter(restorable_backups(found)), None)
    jobs = proxmox.backup_jobs.value
    if not found and jobs is not None and not any(it.enabled and it.covers(row) for it in jobs):
        pytest.skip(
            f"no backup job covers {guest}; see guest_is_in_a_backup_job "
            f"({proxmox.backup_jobs.source})"
        )
    age_s = None if newest is None else proxmox.taken_at - (newest.made_at or 0.0)
    kind = "backup" if len(found) == len(restorable_backups(found)) else "restorable backup"
    expect(
        age_s is not None and age_s <= allowed,
        f"the newest {kind} of {guest} is {_format_days(age_s)} old; the limit is "
        f"{_format_days(allowed)}"
        if age_s is not None
        else f"there is no {kind} of {guest}",
        evidence=source,
        fix=_backup_fix(proxmox, row, found).with_note(
            "then read the task log of the job's last run"
        ),
        because=_no_backup_job_cause(proxmox) if not found else None,
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_whole(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest's last backup was completed.

    An interrupted backup stays in the list but cannot be restored.

    Notes: The newest backup must be neither an empty file nor an unfinished snapshot. A backup that
    started less than 12 hours ago may still be running.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    found, source = guest_backups(proxmox, row)
    if not found:
        pytest.skip(f"there is no backup of {guest} ({'; '.join(source)})")
    now = proxmox.taken_at
    newest = next(
        (
            it
            for it in found
            if not (is_backup_unfinished(it) and is_backup_possibly_running(it, now))
        ),
        None,
    )
    if newest is None:
        pytest.skip(f"the first backup of {guest} may still be running ({'; '.join(source)})")
    expect(
        not is_backup_unfinished(newest),
        f"{newest.volid}, the newest backup of {guest}, {backup_damage(newest)}",
        evidence=source,
        fix=_backup_fix(proxmox, row, found).with_note(
            "the failed backup's task log shows why it stopped"
        ),
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_verified(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """Proxmox Backup Server has verified a recent backup of the guest.

    A verify job reads the snapshots and reports whether they are intact.

    Notes: The newest verified backup of the last 35 days must be intact. Not checked: the backup
    server's own free space and garbage collection, which need a different API.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    servers = {store.name for store in value_of(proxmox.storages) if store.kind == "pbs"}
    if not servers:
        require_visible_to_token(proxmox, "/storage")
        pytest.skip(f"there is no Proxmox Backup Server ({proxmox.storages.source})")
    found, source = guest_backups(proxmox, row, only=servers)
    if not found:
        pytest.skip(f"{guest} has no backup on the backup server ({'; '.join(source)})")
    # The newest backup may still be waiting for the next run of the verify job.
    since = proxmox.taken_at - MAX_VERIFIED_AGE_S
    judged = next((it for it in found if it.verified and (it.made_at or 0.0) >= since), found[0])
    expect(
        judged.verified == "ok",
        f"the verification of backup {judged.volid} ended as {judged.verified}"
        if judged.verified
        else f"backup {judged.volid} is not verified yet, and neither is any other recent backup",
        evidence=source,
        fix="verify the datastore on the backup server, and schedule a verify job",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_missed_backups_are_made_up_for(proxmox: ProxmoxFacts) -> None:
    """Backup jobs have ``repeat-missed`` enabled.

    Otherwise a node that is off at the scheduled time skips that backup (vzdump(1)).
    """
    jobs = value_of(proxmox.backup_jobs)
    if not any(job.enabled for job in jobs):
        pytest.skip(f"no backup job is enabled ({proxmox.backup_jobs.source})")
    without_catch_up = [job.id for job in jobs if job.enabled and not job.repeats_missed]
    expect(
        not without_catch_up,
        f"backup job {', '.join(without_catch_up)} does not catch up on a run missed while a node "
        "was off",
        evidence=proxmox.backup_jobs.source,
        fix=chain(*map(repeat_missed_backups, without_catch_up)).as_advice(
            "if a backup may run right after a boot"
        ),
    )


@pytest.mark.claim(severity="critical", breaks="data", harms=("cold-start", "upgrade"))
def test_backup_server_is_not_on_what_it_protects(
    proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """At least one backup server in use is outside the cluster.

    A backup server that runs on this cluster is lost with it, along with every backup that exists
    only there.
    """
    if not _backup_server_storages(proxmox):
        require_visible_to_token(proxmox, "/storage")
        pytest.skip(f"there is no Proxmox Backup Server ({proxmox.storages.source})")
    servers = [
        store
        for store in value_of(proxmox.storages)
        if "backup" in store.content and store.servers and not store.disabled
    ]
    guests = {str(guest.address): name for name, guest in inventory.guests.items()}
    guests |= {host: name for name, guest in inventory.guests.items() for host in guest.names}
    nodes = {
        str(inventory.nodes[name].address): name for name in proxmox_cluster_members(inventory)
    }
    inside = {
        store.name: (guests | nodes)[host]
        for store in servers
        for host in map(canonical_address, store.servers)
        if host in guests | nodes
    }
    used = {
        place.partition("/")[2]
        for place, seen in proxmox.volumes_by_storage.items()
        if any(volume.content == "backup" for volume in seen.value or ())
    }
    expect(
        not inside or bool({store.name for store in servers} & used - inside.keys()),
        "; ".join(f"backup storage {store} is on {where}" for store, where in inside.items())
        + ", inside the cluster that it protects",
        evidence=proxmox.storages.source,
        fix="sync the backups to a second backup server outside the cluster",
        touches=tuple(inside.values()),
    )


@pytest.mark.claim(severity="critical", breaks="data", harms=("cold-start", "upgrade"))
def test_backup_key_is_kept_elsewhere(
    proxmox: ProxmoxFacts, hypervisor_and_bmc_facts: HypervisorAndBmcFacts, inventory: Inventory
) -> None:
    """The encryption key of the backups has a copy outside the cluster.

    If the only key is in ``/etc/pve/priv``, the backups cannot be decrypted once the cluster is
    lost.

    Notes: The key must be in the backup of ``/etc/pve``.
    """
    encrypting = [store.name for store in _backup_server_storages(proxmox) if store.key]
    if not encrypting:
        require_visible_to_token(proxmox, "/storage")
        pytest.skip(f"no storage encrypts its backups ({proxmox.storages.source})")
    copy, source = _newest_etc_pve_backup(
        _require_etc_pve_backup(inventory), hypervisor_and_bmc_facts
    )
    there = set(copy.files)
    lacking = [name for name in encrypting if f"priv/storage/{name}.enc" not in there]
    expect(
        not lacking,
        f"the encryption key of storage {', '.join(lacking)} is not in the backup of "
        "/etc/pve, so it "
        "would be lost with the cluster",
        evidence=(proxmox.storages.source, source),
        fix="; ".join(
            f"copy {key} off the cluster, and print it on paper: proxmox-backup-client "
            f"key paperkey {key}"
            for key in (f"/etc/pve/priv/storage/{name}.enc" for name in lacking)
        ),
    )


def _no_backup_job_cause(proxmox: ProxmoxFacts) -> FindingRootCause | None:
    """Return the shared root cause of missing backups if no backup job is enabled."""
    jobs = proxmox.backup_jobs.value
    return NO_JOB if jobs is not None and not any(job.enabled for job in jobs) else None


def _require_etc_pve_backup(inventory: Inventory) -> Backup:
    if inventory.backups.etc_pve is None:
        raise Unproven(
            "the inventory declares no backup of /etc/pve; add backups: {etc_pve: {host: HOST, "
            "path: /DIRECTORY}}",
            because=UNDECLARED,
        )
    return inventory.backups.etc_pve


def _newest_etc_pve_backup(
    declared: Backup, hypervisor_and_bmc_facts: HypervisorAndBmcFacts
) -> tuple[PveConfigBackup, str]:
    seen = hypervisor_and_bmc_facts.pve_config_backup
    if seen is None:
        raise Unproven(f"the backup directory {declared.host}:{declared.path} was not inspected")
    return value_of(seen), f"{seen.source}: {value_of(seen).path or 'none'}"


def _skip_without_backup(copy: PveConfigBackup) -> None:
    """Skip the check if there is no backup of ``/etc/pve``, so that this is reported only once."""
    if not copy.path:
        pytest.skip("there is no backup of /etc/pve; see configuration_copy_is_fresh")


def _format_days(seconds: float) -> str:
    return f"{seconds / 86400:.1f} days"


def _backup_server_storages(proxmox: ProxmoxFacts) -> list[ProxmoxStorageConfig]:
    return [
        store for store in value_of(proxmox.storages) if store.kind == "pbs" and not store.disabled
    ]


def _require_pools_visible(proxmox: ProxmoxFacts, row: ProxmoxGuest) -> None:
    """Raise ``Unproven`` if a backup job selects a pool whose members the API token cannot see.

    Without Pool.Audit no guest appears to be in a pool, so the job appears to cover nothing.
    """
    for job in value_of(proxmox.backup_jobs):
        path = f"/pool/{job.pool}"
        if (
            not (job.enabled and job.pool)
            or row.pool
            or "Pool.Audit" in token_privileges(proxmox, path)
        ):
            continue
        raise Unproven(
            f"the API token has no permission to see whether {row.path} is in pool {job.pool}, "
            f"which job {job.id} backs up: {grant_privileges_command(proxmox, path)}"
        )


def _backup_fix(proxmox: ProxmoxFacts, row: ProxmoxGuest, found: list[ProxmoxVolume]) -> Fix:
    """Return the command that backs up the guest to the storage of its backup job.

    The fallbacks are the storage of its last backup, that of any other job, and any backup storage.
    """
    usable = [
        store.name
        for store in sorted(
            value_of(proxmox.storages), key=lambda store: (not store.shared, store.name)
        )
        if "backup" in store.content and f"{row.node}/{store.name}" in proxmox.volumes_by_storage
    ]
    jobs = [job for job in proxmox.backup_jobs.value or () if job.enabled and job.store in usable]
    stores = [
        *sorted(job.store for job in jobs if job.covers(row)),
        *(volume.volid.partition(":")[0] for volume in found),
        *sorted(job.store for job in jobs),
        *usable,
    ]
    if not stores:
        return Fix.advice(f"add a storage for backups to {row.node}, and back up guest {row.vmid}")
    return back_up_guest(row.vmid, stores[0])
