"""Translate a libvirt domain for its own twin, and park it in its hypervisor's twin."""

import re
from collections.abc import Iterator
from dataclasses import replace
from xml.etree.ElementTree import Element, ParseError, SubElement, fromstring, tostring

from blackstart.copies.twin.guests.model import (
    PARKED_MIB,
    RunningVm,
    UnsupportedVmFeatureError,
    VmDrive,
    agent_devices,
    nic_device,
)
from blackstart.copies.twin.hardware import escape
from blackstart.copies.twin.host import HostNic
from blackstart.copies.twin.judge import OmittedVmDevices

VIRSH = ("virsh", "-c", "qemu:///system")
_QEMU = "{http://libvirt.org/schemas/domain/qemu/1.0}"
_HALT = ("loader,addr=0x7c00,data=0xfdebf4,data-len=4", "loader,addr=0x17c00,cpu-num=0")
"""Put a HLT loop into memory, and point the processor at it. libvirt cannot autostart paused."""
NEEDS_THE_REAL_HOST = (
    *("cpu", "cputune", "numatune", "maxMemory", "currentMemory", "vcpus", "launchSecurity"),
    *("features/kvm", "features/hyperv", "features/ioapic", "features/pvspinlock"),
    *(f"clock/timer[@name='{it}']" for it in ("kvmclock", "hypervclock", "tsc")),
    *("memoryBacking/locked", "memoryBacking/allocation", "memoryBacking/hugepages/page"),
    *("devices/hostdev", "devices/interface[@type='hostdev']", "devices/interface/driver"),
    *("devices/memory", "devices/iommu", "devices/input[@type='evdev']"),
    *("devices/graphics[@type='egl-headless']", "devices/graphics/gl"),
    *("devices/video/model/acceleration", "devices/serial[@type='dev']"),
    "devices/tpm/backend[@type='passthrough']/..",
)
_BRIDGES = {
    "pcie-root-port": "pcie-root-port,chassis={index}",
    "pcie-to-pci-bridge": "pcie-pci-bridge",
    "dmi-to-pci-bridge": "i82801b11-bridge",
    "pci-bridge": "pci-bridge,chassis_nr={index}",
    "pcie-switch-upstream-port": "x3130-upstream",
    "pcie-switch-downstream-port": "xio3130-downstream,chassis={index}",
}
_SCSI = {
    **dict.fromkeys(("auto", "lsilogic"), "lsi53c895a"),
    "lsisas1068": "mptsas1068",
    "lsisas1078": "megasas",
    "vmpvscsi": "pvscsi",
}
_NICS = ("e1000", "e1000e", "igb", "rtl8139", "vmxnet3")
_BYTES = {"b": 1, "bytes": 1} | {
    unit: base**power
    for power, letter in enumerate("kmgt", 1)
    for unit, base in ((letter, 1024), (f"{letter}ib", 1024), (f"{letter}b", 1000))
}
_DMI = {"manufacturer": "sys_vendor", "product": "product_name", "serial": "product_serial"}


def parse(name: str, saved: str, running: str) -> RunningVm:
    """Build a virtual machine from its file in /etc/libvirt/qemu and that in /run/libvirt/qemu."""
    vm = RunningVm("libvirt", name, name)
    if not saved.strip():
        return replace(vm, obstacle="libvirt has no saved definition of it")
    try:
        domain = _xml(saved)
        vm = replace(vm, has_remote_disk=domain.find("devices/disk[@type='network']") is not None)
        return _LibvirtPciAllocator(domain, _xml(running).find("domain")).describe(vm)
    except UnsupportedVmFeatureError as error:
        return replace(vm, obstacle=str(error))
    except (ParseError, ValueError, LookupError) as error:
        return replace(vm, obstacle=f"its saved definition could not be parsed: {error}")


