"""Every check of backups and power: green, red, unproven."""

import pytest

from blackstart.model.site.power_switch import PowerSwitch
from blackstart.model.site.redundancy import declared_guest_clusters, service_by_critical_guest
from tests.support.checks.backup_cases import (
    FRESH,
    JOBS,
    OUT,
    POWER,
    RED,
    VERIFIED,
    WHOLE,
    attested,
    backup,
    jobs,
    nas,
    promising,
)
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
    DAY_S,
    JOB,
    RIGHTS,
    cluster,
    inventory,
)

FILES = ("test_backups", "test_power")


def test_etc_pve_backup_check_ignores_templates() -> None:
    """Its configuration is not read (``ProxmoxFacts.next_start_configs``)."""
    given = site(
        hypervisor_and_bmc_facts=copied(parsed={"nodes/a1/qemu-server/900.conf": ("memory",)})
    )
    assert any(row.vmid == 900 and row.template for row in given["proxmox"].guests.value)
    call(checks_in("test_backups")["configuration_copy_brings_guests_back"], given)


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize(("name", "given", "told"), RED, ids=[name for name, _, _ in RED])
def test_backup_checks_fail_with_the_expected_message_on_misconfigured_backups(
    name: str, given: Given, told: str
) -> None:
    assert_red(FILES, name, given, told)


@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_backup_checks_pass_on_a_healthy_site(name: str) -> None:
    call(checks_in(*FILES)[name], site())


@pytest.mark.extended(keep=5)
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
