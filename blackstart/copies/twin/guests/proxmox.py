"""Translate a Proxmox VE virtual machine for its own twin, and park it in its node's twin."""

import re
from base64 import b64decode
from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import count

from blackstart.copies.twin.guests.model import (
    PARKED_MIB,
    Role,
    RunningVm,
    UnsupportedVmFeatureError,
    VmDrive,
    agent_devices,
    nic_device,
)
from blackstart.copies.twin.hardware import escape
from blackstart.copies.twin.host import HostNic
from blackstart.copies.twin.judge import OmittedVmDevices

_FIRMWARE = "/usr/share/pve-edk2-firmware/OVMF"
_DRIVE = re.compile(r"(ide|sata|scsi|virtio)(\d+)")
NEEDS_THE_REAL_HOST = re.compile(
    r"(hostpci|usb|numa|parallel)\d+|cpu|vcpus|affinity|numa|balloon|hotplug|amd-sev|intel-tdx"
    r"|serial\d+: /dev/.*|vga: .*gl\b.*"
)
_NICS = ("e1000", "e1000e", "rtl8139", "vmxnet3")
_SCSI = {"lsi": "lsi53c895a", "virtio-scsi-single": "virtio-scsi-pci"}
_DMI = {"manufacturer": "sys_vendor", "product": "product_name", "serial": "product_serial"}
_Q35_BRIDGES = (
    *(
        f"pcie-root-port,id=port{n},chassis={n + 1},bus=pcie.0,addr=0x1c.{n},multifunction=on"
        for n in range(4)
    ),
    "i82801b11-bridge,id=dmi,bus=pcie.0,addr=0x1e",
    *(f"pci-bridge,id=pci.{n},chassis_nr={n + 1},bus=dmi,addr={n + 1}" for n in range(4)),
)
Config = Mapping[str, str]


def next_config(text: str) -> dict[str, str]:
    """Return the settings of the next start: the current ones with the pending changes."""
    config: dict[str, str] = {}
    section = ""
    for line in text.splitlines():
        key, colon, value = line.partition(":")
        if line.startswith("["):
            section = line.strip()
        elif colon and not line.startswith("#") and section in ("", "[PENDING]"):
            config[key.strip()] = value.strip()
    deleted = {it.lstrip("!") for it in re.split(r"[,; ]+", config.pop("delete", ""))}
    return {key: value for key, value in config.items() if key not in deleted}


def parse(vmid: str, text: str) -> RunningVm:
    """Build a virtual machine from its file in /etc/pve/qemu-server."""
    config = next_config(text)
    vm = RunningVm("proxmox", vmid, f"{vmid} ({config['name']})" if "name" in config else vmid)
    if not config:
        return replace(vm, obstacle="its configuration is missing")
    try:
        return _ProxmoxPciAllocator(config).describe(vm)
    except UnsupportedVmFeatureError as error:
        return replace(vm, obstacle=str(error))
    except (ValueError, LookupError) as error:
        return replace(vm, obstacle=f"its configuration could not be parsed: {error}")


def park(text: str) -> str:
    """Return a configuration that starts without KVM or the host's devices, and stays paused.

    Raises ``ValueError`` if its memory is not a number.
    """
    config = next_config(text)
    small = {"memory": str(min(_memory_mib(config), PARKED_MIB)), "cores": "1", "sockets": "1"}
    kept = {
        key: value
        for key, value in config.items()
        if not any(map(NEEDS_THE_REAL_HOST.fullmatch, (key, f"{key}: {value}")))
    }
    if "hugepages" in config:  # Proxmox VE allocates them at the start, and only with NUMA
        kept["numa"] = "1"
    parked = kept | small | {"kvm": "0", "freeze": "1"}
    return "".join(f"{key}: {value}\n" for key, value in parked.items())


def _options(value: str, default_key: str = "") -> dict[str, str]:
    pairs = (it.partition("=") for it in value.split(",") if it)
    return {key if equals else default_key: text if equals else key for key, equals, text in pairs}


