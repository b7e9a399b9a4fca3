"""Every check of backups and power: green, red, unproven."""

from __future__ import annotations

from typing import Any

import pytest

from blackstart.model.inventory import Attestation, Inventory
from blackstart.model.power_switch import PowerSwitch
from blackstart.model.proxmox_facts import Volume
from blackstart.model.redundancy import declared_guest_clusters, service_by_critical_guest
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_unproven,
    controller,
    copied,
    node,
    nothing_seen,
    saved,
    site,
    stores,
)
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.proxmox_site import (
    BACKUPS,
    COPY,
    DAY_S,
    GIB,
    JOB,
    NOW,
    RIGHTS,
    cluster,
    document,
    inventory,
)

FILES = ("test_backups", "test_power")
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


def backup(age_s: float, **changes: Any) -> Volume:
    """A backup of the guest of that age."""
    made = {"volid": f"pbs:backup/vm/101/{age_s:.0f}", "made_at": NOW - age_s, "size": 4 * GIB}
    return BACKUPS[0].model_copy(update=made | changes)


def promising(rpo: str, *volumes: Volume) -> Given:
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


def test_etc_pve_backup_check_ignores_templates() -> None:
    """Its configuration is not read (``ProxmoxFacts.next_start_configs``)."""
    given = site(
        hypervisor_and_bmc_facts=copied(parsed={"nodes/a1/qemu-server/900.conf": ("memory",)})
    )
    assert any(row.vmid == 900 and row.template for row in given["proxmox"].guests.value)
    call(checks_in("test_backups")["configuration_copy_brings_guests_back"], given)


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


@pytest.mark.parametrize(("name", "given", "told"), RED, ids=[name for name, _, _ in RED])
def test_backup_checks_fail_with_the_expected_message_on_misconfigured_backups(
    name: str, given: Given, told: str
) -> None:
    assert_red(FILES, name, given, told)


@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_backup_checks_pass_on_a_healthy_site(name: str) -> None:
    call(checks_in(*FILES)[name], site())


@pytest.mark.parametrize("name", sorted(set(checks_in(*FILES)) - {OUT}))
def test_backup_checks_are_unproven_when_no_host_or_api_responds(name: str) -> None:
    assert_unproven(FILES, name, nothing_seen())


@pytest.mark.parametrize("name", [it for it in checks_in(*FILES) if it.startswith("configuration")])
def test_etc_pve_backup_checks_are_unproven_without_a_declared_backup(name: str) -> None:
    given = site(inventory=inventory(backups={}))
    assert_unproven(FILES, name, given, "declares no backup of /etc/pve")


class TestPower:
    """What a machine does after a power cut, from whoever says so."""

    def test_power_restore_check_passes_when_the_owner_confirmed_the_firmware_setting(self) -> None:
        call(checks_in(*FILES)[POWER], attested("2099-12-31"))

    def test_power_restore_check_is_unproven_without_a_bmc_or_the_owners_confirmation(self) -> None:
        told = "nas has no BMC; check in the firmware"
        assert_unproven(FILES, POWER, nas(power_returns=None), told)

    def test_power_restore_check_passes_the_bios_last_state_policy_when_there_is_no_ups(
        self,
    ) -> None:
        told = controller(power_restore_policy=seen("LastState", "redfish a1"))
        call(checks_in(*FILES)[POWER], site(hypervisor_and_bmc_facts=told))

    def test_power_controller_check_fails_when_a_smart_plug_refuses_queries(self) -> None:
        given = nas(power_switch=PowerSwitch.model_validate({"shelly": {"address": "192.0.2.40"}}))
        refusing = controller(accepts_login=seen(False, "shelly nas"))
        readiness = refusing.model_copy(update={"bmcs": {"nas": refusing.bmcs["a1"]}})
        told = "the power switch of nas refuses.*correct nodes.nas.power_switch"
        assert_red(
            FILES, "controller_answers", {**given, "hypervisor_and_bmc_facts": readiness}, told
        )

    def test_bmc_check_is_skipped_for_a_machine_without_a_bmc(self) -> None:
        with pytest.raises(pytest.skip.Exception, match="no BMC or power switch for nas"):
            call(checks_in(*FILES)["controller_answers"], site(machine="nas"))


