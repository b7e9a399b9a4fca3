"""Choose the QEMU devices that imitate a host, so that its disks and NICs keep their names."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from blackstart.copies.twin.emulator import ARM, QemuInstallation
from blackstart.copies.twin.host import HostDisk, HostHardwareProfile, HostNic

Address = tuple[int, int, int]
"""A PCI bus, slot and function."""
_CONTROLLERS = {
    "virtio_blk": "virtio",
    "virtio_scsi": "scsi",
    "ahci": "sata",
    "nvme": "nvme",
    "usb-storage": "usb",
    "uas": "usb",
}
_NIC_MODELS = ("e1000", "e1000e", "vmxnet3")
_VIRTIO_NIC = "virtio-net-pci,speed=1000,duplex=full"  # a bond needs the speed
_CHIPSET = {(0, 0), (31, 0), (31, 2), (31, 3)}
EMULATED_CPU = "qemu64,-svm,-cx16,+ssse3,+sse4.1,+sse4.2,+popcnt"
"""An AMD model: on an Intel one Linux isolates page tables, which is very slow to emulate."""
FULL_EMULATED_CPU = "max,-vmx,-svm,-la57"
"""Has every instruction that QEMU emulates, including cx16; see docs/development/pitfalls.md."""
_NESTING = "+svm,+npt,+xsave,+xsaveopt,+xgetbv1,+avx"
"""Without cx16, a QEMU in the twin needs AVX for its 128-bit atomic operations."""
_SATA_PORTS = 6
_SERIAL_LENGTH = 20
"""QEMU refuses a longer serial number, except for a SCSI disk with its own ``device_id``."""
_PATH_NAME = re.compile(r"enp(\d+)s(\d+)(?:f(\d))?")
_SLOT_NAME = re.compile(r"ens(\d+)")
_ONBOARD_NAME = re.compile(r"eno(\d+)")
_OTHER_PREDICTABLE_NAME = re.compile(r"en[opsPdXab]\d.*|en[ops]\d+\D.*|em\d+|p\d+p\d+")


@dataclass
class QemuDevices:
    """QEMU's arguments for a host's devices, and where they differ from the real ones.

    Disk number N uses the block node ``diskN``, NIC number N the backend ``netN``.

    Attributes:
        other_controllers: Disks whose controller QEMU does not have.
        other_names: NICs that get another name in the twin.
        other_drivers: NICs that the host's configuration may select by a driver that QEMU lacks.
    """

    arguments: list[str] = field(default_factory=list)
    other_controllers: list[HostDisk] = field(default_factory=list)
    other_names: list[HostNic] = field(default_factory=list)
    other_drivers: list[HostNic] = field(default_factory=list)


def escape(value: str) -> str:
    """Make text of the host a single value of a QEMU option."""
    return re.sub(r"[^ -~]", "_", value).replace(",", ",,")


def needs_full_cpu(host: HostHardwareProfile) -> bool:
    """Return whether a host refuses to boot without cx16, as Enterprise Linux does."""
    return "rhel" in host.distributions


def board(
    host: HostHardwareProfile,
    emulator: QemuInstallation,
    cpus: int,
    *,
    nested: bool = False,
    full_cpu: bool = False,
) -> list[str]:
    """Return the arguments for the chipset and the processor.

    ``TwinVmSpec`` describes the options.
    """
    if host.architecture == ARM:
        machine = "virt,dump-guest-core=off"
        return ["-machine", machine, "-accel", "tcg,tb-size=256", "-cpu", "cortex-a72", "-smp", "1"]
    chipset = ["-machine", "q35,sata=off,smbus=off,vmport=off,dump-guest-core=off"]
    if emulator.kvm:
        return [
            *chipset,
            "-accel",
            "kvm",
            "-cpu",
            "host" if nested else "host,-vmx,-svm",
            "-smp",
            str(min(host.cpus, cpus)),
        ]
    # docs/development/pitfalls.md has the reasons for one processor and for masking cx16.
    model = FULL_EMULATED_CPU if full_cpu or needs_full_cpu(host) else EMULATED_CPU
    if nested:
        model = model.replace("-svm", _NESTING)
    return [*chipset, "-accel", "tcg,tb-size=256", "-cpu", model, "-smp", "1"]


def devices(host: HostHardwareProfile, boot_order: Sequence[int]) -> QemuDevices:
    """Lay out the host's NICs and disks on a q35 machine, or for arm64 as virtio devices."""
    if host.architecture == ARM:
        return _virtio_devices(host)
    layout = _QemuDeviceBuilder()
    layout.add_nics(host.nics)
    layout.device(f"VGA,{layout.free_slot()}")
    layout.device(f"virtio-rng-pci,{layout.free_slot()}")
    for index, disk in enumerate(host.disks):
        # OVMF would put a boot index before the host's own boot entries. Index 0 is for -kernel.
        boot = f",bootindex={boot_order.index(index) + 1}" if host.efi is None else ""
        layout.add_disk(disk, f"drive=disk{index}{boot}")
    layout.result.arguments += smbios(host.dmi)
    if host.selects_nics_by_driver:
        imitated = (*_NIC_MODELS, "virtio_net")
        layout.result.other_drivers += (it for it in host.nics if it.driver not in imitated)
    return layout.result


