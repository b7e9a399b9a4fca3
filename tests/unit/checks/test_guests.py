"""Every check of a guest's start and of what it opens: green, red, unproven."""

from typing import Any

import pytest

from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts
from blackstart.model.snapshots.precondition_facts import HaManagedGuest
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.guest_cases import (
    EFI,
    LASTING,
    RED,
    STORE,
    VOLUME,
    WAITING,
    in_store,
)
from tests.support.checks.proxmox_cases import (
    Given,
    assert_red,
    assert_unproven,
    config,
    content,
    guest_facts,
    ha,
    managing,
    node,
    nothing_seen,
    site,
    without,
)
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.proxmox_site import (
    IN_LOCAL,
    RIGHTS,
    cluster,
    row,
)

FILES = ("test_guest_boot", "test_guest_volumes")


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize(("name", "given", "told"), RED, ids=[name for name, _, _ in RED])
def test_guest_checks_fail_with_the_expected_message_on_a_misconfigured_guest(
    name: str, given: Given, told: str
) -> None:
    assert_red(FILES, name, given, told)


@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_guest_checks_pass_on_a_healthy_site(name: str) -> None:
    given = site(managing()) if name == "guest_is_started_by_high_availability" else site()
    call(checks_in(*FILES)[name], given)


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("name", sorted(checks_in(*FILES)))
def test_guest_checks_are_unproven_when_no_host_or_api_responds(name: str) -> None:
    assert_unproven(FILES, name, nothing_seen())


class TestWhatIsNoFinding:
    """Benign things that must stay green."""

    @pytest.mark.parametrize("machine", [None, "q35", "q35,viommu=virtio", "pc", "virt"])
    def test_qemu_machine_version_check_is_skipped_when_the_version_is_not_pinned(
        self, machine: str | None
    ) -> None:
        with pytest.raises(pytest.skip.Exception, match="box is not pinned"):
            self.green("pinned_machine_is_known", site(config(machine=machine)))

    def green(self, name: str, given: Given) -> None:
        call(checks_in(*FILES)[name], given)

    def test_autostart_check_passes_an_ha_managed_guest_without_onboot(self) -> None:
        given = site(managing(), facts=guest_facts(onboot=seen(False, "api config")))
        self.green("guest_starts_with_its_node", given)

    @pytest.mark.parametrize("lock", ["backup", "suspended"])
    def test_guest_lock_check_accepts_backup_and_suspended_locks(self, lock: str) -> None:
        given = site(facts=guest_facts(config=seen({"lock": lock}, "api config")))
        self.green("guest_is_not_locked", given)

    def test_volume_checks_ignore_unused_disks_and_empty_drives(self) -> None:
        for key, text in (("unused0", "gone:x"), ("ide2", "none,media=cdrom"), ("net1", "a=b")):
            for name in (VOLUME, STORE, LASTING):
                self.green(name, site(config(**{key: text})))

    def test_efi_disk_check_passes_when_the_guest_config_gives_no_disk_size(self) -> None:
        self.green(EFI, site(config(efidisk0="local:101/vm-101-disk-0.raw,pre-enrolled-keys=1")))

    def test_usb_passthrough_check_passes_devices_given_by_spice_or_vendor_id(self) -> None:
        self.green(LASTING, site(config(usb1="spice", usb2="host=1234:abcd,usb3=1")))

    def test_guest_location_check_is_skipped_for_an_ha_managed_guest(self) -> None:
        away = HaManagedGuest(sid="vm:101", node="a2", state="started")
        moved = ha(managed=(away,)).model_copy(
            update={"guests": seen((row(101, "a2"),), "api resources")}
        )
        with pytest.raises(pytest.skip.Exception, match="high availability moves box"):
            self.green("guest_lives_where_it_is_declared", site(moved))


