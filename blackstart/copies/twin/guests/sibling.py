"""Plan the QEMU that boots a hypervisor's virtual machine from its own disks, on this computer."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Interface, ip_address

from blackstart.copies.twin import hardware
from blackstart.copies.twin.emulator import X86, QemuInstallation, machine_types
from blackstart.copies.twin.guests.answers import LiveVmAddress, LiveVmProbeResults
from blackstart.copies.twin.guests.images import DiskImageLayer, Image
from blackstart.copies.twin.guests.model import AGENT, Role, RunningVm, VmDrive
from blackstart.copies.twin.host import HostDisk, HostHardwareProfile, SshConnectionAddresses
from blackstart.copies.twin.machine import TwinVmSpec
from blackstart.copies.twin.reader import MAY_GROW
from blackstart.copies.twin.segments import NetworkSegment, NicVlan
from blackstart.errors import Unproven

_UNKNOWN_SUBNET = "198.18.{}.10/24"
"""Offered by DHCP to a NIC whose address is unknown, so that the boot does not wait for it."""


@dataclass(frozen=True, slots=True)
class VmWithDisks:
    """A virtual machine whose disks have been found on its hypervisor."""

    vm: RunningVm
    images: Mapping[VmDrive, Image]

    @property
    def _layers(self) -> list[DiskImageLayer]:
        return [*dict.fromkeys(layer for image in self.images.values() for layer in image)]

    @property
    def paths(self) -> list[str]:
        """The arguments of the disk reader."""
        return [MAY_GROW + it.path for it in self._layers]

    @property
    def files(self) -> list[HostDisk]:
        """The same files, for the cache."""
        return [HostDisk(it.path, it.extent, "", serial=it.path) for it in self._layers]

    def plan(
        self, host: HostHardwareProfile, emulator: QemuInstallation, memory_mib: int, cpus: int
    ) -> TwinVmSpec:
        """Return what QEMU runs; ``host`` describes the guest. Raises ``Unproven``."""
        vm, attached = self.vm, [it for it in self.vm.drives if it.is_attached]
        nodes = {f"disk{n}": self.images[it] for n, it in enumerate(attached) if it in self.images}
        absent = {f"drive=disk{n}" for n, it in enumerate(attached) if it not in self.images}
        devices = [it for it in vm.devices if not absent & {*it.split(",")}]
        machine = f"{_machine_type(vm.machine, emulator)},vmport=off,dump-guest-core=off"
        arguments = ["-chardev", f"null,id={AGENT}", "-boot", "strict=on", *hardware.smbios(vm.dmi)]
        if (flash := self._flash()) is not None:
            nodes |= dict(zip(("code", "variables"), flash, strict=True))
            machine += ",pflash0=code,pflash1=variables" + ",smm=on" * vm.needs_smm
            arguments += ["-global", "driver=cfi.pflash01,property=secure,value=on"] * vm.needs_smm
        # The guest's system is unknown, and Windows refuses a simpler processor.
        emulated = ("tcg,tb-size=256", hardware.FULL_EMULATED_CPU)
        processor = ("kvm", "host,-vmx,-svm") if emulator.kvm else emulated
        board = ["-machine", machine, "-accel", processor[0], "-cpu", processor[1]]
        layers, sizes = self._layers, {key: image[0].size for key, image in nodes.items()}
        if vm.manager == "proxmox" and (template := self._image("template")):
            sizes["variables"] = min(sizes["variables"], template[0].size)  # a volume is rounded up
        return TwinVmSpec(
            host=replace(host, disks=tuple(HostDisk(key, size, "") for key, size in sizes.items())),
            emulator=emulator,
            devices=hardware.QemuDevices(
                [*arguments, *(it for own in devices for it in ("-device", own))]
            ),
            memory_mib=memory_mib,
            board=(*board, "-smp", str(min(vm.cpus, cpus) if emulator.kvm else 1)),
            chains={
                key: tuple((layers.index(it), it.format) for it in image)
                for key, image in nodes.items()
            },
            loaded={
                role: layers.index(image[0])
                for role in ("kernel", "initrd")
                if (image := self._image(role))
            },
            has_own_uefi=flash is not None,
        )

    def _image(self, role: Role) -> Image | None:
        return next((image for it, image in self.images.items() if it.role == role), None)

    def _flash(self) -> tuple[Image, Image] | None:
        """Return the firmware's code, and its variables or else their template."""
        if (code := self._image("firmware")) is None:
            return None
        own, template = self._image("variables"), self._image("template")
        if (variables := own or template) is None:
            raise Unproven("neither its UEFI variables nor their template exist")
        return code, variables