def lost_disk_names(host: HostHardwareProfile) -> list[str]:
    """Return the names in /dev/disk/by-id that the host's configuration uses and its twin lacks.

    QEMU's NVMe and USB disks have fixed model names, and Linux ignores their EUI and NGUID.
    """
    return [
        path
        for path in host.configured_disks
        if path in host.block_devices and re.search(r"/(nvme|usb|mmc)-(?!QEMU)", path)
    ]


def _virtio_devices(host: HostHardwareProfile) -> QemuDevices:
    """List the devices in the host's order, by which the generic initramfs renames them."""
    options = [
        *(_nic(replace(nic, driver=""), index) for index, nic in enumerate(host.nics)),
        *(
            f"virtio-blk-pci,drive=disk{index},logical_block_size={disk.logical},"
            f"physical_block_size={disk.physical}"
            for index, disk in enumerate(host.disks)
        ),
        "virtio-rng-pci",
    ]
    return QemuDevices(
        arguments=[word for device in options for word in ("-device", device)],
        other_drivers=list(host.nics) if host.selects_nics_by_driver else [],
    )


def smbios(dmi: Mapping[str, str]) -> Iterator[str]:
    """Keep the machine's identity: cloud-init takes another one for a new instance."""
    keys = {"sys_vendor": "manufacturer", "product_name": "product", "product_serial": "serial"}
    values = [f"{option}={escape(dmi[key])}" for key, option in keys.items() if key in dmi]
    if re.fullmatch(r"\w{8}(-\w{4}){3}-\w{12}", identity := dmi.get("product_uuid", "")):
        values.append(f"uuid={identity}")
    if values:
        yield from ("-smbios", ",".join(["type=1", *values]))
    if tag := dmi.get("chassis_asset_tag"):
        yield from ("-smbios", f"type=3,asset={escape(tag)}")


