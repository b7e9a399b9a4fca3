"""Create a rack guest's disk, with the files of its role layered over the base image."""

import json
import shutil
import tempfile
import uuid
from collections.abc import Callable
from pathlib import Path

from blackstart.practice.rack.seed import base, dns, files, maas, volumes
from blackstart.practice.rack.topology import RackGuest, RackTopology

PROGRAMS = "usr/lib/blackstart-rack"
STANDINS = Path(__file__).resolve().parents[1] / "standins"
K3S = "var/lib/rancher/k3s/server"
K3S_USERS = {
    "k3s-token": "system:serviceaccount:kube-system:blackstart",
    "k3s-blind-token": "system:serviceaccount:kube-system:blind",
}
"""The user of each token.

The first may list nodes, as docs/how-to/kubernetes.md describes; the other has no role.
"""

# The units that a container needs; the others of the image (udev, login sessions, tpm, hugepages,
# ...) cost seconds at each boot.
WANTED = {
    "sysinit.target": ("systemd-journald.service",),
    "sockets.target": ("systemd-journald.socket", "systemd-journald-dev-log.socket"),
    "local-fs.target": (),
    "multi-user.target": (),
    "timers.target": (),
}
# An emulated machine may pause for seconds: with the usual second between two messages, the other
# router would take the address then.
_VRRP = """\
global_defs {{
    router_id {name}
}}

vrrp_instance lan {{
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority {priority}
    advert_int 3
    virtual_ipaddress {{
        {address}
    }}
}}
"""
HIDDEN = ("etc/systemd/system", "usr/lib/systemd/system-generators", "etc/init.d")


def create_guest_disks(
    topology: RackTopology, guest: RackGuest, secrets: Path, images: Path
) -> None:
    """Create a guest's disk images, with its initial files, below ``images``."""
    with tempfile.TemporaryDirectory(dir=images) as scratch:
        disk = Path(scratch)
        write_guest_files(topology, guest, secrets, disk)
        identity = f"disk.{guest.name}.{topology.site}"
        volumes.create_guest_volumes(
            guest, disk, str(uuid.uuid5(uuid.NAMESPACE_DNS, identity)), images
        )


def write_guest_files(topology: RackTopology, guest: RackGuest, secrets: Path, disk: Path) -> None:
    """Write a new guest's files below ``disk``, as the upper layer of its overlayfs root."""
    (disk / "work").mkdir()
    _write_root_files(topology, guest, secrets, disk / "upper")
    if guest.role == "docker":
        _keep_outside_overlay(disk, "/var/lib/docker", "/var/lib/containerd")


def _keep_outside_overlay(disk: Path, *paths: str) -> None:
    """Put these guest paths on plain storage, since Docker cannot stack overlayfs on overlayfs."""
    for path in paths:
        (disk / "plain" / path.lstrip("/")).mkdir(parents=True)
    base.write(disk / "binds", "".join(f"{path}\n" for path in paths))


def _write_root_files(topology: RackTopology, guest: RackGuest, secrets: Path, root: Path) -> None:
    root.mkdir(mode=0o755)
    for path in HIDDEN:
        files.make_overlay_directory_opaque(root, path)
    for target, units in WANTED.items():
        wants = f"usr/lib/systemd/system/{target}.wants"
        files.make_overlay_directory_opaque(root, wants)
        for unit in units:
            (root / wants / unit).symlink_to(f"../{unit}")
    _write_identity(topology, guest, secrets, root)
    files.copy_packaged_tree("guest", root)
    files.copy_packaged_tree("guest-static" if guest.static else "guest-dhcp", root)
    base.enable_unit(root, "guest-network.service")
    base.enable_unit(root, "guest-booted.service")
    base.enable_unit(root, "ssh.socket", target="sockets.target")
    if guest.kind == "domain":  # libvirt asks for a shutdown by /run/initctl
        base.enable_unit(root, "systemd-initctl.socket", target="sockets.target")
    _ROLES[guest.role](topology, guest, secrets, root)


