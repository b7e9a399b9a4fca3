"""The common part of every machine: name, addresses, ssh, disks."""

import shutil
import uuid
from pathlib import Path

from blackstart.practice.rack.topology import RackMachine, RackTopology

NIC = "enp0s18"  # PCI slot 0x12 on QEMU's root bus, where Proxmox VE puts a guest's first card
CONTAINER_NIC = "host0"  # named by systemd-nspawn
DATA_MOUNT = {"hypervisor": "/srv/local", "libvirt": "/var/lib/libvirt/images", "nas": "/export"}
BRIDGES: dict[str, tuple[str, tuple[str, ...]]] = {
    "hypervisor": ("vmbr0", ()),
    "libvirt": ("br0", ("bridge_vlan_aware yes",)),
}
"""The name of the bridge and its extra lines in interfaces(5), for each role that has guests."""


NAME_SERVERS = ("maas", "dns1", "dns2")


def data_uuid(topology: RackTopology, machine: RackMachine) -> str:
    """Return the file system UUID of a machine's data disk."""
    return str(uuid.uuid5(uuid.NAMESPACE_DNS, f"data.{machine.name}.{topology.site}"))


def machine_id(topology: RackTopology, name: str) -> str:
    """Return the machine-id(5) of a machine or guest, which is the same after every rebuild."""
    return uuid.uuid5(uuid.NAMESPACE_DNS, f"id.{name}.{topology.site}").hex


def write(path: Path, content: str, mode: int = 0o644) -> None:
    """Write a text file, creating its parent directories."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(content)
    path.chmod(mode)


def enable_unit(root: Path, unit: str, target: str = "multi-user.target") -> None:
    """Enable a systemd unit of the image or the seed in a machine's root directory."""
    wants = root / "etc/systemd/system" / f"{target}.wants"
    wants.mkdir(parents=True, exist_ok=True)
    found = root / "etc/systemd/system" / unit
    where = "/etc/systemd/system" if found.exists() else "/usr/lib/systemd/system"
    (wants / unit).symlink_to(f"{where}/{unit}")


def render_etc_hosts(topology: RackTopology) -> str:
    """Return /etc/hosts with every node's LAN address; a node on 127.* would hang pmxcfs."""
    lines = ["127.0.0.1 localhost", "::1 localhost ip6-localhost ip6-loopback"]
    lines += [f"{m.address} {m.name}.{topology.domain} {m.name}" for m in topology.machines]
    return "\n".join(lines) + "\n"


def write_common_files(
    topology: RackTopology, machine: RackMachine, secrets: Path, root: Path
) -> None:
    """Write the files that every machine needs below ``root``: host name, network,
    fstab and ssh.
    """
    etc = root / "etc"
    write(etc / "hostname", machine.name + "\n")
    write(etc / "machine-id", machine_id(topology, machine.name) + "\n", mode=0o444)
    write(etc / "hosts", render_etc_hosts(topology))
    write(etc / "resolv.conf", render_resolv_conf(topology))
    write(etc / "network/interfaces", _interfaces_file(topology, machine))
    if machine.is_container:  # it starts with its disks mounted, and has no udev to wait for
        write(etc / "systemd/system/networking.service.d/card.conf", "")
    else:
        write(etc / "fstab", _fstab_file(topology, machine))
        write(etc / "systemd/network/10-lan.link", _LINK.format(mac=machine.mac, name=NIC))
    write(etc / "systemd/system/emergency.service.d/rack.conf", _EMERGENCY)
    write(etc / "systemd/journald.conf.d/rack.conf", _JOURNAL)
    raise_systemd_timeouts(root)
    (root / "var/log/journal").mkdir(parents=True)
    (root / DATA_MOUNT[machine.role].lstrip("/")).mkdir(parents=True)
    install_ssh_keys(secrets, machine.name, root)


# The bridge has the card's MAC address too, but is no card.
_LINK = "[Match]\nMACAddress={mac}\nType=ether\n\n[Link]\nName={name}\n"
# Root has no password, and a boot waits for the data disk.
_EMERGENCY = "[Service]\nEnvironment=SYSTEMD_SULOGIN_FORCE=1\n"
_JOURNAL = "[Journal]\nStorage=persistent\nSystemMaxUse=48M\nRateLimitBurst=0\n"


def raise_systemd_timeouts(root: Path) -> None:
    """Raise systemd's default start and device timeouts of 90 s on a rack machine.

    A slow computer exceeds them. Restarting a killed service would slow all others further, and a
    disk that udev reports late would end the boot in emergency mode.
    """
    settings = "[Manager]\nDefaultTimeoutStartSec=1h\nDefaultDeviceTimeoutSec=10min\n"
    write(root / "etc/systemd/system.conf.d/rack.conf", settings)


def render_resolv_conf(topology: RackTopology) -> str:
    """Return a resolv.conf(5) that names the site's own name servers."""
    servers = [g.address for g in topology.guests if g.role in NAME_SERVERS]
    lines = [f"search {topology.domain}", *(f"nameserver {address}" for address in servers)]
    return "\n".join([*lines, "options timeout:1 attempts:1"]) + "\n"


def _interfaces_file(topology: RackTopology, machine: RackMachine) -> str:
    address = f"{machine.address}/{topology.network.prefixlen}"
    nic = CONTAINER_NIC if machine.is_container else NIC
    lines = ["auto lo", "iface lo inet loopback", ""]
    if machine.role in BRIDGES:
        bridge, more = BRIDGES[machine.role]
        lines += [
            f"iface {nic} inet manual",
            "",
            f"auto {bridge}",
            f"iface {bridge} inet static",
            f"    address {address}",
            f"    gateway {topology.controller}",
            f"    bridge_ports {nic}",
            "    bridge_stp off",
            "    bridge_fd 0",
            f"    bridge_hw {machine.mac}",
            "    bridge_maxwait 0",
            *(f"    {line}" for line in more),
        ]
    else:
        lines += [
            f"auto {nic}",
            f"iface {nic} inet static",
            f"    address {address}",
            f"    gateway {topology.controller}",
        ]
    return "\n".join(lines) + "\n"


def _fstab_file(topology: RackTopology, machine: RackMachine) -> str:
    disk = f"UUID={data_uuid(topology, machine)}"
    lines = [f"{disk} {DATA_MOUNT[machine.role]} ext4 defaults 0 2"]
    if machine.role in BRIDGES:
        lines.append(
            "/dev/disk/by-id/virtio-base /run/blackstart-rack/base ext4 ro,noload,nofail 0 0"
        )
    return "\n".join(lines) + "\n"


def install_ssh_keys(secrets: Path, name: str, root: Path) -> None:
    """Install the ssh host key and root's authorized key in a machine or guest."""
    etc = root / "etc/ssh"
    etc.mkdir(parents=True, exist_ok=True)
    for suffix, mode in (("", 0o600), (".pub", 0o644)):
        key = f"ssh_host_ed25519_key{suffix}"
        shutil.copyfile(secrets / "ssh" / name / key, etc / key)
        (etc / key).chmod(mode)
    write(
        etc / "sshd_config.d/rack.conf",
        # PAM would start a session manager at each login: half of its time.
        "PermitRootLogin prohibit-password\nPasswordAuthentication no\nUsePAM no\nUseDNS no\n"
        "HostKey /etc/ssh/ssh_host_ed25519_key\n",
    )
    authorized = root / "root/.ssh/authorized_keys"
    write(authorized, (secrets / "id_ed25519.pub").read_text(), mode=0o600)
    authorized.parent.chmod(0o700)
    (root / "root").chmod(0o700)
