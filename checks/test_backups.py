"""If a node or its store is lost: are there backups to restore, and are they readable?

Reads ``cluster/backup`` and each store's ``content`` from the API, and the archive of ``/etc/pve``
over ssh on its host.
"""

from __future__ import annotations

import re

import pytest

from blackstart.checking import expect, value_of
from blackstart.checking.guests import (
    backups_of,
    config_of,
    grant_for,
    rights,
    row_of,
    shown,
    where_configured,
)
from blackstart.errors import Unproven
from blackstart.model.cause import Cause
from blackstart.model.families import canonical
from blackstart.model.guest_ids import cluster_members
from blackstart.model.guest_volumes import left_out_of_backups
from blackstart.model.inventory import Backup, Inventory
from blackstart.model.proxmox_facts import GuestRow, ProxmoxFacts, StoreDefinition, Volume
from blackstart.model.readiness import ConfigurationCopy, Readiness
from blackstart.model.restore_points import damage, is_unfinished, may_be_running, restorable

pytestmark = pytest.mark.check

LOST_CONFIGURATION = "hypervisor-down"
CLOCKS_APART_S = 120.0
VERIFIED_S = 35 * 86_400.0
"""A verify job runs once a month at least: by default it repeats a verification after 30 days."""
UNDECLARED = Cause(
    "backups",
    "the inventory declares no backup of /etc/pve",
    "`backups: {etc_pve: {host: HOST, path: /DIRECTORY}}` says where copies lie; a NAS will do",
)
NO_JOB = Cause(
    "backup jobs",
    "no backup job is enabled",
    "add one for all guests: pvesh create /cluster/backup --all 1 --schedule 02:30 --storage STORE",
)
_DEVICE = re.compile(r"(scsi|virtio|ide|sata|efidisk|tpmstate|rootfs|mp|net)[0-9]*")
"""A disk or network card, as qm.conf(5) and pct.conf(5) name them."""
NEVER_WITHOUT = ("storage.cfg", "user.cfg")


@pytest.fixture
def declared(inventory: Inventory) -> Backup:
    """Where copies of ``/etc/pve`` are; skips a site without Proxmox VE."""
    if inventory.proxmox is None:
        pytest.skip("the inventory declares no Proxmox VE")
    return _declared(inventory)


@pytest.fixture
def copy(declared: Backup, readiness: Readiness) -> tuple[ConfigurationCopy, str]:
    """The newest copy of ``/etc/pve``, and where it was read."""
    return _copy(declared, readiness)


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_fresh(declared: Backup, copy: tuple[ConfigurationCopy, str]) -> None:
    """The copy of ``/etc/pve`` is recent.

    ``/etc/pve`` is a database on its node: without a copy it is lost with the node's disk.

    Notes: The newest archive must be within ``max_age``, by the clock of its host.
    """
    age_s = copy[0].age_s
    expect(
        copy[0].path != "",
        "there is no copy of /etc/pve at all",
        evidence=copy[1],
        fix=f"make one: tar -C / -cf FILE etc/pve, and keep it below {declared.path} on "
        f"{declared.host}",
        touches=(declared.host,),
    )
    expect(
        -CLOCKS_APART_S <= age_s <= declared.max_age,
        f"the newest copy of /etc/pve is {_days(abs(age_s))} "
        + ("old" if age_s >= 0 else "from the future")
        + f" and may be {_days(declared.max_age)} old",
        evidence=copy[1],
        fix=f"make one now, and find out why it was not made; then check the clock of "
        f"{declared.host}",
        touches=(declared.host,),
    )


