"""Reading a virtual machine's definition, and adapting it to start in its host's twin."""

from xml.etree.ElementTree import fromstring

import pytest

from blackstart.copies.twin.guests import libvirt, proxmox, survey
from blackstart.copies.twin.guests.model import PARKED_MIB, VmDrive
from blackstart.copies.twin.judge import OmittedVmDevices
from tests.unit.copies.twin.guests.definitions import (
    BRIDGE,
    MAC,
    config,
    disk,
    domain,
    libvirt_vm,
    proxmox_vm,
)

GPU = "<hostdev mode='subsystem' type='pci'/>"
OVMF = "<loader type='pflash'>/fw/OVMF_CODE.fd</loader><nvram>/nv/web.fd</nvram>"


def device_of(vm, model):
    return next(it for it in vm.devices if it.startswith(model))


def test_libvirt_nic_keeps_its_pci_address_in_the_guests_twin():
    port = "<controller type='pci' index='1' model='pcie-root-port'/>"
    address = "<address type='pci' bus='0x01' slot='0x00' function='0x0'/></interface>"
    vm = libvirt_vm(disk() + port + BRIDGE.replace("</interface>", address), "pc-q35-9.2")
    assert device_of(vm, "virtio-net").endswith(f"mac={MAC},romfile=,bus=pci.1,addr=0x0.0")
    assert vm.devices[0] == "pcie-root-port,chassis=1,id=pci.1"


def test_libvirt_boot_order_of_disks_becomes_qemus_boot_index():
    second = disk("/srv/b.raw", target="vdb", more="<boot order='1'/>")
    vm = libvirt_vm(disk() + second)
    assert [it for it in vm.devices if "bootindex" in it] == [
        "virtio-blk-pci,drive=disk1,bootindex=1"
    ]


def test_libvirt_uefi_guest_uses_its_own_firmware_and_variables():
    assert libvirt_vm(firmware=OVMF).drives[1:] == (
        VmDrive("firmware", "/fw/OVMF_CODE.fd"),
        VmDrive("variables", "/nv/web.fd"),
        VmDrive("template", "/fw/OVMF_VARS.fd"),
    )


def test_comma_in_a_disk_serial_adds_no_qemu_option():
    vm = libvirt_vm(disk(more="<serial>a,file=/etc/shadow</serial>"))
    assert device_of(vm, "virtio-blk").endswith("serial=a,,file=/etc/shadow")


@pytest.mark.parametrize(
    ("saved", "obstacle"),
    [
        ("", "no saved definition"),
        ("<domain", "could not be parsed"),
        (domain().replace("x86_64", "aarch64"), "its architecture is aarch64"),
        (domain(disk().replace("type='file'", "type='network'")), "vda is remote or encrypted"),
        (domain(disk(bus="xen")), "on the bus xen"),
    ],
    ids=["transient", "damaged", "arm64", "network disk", "unknown bus"],
)
def test_parsing_an_unsupported_libvirt_domain_gives_the_reason_why_it_gets_no_twin(
    saved, obstacle
):
    assert obstacle in libvirt.parse("web", saved, "<domstatus/>").obstacle


@pytest.mark.parametrize(
    ("vm", "omitted"),
    [
        (libvirt_vm(), OmittedVmDevices()),
        (libvirt_vm(disk() + GPU + "<tpm/>"), OmittedVmDevices(pci=True, tpm=True)),
        (libvirt_vm(disk() + "<hostdev type='usb'/>"), OmittedVmDevices(usb=True)),
        (libvirt_vm(firmware="<boot dev='network'/>"), OmittedVmDevices(boot_medium=True)),
        (proxmox_vm(), OmittedVmDevices()),
        (proxmox_vm(hostpci0="01:00", usb0="host=1a86:55d4"), OmittedVmDevices(pci=True, usb=True)),
        (proxmox_vm(boot="order=net0;scsi0"), OmittedVmDevices(boot_medium=True)),
    ],
)
def test_passthrough_and_tpm_devices_of_a_vm_are_recorded_as_omitted_from_its_twin(vm, omitted):
    assert (vm.obstacle, vm.omitted) == ("", omitted)


def test_libvirt_domain_reduced_to_a_stub_needs_no_kvm_and_keeps_only_its_disk_and_nic():
    large = domain(disk() + BRIDGE + GPU, more="<cpu mode='host-passthrough'/>")
    parked = fromstring(libvirt.park(large.replace("65536", str(64 << 20))))
    assert (parked.get("type"), parked.findtext("memory")) == ("qemu", str(PARKED_MIB))
    assert [it.tag for it in parked.find("devices")] == ["disk", "interface"]
    assert (parked.find("cpu"), parked.find("vcpu").attrib) == (None, {})


def test_proxmox_config_parser_applies_pending_changes_and_ignores_snapshot_sections():
    pending = "[PENDING]\nmemory: 2048\ndelete: net0\n[before-upgrade]\nmemory: 99\n"
    vm = proxmox.parse("100", config() + pending)
    assert (vm.memory_mib, vm.nics, vm.label) == (2048, (), "100 (web)")


def test_twin_of_a_proxmox_vm_has_its_first_nic_in_pci_slot_18():
    assert device_of(proxmox_vm(), "virtio-net").endswith("bus=pci.0,addr=0x12")


def test_proxmox_efi_disk_supplies_the_uefi_variables():
    vm = proxmox_vm(bios="ovmf", machine="q35", efidisk0="local:100/efi.qcow2,efitype=4m")
    assert VmDrive("variables", "local:100/efi.qcow2", "qcow2") in vm.drives
    assert vm.needs_smm


def test_proxmox_cloud_init_address_is_recorded_for_its_nic():
    assert proxmox_vm(ipconfig0="ip=192.0.2.20/24,gw=192.0.2.1").addresses == {MAC: "192.0.2.20/24"}


def test_proxmox_placeholder_vm_starts_paused_and_keeps_its_disk_nic_and_hookscript():
    saved = config(memory="32768", cpu="host", hostpci0="01:00", hookscript="local:snippets/a.sh")
    parked = proxmox.next_config(proxmox.park(saved))
    assert (parked["kvm"], parked["freeze"], parked["memory"]) == ("0", "1", str(PARKED_MIB))
    assert {"scsi0", "net0", "hookscript"} <= parked.keys()
    assert not {"cpu", "hostpci0"} & parked.keys()


@pytest.mark.parametrize(("on_boot", "restored"), [("start", {"web"}), ("ignore", set())])
def test_vm_without_autostart_is_expected_to_resume_only_if_libvirt_guests_on_boot_is_start(
    on_boot, restored
):
    machines = f"@@ libvirt web\n{domain()}\n@@ running web\n<domstatus/>".splitlines()
    found = survey.parse(machines, [f'ON_BOOT="{on_boot}"'])
    assert ([it.id for it in found.vms], found.restored) == (["web"], restored)
