"""A virtual machine as its next start would configure it, whatever the hypervisor."""

from dataclasses import dataclass, field
from typing import Literal

from blackstart.copies.twin.host import HostNic
from blackstart.copies.twin.judge import OmittedVmDevices

Manager = Literal["libvirt", "proxmox"]
Role = Literal["disk", "cdrom", "firmware", "variables", "template", "kernel", "initrd"]
PARKED_MIB = 1024
"""The most memory of a parked machine: one huge page of the largest size. It is never touched."""
AGENT = "agent"
"""The name of the guest agent's character device in QEMU."""


@dataclass(frozen=True, slots=True)
class VmDrive:
    """A file or volume that QEMU opens. ``template`` is the initial content of ``variables``.

    Attributes:
        source: A path, a volume of Proxmox VE, or ``POOL/VOLUME`` of libvirt.
    """

    role: Role
    source: str
    format: str = "raw"

    @property
    def is_attached(self) -> bool:
        """Whether the guest sees it as a disk."""
        return self.role in ("disk", "cdrom")


@dataclass(frozen=True, slots=True)
class RunningVm:
    """A running virtual machine.

    Attributes:
        id: The name of a libvirt domain, or the vmid on Proxmox VE.
        label: What messages call it.
        machine: QEMU's machine type, such as ``pc-q35-9.2``.
        devices: The options of each ``-device``. The Nth attached drive is the node ``diskN``, and
            the Nth NIC has the backend ``netN``.
        omitted: What it has, and its twin lacks.
        needs_smm: Whether only System Management Mode may write its UEFI variables.
        has_agent: Whether the hypervisor offers a channel to a guest agent.
        agent_runs: Whether that agent is known to run now.
        addresses: The static IPv4 addresses in its configuration, by MAC address.
        has_remote_disk: Whether QEMU itself connects to a storage server.
        pending: The new settings of its next start that no twin applies.
        obstacle: Why it cannot have a twin of its own.
    """

    manager: Manager
    id: str
    label: str
    machine: str = "pc"
    memory_mib: int = 512
    cpus: int = 1
    dmi: dict[str, str] = field(default_factory=dict)
    drives: tuple[VmDrive, ...] = ()
    nics: tuple[HostNic, ...] = ()
    devices: tuple[str, ...] = ()
    kernel_parameters: str = ""
    omitted: OmittedVmDevices = field(default_factory=OmittedVmDevices)
    needs_smm: bool = False
    has_agent: bool = False
    agent_runs: bool = False
    addresses: dict[str, str] = field(default_factory=dict)
    has_remote_disk: bool = False
    obstacle: str = ""
    pending: tuple[str, ...] = ()


class UnsupportedVmFeatureError(ValueError):
    """A virtual machine has something that a twin cannot imitate, which the message names."""


def agent_devices(place: str) -> list[str]:
    """Return the devices of the guest agent's channel, with the controller at a PCI address."""
    return [
        f"virtio-serial-pci,id=channels{place}",
        f"virtserialport,bus=channels.0,chardev={AGENT},name=org.qemu.guest_agent.0",
    ]


def nic_device(model: str, index: int, nic: HostNic) -> str:
    """Return the device of a NIC. It has no boot ROM, because a twin has no PXE server."""
    return f"{model},netdev=net{index},id=nic{index},mac={nic.mac},romfile="