class TestWhatATokenIsNotShown:
    """A volume that is not in the list is gone only to who would see it there."""

    @pytest.mark.parametrize(
        ("part", "told"),
        [
            ("disk-1", "VM.Config.Disk.*pveum acl modify /vms/101"),
            ("user.yaml", "Datastore.Allocate.*pveum acl modify /storage/local"),
        ],
    )
    def test_volume_check_without_api_privileges_is_unproven_and_prints_the_pveum_command(
        self, part: str, told: str
    ) -> None:
        audit = {**RIGHTS, "/storage/local": seen(("Datastore.Audit",)), "/vms/101": seen(())}
        given = site(content("a1/local", *without(part), token_privileges=audit))
        assert_unproven(FILES, VOLUME, given, told)

    def test_missing_iso_image_fails_even_when_the_token_has_only_the_audit_privilege(self) -> None:
        audit = {**RIGHTS, "/storage/local": seen(("Datastore.Audit",)), "/vms/101": seen(())}
        given = site(content("a1/local", *without("debian"), token_privileges=audit))
        assert_red(FILES, VOLUME, given, "debian.iso does not exist")

    def test_volume_check_is_unproven_when_token_privileges_are_unknown(self) -> None:
        given = site(content("a1/local", *without("disk-1"), token_privileges={}))
        assert_unproven(FILES, VOLUME, given, "token's privileges on")

    def test_volume_check_is_unproven_when_the_storage_was_not_listed(self) -> None:
        places = {key: it for key, it in cluster().volumes_by_storage.items() if key != "a1/local"}
        assert_unproven(
            FILES, VOLUME, site(cluster(volumes_by_storage=places)), "local on a1 could not be read"
        )

    def test_guest_storage_check_is_unproven_when_storage_state_is_unknown(self) -> None:
        assert_unproven(FILES, STORE, in_store(active=None), "whether storage local is usable")

    def test_efi_check_is_unproven_when_the_volume_list_is_unreadable(self) -> None:
        places = {**cluster().volumes_by_storage, "a1/local": lost("api a1 local")}
        assert_unproven(
            FILES, EFI, site(cluster(volumes_by_storage=places)), "api a1 local: no answer"
        )

    def test_volume_check_passes_without_privileges_when_all_volumes_are_listed(self) -> None:
        call(checks_in(*FILES)[VOLUME], site(content("a1/local", *IN_LOCAL, token_privileges={})))

    @pytest.mark.parametrize(
        ("name", "changes"),
        [
            ("guest_lives_where_it_is_declared", {"guests": seen((), "api resources")}),
            (VOLUME, {"guests": seen((), "api resources")}),
            (STORE, {"storages": seen((), "api storage")}),
            ("mapped_devices_are_there", node(mapped_devices=seen({"pci": ()}, "api"))),
        ],
    )
    @pytest.mark.parametrize("pool", [False, True])
    def test_check_is_unproven_when_a_guest_storage_or_mapping_is_hidden_from_the_api_token(
        self, name: str, changes: dict[str, Any] | ProxmoxFacts, pool: bool
    ) -> None:
        """The whole of it, or the pool that it may be in."""
        whole = changes if isinstance(changes, ProxmoxFacts) else cluster(**changes)
        paths = ("/vms/101", "/storage/local", "/mapping/pci/gpu")
        if pool and name != "mapped_devices_are_there":
            paths = ("/pool/prod",)
        fixes = {path: f"pveum acl delete {path}" for path in paths}
        given = site(whole.model_copy(update={"paths_hidden_from_token": seen(fixes, "api acl")}))
        assert_unproven(FILES, name, given, "no permission to see /.*: pveum acl delete /")
        other = seen({"/vms/999": "x", "/storage/other": "x"}, "api acl")
        if name != VOLUME:
            assert_red(
                FILES,
                name,
                site(whole.model_copy(update={"paths_hidden_from_token": other})),
                "box|gone",
            )

    def test_volume_check_is_unproven_for_a_guest_that_the_api_does_not_list(self) -> None:
        given = site(cluster(guests=seen((), "api resources")))
        assert_unproven(FILES, VOLUME, given, "has no qemu guest 101")


def test_stopped_guest_with_onboot_quotes_its_failed_start() -> None:
    plan = WAITING.model_copy(update={"start_error": seen("hookscript error", "api tasks")})
    facts = guest_facts(status=seen("stopped"), onboot=seen(True))
    given = site(cluster(next_start_configs={"qemu/101": plan}), facts=facts)
    expected = "it has `onboot: 1`; its last start failed: hookscript error.*qm set 101 --onboot 0"
    assert_red(FILES, "guest_is_running", given, expected)


def test_stopped_guest_without_onboot_refers_to_the_inventory() -> None:
    given = site(facts=guest_facts(status=seen("stopped"), onboot=seen(False)))
    assert_red(FILES, "guest_is_running", given, "inventory declares it.*`running: false`")
