"""Check that the disks, firmware, images and devices that a guest needs in order to start exist.

A start fails at the first missing item, but Proxmox VE's startall task continues and reports OK.

Reads ``storage``, each storage's ``content`` and ``cluster/mapping`` from the API, and tests paths
over ssh. Only active storage is listed, because listing any other would mount or import it. Content
is filtered for each volume (PVE::Storage, ``check_volume_access``), so ``PVEAuditor`` can prove
only that a volume exists. A disk counts as missing only with ``Datastore.Allocate`` on its storage,
or with ``Datastore.Audit`` there and ``VM.Config.Disk`` on its guest. Seeing a backup needs
``Datastore.AllocateSpace`` and ``VM.Backup``, and seeing a snippet ``Datastore.Allocate``.
"""

import re
from posixpath import normpath

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.facts import (
    HostBootFacts,
    HypervisorAndBmcFacts,
    Inventory,
    LoadedSystemdUnit,
    ProxmoxFacts,
    ProxmoxGuest,
)
from blackstart.helpers.boot import VOLATILE_DIRECTORIES, is_created_at_boot
from blackstart.helpers.findings import Fix, join_fixes
from blackstart.helpers.guests import (
    GuestVolume,
    create_vm_drive,
    device_rules_with_dynamic_major,
    find_proxmox_guest,
    guest_config_source,
    guest_next_start_config,
    inactive_storage_cause,
    mapped_devices,
    missing_volumes,
    node_facts,
    parse_property_string,
    proxmox_guest_commands,
    replace_missing_vm_drive,
    require_visible_to_token,
    storage_problem,
    storage_problem_fix,
    volumes_needed_to_start,
    volumes_opened_at_start,
    with_pending_note,
)
from blackstart.helpers.storage import is_numbered_device

pytestmark = pytest.mark.check

EFI = "efidisk0"
EMPTIED = tuple(f"{root}/" for root in VOLATILE_DIRECTORIES)
GUESTS = LoadedSystemdUnit(
    name="pve-guests.service",
    load="not-found",
    active="inactive",
    sub="dead",
    enabled="",
    source="",
    where="",
    file="/usr/lib/systemd/system/pve-guests.service",
    stale=False,
    wanted_by=(),
    triggered_by=(),
)
"""A placeholder for pve-guests.service, used if the node has not loaded that unit."""
_NUMBERED = re.compile(r"^(hostpci|usb|virtiofs)[0-9]+$")
_USB_BY_ID = re.compile(r"^(0x)?[0-9a-fA-F]{4}:(0x)?[0-9a-fA-F]{4}$")


