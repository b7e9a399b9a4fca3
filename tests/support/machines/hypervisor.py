"""A hypervisor of the rack without a virtual machine, for what concerns one host alone.

Its image, its ``qm`` and its guests are the rack's own; ``/etc/pve`` is a plain directory.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from blackstart.practice.rack import pki
from blackstart.practice.rack.directories import cache
from blackstart.practice.rack.image import RackImage, content_hash
from blackstart.practice.rack.seed import backups, base, datacenter, files
from blackstart.practice.rack.standins.pve import shipping
from blackstart.practice.rack.topology import PVE, RackTopology
from tests.support.machines.machine import Machine, machine
from tests.support.vendors.pve_site import members_file

START = Path(__file__).with_name("hypervisor.sh")
DUMP = "root/mnt/nas/backups/dump"
TOOLS_S = 120.0
UPLINK = """\
ip link add eno1 type veth peer name wire && ip link add vmbr9 type bridge &&
ip link set eno1 master vmbr9 && ip address add 192.0.2.1/24 dev vmbr9 &&
for it in wire eno1 vmbr9; do ip link set $it up || exit; done &&
systemd-run --quiet sh -c 'while sleep 1; do timeout 1 bash -c "</dev/tcp/192.0.2.2/9"; done'"""
"""A card of the host, on which it says something itself; ``wire`` is its other end."""


@contextmanager
def hypervisor(disk: Path, *guests: str) -> Iterator[Machine]:
    """``pve1``, with backups of these guests of the rack."""
    lower = image()
    seed(disk, guests)
    with machine(disk, str(lower), start=START) as booted:
        assert booted.run("pve1", UPLINK, timeout_s=TOOLS_S).ok
        yield booted


def image() -> Path:
    """The rack's; the test is skipped without it."""
    found = RackImage(cache() / "images" / content_hash()).disk
    if not found.exists():
        pytest.skip("the rack's image is not built (blackstart rack build)")
    return found


def seed(disk: Path, guests: tuple[str, ...], topology: RackTopology = PVE) -> None:
    """Write the files of ``pve1``, and backups of these guests."""
    root, secrets = disk / "root", disk / "secrets"
    disk.mkdir(parents=True)
    pki.generate_secrets(secrets, PVE)
    files.copy_packaged_tree("machine", root)
    files.copy_packaged_tree("hypervisor", root)
    base.write(root / "etc/blackstart-rack/site", "role=hypervisor\n")
    for shipped in shipping.files_to_install():
        files.write_shipped_file(shipped, root)
    datacenter.write_cluster_configuration(topology, root)
    pve = root / "etc/pve"
    pve.rmdir()
    (root / datacenter.CONFIG).rename(pve)
    for kind in ("qemu-server", "lxc"):
        (pve / kind).symlink_to(f"nodes/pve1/{kind}")
    (pve / ".members").write_text(members_file({"pve1": True}, "pve1"))
    (root / "srv/local/vz/images").mkdir(parents=True)
    (disk / DUMP).mkdir(parents=True)
    for guest in PVE.guests:
        if guest.name in guests:
            backups.write_guest_backup(PVE, guest, secrets, disk / DUMP, datetime.now(UTC))


def cut_off(host: Machine, vmid: int) -> None:
    """Let a guest's backup end in the middle."""
    spoil(host, vmid, 'truncate -s "$(($(stat -c %s "$file") / 2))" "$file"')


def without(host: Machine, vmid: int, unit: str) -> None:
    """Exchange a guest's backup for one in which this unit is not started."""
    change(host, vmid, f"rm etc/systemd/system/multi-user.target.wants/{unit}")


def change(host: Machine, vmid: int, line: str) -> None:
    """Exchange a guest's backup for one after this line, run at the root of its files."""
    options = "--zstd --xattrs '--xattrs-include=*' --file \"$file\" --directory $tree"
    spoil(
        host,
        vmid,
        f"tree=$(mktemp -d) && tar --extract {options} && (cd $tree/upper && {line}\n) && "
        f"tar --create {options} GUEST.conf $(ls $tree | grep -v GUEST.conf) && rm -r $tree",
    )


def spoil(host: Machine, vmid: int, line: str) -> None:
    """Run a line for which ``$file`` is a guest's backup."""
    file = f"file=$(ls /mnt/nas/backups/dump/vzdump-*-{vmid}-*)"
    done = host.run("pve1", f"{file} && {line}", timeout_s=TOOLS_S)
    assert done.ok, done.stderr
