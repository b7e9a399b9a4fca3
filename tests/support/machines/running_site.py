"""A site of one hypervisor of the rack, without a virtual machine, for whole commands.

Beside what ``hypervisor.py`` has, its guests run, and its API and its sshd answer on a network of
its own, which has the addresses of the rack's.
"""

import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from ruamel.yaml import YAML

from blackstart.pace import paced
from blackstart.practice.rack.seed import base, files, guests
from blackstart.practice.rack.standins.pve import shipping
from blackstart.practice.rack.topology import PVE, RackTopology
from tests.support.machines.hypervisor import START, image, seed
from tests.support.machines.machine import Machine, machine
from tests.support.paths import ROOT

RACK = ROOT / "inventory/rack.yaml"
NODE = PVE.machine("pve1")
BOOT_S = paced(300.0)
WIRED = f"""\
ip link set lo up && ip link add eno1 type veth peer name br0 &&
ip link add vmbr0 type bridge && ip link set eno1 master vmbr0 up && ip link set vmbr0 up &&
ip address add {NODE.address}/{PVE.network.prefixlen} dev vmbr0"""
"""``br0`` is the other end of its card; it is moved to where blackstart runs."""
BOOT_ID = "/proc/sys/kernel/random/boot_id"
AS_A_MACHINE = f"""\
cat /proc/sys/kernel/random/uuid >/run/boot-id && mount --bind /run/boot-id {BOOT_ID} &&
mount --bind /run/blackstart-rack/base /media && rm /run/systemd/container &&
{{ [ -e /lib/modules/"$(uname -r)" ] || cp -as /lib/modules/* /lib/modules/"$(uname -r)"; }}"""
"""It stands for another machine than the one on which blackstart runs, and for no container: it has
a file system on a disk, and modules of the kernel that runs."""
KEPT = ("site", "domain", "probing", "hold", "settle", "dead_man", "ssh", "proxmox", "maas")
"""What the inventory has as the rack's does."""


@dataclass(frozen=True)
class RunningSite:
    """``network`` is the namespace from which it is reached."""

    host: Machine
    network: Path
    inventory: Path

    def on(self, name: str, script: str, timeout: float = 60.0) -> str:
        """What a script on the node or in a guest printed; it must succeed."""
        if name != NODE.name:
            (vmid,) = (it.vmid for it in PVE.guests if it.name == name)
            script = f"/usr/lib/blackstart-rack/guest exec {vmid} sh -c {shlex.quote(script)}"
        done = self.host.run(NODE.name, script, timeout_s=paced(timeout))
        assert done.ok, f"{name}: {done.stdout}{done.stderr}"
        return done.stdout.strip()


@contextmanager
def running_site(directory: Path, *names: str) -> Iterator[RunningSite]:
    """``pve1`` with these guests of the rack; ``maas`` must be one, for it gives the addresses."""
    homed = tuple(replace(it, node=NODE.name) for it in PVE.guests if it.name in names)
    topology, disk, lower = replace(PVE, guests=homed), directory / "disk", image()
    _seed(disk, topology)
    inventory = directory / "site.yaml"
    YAML().dump(_inventory(names, disk / "secrets"), inventory)
    with machine(disk, str(lower), start=START) as host, empty_network() as network:
        site = RunningSite(host, network, inventory)
        site.on(NODE.name, f"{AS_A_MACHINE} && {WIRED}")
        run_ip(host.own_network, f"link set br0 netns {network}")
        address = f"address add {PVE.controller}/{PVE.network.prefixlen} dev br0"
        run_ip(network, "link set lo up", address, "link set br0 up")
        site.on(NODE.name, "systemctl start ssh.service pveproxy.service", BOOT_S)
        for guest in topology.guests_of(NODE.name):
            site.on(NODE.name, f"{'qm' if guest.kind == 'qemu' else 'pct'} start {guest.vmid}")
        for guest in homed:
            runs = f"/usr/lib/blackstart-rack/guest interfaces {guest.vmid} 2>/dev/null"
            booted = f"/usr/lib/blackstart-rack/guest agent {guest.vmid}"
            well = f"{booted} && {runs} | grep -qF '\"{guest.address}\"'"
            site.on(NODE.name, f"until {well}; do sleep 0.5; done", BOOT_S)
        yield site


def _seed(disk: Path, topology: RackTopology) -> None:
    root, secrets = disk / "root", disk / "secrets"
    seed(disk, (), topology)
    pve = root / "etc/pve"
    for shipped in shipping.cluster_files(secrets, topology):
        files.write_shipped_file(shipped, pve)
    shutil.rmtree(pve / "nodes/pve2")
    for of_a_cluster in (".members", "corosync.conf"):
        (pve / of_a_cluster).unlink()
    base.install_ssh_keys(secrets, NODE.name, root)
    base.write(root / "etc/hosts", base.render_etc_hosts(topology))
    base.write(root / "etc/hostname", f"{NODE.name}\n")
    base.write(root / "etc/machine-id", base.machine_id(topology, NODE.name) + "\n")
    # Without them a service pulls in the boot of a whole machine.
    base.write(root / "etc/systemd/system/sysinit.target", "[Unit]\nDefaultDependencies=no\n")
    files.mask_units(root, ("pve-cluster.service",))
    files.make_overlay_directory_opaque(root, "usr/lib/systemd/system/sysinit.target.wants")
    for guest in topology.guests:
        guests.create_guest_disks(PVE, guest, secrets, root / "srv/local/vz/images")


def _inventory(names: tuple[str, ...], secrets: Path) -> dict[str, Any]:
    """What the rack's inventory says of these guests and of their node."""
    text = re.sub(r" rack:(?=\S)", f" file:{secrets}/", RACK.read_text())
    whole = YAML(typ="safe", pure=True).load(text)

    def theirs(parts: dict[str, Any]) -> dict[str, Any]:
        return {name: it for name, it in parts.items() if it["guest"] in names}

    node = whole["nodes"][NODE.name]
    node["may_break"] = {"rehearsal": node["may_break"]["rehearsal"]}
    return {key: whole[key] for key in KEPT} | {
        "nodes": {NODE.name: {key: node[key] for key in ("address", "role", "api", "may_break")}},
        "guests": {name: whole["guests"][name] | {"node": NODE.name} for name in names},
        "services": theirs(whole["services"]),
        "compose": theirs(whole["compose"]),
        "dns": whole["dns"] | {"servers": theirs(whole["dns"]["servers"])},
    }


@contextmanager
def empty_network() -> Iterator[Path]:
    """An empty network namespace."""
    words = ["unshare", "--net", "sh", "-c", "echo; exec cat"]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout is not None
        assert holder.stdout.readline()
        yield Path(f"/proc/{holder.pid}/ns/net")


def run_ip(network: Path, *commands: str) -> None:
    words = ["nsenter", f"--net={network}", "ip", "-batch", "-"]
    subprocess.run(words, input="\n".join(commands), text=True, timeout=BOOT_S, check=True)