def park(definition: str) -> str:
    """Return a definition that starts without KVM or the host's devices, and then only halts.

    Raises ``ValueError`` if it is not XML.
    """
    try:
        domain = _xml(definition)
    except ParseError as error:
        raise ValueError(str(error)) from None
    domain.set("type", "qemu")
    parents = {child: parent for parent in domain.iter() for child in parent}
    for path in NEEDS_THE_REAL_HOST:
        for element in domain.findall(path):
            parents[element].remove(element)
    for memory in domain.findall("memory"):
        memory.text, memory.attrib = str(min(_mib(memory), PARKED_MIB)), {"unit": "MiB"}
    for vcpu in domain.findall("vcpu"):
        vcpu.attrib = {}
    options = domain.find(f"{_QEMU}commandline")
    options = SubElement(domain, f"{_QEMU}commandline") if options is None else options
    for word in (it for device in _HALT for it in ("-device", device)):
        SubElement(options, f"{_QEMU}arg", value=word)
    return tostring(domain, encoding="unicode")


def _xml(text: str) -> Element:
    return fromstring(text.strip())  # noqa: S314 - expat limits the expansion of entities


def _mib(memory: Element) -> int:
    return int(memory.text or 0) * _BYTES[memory.get("unit", "KiB").lower()] >> 20


def _get(element: Element | None, path: str, key: str, default: str = "") -> str:
    found = None if element is None else element.find(path)
    return default if found is None else found.get(key, default)