def _machine_type(wanted: str, emulator: QemuInstallation) -> str:
    """Return the guest's machine type if this QEMU has it, or else the newest of its family."""
    if wanted in machine_types(emulator):
        return wanted
    if not re.match(r"pc|q35|ubuntu", wanted):
        raise Unproven(f"its machine type is {wanted}")
    return "q35" if "q35" in wanted else "pc"


def as_host(
    vm: RunningVm, answers: LiveVmProbeResults, hypervisor: HostHardwareProfile
) -> HostHardwareProfile:
    """Describe a guest without a login, and a network that offers it its present addresses."""
    first = next(iter(answers.presences), None)
    client = first and (first.client or _main_address(hypervisor))
    return HostHardwareProfile(
        architecture=X86,
        memory_mib=vm.memory_mib,
        used_mib=vm.memory_mib,
        cpus=vm.cpus,
        disks=(),
        nics=vm.nics,
        segments=tuple(_segment(n, vm, answers, hypervisor) for n in range(len(vm.nics))),
        login=SshConnectionAddresses(client, str(first.address.ip), 22)
        if first and client
        else None,
        name_servers=hypervisor.name_servers,
        kernel_parameters=tuple(vm.kernel_parameters.split()),
    )


def _main_address(hypervisor: HostHardwareProfile) -> str:
    addresses = (it for segment in hypervisor.segments for it in segment.addresses)
    return next((str(it.ip) for it in addresses if it.version == 4), "")


def _segment(
    index: int, vm: RunningVm, answers: LiveVmProbeResults, hypervisor: HostHardwareProfile
) -> NetworkSegment:
    nic = vm.nics[index]
    own = [it for it in answers.presences if it.mac == nic.mac]
    own = own or [LiveVmAddress(nic.mac, IPv4Interface(_UNKNOWN_SUBNET.format(index)))]
    lease, addresses = own[0].address, tuple(it.address for it in own)
    shared = [
        it for it in hypervisor.segments if any(lease.ip in at.network for at in it.addresses)
    ]
    routers = [it.router for it in shared if it.router] or [
        own[0].client or str(next(lease.network.hosts()))
    ]
    gateways = tuple(it for it in routers if all(ip_address(it) != at.ip for at in addresses))
    # A router's guest may tag the hypervisor's VLAN itself.
    tags = sorted({0, *(wire.vlan for it in shared for wire in it.wires)})
    wires = tuple(NicVlan(nic.name, tag) for tag in tags)
    return NetworkSegment(
        nic.name, nic.mac, wires, addresses, gateways, next(iter(gateways), None), lease
    )


def with_own_nics(vm: RunningVm, host: HostHardwareProfile) -> HostHardwareProfile:
    """Describe a guest with a login, whose NICs must be in the order of its configuration."""
    by_mac = {it.mac: it for it in host.nics}
    nics = tuple(replace(by_mac.get(it.mac, it), carrier=it.carrier) for it in vm.nics)
    names = {it.name for it in nics}
    segments = tuple(
        replace(segment, wires=wires)
        for segment in host.segments
        if (wires := tuple(it for it in segment.wires if it.nic in names))
    )
    return replace(
        host, nics=nics, segments=segments, kernel_parameters=tuple(vm.kernel_parameters.split())
    )
