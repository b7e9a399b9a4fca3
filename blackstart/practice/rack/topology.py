"""The parts of the rack: machines, their guests, and all addresses.

Everything that builds the rack reads this description. The inventory of the same site
(``inventory/rack.yaml``) is written by hand, as an owner's is, and a test compares the two.
What a role means is a row in the tables of the modules that build it.
"""

import math
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from typing import Literal

Role = Literal["hypervisor", "libvirt", "nas"]
GuestKind = Literal["qemu", "lxc", "domain"]
GuestRole = Literal["maas", "dns1", "dns2", "docker", "k3s", "app", "router"]
Store = Literal["local", "nas"]
UPS = "rackups"
"""The name of the UPS in NUT."""


@dataclass(frozen=True, slots=True)
class RackMachine:
    """A QEMU virtual machine, or a systemd container. Memory in MiB, disk sizes in GiB."""

    name: str
    role: Role
    address: IPv4Address
    mac: str
    bmc_address: IPv4Address
    memory_mib: int
    cpus: int = 2
    data_disk_gib: int = 4
    translation_cache_mib: int | None = None
    is_container: bool = False


@dataclass(frozen=True, slots=True)
class RackGuest:
    """A guest of the rack.

    It is really a systemd container, which the Proxmox VE stand-in presents as a QEMU or LXC guest,
    or else a libvirt domain.

    - ``order``, ``up_delay_s``: as in Proxmox VE's ``startup`` property.
    - ``static``: its address is in its own configuration rather than from DHCP.
    - ``store``: whether its disk is on its own machine or on the NAS.
    - ``balloon_mib``: the minimum memory of a virtual machine, if its node cannot spare all of it.
    """

    vmid: int
    name: str
    kind: GuestKind
    role: GuestRole
    node: str
    address: IPv4Address
    mac: str
    memory_mib: int
    order: int
    up_delay_s: int = 0
    static: bool = False
    store: Store = "local"
    balloon_mib: int | None = None

    @property
    def uses_efi(self) -> bool:
        """Whether the guest has OVMF firmware, an EFI disk and a cloud-init drive."""
        return self.kind == "qemu"


@dataclass(frozen=True, slots=True)
class RackTopology:
    """A named set of rack machines and guests on one network.

    - ``lease_s``: the DHCP lease time in seconds (MAAS's default is 600). Clients renew at half
      time, so half of it must outlast a reboot of the DHCP server's hypervisor. Otherwise the other
      hypervisor's guests, including the second DNS server, lose their addresses. It must also be
      short enough for a drill to outlast a whole lease.
    - ``bridge_mac``: fixed, because restored machines have it in their ARP caches and would take
      about ten seconds to accept another (arp(7)).
    - ``shared``: the routers' virtual address (VRRP).
    - ``packages``: the Debian packages that only this topology needs.
    - ``ups``: the NUT primary of a UPS that feeds every machine.
    """

    name: str
    site: str
    domain: str
    network: IPv4Network
    controller: IPv4Address
    bridge_mac: str
    machines: tuple[RackMachine, ...]
    guests: tuple[RackGuest, ...]
    lease_s: int = 240
    shared: IPv4Address | None = None
    packages: tuple[str, ...] = ()
    ups: str | None = None
    has_node_exporter: bool = True

    @property
    def is_container(self) -> bool:
        """Whether the only machine is a container, which has no emulator, BMC or saved state."""
        return any(machine.is_container for machine in self.machines)

    @property
    def has_nas(self) -> bool:
        """Whether one of the machines is a NAS, whose shares the others mount."""
        return any(machine.role == "nas" for machine in self.machines)

    def machine(self, name: str) -> RackMachine:
        """Return the machine with this name. Raises ``KeyError``."""
        for machine in self.machines:
            if machine.name == name:
                return machine
        raise KeyError(name)

    def with_scaled_leases(self, slowness: float) -> RackTopology:
        """Return a copy whose DHCP leases last ``slowness`` times as long."""
        return replace(self, lease_s=self.lease_s * math.ceil(slowness))

    def guests_of(self, node: str) -> tuple[RackGuest, ...]:
        """Return the guests of a hypervisor in start order."""
        homed = (guest for guest in self.guests if guest.node == node)
        return tuple(sorted(homed, key=lambda guest: (guest.order, guest.vmid)))


def _ip(last: int) -> IPv4Address:
    return IPv4Address(f"10.77.0.{last}")