class _LibvirtPciAllocator:
    """Gives each device its PCI address, which decides NIC names and UEFI boot entries."""

    def __init__(self, saved: Element, running: Element | None) -> None:
        self._saved, self._running = saved, running
        self._machine = _get(saved, "os/type", "machine", "pc")
        self._is_q35 = "q35" in self._machine
        self._drives: list[VmDrive] = []
        self._controllers: dict[str, str] = {}

    def describe(self, vm: RunningVm) -> RunningVm:
        saved = self._saved
        if (architecture := _get(saved, "os/type", "arch", "x86_64")) not in ("x86_64", "i686"):
            raise UnsupportedVmFeatureError(f"its architecture is {architecture}")
        disks = [*self._disks()]
        interfaces = [it for it in self._all("interface") if it.get("type") != "hostdev"]
        nics = [self._nic(index, it) for index, it in enumerate(interfaces)]
        agent = "devices/channel/target[@name='org.qemu.guest_agent.0']"
        channels, port = agent_devices(self._place_of("controller[@type='virtio-serial']"))
        pci = [
            *self._controllers.values(),
            *(it for it in disks if it.startswith("virtio-blk")),
            *(device for _, device in nics),
            f"VGA{self._place_of('video')}",
            f"virtio-rng-pci{self._place_of('rng')}",
            channels,
        ]
        entries = saved.findall("sysinfo/system/entry")
        dmi = {_DMI[key]: it.text or "" for it in entries if (key := it.get("name")) in _DMI}
        return replace(
            vm,
            machine=self._machine,
            memory_mib=max(map(_mib, saved.findall("memory"))),
            cpus=int(saved.findtext("vcpu", "1")),
            dmi={**dmi, "product_uuid": saved.findtext("uuid", "").strip()},
            drives=(*self._drives, *self._boot_files()),
            nics=tuple(nic for nic, _ in nics),
            devices=(
                *self._bridges(),
                *sorted(pci, key=lambda it: ",addr=" not in it),  # the others take free slots
                *(it for it in disks if not it.startswith("virtio-blk")),
                port,
            ),
            kernel_parameters=saved.findtext("os/cmdline", ""),
            omitted=self._omitted(),
            needs_smm=_get(self._firmware(), "loader", "secure") == "yes",
            has_agent=saved.find(agent) is not None,
            agent_runs=_get(self._running, agent, "state") == "connected",
        )

    def _all(self, path: str) -> list[Element]:
        return self._saved.findall(f"devices/{path}")

    def _place(self, device: Element) -> str:
        address = device.find("address[@type='pci']")
        if address is None:
            return ""
        bus, slot, function = (int(address.get(it, "0"), 0) for it in ("bus", "slot", "function"))
        name = "pcie.0" if bus == 0 and self._is_q35 else f"pci.{bus}"
        multifunction = ",multifunction=on" * (address.get("multifunction") == "on")
        return f",bus={name},addr={slot:#x}.{function}{multifunction}"

    def _place_of(self, path: str) -> str:
        return next(map(self._place, self._all(path)), "")

    def _bridges(self) -> Iterator[str]:
        for bridge in self._all("controller[@type='pci']"):
            index, model = int(bridge.get("index", "0")), bridge.get("model", "")
            if model in _BRIDGES:
                yield f"{_BRIDGES[model].format(index=index)},id=pci.{index}{self._place(bridge)}"
            elif index:
                raise UnsupportedVmFeatureError(f"it has the PCI controller {model}")

    def _nic(self, index: int, interface: Element) -> tuple[HostNic, str]:
        model, mac = _get(interface, "model", "type", "rtl8139"), _get(interface, "mac", "address")
        if not re.fullmatch(r"(\w\w:){5}\w\w", mac):
            raise UnsupportedVmFeatureError("one of its NICs has no saved MAC address")
        model = model if model in _NICS else "virtio-net-pci"
        nic = HostNic(f"nic{index}", mac.lower(), model, _get(interface, "link", "state") != "down")
        onboard = int(_get(interface, "acpi", "index", "0"))
        options = self._place(interface) + f",acpi-index={onboard}" * bool(onboard)
        return nic, nic_device(model, index, nic) + options

    # --- Disks.

    def _disks(self) -> Iterator[str]:
        """Yield the device of each disk, and record its drive and its controller."""
        order = [it.get("dev") for it in self._saved.findall("os/boot")]
        if not order and not self._all("*/boot"):
            order = ["hd"]
        for disk in sorted(self._all("disk"), key=lambda it: _get(it, "target", "dev")):
            kind = disk.get("device", "disk")
            if kind == "floppy" or not (source := self._source(disk)):
                continue
            is_cdrom, options = kind == "cdrom", f"drive=disk{len(self._drives)}"
            image_format = _get(disk, "driver", "type", "raw")
            self._drives.append(VmDrive("cdrom" if is_cdrom else "disk", source, image_format))
            position = int(_get(disk, "boot", "order", "0"))
            if (legacy := "cdrom" if is_cdrom else "hd") in order:  # only its first device boots
                position = order.index(legacy) + 1
                order[position - 1] = None
            options += f",bootindex={position}" * bool(position)
            if serial := disk.findtext("serial"):
                options += f",serial={escape(serial[:20])}"
            for key in ("logical_block_size", "physical_block_size"):
                size = int(_get(disk, "blockio", key, "0"))
                options += f",{key}={size}" * bool(size)
            yield f"{self._disk_device(disk, 'cd' if is_cdrom else 'hd')},{options}"

    def _source(self, disk: Element) -> str:
        kind = disk.get("type", "file")
        if kind == "volume":
            return f"{_get(disk, 'source', 'pool')}/{_get(disk, 'source', 'volume')}"
        if kind not in ("file", "block") or disk.find(".//encryption") is not None:
            raise UnsupportedVmFeatureError(
                f"its disk {_get(disk, 'target', 'dev')} is remote or encrypted"
            )
        return _get(disk, "source", "file" if kind == "file" else "dev")

    def _disk_device(self, disk: Element, medium: str) -> str:
        bus, name = _get(disk, "target", "bus", "ide"), _get(disk, "target", "dev", "a")
        letter = max(0, ord(name[-1]) - ord("a"))
        defaults = {"bus": letter // 2, "unit": letter % 2} if bus == "ide" else {"unit": letter}
        index, port, target, unit = (
            int(_get(disk, "address[@type='drive']", key, str(defaults.get(key, 0))))
            for key in ("controller", "bus", "target", "unit")
        )
        path = f"controller[@type='{bus}'][@index='{index}']"
        if bus == "virtio":
            return f"virtio-blk-pci{self._place(disk)}"
        if bus == "ide":
            return f"ide-{medium},bus=ide.{port},unit={unit}"
        if bus == "sata" and self._is_q35 and index == 0:
            return f"ide-{medium},bus=ide.{unit}"
        if bus == "sata":
            self._controllers[path] = f"ahci,id=sata{index}{self._place_of(path)}"
            return f"ide-{medium},bus=sata{index}.{unit}"
        if bus == "usb":
            self._controllers[path] = f"qemu-xhci,id=usb{self._place_of(path)}"
            return "usb-storage,bus=usb.0"
        if bus != "scsi":
            raise UnsupportedVmFeatureError(f"its disk {name} is on the bus {bus}")
        model = _SCSI.get(_get(self._saved, f"devices/{path}", "model", "auto"), "virtio-scsi-pci")
        self._controllers[path] = f"{model},id=scsi{index}{self._place_of(path)}"
        place = f"scsi-id={unit}" if model == "lsi53c895a" else f"scsi-id={target},lun={unit}"
        alias = f"drive-scsi{index}-{port}-{target}-{unit}"  # its name in /dev/disk/by-id
        identity = escape((disk.findtext("serial") or alias)[:20])
        return f"scsi-{medium},bus=scsi{index}.0,{place},device_id={identity}"

    # --- Firmware.

    def _firmware(self) -> Element | None:
        """Return the ``os`` element with the firmware's paths, which libvirt may choose itself."""
        is_automatic = _get(self._saved, "os", "firmware") == "efi"
        if is_automatic and not self._saved.findtext("os/loader") and self._running is not None:
            return self._running.find("os")
        return self._saved.find("os")

    def _boot_files(self) -> Iterator[VmDrive]:
        if kernel := self._saved.findtext("os/kernel"):
            yield VmDrive("kernel", kernel)
        if initrd := self._saved.findtext("os/initrd"):
            yield VmDrive("initrd", initrd)
        firmware = self._firmware()
        code = "" if firmware is None else firmware.findtext("loader", "").strip()
        if firmware is None or not code:
            if _get(self._saved, "os", "firmware") == "efi":
                raise UnsupportedVmFeatureError("libvirt has not chosen its UEFI firmware yet")
            return
        if _get(firmware, "loader", "type") != "pflash":
            raise UnsupportedVmFeatureError(f"it has its own firmware, {code}")
        code_format = _get(firmware, "loader", "format", "raw")
        yield VmDrive("firmware", code, code_format)
        own = firmware.findtext("nvram", "").strip() or _get(firmware, "nvram/source", "file")
        if own:
            yield VmDrive("variables", own, _get(firmware, "nvram", "format", "raw"))
        template = _get(firmware, "nvram", "template") or code.replace("CODE", "VARS")
        yield VmDrive("template", template, _get(firmware, "nvram", "templateFormat", code_format))

    def _omitted(self) -> OmittedVmDevices:
        saved = self._saved
        usb = self._all("hostdev[@type='usb']")
        others = [it for it in self._all("hostdev") if it not in usb]
        others += self._all("interface[@type='hostdev']")
        first = saved.find("devices/*/boot[@order='1']/..")
        has_other_medium = (
            _get(saved, "os/boot", "dev") == "network"
            or (first is not None and first.tag != "disk")
            or not (self._drives or saved.findtext("os/kernel"))
        )
        return OmittedVmDevices(
            boot_medium=has_other_medium,
            pci=bool(others),
            usb=bool(usb or self._all("serial[@type='dev']")),
            shares=bool(self._all("filesystem")),
            tpm=bool(self._all("tpm")),
        )