class _QemuDeviceBuilder:
    def __init__(self) -> None:
        self.result = QemuDevices()
        # With ACPI hotplug every slot has a number, and udev would name each NIC after it.
        self.result.arguments += ["-global", "ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"]
        self._slots = {slot for slot, _ in _CHIPSET}
        self._counts: dict[str, int] = {}

    def device(self, options: str) -> None:
        self.result.arguments += ["-device", options]

    def free_slot(self) -> str:
        """Take the next function on the root bus, outside the slots that NICs have."""
        number = self._count("function")
        slot = [slot for slot in range(1, 31) if slot not in self._slots][number // 8]
        return f"bus=pcie.0,addr={slot:#x}.{number % 8}" + ",multifunction=on" * (number % 8 == 0)

    def _count(self, kind: str) -> int:
        self._counts[kind] = self._counts.get(kind, -1) + 1
        return self._counts[kind]

    # --- NICs. systemd.net-naming-scheme(7) says how udev names them.

    def add_nics(self, nics: Sequence[HostNic]) -> None:
        addresses: dict[Address, int] = {}
        for index, nic in enumerate(nics):
            address = _pci_address(nic)
            if address and address not in addresses and (address[0] or address[1:] not in _CHIPSET):
                addresses[address] = index
        self._slots |= {slot for bus, slot, _ in addresses if bus == 0}
        self._add_bridges(sorted({bus for bus, _, _ in addresses} - {0}))
        for bus, slot in sorted({address[:2] for address in addresses}):
            place = f"bus={f'pci{bus}' if bus else 'pcie.0'},addr={slot:#x}"
            own = {it[2]: index for it, index in addresses.items() if it[:2] == (bus, slot)}
            shared = any(own) or nics[own[0]].name.endswith("f0")
            if 0 not in own and (bus or slot not in (0, 31)):
                self.device(f"pci-testdev,{place}.0,multifunction=on")
            for function, index in sorted(own.items()):
                multifunction = ",multifunction=on" * (shared and function == 0)
                self.device(f"{_nic(nics[index], index)},{place}.{function}{multifunction}")
        for index, nic in enumerate(nics):
            if index not in addresses.values():
                self._add_unplaced_nic(nic, index)

    def _add_bridges(self, buses: Sequence[int]) -> None:
        """Add a PCI bridge for each bus. Empty bridges fill the gaps in the numbering."""
        last = 0
        for bus in buses:
            if gap := bus - last - 1:
                self._add_bridge(f"gap{bus}", gap - 1)
            self._add_bridge(f"pci{bus}", 0)
            last = bus

    def _add_bridge(self, name: str, more_buses: int) -> None:
        options = "shpc=off" + f",bus-reserve={more_buses}" * bool(more_buses)
        chassis = self._count("chassis") + 1
        self.device(f"pci-bridge,id={name},chassis_nr={chassis},{options},{self.free_slot()}")

    def _add_unplaced_nic(self, nic: HostNic, index: int) -> None:
        if nic.name.startswith("enx"):
            self.device(f"usb-net,netdev=net{index},id=nic{index},mac={nic.mac},{self._usb()}")
        elif slot := _SLOT_NAME.fullmatch(nic.name):
            port = f"id=slot{index},chassis={self._count('chassis') + 1},slot={slot[1]}"
            self.device(f"pcie-root-port,{port},{self.free_slot()}")
            self.device(f"{_nic(nic, index)},bus=slot{index}")
        else:
            self.device(f"{_nic(nic, index)},{self.free_slot()}")
            if onboard := _ONBOARD_NAME.fullmatch(nic.name):
                entry = f"designation=LAN,kind=ethernet,instance={onboard[1]},pcidev=nic{index}"
                self.result.arguments += ["-smbios", f"type=41,{entry}"]
            elif _OTHER_PREDICTABLE_NAME.fullmatch(nic.name):
                self.result.other_names.append(nic)

    # --- Disks.

    def _usb(self) -> str:
        if self._count("usb") == 0:
            self.device(f"qemu-xhci,id=usb,p2=15,p3=15,{self.free_slot()}")
        return "bus=usb.0"

    def add_disk(self, disk: HostDisk, drive: str) -> None:
        kind = _CONTROLLERS.get(disk.driver)
        if kind == "sata" and disk.logical != 512:
            kind = None
        if kind is None:
            self.result.other_controllers.append(disk)
            kind = "sata" if disk.vendor == "ATA" and disk.logical == 512 else "scsi"
        common = f"{drive},logical_block_size={disk.logical},physical_block_size={disk.physical}"
        if serial := disk.serial[: 36 if kind == "scsi" else _SERIAL_LENGTH]:
            common += f",serial={escape(serial)}"
        wwn = f",wwn={disk.wwn}" if re.fullmatch(r"0x[0-9a-f]{16}", disk.wwn) else ""
        rotation = f",rotation_rate={7200 if disk.rotational else 1}"
        if kind == "virtio":
            self.device(f"virtio-blk-pci,{common},{self.free_slot()}")
        elif kind == "sata":
            number, port = divmod(self._count("sata"), _SATA_PORTS)
            if port == 0:
                self.device(f"ich9-ahci,id=sata{number},{self.free_slot()}")
            model = f",model={escape(disk.model[:40])}" * bool(disk.model)
            self.device(f"ide-hd,bus=sata{number}.{port},{common}{model}{wwn}{rotation}")
        elif kind == "scsi":
            if (target := self._count("scsi")) == 0:
                self.device(f"virtio-scsi-pci,id=scsi,{self.free_slot()}")
            names = f"vendor={escape(disk.vendor[:8])},product={escape(disk.model[:16])}"
            if len(serial) > _SERIAL_LENGTH:
                names += f",device_id={escape(serial[:_SERIAL_LENGTH])}"
            self.device(f"scsi-hd,bus=scsi.0,scsi-id={target},{common},{names}{wwn}{rotation}")
        elif kind == "usb":
            self.device(f"usb-storage,{self._usb()},{common}")
        else:
            self._add_nvme(disk, drive)

    def _add_nvme(self, disk: HostDisk, drive: str) -> None:
        name = f"nvme{self._count('nvme')}"
        self.device(f"nvme,id={name},serial={escape(disk.serial[:20] or name)},{self.free_slot()}")
        sizes = f"logical_block_size={disk.logical},physical_block_size={disk.physical}"
        eui = re.fullmatch(r"eui\.([0-9a-f]{16})", disk.wwn)
        self.device(f"nvme-ns,bus={name},{drive},{sizes}" + (f",eui64=0x{eui[1]}" if eui else ""))


def _pci_address(nic: HostNic) -> Address | None:
    """Return where a NIC must be to get its name; ``None`` if the address does not decide."""
    if path := _PATH_NAME.fullmatch(nic.name):
        return int(path[1]), int(path[2]), int(path[3] or 0)
    if nic.name.startswith("enx") or _OTHER_PREDICTABLE_NAME.fullmatch(nic.name):
        return None
    return nic.pci  # eth0 by its order, or a name that a rule gives by the path


def _nic(nic: HostNic, index: int) -> str:
    model = nic.driver if nic.driver in _NIC_MODELS else _VIRTIO_NIC
    return f"{model},netdev=net{index},id=nic{index},mac={escape(nic.mac)},romfile="