def _libvirt_guest(
    name: str, role: GuestRole, node: str, last: int, *, store: Store = "local"
) -> RackGuest:
    """Create a libvirt guest; libvirt itself has no guest ids and no start order."""
    mac = f"52:54:00:77:01:{last:02x}"
    return RackGuest(
        last, name, "domain", role, node, _ip(last), mac, 160, 1, static=True, store=store
    )


PVE = RackTopology(
    name="pve",
    site="rack",
    domain="rack.test",
    network=IPv4Network("10.77.0.0/24"),
    controller=_ip(1),
    bridge_mac="52:54:00:77:00:01",
    machines=(
        RackMachine("pve1", "hypervisor", _ip(11), "52:54:00:77:00:0b", _ip(111), 2176),
        RackMachine("pve2", "hypervisor", _ip(12), "52:54:00:77:00:0c", _ip(112), 2176),
        RackMachine("nas1", "nas", _ip(20), "52:54:00:77:00:14", _ip(120), 640),
    ),
    guests=(
        RackGuest(
            102, "maas", "qemu", "maas", "pve1", _ip(53), "bc:24:11:77:00:35", 384, 1, 5, True
        ),
        RackGuest(110, "docker1", "qemu", "docker", "pve1", _ip(60), "bc:24:11:77:00:3c", 512, 2),
        RackGuest(114, "k3s1", "qemu", "k3s", "pve1", _ip(71), "bc:24:11:77:00:47", 192, 3),
        RackGuest(103, "dns2", "lxc", "dns2", "pve2", _ip(54), "bc:24:11:77:00:36", 192, 1),
        RackGuest(115, "k3s2", "qemu", "k3s", "pve2", _ip(72), "bc:24:11:77:00:48", 192, 2),
        RackGuest(116, "k3s3", "qemu", "k3s", "pve2", _ip(73), "bc:24:11:77:00:49", 192, 3),
        RackGuest(120, "app1", "lxc", "app", "pve2", _ip(80), "bc:24:11:77:00:50", 192, 4),
    ),
    ups="nas1",
)

LIBVIRT = RackTopology(
    name="libvirt",
    site="rack-libvirt",
    domain="rack.test",
    network=IPv4Network("10.77.0.0/24"),
    controller=_ip(1),
    bridge_mac="52:54:00:77:00:01",
    machines=(
        RackMachine("kvm1", "libvirt", _ip(11), "52:54:00:77:00:0b", _ip(111), 1280),
        RackMachine("kvm2", "libvirt", _ip(12), "52:54:00:77:00:0c", _ip(112), 1280),
        RackMachine("nas1", "nas", _ip(20), "52:54:00:77:00:14", _ip(120), 640),
    ),
    guests=(
        _libvirt_guest("dns1", "dns1", "kvm1", 53),
        _libvirt_guest("router1", "router", "kvm1", 3),
        _libvirt_guest("app1", "app", "kvm1", 80, store="nas"),
        _libvirt_guest("dns2", "dns2", "kvm2", 54),
        _libvirt_guest("router2", "router", "kvm2", 4),
        _libvirt_guest("app2", "app", "kvm2", 81, store="nas"),
    ),
    shared=_ip(2),
    packages=(
        "keepalived",
        "libvirt-clients",
        "libvirt-daemon-driver-lxc",
        "libvirt-daemon-system",
    ),
)

DEMO = replace(
    PVE,
    name="demo",
    site="rack-demo",
    machines=(
        replace(PVE.machine("pve1"), memory_mib=1280, translation_cache_mib=1024),
        replace(PVE.machine("nas1"), memory_mib=384, cpus=1, translation_cache_mib=320),
    ),
    guests=tuple(
        replace(guest, up_delay_s=0, balloon_mib=guest.memory_mib // 2)
        for guest in PVE.guests
        if guest.role in ("maas", "docker")
    ),
    ups=None,
    has_node_exporter=False,
)
"""The smallest part of ``PVE`` that has a hypervisor, a NAS, MAAS and a DHCP client with Docker."""

QUICK = replace(
    DEMO,
    name="quick",
    site="rack-quick",
    machines=(replace(DEMO.machine("pve1"), is_container=True),),
)
"""The hypervisor of ``DEMO`` as a container. It has no NAS, which would need its own kernel."""

MAIN = PVE.name
"""The name of the default topology."""
TOPOLOGIES: dict[str, RackTopology] = {
    topology.name: topology for topology in (PVE, LIBVIRT, DEMO, QUICK)
}
"""The topologies that the command line offers, by name."""
