"""The role of a libvirt host: its domains and their disks, some of them on the NAS."""

import uuid
from pathlib import Path

from blackstart.practice.rack.seed import base, files, guests, hypervisor, volumes
from blackstart.practice.rack.topology import RackGuest, RackMachine, RackTopology

DEFINITIONS = "etc/libvirt/lxc"
ON_NAS = "/mnt/nas/vms/images"
UNITS = (*hypervisor.UNITS, "libvirtd.service", "libvirt-guests.service")
_DOMAIN = """\
<domain type='lxc'>
  <name>{name}</name>
  <uuid>{uuid}</uuid>
  <memory unit='MiB'>{memory}</memory>
  <os><type>exe</type><init>/sbin/init</init></os>
  <clock offset='utc'/>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <emulator>/usr/lib/libvirt/libvirt_lxc</emulator>
    <filesystem type='mount'>
      <source dir='/run/blackstart-rack/guests/{name}/root'/>
      <target dir='/'/>
    </filesystem>
    <filesystem type='mount'>
      <source dir='{disk}'/>
      <target dir='/srv/disk.raw'/>
      <readonly/>
    </filesystem>
    <interface type='bridge'>
      <mac address='{mac}'/>
      <source bridge='{bridge}'/>
      <guest dev='host0'/>
    </interface>
    <console type='pty'/>
  </devices>
</domain>
"""


def write_libvirt_host_files(
    topology: RackTopology, machine: RackMachine, secrets: Path, dest: Path
) -> None:
    """Add a libvirt host's files to a machine's seed, and its local guests to its data disk."""
    root = dest / "root"
    files.copy_packaged_tree("hosting", root)
    files.copy_packaged_tree("libvirt", root)
    hypervisor.add_nas_fstab_entries(topology, root)
    (root / DEFINITIONS / "autostart").mkdir(parents=True)
    expected = []
    for guest in topology.guests_of(machine.name):
        base.write(root / DEFINITIONS / f"{guest.name}.xml", render_domain_xml(topology, guest))
        link = root / DEFINITIONS / "autostart" / f"{guest.name}.xml"
        link.symlink_to(f"/{DEFINITIONS}/{guest.name}.xml")
        expected.append(f"{guest.name} {guest.name} {guest.address} {guest.role}\n")
        if guest.store == "local":
            guests.create_guest_disks(topology, guest, secrets, dest / "data")
    base.write(root / "etc/blackstart-rack/guests", "".join(expected))
    for unit in UNITS:
        base.enable_unit(root, unit)
    base.enable_unit(root, "libvirtd.socket", target="sockets.target")
    base.enable_unit(root, "guests-on-nas.service", target="mnt-nas-vms.mount")


def render_domain_xml(topology: RackTopology, guest: RackGuest) -> str:
    """Return a guest's domain XML, as libvirt stores it."""
    images = {"local": Path(base.DATA_MOUNT["libvirt"]), "nas": Path(ON_NAS)}[guest.store]
    return _DOMAIN.format(
        name=guest.name,
        uuid=uuid.uuid5(uuid.NAMESPACE_DNS, f"{guest.name}.{topology.site}"),
        memory=guest.memory_mib,
        disk=volumes.volume_path(images, volumes.disk_volume(guest)),
        mac=guest.mac,
        bridge=base.BRIDGES["libvirt"][0],
    )
