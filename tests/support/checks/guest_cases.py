"""Failing cases for the checks of a guest's start."""

from blackstart.model.hypervisors.proxmox_facts import (
    GuestNextStartConfig,
    PendingGuestConfigChange,
    ProxmoxResourceMapping,
)
from blackstart.model.snapshots.readiness import HostPathFacts
from blackstart.model.values.observed import Observed
from tests.support.checks.proxmox_cases import (
    Given,
    config,
    content,
    guest_facts,
    managing,
    node,
    site,
    stores,
    without,
)
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.proxmox_site import CONFIG, GIB, cluster, readiness, row, state

WAITING = GuestNextStartConfig(
    config=seen(CONFIG, "api config"),
    pending=seen((PendingGuestConfigChange(key="memory", now="4096", then="8192"),), "api pending"),
)
STORE = "every_store_of_the_guest_is_usable"
VOLUME = "every_volume_is_on_its_store"
EFI = "uefi_guest_has_its_efi_disk"
SECURE = "secure_boot_knows_the_certificates_of_2023"
LASTING = "devices_are_passed_through_by_a_lasting_name"
BROKEN_TOOLS = "500 short read on command socket (16 != 0)"
NET = {"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0"}


def in_store(**changes: object) -> Given:
    """The guest's node, whose store ``local`` is in this state."""
    return site(node(storages=seen((state("local", **changes),), "api a1 storage")))


RED: list[tuple[str, Given, str]] = [
    (
        "guest_starts_with_its_node",
        site(facts=guest_facts(onboot=seen(False, "api config"))),
        "box would stay off.*qm set 101 --onboot 1",
    ),
    (
        "guest_is_started_by_high_availability",
        site(managing(requested="stopped")),
        "box: the requested state is stopped and the current state is started",
    ),
    (
        "guest_is_started_by_high_availability",
        site(managing(state="error")),
        "is error.*ha-manager set vm:101",
    ),
    (
        "guest_is_started_by_high_availability",
        site(managing(requested="ignored", state="ignored")),
        "box: the requested state is ignored and the current state is ignored",
    ),
    (
        "node_reports_the_status_of_the_guest",
        site(facts=guest_facts(status=Observed(source="api status", error=BROKEN_TOOLS))),
        r"status of box cannot be queried: 500 short read.*qm status 101",
    ),
    (
        "guest_is_running",
        site(facts=guest_facts(status=seen("stopped", "api status"))),
        "box is stopped.*qm start 101",
    ),
    (
        "guest_is_running",
        site(managing(state="error"), facts=guest_facts(status=seen("stopped", "api status"))),
        "its HA state is error.*--state disabled && sleep 30 && ha-manager set .* started",
    ),
    (
        "guest_is_not_locked",
        site(facts=guest_facts(config=seen({"lock": "migrate"}, "api config"))),
        r"box is locked \(migrate\).*qm unlock 101",
    ),
    (
        "guest_runs_once_it_is_started",
        site(facts=guest_facts(config=seen({"freeze": "1"}, "api config"))),
        "has freeze set.*qm set 101 --delete freeze",
    ),
    (
        "guest_boots_from_a_disk_that_it_has",
        site(config(boot="order=virtio0;net0", **NET)),
        "would boot from none of its disks.*order=scsi0;scsi1;net0",
    ),
    (
        "guest_boots_from_a_disk_that_it_has",
        site(config(boot="order=ide2;sata0;scsi0")),
        "would boot from sata0",
    ),
    (
        "no_change_waits_for_the_next_start",
        site(cluster(next_start_configs={**cluster().next_start_configs, "qemu/101": WAITING})),
        "memory: 4096 -> 8192.*restart the guest",
    ),
    (
        "guest_lives_where_it_is_declared",
        site(cluster(guests=seen((row(101, "a2"),), "api resources"))),
        "declared on a1 but is on a2",
    ),
    (
        "guest_lives_where_it_is_declared",
        site(cluster(guests=seen((), "api resources"))),
        "is on no node",
    ),
    (
        "pinned_machine_is_known",
        site(config(machine="pc-q35-4.0")),
        "box would not start: .*pc-q35-4.0, which QEMU on a1 does not have.*a newer version",
    ),
    (EFI, site(config(efidisk0=None)), "box uses UEFI but has no efidisk0.*qm set 101 --efidisk0"),
    (
        EFI,
        site(content("a1/local", *without("disk-0"))),
        "local:101/vm-101-disk-0.raw does not exist.*--delete efidisk0",
    ),
    *(
        (
            SECURE,
            site(config(efidisk0=f"local:101/vm-101-disk-0.raw,pre-enrolled-keys=1{more}")),
            f"box has only the Secure Boot certificates of {told},.*enroll-efi-keys",
        )
        for more, told in (("", "2011"), (",ms-cert=2023w", "2023w"))
    ),
    *(
        (
            VOLUME,
            site(content("a1/local", *without(part))),
            f"{key} .*local:.*{part}.* does not exist.*{fix}",
        )
        for part, key, fix in (
            ("disk-1", "scsi0", "restore disk scsi0"),
            ("disk-2", "tpmstate0", "restore disk tpmstate0"),
            ("debian.iso", "sata0", "--sata0 none,media=cdrom"),
            ("user.yaml", "cicustom", "option cicustom"),
        )
    ),
    (
        STORE,
        site(config(scsi0="local-lvm:101/vm-101-disk-1.raw,size=4G")),
        "storage local-lvm does not exist.*add the storage",
    ),
    (STORE, site(stores(local={"disabled": True})), "is disabled.*pvesm set local --disable 0"),
    (STORE, site(config(scsi2="fast:vm-101-disk-3")), "storage fast is restricted to a2"),
    (
        STORE,
        site(stores(local={"content": ("images", "snippets")})),
        "storage local does not allow the content type iso.*pvesm set local --content",
    ),
    (
        STORE,
        site(stores(local={"content": ("none",)})),
        "storage local does not allow the content type images",
    ),
    (STORE, in_store(active=False), "storage local is not active on a1.*pvesm status"),
    (STORE, in_store(used=100 * GIB), r"storage local is full on a1 \(100%\)"),
    (
        "host_paths_of_the_guest_are_there",
        site(
            hypervisor_and_bmc_facts=readiness(
                host_paths_of_guests={"a1": seen(HostPathFacts(exists={}, arc_least=0), "ssh a1")}
            )
        ),
        "scsi1 /dev/disk/by-id/ata-X is not on a1",
    ),
    *(
        (LASTING, site(config(**{key: text})), f"{key} {told}")
        for key, text, told in (
            ("scsi1", "/dev/sdb,size=1T", "/dev/sdb"),
            ("hostpci1", "0000:01:00.0,pcie=1", "0000:01:00.0"),
            ("usb1", "host=1-1.2", "1-1.2"),
        )
    ),
    (
        "mapped_devices_are_there",
        site(node(mapped_devices=seen({"pci": ()}, "api a1 mappings"))),
        "hostpci0: there is no resource mapping gpu",
    ),
    (
        "mapped_devices_are_there",
        site(
            node(
                mapped_devices=seen(
                    {"pci": (ProxmoxResourceMapping(id="gpu", problems=("id changed",)),)}, "api"
                )
            )
        ),
        "hostpci0: gpu: id changed",
    ),
    (
        "mapped_devices_are_there",
        site(config(virtiofs0="dirid=media,cache=auto")),
        "virtiofs0: there is no resource mapping media",
    ),
]