@pytest.mark.claim(
    severity="warning", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_off_the_cluster(declared: Backup, inventory: Inventory) -> None:
    """The copy of ``/etc/pve`` is outside the cluster.

    A copy that is stored on the cluster itself is lost with it.
    """
    host = inventory.nodes.get(declared.host)
    expect(
        host is not None and declared.host not in cluster_members(inventory),
        f"the copy of /etc/pve is on {declared.host}, which is part of the cluster itself",
        evidence="inventory: backups.etc_pve",
        fix="copy it to a machine outside the cluster",
        touches=(declared.host,),
    )


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_is_complete(
    copy: tuple[ConfigurationCopy, str], proxmox: ProxmoxFacts
) -> None:
    """It has the stores, the users, the votes, and every guest's configuration."""
    _needs_one(copy[0])
    needed = [*NEVER_WITHOUT]
    if len(value_of(proxmox.votes).nodes) > 1:
        needed.append("corosync.conf")
    directory = {"qemu": "qemu-server", "lxc": "lxc"}
    there = set(copy[0].files)
    lacking = [name for name in needed if name not in there]
    for row in value_of(proxmox.guests):
        name = f"{directory[row.kind]}/{row.vmid}.conf"
        # A guest that has moved since then is below its earlier node.
        if not any(file.startswith("nodes/") and file.endswith(f"/{name}") for file in there):
            lacking.append(f"nodes/{row.node}/{name}")
    expect(
        not lacking,
        f"the copy of /etc/pve lacks {', '.join(lacking)}",
        evidence=copy[1],
        fix="make a new one of all of it: tar -C / -cf FILE etc/pve",
    )
    shown(proxmox, "/vms")


@pytest.mark.claim(
    severity="critical", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_can_be_read(copy: tuple[ConfigurationCopy, str]) -> None:
    """It was unpacked completely, and its files have the expected content."""
    _needs_one(copy[0])
    empty = [name for name, parts in copy[0].parsed.items() if not parts]
    expect(
        bool(copy[0].parsed) and not empty,
        f"nothing can be made of {', '.join(empty) or 'any file'} in the copy of /etc/pve",
        evidence=copy[1],
        fix="make a new one, and read it: tar -xOf FILE etc/pve/storage.cfg",
    )


@pytest.mark.claim(
    severity="warning", breaks="data", incident=LOST_CONFIGURATION, harms=("cold-start", "upgrade")
)
def test_configuration_copy_brings_guests_back(
    copy: tuple[ConfigurationCopy, str], proxmox: ProxmoxFacts
) -> None:
    """Each guest in it has the disks and network cards that the guest has today.

    Notes: Not checked: values, such as the size of a disk; only names leave the copy's host.
    """
    _needs_one(copy[0])
    lacking = []
    for row in value_of(proxmox.guests):
        file = next((it for it in copy[0].parsed if it.endswith(f"/{row.vmid}.conf")), None)
        # Without a file configuration_copy_is_complete says so; of templates nothing is read.
        if file is not None and not row.template:
            there = copy[0].parsed[file]
            new = [
                key
                for key, value in sorted(config_of(proxmox, row).items())
                if _DEVICE.fullmatch(key) and "media=cdrom" not in value and key not in there
            ]
            if new:
                lacking.append(f"{', '.join(new)} of {row.path}")
    expect(
        not lacking,
        f"guests have changed since the newest copy of /etc/pve, which lacks {'; '.join(lacking)}",
        evidence=copy[1],
        fix="make a new one: tar -C / -cf FILE etc/pve",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_guest_is_in_a_backup_job(guest: str, proxmox: ProxmoxFacts, inventory: Inventory) -> None:
    """An enabled job backs it up; the vendor's own list counts disabled ones, too (vzdump(1)).

    Notes: Each volume of a container must be included (``backup=``). Not checked: single disks of a
    virtual machine, where ``backup=0`` is the owner's decision.
    """
    row = row_of(proxmox, inventory, guest)
    covering = [job for job in value_of(proxmox.jobs) if job.covers(row)]
    off = [job.id for job in covering if not job.enabled]
    covered = any(job.enabled for job in covering)
    if not covered and row.vmid not in value_of(proxmox.uncovered):
        _must_show_pools(proxmox, row)
    expect(
        covered and row.vmid not in value_of(proxmox.uncovered),
        f"no job that is enabled backs {guest} up"
        + (f" ({', '.join(off)} is disabled)" if off else ""),
        evidence=(proxmox.jobs.source, proxmox.uncovered.source),
        fix="pvesh set /cluster/backup/JOB --enabled 1, or add the guest: Datacenter, Backup",
        because=_no_job(proxmox),
    )
    if row.kind != "lxc":
        return
    left_out = left_out_of_backups(config_of(proxmox, row))
    expect(
        not left_out,
        f"no backup of {guest} has {', '.join(left_out)}: its entry does not say backup=1",
        evidence=where_configured(proxmox, row),
        fix="; ".join(
            f"pct set {row.vmid} --{key} '{text},backup=1'" for key, text in left_out.items()
        )
        + " (backup=0 if it is meant)",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_fresh(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest's last backup is recent.

    An enabled job may have failed for weeks; the backups in the store show it.

    Notes: The newest that can be restored must be within the guest's ``rpo``, else
    ``backups.guests_max_age``.
    """
    row = row_of(proxmox, inventory, guest)
    allowed = inventory.rpo_of(guest)
    since = proxmox.taken_at - allowed
    found, source = backups_of(proxmox, row, since=since)
    newest = next(iter(restorable(found)), None)
    jobs = proxmox.jobs.value
    if not found and jobs is not None and not any(it.enabled and it.covers(row) for it in jobs):
        pytest.skip(f"no job makes one; see guest_is_in_a_backup_job ({proxmox.jobs.source})")
    age_s = None if newest is None else proxmox.taken_at - (newest.made_at or 0.0)
    kind = "backup" if len(found) == len(restorable(found)) else "backup that can be restored"
    expect(
        age_s is not None and age_s <= allowed,
        f"the newest {kind} of {guest} is {_days(age_s)} old and may be {_days(allowed)}"
        if age_s is not None
        else f"there is no {kind} of {guest}",
        evidence=source,
        fix=f"{_vzdump(proxmox, row, found)}; then look at the job's last task",
        because=_no_job(proxmox) if not found else None,
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_whole(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The guest's last backup was completed.

    A backup that was broken off stays in the list, and nothing can be restored from it.

    Notes: The newest must be neither an empty file nor an unfinished snapshot. One that began less
    than 12 hours ago may still be running.
    """
    row = row_of(proxmox, inventory, guest)
    found, source = backups_of(proxmox, row)
    if not found:
        pytest.skip(f"there is no backup of {guest} ({'; '.join(source)})")
    now = proxmox.taken_at
    newest = next((it for it in found if not (is_unfinished(it) and may_be_running(it, now))), None)
    if newest is None:
        pytest.skip(f"the first backup of {guest} may still be running ({'; '.join(source)})")
    expect(
        not is_unfinished(newest),
        f"{newest.volid}, the newest backup of {guest}, {damage(newest)}",
        evidence=source,
        fix=f"{_vzdump(proxmox, row, found)}; the log of the task that made the "
        "old one says why it ended",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_backup_of_the_guest_is_verified(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """The backup server has verified a recent backup.

    A backup server verifies its snapshots and reports whether they are intact (PBS, verify).

    Notes: The newest that was verified within 35 days must be intact. Not checked: the backup
    server's own space and garbage collection, which have another API.
    """
    row = row_of(proxmox, inventory, guest)
    servers = {store.name for store in value_of(proxmox.stores) if store.kind == "pbs"}
    if not servers:
        shown(proxmox, "/storage")
        pytest.skip(f"there is no Proxmox Backup Server ({proxmox.stores.source})")
    found, source = backups_of(proxmox, row, only=servers)
    if not found:
        pytest.skip(f"{guest} is not on the backup server ({'; '.join(source)})")
    # The newest waits for the next run of the verify job.
    since = proxmox.taken_at - VERIFIED_S
    judged = next((it for it in found if it.verified and (it.made_at or 0.0) >= since), found[0])
    expect(
        judged.verified == "ok",
        f"{judged.volid} is {judged.verified or 'not verified yet, and none before it'}",
        evidence=source,
        fix="on the backup server: proxmox-backup-manager verify DATASTORE, and a verify job",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_missed_backups_are_made_up_for(proxmox: ProxmoxFacts) -> None:
    """Backup jobs have ``repeat-missed``.

    A node that is off at the hour of the backup misses it until the next (vzdump(1),
    repeat-missed).
    """
    jobs = value_of(proxmox.jobs)
    if not any(job.enabled for job in jobs):
        pytest.skip(f"no backup job is enabled ({proxmox.jobs.source})")
    forgetful = [job.id for job in jobs if job.enabled and not job.repeats_missed]
    expect(
        not forgetful,
        f"{', '.join(forgetful)} does not make up for a run that it missed",
        evidence=proxmox.jobs.source,
        fix="pvesh set /cluster/backup/JOB --repeat-missed 1",
    )


@pytest.mark.claim(severity="critical", breaks="data", harms=("cold-start", "upgrade"))
def test_backup_server_is_not_on_what_it_protects(
    proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A backup server is outside the cluster.

    A backup server that is a guest of this cluster is lost with it, and so are the backups that are
    on no other server.
    """
    if not _servers(proxmox):
        shown(proxmox, "/storage")
        pytest.skip(f"there is no Proxmox Backup Server ({proxmox.stores.source})")
    servers = [
        store
        for store in value_of(proxmox.stores)
        if "backup" in store.content and store.servers and not store.disabled
    ]
    guests = {str(guest.address): name for name, guest in inventory.guests.items()}
    guests |= {host: name for name, guest in inventory.guests.items() for host in guest.names}
    nodes = {str(inventory.nodes[name].address): name for name in cluster_members(inventory)}
    inside = {
        store.name: (guests | nodes)[host]
        for store in servers
        for host in map(canonical, store.servers)
        if host in guests | nodes
    }
    used = {
        place.partition("/")[2]
        for place, seen in proxmox.content.items()
        if any(volume.content == "backup" for volume in seen.value or ())
    }
    expect(
        not inside or bool({store.name for store in servers} & used - inside.keys()),
        "; ".join(f"{store} is on {where}" for store, where in inside.items()),
        evidence=proxmox.stores.source,
        fix="sync it to a second backup server that is none of the cluster's",
        touches=tuple(inside.values()),
    )


@pytest.mark.claim(severity="critical", breaks="data", harms=("cold-start", "upgrade"))
def test_backup_key_is_kept_elsewhere(
    proxmox: ProxmoxFacts, readiness: Readiness, inventory: Inventory
) -> None:
    """The backup key has a copy.

    Encrypted backups whose only key is in ``/etc/pve/priv`` are lost with the cluster.

    Notes: The key must be in the copy of ``/etc/pve``.
    """
    encrypting = [store.name for store in _servers(proxmox) if store.key]
    if not encrypting:
        shown(proxmox, "/storage")
        pytest.skip(f"no store encrypts its backups ({proxmox.stores.source})")
    copy, source = _copy(_declared(inventory), readiness)
    there = set(copy.files)
    lacking = [name for name in encrypting if f"priv/storage/{name}.enc" not in there]
    expect(
        not lacking,
        f"the key of {', '.join(lacking)} is in no copy off the cluster",
        evidence=(proxmox.stores.source, source),
        fix="; ".join(
            f"copy {key} off the cluster, and print it: proxmox-backup-client key paperkey {key}"
            for key in (f"/etc/pve/priv/storage/{name}.enc" for name in lacking)
        ),
    )


def _no_job(proxmox: ProxmoxFacts) -> Cause | None:
    """The cause of all that is not backed up, where no job does it."""
    jobs = proxmox.jobs.value
    return NO_JOB if jobs is not None and not any(job.enabled for job in jobs) else None


def _declared(inventory: Inventory) -> Backup:
    if inventory.backups.etc_pve is None:
        raise Unproven(
            "the inventory declares no backup of /etc/pve; add backups: {etc_pve: {host: HOST, "
            "path: /DIRECTORY}}",
            because=UNDECLARED,
        )
    return inventory.backups.etc_pve


def _copy(declared: Backup, readiness: Readiness) -> tuple[ConfigurationCopy, str]:
    seen = readiness.configuration_copy
    if seen is None:
        raise Unproven(f"{declared.host}:{declared.path} was not read")
    return value_of(seen), f"{seen.source}: {value_of(seen).path or 'none'}"


def _needs_one(copy: ConfigurationCopy) -> None:
    """Skips without a copy: that is one finding, not three."""
    if not copy.path:
        pytest.skip("there is no copy of /etc/pve; see configuration_copy_is_fresh")


def _days(seconds: float) -> str:
    return f"{seconds / 86400:.1f} days"


def _servers(proxmox: ProxmoxFacts) -> list[StoreDefinition]:
    return [
        store for store in value_of(proxmox.stores) if store.kind == "pbs" and not store.disabled
    ]


def _must_show_pools(proxmox: ProxmoxFacts, row: GuestRow) -> None:
    """Without Pool.Audit no guest seems to be in a pool, and a job by pool seems to cover none."""
    for job in value_of(proxmox.jobs):
        path = f"/pool/{job.pool}"
        if not (job.enabled and job.pool) or row.pool or "Pool.Audit" in rights(proxmox, path):
            continue
        raise Unproven(
            f"the token may not see whether {row.path} is in pool {job.pool}, which {job.id} backs "
            f"up: {grant_for(proxmox, path)}"
        )


def _vzdump(proxmox: ProxmoxFacts, row: GuestRow, found: list[Volume]) -> str:
    """The command for a new backup: where the newest one is, else in a store for backups.

    Without ``--remove 0`` it would prune the older ones (vzdump(1)).
    """
    stores = [volume.volid.partition(":")[0] for volume in found]
    stores += [
        store.name
        for store in sorted(value_of(proxmox.stores), key=lambda store: not store.shared)
        if "backup" in store.content and f"{row.node}/{store.name}" in proxmox.content
    ]
    return f"vzdump {row.vmid} --storage {next(iter(stores), 'STORE')} --mode snapshot --remove 0"