def _memory_mib(config: Config) -> int:
    return int(_options(config.get("memory", "512"), "current").get("current", "512"))


def _place(bus: int, slot: int) -> str:
    return f",bus=pci.{bus},addr={slot:#x}"


def _drive(role: Role, options: Mapping[str, str]) -> VmDrive:
    source = options.get("file") or options["volume"]
    suffix = re.search(r"\.(qcow2|vmdk)$", source)
    return VmDrive(role, source, options.get("format", suffix[1] if suffix else "raw"))


class _ProxmoxPciAllocator:
    """Uses the PCI addresses of qemu-server, which decide NIC names and UEFI boot entries."""

    def __init__(self, config: Config) -> None:
        self._config = config
        self._machine = _options(config.get("machine", ""), "type").get("type", "pc")
        self._is_q35 = "q35" in self._machine
        self._scsi = config.get("scsihw", "lsi")
        drives = {key: _options(it, "file") for key, it in config.items() if _DRIVE.fullmatch(key)}
        self._drives = {
            key: drives[key]
            for key in sorted(drives)
            if drives[key].get("file") not in ("none", "cdrom")
        }
        self._order = self._boot_order()
        self._controllers: dict[str, None] = {}

    def describe(self, vm: RunningVm) -> RunningVm:
        config = self._config
        if (architecture := config.get("arch", "x86_64")) != "x86_64":
            raise UnsupportedVmFeatureError(f"its architecture is {architecture}")
        disks = [self._disk(index, key) for index, key in enumerate(self._drives)]
        numbers = sorted(int(key[3:]) for key in config if re.fullmatch(r"net\d+", key))
        nics = {number: self._nic(index, number) for index, number in enumerate(numbers)}
        static = {
            nic.mac: address
            for number, (nic, _) in nics.items()
            if "/" in (address := _options(config.get(f"ipconfig{number}", "")).get("ip", ""))
        }
        firmware = [*self._firmware()]
        return replace(
            vm,
            machine=self._machine.partition("+")[0],
            memory_mib=_memory_mib(config),
            cpus=int(config.get("cores", "1")) * int(config.get("sockets", "1")),
            dmi=self._dmi(),
            drives=(
                *(
                    _drive("cdrom" if it.get("media") == "cdrom" else "disk", it)
                    for it in self._drives.values()
                ),
                *firmware,
            ),
            nics=tuple(nic for nic, _ in nics.values()),
            devices=(
                *self._bridges(),
                "VGA,bus=pcie.0,addr=0x1" if self._is_q35 else f"VGA{_place(0, 2)}",
                f"virtio-rng-pci{_place(1, 29)}",
                *agent_devices(_place(0, 8)),
                *self._controllers,
                *disks,
                *(device for _, device in nics.values()),
            ),
            omitted=self._omitted(),
            needs_smm=any(".secboot" in it.source for it in firmware),
            has_agent=_options(config.get("agent", ""), "enabled").get("enabled") == "1",
            addresses=static,
        )

    def _boot_order(self) -> list[str]:
        boot = _options(self._config.get("boot", ""), "legacy")
        if "order" in boot:
            return boot["order"].split(";")
        cdroms = [key for key, it in self._drives.items() if it.get("media") == "cdrom"]
        disks = [key for key in self._drives if key not in cdroms]
        kinds = {"c": [self._config["bootdisk"]] if "bootdisk" in self._config else disks[:1]}
        kinds |= {"d": cdroms, "n": ["net0"]}
        return [key for letter in boot.get("legacy", "cdn") for key in kinds.get(letter, ())]

    def _bridges(self) -> Iterator[str]:
        if self._is_q35:
            yield from _Q35_BRIDGES
            return
        slots = (30, 31, 5) if self._scsi == "virtio-scsi-single" else (30, 31)
        for number, slot in zip(count(1), slots):
            yield f"pci-bridge,id=pci.{number},chassis_nr={number}{_place(0, slot)}"

    def _disk(self, index: int, key: str) -> str:
        options = f"drive=disk{index}"
        if key in self._order:
            options += f",bootindex={self._order.index(key) + 1}"
        if serial := self._drives[key].get("serial"):
            options += f",serial={escape(serial[:20])}"
        return f"{self._disk_device(key)},{options}"

    def _disk_device(self, key: str) -> str:
        bus = key.rstrip("0123456789")
        number, medium = (
            int(key[len(bus) :]),
            "cd" if self._drives[key].get("media") == "cdrom" else "hd",
        )
        if bus == "virtio":
            return "virtio-blk-pci" + (
                _place(0, 10 + number) if number < 6 else _place(2, number - 5)
            )
        if bus == "ide" and self._is_q35:
            return f"ide-{medium},bus=ide.{number // 2 + 2 * (number % 2)}"
        if bus == "ide":
            return f"ide-{medium},bus=ide.{number // 2},unit={number % 2}"
        if bus == "sata":
            self._controllers[f"ahci,id=sata{_place(0, 7)}"] = None
            return f"ide-{medium},bus=sata.{number}"
        if self._scsi == "virtio-scsi-single":
            controller, place, unit = number, _place(3, number + 1), f"lun={number}"
        else:
            controller, target = divmod(number, 7 if self._scsi.startswith("lsi") else 256)
            place = _place(0, 5 + controller)
            unit = f"lun={number}" if self._scsi == "virtio-scsi-pci" else f"scsi-id={target}"
            if controller > 1:
                raise UnsupportedVmFeatureError("it has more than two SCSI controllers")
        model = escape(_SCSI.get(self._scsi, self._scsi))
        self._controllers[f"{model},id=scsi{controller}{place}"] = None
        return f"scsi-{medium},bus=scsi{controller}.0,{unit},device_id=drive-{key}"

    def _nic(self, index: int, number: int) -> tuple[HostNic, str]:
        options = _options(self._config[f"net{number}"], "model")
        macs = (it for it in options.items() if re.fullmatch(r"(\w\w:){5}\w\w", it[1]))
        model, mac = next(macs, ("", ""))
        if not mac:
            raise UnsupportedVmFeatureError(f"its NIC net{number} has no MAC address")
        model = options.get("model", model)
        model = model if model in _NICS else "virtio-net-pci"
        nic = HostNic(f"nic{index}", mac.lower(), model, options.get("link_down") != "1")
        place = _place(0, 18 + number) if number < 6 else _place(1, number - 5)
        return nic, nic_device(model, index, nic) + place

    def _firmware(self) -> Iterator[VmDrive]:
        if self._config.get("bios") != "ovmf":
            return
        disk = _options(self._config.get("efidisk0", ""), "file")
        size = "_4M" * (disk.get("efitype") == "4m")
        yield VmDrive(
            "firmware", f"{_FIRMWARE}_CODE{size}{'.secboot' * bool(size and self._is_q35)}.fd"
        )
        if disk:
            yield _drive("variables", disk)
        yield VmDrive("template", f"{_FIRMWARE}_VARS{size}.fd")

    def _dmi(self) -> dict[str, str]:
        options = _options(self._config.get("smbios1", ""))
        texts = {name: options[key] for key, name in _DMI.items() if key in options}
        if options.get("base64") == "1":
            texts = {name: b64decode(it).decode(errors="replace") for name, it in texts.items()}
        return {"sys_vendor": "QEMU", **texts, "product_uuid": options.get("uuid", "")}

    def _omitted(self) -> OmittedVmDevices:
        def has(pattern: str) -> bool:
            return any(re.match(pattern, f"{key}: {it}") for key, it in self._config.items())

        media = [
            it
            for it in self._order
            if it in self._config and ",media=cdrom" not in self._config[it]
        ]
        return OmittedVmDevices(
            boot_medium=has("args:") or not (media[0] in self._drives if media else self._drives),
            pci=has(r"hostpci\d|args:"),
            usb=has(r"usb\d+: (?!spice)|serial\d+: /dev/"),
            shares=has(r"virtiofs\d"),
            tpm=has(r"tpmstate\d"),
        )