def _write_identity(topology: RackTopology, guest: RackGuest, secrets: Path, root: Path) -> None:
    base.write(root / "etc/hostname", guest.name + "\n")
    base.write(root / "etc/machine-id", base.machine_id(topology, guest.name) + "\n", mode=0o444)
    own = f"{guest.address} {guest.name}.{topology.domain} {guest.name}\n" if guest.static else ""
    base.write(root / "etc/hosts", f"127.0.0.1 localhost\n{own}")
    base.write(root / "etc/resolv.conf", base.render_resolv_conf(topology))
    if guest.static:
        address = f"{guest.address}/{topology.network.prefixlen}"
        base.write(
            root / "etc/blackstart-rack/network",
            f"ADDRESS={address}\nGATEWAY={topology.controller}\n",
        )
    base.install_ssh_keys(secrets, guest.name, root)
    base.raise_systemd_timeouts(root)


def _write_maas_files(topology: RackTopology, guest: RackGuest, secrets: Path, root: Path) -> None:
    maas.write_maas_files(topology, guest, secrets, root)
    dns.configure_primary_server(topology, root)


def _compose_secondary_dns(
    topology: RackTopology, _guest: RackGuest, _secrets: Path, root: Path
) -> None:
    dns.configure_secondary_server(topology, root)


def _compose_primary_dns(
    topology: RackTopology, _guest: RackGuest, _secrets: Path, root: Path
) -> None:
    dns.configure_primary_server(topology, root)


def _write_router_files(
    topology: RackTopology, guest: RackGuest, _secrets: Path, root: Path
) -> None:
    routers = [it.name for it in topology.guests if it.role == "router"]
    text = _VRRP.format(
        name=guest.name,
        priority=150 - 50 * routers.index(guest.name),
        address=f"{topology.shared}/{topology.network.prefixlen}",
    )
    base.write(root / "etc/keepalived/keepalived.conf", text)
    for unit in ("keepalived.service", "prometheus-node-exporter.service"):
        base.enable_unit(root, unit)


def _write_docker_files(
    _topology: RackTopology, _guest: RackGuest, _secrets: Path, root: Path
) -> None:
    files.copy_packaged_tree("docker", root)
    base.enable_unit(root, "nftables.service", target="sysinit.target")
    base.enable_unit(root, "docker.socket", target="sockets.target")
    for unit in ("containerd.service", "docker.service", "web-redeploy.service"):
        base.enable_unit(root, unit)


def _write_k3s_files(topology: RackTopology, guest: RackGuest, secrets: Path, root: Path) -> None:
    files.copy_packaged_tree("k3s", root)
    tls = root / K3S / "tls"
    tls.mkdir(parents=True)
    for name, target, mode in (
        (f"{guest.name}.crt", "serving-kube-apiserver.crt", 0o644),
        (f"{guest.name}.key", "serving-kube-apiserver.key", 0o600),
        ("ca.crt", "server-ca.crt", 0o644),
    ):
        shutil.copyfile(secrets / name, tls / target)
        (tls / target).chmod(mode)
    tokens = "".join(
        f"{(secrets / name).read_text().strip()},{user},{number}\n"
        for number, (name, user) in enumerate(K3S_USERS.items(), start=1)
    )
    base.write(root / K3S / "cred/tokens.csv", tokens, mode=0o600)
    cluster = {
        "name": guest.name,
        "members": {g.name: str(g.address) for g in topology.guests if g.role == "k3s"},
        "readers": [K3S_USERS["k3s-token"]],
        "server": f"/{K3S}",
        # On a shared emulated processor a TLS handshake may take half a minute.
        "election-timeout": 30.0,
        "node-monitor-grace-period": 60.0,
    }
    base.write(root / "etc/rancher/k3s/cluster.json", json.dumps(cluster, indent=2) + "\n")
    for source in sorted((STANDINS / "k3s").glob("*.py")):
        files.copy(source, root / PROGRAMS / "k3s" / source.name)
    base.enable_unit(root, "k3s.service")


def _write_app_files(
    _topology: RackTopology, _guest: RackGuest, _secrets: Path, root: Path
) -> None:
    files.copy_packaged_tree("app", root)
    base.enable_unit(root, "app.service")


_ROLES: dict[str, Callable[[RackTopology, RackGuest, Path, Path], None]] = {
    "maas": _write_maas_files,
    "dns1": _compose_primary_dns,
    "dns2": _compose_secondary_dns,
    "docker": _write_docker_files,
    "k3s": _write_k3s_files,
    "app": _write_app_files,
    "router": _write_router_files,
}
