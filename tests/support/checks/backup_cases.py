"""Failing cases for the checks of backups and power."""

from typing import Any

from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.site.inventory import Attestation, Inventory
from tests.support.checks.proxmox_cases import Given, controller, copied, saved, site, stores
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.proxmox_site import (
    BACKUPS,
    COPY,
    DAY_S,
    GIB,
    JOB,
    NOW,
    cluster,
    document,
    inventory,
)

OUT = "configuration_copy_is_off_the_cluster"
JOBS = "guest_is_in_a_backup_job"
FRESH = "backup_of_the_guest_is_fresh"
WHOLE = "backup_of_the_guest_is_whole"
VERIFIED = "backup_of_the_guest_is_verified"
POWER = "power_returns_by_itself"


def jobs(**changes: Any) -> Given:
    return site(cluster(backup_jobs=seen((JOB.model_copy(update=changes),), "api backup")))


def snapshot(**changes: Any) -> Given:
    """The guest's one backup, otherwise."""
    return site(saved(BACKUPS[0].model_copy(update=changes)))


def backup(age_s: float, **changes: Any) -> ProxmoxVolume:
    """A backup of the guest of that age."""
    made = {"volid": f"pbs:backup/vm/101/{age_s:.0f}", "made_at": NOW - age_s, "size": 4 * GIB}
    return BACKUPS[0].model_copy(update=made | changes)


def promising(rpo: str, *volumes: ProxmoxVolume) -> Given:
    """The guest has a recovery point objective of its own."""
    whole = document()
    whole["guests"]["box"]["rpo"] = rpo
    kept = saved(*(volumes or BACKUPS))
    return site(kept, inventory=Inventory.model_validate(whole))


def nas(**changes: Any) -> Given:
    """A NAS without a controller, declared otherwise."""
    declared = inventory()
    machine = declared.nodes["nas"].model_copy(update=changes)
    nodes = {**declared.nodes, "nas": machine}
    return site(machine="nas", inventory=declared.model_copy(update={"nodes": nodes}))


def attested(until: str) -> Given:
    """A NAS whose owner has looked."""
    said = Attestation.model_validate({"until": until, "seen": "in its firmware"})
    return nas(power_returns=said)


RED: list[tuple[str, Given, str]] = [
    (
        "configuration_copy_is_fresh",
        site(hypervisor_and_bmc_facts=copied(age_s=9 * DAY_S)),
        "9.0 days old; the limit is 8.0",
    ),
    (
        "configuration_copy_is_fresh",
        site(hypervisor_and_bmc_facts=copied(age_s=-DAY_S)),
        "in the future",
    ),
    (
        "configuration_copy_is_fresh",
        site(hypervisor_and_bmc_facts=copied(path="", age_s=0.0, files=(), parsed={})),
        "there is no backup of /etc/pve",
    ),
    (
        OUT,
        site(inventory=inventory(backups={"etc_pve": {"host": "a2", "path": "/srv/x"}})),
        "is on a2, which is part of the cluster",
    ),
    (
        OUT,
        site(inventory=inventory(backups={"etc_pve": {"host": "box", "path": "/srv/x"}})),
        "is on box, which is part of the cluster",
    ),
    *(
        (
            "configuration_copy_is_complete",
            site(
                hypervisor_and_bmc_facts=copied(
                    files=tuple(it for it in COPY.files if part not in it)
                )
            ),
            f"is missing .*{part}",
        )
        for part in ("corosync.conf", "storage.cfg", "user.cfg", "102.conf")
    ),
    (
        "configuration_copy_can_be_read",
        site(hypervisor_and_bmc_facts=copied(parsed={"storage.cfg": ()})),
        "no usable content in storage.cfg",
    ),
    (
        "configuration_copy_can_be_read",
        site(hypervisor_and_bmc_facts=copied(parsed={})),
        "content in any file",
    ),
    (
        "configuration_copy_brings_guests_back",
        site(
            hypervisor_and_bmc_facts=copied(
                parsed={"nodes/a9/qemu-server/101.conf": ("memory", "scsi0")}
            )
        ),
        "lacks efidisk0, scsi1, tpmstate0 of qemu/101",
    ),
    (JOBS, jobs(enabled=False), r"no enabled backup job covers box \(disabled: nightly\)"),
    (JOBS, jobs(excluded=(101,)), "no enabled backup job covers box"),
    (JOBS, jobs(everything=False, vmids=(102,)), "no enabled backup job covers box"),
    (JOBS, jobs(pool="prod"), "no enabled backup job covers box"),
    (JOBS, jobs(node="a2"), "no enabled backup job covers box"),
    (
        JOBS,
        site(cluster(vmids_without_backup_job=seen((101,), "api n"))),
        "no enabled backup job covers box",
    ),
    (FRESH, snapshot(made_at=NOW - 9 * DAY_S), "newest backup of box is 9.0 days old.*vzdump 101"),
    (FRESH, site(saved()), "there is no backup of box"),
    (FRESH, promising("12h"), "is 1.0 days old; the limit is 0.5"),
    (
        FRESH,
        site(saved(backup(age_s=DAY_S, verified="failed"), backup(age_s=9 * DAY_S))),
        "the newest restorable backup of box is 9.0 days old",
    ),
    (FRESH, snapshot(verified="failed"), "there is no restorable backup of box"),
    (WHOLE, snapshot(size=1), "pbs:backup/vm/101, the newest backup of box, is empty or was never"),
    (WHOLE, site(saved(backup(age_s=DAY_S, size=0), backup(age_s=2 * DAY_S))), "vzdump 101"),
    (VERIFIED, snapshot(verified="failed"), "pbs:backup/vm/101 ended as failed"),
    (VERIFIED, snapshot(verified=None), "is not verified yet"),
    ("missed_backups_are_made_up_for", jobs(repeats_missed=False), "nightly does not catch up"),
    (
        "backup_server_is_not_on_what_it_protects",
        site(stores(pbs={"servers": ("192.0.2.62",)})),
        "pbs is on far",
    ),
    (
        "backup_server_is_not_on_what_it_protects",
        site(stores(pbs={"servers": ("192.0.2.12",)})),
        "pbs is on a2",
    ),
    (
        "backup_key_is_kept_elsewhere",
        site(
            hypervisor_and_bmc_facts=copied(
                files=tuple(it for it in COPY.files if ".enc" not in it)
            )
        ),
        "key of storage pbs is not in the backup",
    ),
    (
        "controller_answers",
        site(
            hypervisor_and_bmc_facts=controller(
                accepts_login=seen(False, "redfish a1: refuses user ops")
            )
        ),
        "the BMC of a1 refuses the configured login",
    ),
    (
        POWER,
        site(
            hypervisor_and_bmc_facts=controller(
                power_restore_policy=seen("AlwaysOff", "redfish a1")
            )
        ),
        "a1 would stay off.* policy is AlwaysOff",
    ),
    (
        POWER,
        site(
            hypervisor_and_bmc_facts=controller(
                power_restore_policy=seen("LastState", "redfish a1")
            ),
            inventory=inventory(ups={"host": "nas", "name": "ups"}),
        ),
        "policy is LastState and the UPS shuts it down first",
    ),
    (POWER, attested("2020-01-01"), "that nas switches on by itself expired on 2020-01-01"),
]