class TestWhatATokenIsNotShown:
    """A backup that is not in the list is missing only to who would see it there."""

    def test_backup_age_check_is_unproven_when_the_api_token_lacks_the_storage_privilege(
        self,
    ) -> None:
        given = site(saved(token_privileges={**RIGHTS, "/storage/pbs": seen(("Datastore.Audit",))}))
        assert_unproven(FILES, FRESH, given, "Datastore.AllocateSpace.*acl modify /storage/pbs")

    def test_backup_job_check_is_unproven_for_a_pool_job_when_the_token_lacks_pool_audit(
        self,
    ) -> None:
        """Without Pool.Audit no guest seems to be in any."""
        by_pool = seen((JOB.model_copy(update={"pool": "prod"}),), "api backup")
        blind = {**RIGHTS, "/pool/prod": seen(("VM.Audit",))}
        told = "in pool prod, which job nightly backs up: pveum .*Pool.Audit.* /pool/prod "
        assert_unproven(
            FILES, JOBS, site(cluster(backup_jobs=by_pool, token_privileges=blind)), told
        )
        uncovered = seen((101,), "api not-backed-up")
        given = site(
            cluster(backup_jobs=by_pool, token_privileges=blind, vmids_without_backup_job=uncovered)
        )
        assert_red(FILES, JOBS, given, "no enabled backup job covers box")

    def test_backup_freshness_is_unproven_when_storage_is_hidden_from_the_token(self) -> None:
        hidden = seen({"/storage/nas2": "pveum acl delete /storage/nas2"}, "api acl")
        given = site(saved(paths_hidden_from_token=hidden))
        assert_unproven(FILES, FRESH, given, "no permission to see /storage/nas2")

    def test_backup_age_check_is_unproven_when_the_api_token_lacks_the_vm_backup_privilege(
        self,
    ) -> None:
        space = seen(("Datastore.Audit", "Datastore.AllocateSpace"))
        given = site(
            saved(token_privileges={**RIGHTS, "/storage/pbs": space, "/vms/101": seen(())})
        )
        assert_unproven(FILES, FRESH, given, "VM.Backup.*acl modify /vms/101")

    def test_backup_freshness_is_unproven_when_storage_is_inactive_everywhere(self) -> None:
        places = {key: it for key, it in cluster().volumes_by_storage.items() if "pbs" not in key}
        given = site(cluster(volumes_by_storage=places))
        assert_unproven(FILES, FRESH, given, "pbs could not be read: it is not active on any node")

    def test_backup_freshness_is_unproven_when_the_backup_list_is_unreadable(self) -> None:
        places = {
            **cluster().volumes_by_storage,
            "a1/pbs": lost("api pbs"),
            "a2/pbs": lost("api pbs"),
        }
        assert_unproven(
            FILES, FRESH, site(cluster(volumes_by_storage=places)), "api pbs: no answer"
        )


class TestPointsToRestore:
    """What counts as one, and how old it may be."""

    def test_backup_freshness_check_prefers_the_guests_age_limit_to_the_site_limit(self) -> None:
        call(checks_in(*FILES)[FRESH], promising("30d", backup(age_s=9 * DAY_S)))

    def test_running_backup_is_not_reported_as_incomplete(self) -> None:
        running = backup(age_s=3600.0, size=1)
        for name in (WHOLE, FRESH):
            call(checks_in(*FILES)[name], site(saved(running, backup(age_s=DAY_S))))
        with pytest.raises(pytest.skip.Exception, match="may still be running"):
            call(checks_in(*FILES)[WHOLE], site(saved(running)))

    def test_stale_backup_is_unproven_while_a_second_backup_storage_is_unreadable(self) -> None:
        second = {"content": ("backup", "iso")}
        old = {f"{node}/pbs": seen((backup(age_s=9 * DAY_S),), "api pbs") for node in ("a1", "a2")}
        away = {f"{node}/nas": lost("api nas") for node in ("a1", "a2")}
        given = site(stores(nas=second).model_copy(update={"volumes_by_storage": old | away}))
        assert_unproven(FILES, FRESH, given, "api nas: no answer")


class TestGroups:
    """Who stands in for whom."""

    def test_group_with_a_non_guest_member_is_left_out_of_guest_redundancy_checks(self) -> None:
        declared = inventory(never_down={"names": {"any_of": ["dns/one", "dns/two"]}})
        assert declared_guest_clusters(declared)["never-down/names"].hosts == ("box", "far")
        outside = inventory(never_down={"names": {"any_of": ["dns/one", "node/nas"]}})
        assert set(declared_guest_clusters(outside)) == {"dns"}

    def test_k3s_redundancy_group_needs_a_majority_of_servers(self) -> None:
        k3s = {"servers": ["box", "far", "lab"], "token": "env:T", "ca": "file:/etc/ca.pem"}
        group = declared_guest_clusters(inventory(k3s=k3s))["k3s"]
        assert (group.hosts, group.needed) == (("box", "far", "lab"), 2)

    def test_guests_that_run_dns_servers_count_as_critical_guests(self) -> None:
        assert service_by_critical_guest(inventory()) == {"box": "DNS", "far": "DNS"}


def test_backup_key_check_is_skipped_without_encrypted_storage() -> None:
    with pytest.raises(pytest.skip.Exception, match="no storage encrypts"):
        call(checks_in(*FILES)["backup_key_is_kept_elsewhere"], site(stores(pbs={"key": False})))


def test_backup_server_checks_are_skipped_without_a_backup_server() -> None:
    plain = site(stores(pbs={"kind": "nfs"}))
    for name in (VERIFIED, "backup_server_is_not_on_what_it_protects"):
        with pytest.raises(pytest.skip.Exception, match="there is no Proxmox Backup Server"):
            call(checks_in(*FILES)[name], plain)


@pytest.mark.parametrize("storage", ["local", "nas", "pbs"])
@pytest.mark.parametrize("backups", [(), (backup(age_s=9 * DAY_S),)])
def test_backup_fix_uses_the_storage_of_the_job(storage, backups) -> None:
    facts = saved(*backups)
    definitions = [
        item.model_copy(update={"content": ("backup",)}) for item in facts.storages.value
    ]
    changes = {
        "backup_jobs": jobs(store=storage)["proxmox"].backup_jobs,
        "storages": seen(tuple(definitions)),
    }
    changes["token_privileges"] = {
        **facts.token_privileges,
        "/storage/nas": facts.token_privileges["/storage/pbs"],
    }
    given = site(facts.model_copy(update=changes))
    assert_red(FILES, FRESH, given, f"vzdump 101 --storage {storage} ")


def test_unread_backup_storage_is_not_called_inactive() -> None:
    facts = node(storages=lost("api a1 storage")).model_copy(update={"volumes_by_storage": {}})
    assert_unproven(FILES, FRESH, site(facts), "api a1 storage: no answer")