@pytest.mark.claim(severity="critical", breaks="boot", incident="2025-12-07-missing-efi-disk")
def test_uefi_guest_has_its_efi_disk(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A UEFI guest has an EFI disk, and that disk's volume exists.

    The EFI disk holds the guest's boot entries.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    config, source = guest_next_start_config(proxmox, row), guest_config_source(proxmox, row)
    if config.get("bios") != "ovmf":
        pytest.skip(f"{guest} does not use UEFI firmware ({source})")
    volumes = volumes_needed_to_start(proxmox, row)
    disk = [item for item in volumes if item.key == EFI]
    storage = next((item.store for item in volumes if item.store and not item.is_read), None)
    fix = Fix.advice(f"add an EFI disk to {guest} under Hardware")
    if storage:
        fix = with_pending_note(
            create_vm_drive(row.vmid, EFI, f"{storage}:0,efitype=4m"), is_running=row.running
        )
    expect(
        EFI in config,
        f"{guest} uses UEFI but has no {EFI} to keep its boot entries",
        evidence=source,
        fix=fix,
    )
    if missing := missing_volumes(proxmox, row, disk):
        expect(
            False,
            f"{guest} would not start: its EFI disk {missing[0].volid} does not exist",
            evidence=(source, _content_list_source(proxmox, row.node, missing[0].store)),
            fix=_missing_efi_disk_fix(proxmox, row, missing[0]),
        )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_secure_boot_knows_the_certificates_of_2023(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """A guest with Secure Boot has Microsoft's 2023 certificates.

    Otherwise an update that installs a boot loader signed only with those certificates makes the
    next start fail (qm(1), Certificate Expiration).

    Notes: ``pre-enrolled-keys=1`` needs ``ms-cert=2023k``. Not checked: who signed the guest's boot
    loader, which is visible only inside the guest.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    config, source = guest_next_start_config(proxmox, row), guest_config_source(proxmox, row)
    disk = parse_property_string(config.get(EFI, ""), "volume")
    if config.get("bios") != "ovmf" or disk.get("pre-enrolled-keys") != "1":
        pytest.skip(f"{guest} does not use Secure Boot ({source})")
    expect(
        disk.get("ms-cert") == "2023k",
        f"{guest} has only the Secure Boot certificates of {disk.get('ms-cert', '2011')}, so it "
        "may not boot after a boot loader update",
        evidence=source,
        fix="with Proxmox VE 9.1 or later, and the guest off, enroll the new certificates "
        "(enroll-efi-keys in qm(1)); in a Windows guest, suspend BitLocker first",
    )


@pytest.mark.claim(severity="critical", breaks="boot", incident="2025-12-07-missing-efi-disk")
def test_every_volume_is_on_its_store(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """Every volume that the guest needs in order to start exists.

    A missing disk, TPM state, cloud-init drive, ISO image or snippet makes the start fail.

    Notes: Includes hook scripts. Proxmox VE generates the cloud-init image itself at each start.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    others = [item for item in volumes_needed_to_start(proxmox, row) if item.key != EFI]
    missing = missing_volumes(proxmox, row, others)
    expect(
        not missing,
        f"{guest} would not start: "
        + ", ".join(f"{item.key} {item.volid} does not exist" for item in missing),
        evidence=(
            guest_config_source(proxmox, row),
            *(_content_list_source(proxmox, row.node, item.store) for item in missing),
        ),
        fix=join_fixes(_missing_volume_fix(row, volume) for volume in missing),
    )


@pytest.mark.claim(severity="critical", breaks="boot", incident="2025-12-07-missing-efi-disk")
def test_every_store_of_the_guest_is_usable(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """Every storage that the guest needs exists, is enabled and active on its node, and has free
    space.

    Notes: The storage must also be allowed for that node and content type. Free space matters only
    where images can grow.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    troubles = {
        trouble: item.store
        for item in volumes_needed_to_start(proxmox, row)
        if (trouble := storage_problem(proxmox, row, item)) is not None
    }
    expect(
        not troubles,
        f"{guest} would not start: {'; '.join(troubles)}",
        evidence=(
            guest_config_source(proxmox, row),
            proxmox.storages.source,
            node_facts(proxmox, row.node).storages.source,
        ),
        fix=join_fixes(
            storage_problem_fix(trouble, store, row.node) for trouble, store in troubles.items()
        ),
        because=inactive_storage_cause(proxmox, row),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_host_paths_of_the_guest_are_there(
    guest: str,
    proxmox: ProxmoxFacts,
    hypervisor_and_bmc_facts: HypervisorAndBmcFacts,
    inventory: Inventory,
    host_boot_facts: BootFactsByHost,
) -> None:
    """Every host disk, device and bind mount that is passed to the guest exists.

    Notes: A path under /run, /tmp or /dev/shm must be created at each boot by tmpfiles.d, a unit or
    a boot script. Not checked: whether these paths are mounted before the guests start, which the
    boot graph shows.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    paths = [
        item
        for item in volumes_opened_at_start(guest_next_start_config(proxmox, row))
        if item.is_path
    ]
    if not paths:
        pytest.skip(f"{guest} uses no path on its host ({guest_config_source(proxmox, row)})")
    if row.node not in hypervisor_and_bmc_facts.host_paths_of_guests:
        raise Unproven(f"the files on {row.node} were not inspected")
    files = hypervisor_and_bmc_facts.host_paths_of_guests[row.node]
    there = value_of(files).exists
    missing = [item for item in paths if not there.get(item.volid, False)]
    expect(
        not missing,
        f"{guest} would not start: "
        + ", ".join(f"{item.key} {item.volid} is not on {row.node}" for item in missing),
        evidence=(guest_config_source(proxmox, row), files.source),
        fix=f"restore what is missing on {row.node}, or remove its line "
        f"({', '.join(dict.fromkeys(item.key for item in missing))}) from "
        f"/etc/pve/{'lxc' if row.kind == 'lxc' else 'qemu-server'}/{row.vmid}.conf",
    )
    if volatile := [item for item in paths if _normalized_host_path(item).startswith(EMPTIED)]:
        _expect_paths_recreated_at_boot(
            guest, volatile, proxmox, row, boot_facts(host_boot_facts, row.node)
        )


def _normalized_host_path(item: GuestVolume) -> str:
    return re.sub("^/var/run/", "/run/", normpath(item.volid))


def _expect_paths_recreated_at_boot(
    guest: str,
    paths: list[GuestVolume],
    proxmox: ProxmoxFacts,
    row: ProxmoxGuest,
    facts: HostBootFacts,
) -> None:
    """Fail the check if nothing recreates one of these paths at boot before the guests start."""
    starter = next((it for it in value_of(facts.units) if it.name == GUESTS.name), GUESTS)
    lost = [
        item
        for item in paths
        if not is_created_at_boot(_normalized_host_path(item), starter, facts)
    ]
    config = guest_next_start_config(proxmox, row)
    if lost and ("hookscript" in config or "lxc.hook.pre-start" in config.get("lxc", "")):
        raise Unproven(
            f"the path {lost[0].volid} is deleted at boot, but the hook script of "
            f"{guest} may recreate it"
        )
    expect(
        not lost,
        f"{guest} would not start: "
        + ", ".join(
            f"{it.key} {it.volid} is deleted at boot, and nothing recreates it" for it in lost
        ),
        evidence=(guest_config_source(proxmox, row), facts.volatile_path_uses.source),
        fix=f"on {row.node}, move the path to a disk, or add this to a .conf file in "
        "/etc/tmpfiles.d: "
        + " and ".join(f"d {_normalized_host_path(item)} 0755 USER GROUP" for item in lost),
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_devices_are_passed_through_by_a_lasting_name(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory
) -> None:
    """Passed-through devices are identified by persistent names.

    ``/dev/sdX``, a PCI address or a USB port may refer to a different device after a hardware
    change (qm(1)).

    Notes: A container's ``lxc.cgroup2.devices.allow`` must not use a dynamic major number, such as
    that of /dev/nvidia-uvm.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    config = guest_next_start_config(proxmox, row)
    moving = [
        f"{it.key} {it.volid}"
        for it in volumes_opened_at_start(config)
        if is_numbered_device(it.volid)
    ]
    for key, text in sorted(config.items()):
        match = _NUMBERED.match(key)
        parts = parse_property_string(text, "host")
        if match is None or "mapping" in parts or match[1] == "virtiofs":
            continue
        host = parts.get("host", "")
        if match[1] == "hostpci" or (host != "spice" and not _USB_BY_ID.match(host)):
            moving.append(f"{key} {host}")
    expect(
        not moving,
        f"{guest} uses {', '.join(moving)}, which may be a different device after a reboot or a "
        "hardware change",
        evidence=guest_config_source(proxmox, row),
        fix="use the name in /dev/disk/by-id, /dev/dri/by-path or /dev/serial/by-id; map PCI and "
        "USB devices (Datacenter > Resource Mappings), and give the guest the mapping",
    )
    rules = device_rules_with_dynamic_major(config)
    expect(
        not rules,
        f"{guest} gets access to devices by a major number that may change at each boot: "
        + ", ".join(rules),
        evidence=guest_config_source(proxmox, row),
        fix="replace the devices.allow rule and its lxc.mount.entry with the device's "
        "path, under Resources > Add > Device Passthrough",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_mapped_devices_are_there(guest: str, proxmox: ProxmoxFacts, inventory: Inventory) -> None:
    """Every mapped device or directory of the guest exists, unchanged, on its node.

    Notes: Applies to Proxmox VE resource mappings. Not checked: IOMMU groups of unmapped devices,
    because only a mapping records the earlier group.
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    used = mapped_devices(guest_next_start_config(proxmox, row))
    if not used:
        pytest.skip(f"{guest} uses no mapped device ({guest_config_source(proxmox, row)})")
    mappings = node_facts(proxmox, row.node).mapped_devices
    found = value_of(mappings)
    wrong = []
    for key, kind, name in used:
        entry = next((item for item in found.get(kind, ()) if item.id == name), None)
        if entry is None:
            require_visible_to_token(proxmox, f"/mapping/{kind}/{name}")
            wrong.append(f"{key}: there is no resource mapping {name}")
        else:
            wrong += [f"{key}: {name}: {problem}" for problem in entry.problems]
    expect(
        not wrong,
        f"{guest} would not start: {'; '.join(wrong)}",
        evidence=(guest_config_source(proxmox, row), mappings.source),
        fix=f"correct the mapping for {row.node} under Datacenter > Resource Mappings",
    )


def _content_list_source(proxmox: ProxmoxFacts, node: str, store: str | None) -> str:
    seen = proxmox.volumes_by_storage.get(f"{node}/{store}")
    return seen.source if seen is not None else f"no content list of storage {store}"


def _missing_efi_disk_fix(proxmox: ProxmoxFacts, row: ProxmoxGuest, disk: GuestVolume) -> Fix:
    """Return the fix that allocates an EFI disk like the missing one, unless more is missing.

    A new volume gets the first free name, which could be that of another missing disk.
    """
    neighbours = [
        volume
        for volume in volumes_needed_to_start(proxmox, row)
        if volume.store == disk.store and volume != disk and not volume.is_read
    ]
    if missing_volumes(proxmox, row, neighbours):
        return Fix.advice(
            f"other disks of the guest are missing too, so check that {disk.store} is mounted "
            "before you restore anything"
        )
    options = parse_property_string(guest_next_start_config(proxmox, row)[EFI], "volume")
    drive = f"{disk.store}:0,efitype=4m"
    if disk.volid.endswith(".qcow2"):  # a raw disk would rule out snapshots of the guest
        drive += ",format=qcow2"
    if options.get("pre-enrolled-keys") == "1":
        drive += ",pre-enrolled-keys=1"
    fix = replace_missing_vm_drive(row.vmid, EFI, drive, missing=disk.volid)
    return with_pending_note(fix, is_running=row.running)


def _missing_volume_fix(row: ProxmoxGuest, volume: GuestVolume) -> Fix:
    key = volume.key
    if volume.is_cloud_init:
        drive = f"{volume.store}:cloudinit"
        fix = replace_missing_vm_drive(row.vmid, key, drive, missing=volume.volid)
        return fix.as_advice("with the guest off")
    if volume.cdrom:
        eject = proxmox_guest_commands(row).set_option(key, "none,media=cdrom")
        return eject.as_advice("restore the image, or if the guest does not need it")
    if key in ("hookscript", "cicustom"):
        return Fix.advice(f"restore the file, or remove it from the guest's option {key}")
    return Fix.advice(
        f"restore disk {key} from a backup, or point it at the volume that holds the data"
    )
