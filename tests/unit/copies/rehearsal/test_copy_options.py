"""From a backup's configuration to the one with which its copy starts, in a real shell."""

import subprocess
from pathlib import Path

import pytest

from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.copies.rehearsal.steps import StartRestoredGuestStep
from blackstart.copies.rehearsal.undo import CopyTool
from tests.support.copies.archives import archived_guest
from tests.support.copies.fake_node import BRIDGE, MARK, START, Node
from tests.support.drills.fault_families import copies
from tests.support.hosts.scripted_runner import scripted

DISK = {
    "qm": "#qmdump#map:scsi0:x:\n#qmdump#map:scsi1:x:\nscsi0: tank:vm-9000-disk-0,size=8G\n",
    "pct": "rootfs: tank:subvol-9000-disk-0,size=8G\n",
}


def restored(root: Path, tool: CopyTool, entries: str) -> tuple[Node, StartRestoredGuestStep]:
    """A node with such a copy, and the start that is planned for it."""
    node = Node(root)
    (node.pve / "lxc").symlink_to("qemu-server")
    (root / "bin/pct").symlink_to("qm")
    node.guest.write_text(f"#{MARK}\n{DISK[tool]}{entries}\n")
    left_out = archived_guest(node.guest.read_text()).options_to_remove
    return node, StartRestoredGuestStep(
        tool=tool, vmid=9000, mark=MARK, bridge=BRIDGE, left_out=left_out
    )


def started_with(node: Node, start: StartRestoredGuestStep) -> str:
    result = node.run(start.command())
    assert node.holds(start.active()), result.stderr
    return node.guest.read_text().partition(DISK[start.tool])[2].strip()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("tool", "entry", "left"),
    [
        ("qm", "ivshmem: size=64,name=screen", ""),
        ("qm", "args: -fw_cfg name=opt/x,string=hunter2", ""),
        ("qm", "affinity: 2-3\nhugepages: 1024\namd-sev: type=std", ""),
        ("qm", "next_year-thing0: 1", ""),
        ("qm", "usb1: mapping=stick", ""),
        ("qm", "rng0: max_bytes=64,source=/dev/hwrng", ""),
        ("qm", "ide2: cdrom,media=cdrom", ""),
        ("qm", "ide2: /dev/sr0,media=cdrom", ""),
        ("qm", "ide2: tank:vm-101-disk-3,media=cdrom", ""),
        ("qm", "numa0: hostnodes=1,cpus=0-1,policy=bind", "numa0: cpus=0-1"),
        ("qm", "scsi1: tank:vm-9000-disk-1,new=/x,ssd=1", "scsi1: tank:vm-9000-disk-1,ssd=1"),
        ("pct", "features: keyctl=1,mount=nfs;cifs,nesting=1", "features: keyctl=1,nesting=1"),
        ("pct", "features: force_rw_sys=1,mknod=1", ""),
        ("pct", "lxc.cgroup2.devices.allow: c 10:200 rwm\nlxc.cgroup2.devices.allow: a", ""),
        ("pct", "lxc.cap.drop:\nlxc.hook.pre-start = /root/x hunter2\nlxc.net.1.type: phys", ""),
        ("pct", "mp0: volume=/srv,mp=/srv,backup=1\ndev0: /dev/dri/card0", ""),
    ],
)
def test_unsafe_config_options_are_removed_before_a_restored_guest_starts(
    tmp_path: Path, tool: CopyTool, entry: str, left: str
) -> None:
    node, start = restored(tmp_path, tool, entry)
    refused = node.run(start.model_copy(update={"left_out": ()}).command())
    assert (refused.returncode, node.said) == (1, "")
    assert "hunter2" not in refused.stderr + str(archived_guest(entry))
    assert started_with(node, start) == left


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("tool", "entries"),
    [
        ("qm", "usb0: spice\nusb1: spice,usb3=1\nusb2: host=spice\nserial0: socket"),
        ("qm", "ide0: none,media=cdrom\nide1: nas:iso/a b.iso,media=cdrom,size=1G"),
        ("qm", "ide2: local:9000/vm-9000-cloudinit.qcow2,media=cdrom\nsshkeys: ssh-rsa%20A%3D"),
        ("qm", "rng0: source=/dev/urandom\ncpu: host,flags=+aes;-pcid\nboot: order=scsi0;net0"),
        ("qm", "scsi1: drbd:pm-5e6f7a8b_9000,pre-enrolled-keys=1,size=1G"),
        ("pct", "lxc.idmap: u 0 100000 1000\nlxc.init.cwd: /\nlxc.environment.runtime: A=b,c"),
        ("pct", "mp0: tank:subvol-9000-disk-1,mp=/Bücher,backup=1,size=1G"),
    ],
)
def test_restored_guest_keeps_config_options_that_do_not_touch_host_resources(
    tmp_path: Path, tool: CopyTool, entries: str
) -> None:
    node, start = restored(tmp_path, tool, entries)
    assert start.left_out == ()
    assert started_with(node, start) == entries


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("section", ["PENDING", "pve:pending", "before-upgrade"])
def test_pending_and_snapshot_sections_are_removed_from_the_restored_guest_config(
    tmp_path: Path, section: str
) -> None:
    assert started_with(*restored(tmp_path, "qm", f"\n[{section}]\nhostpci0: 01:00")) == ""


def test_cleanup_of_a_restored_guest_config_deletes_only_options_that_are_present(
    tmp_path: Path,
) -> None:
    """An older node drops an option that it does not know, and refuses to delete it."""
    node, start = restored(tmp_path, "qm", "ivshmem: size=1")
    started_with(node, start.model_copy(update={"left_out": ("ivshmem", "newer")}))
    assert "set 9000 --delete ivshmem\n" in node.said


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("volume", "own"),
    [
        ("san:4f1c", True),
        ("san:4f1", False),
        ("drbd:pm-5e6f7a8b_90001", False),
        ("local:101/vm-9000-disk-0.raw", False),
        ("tank:vm-101-disk-0,serial=vm-9000-a", False),
        ("tank:vm-101-cloudinit,media=cdrom", False),
    ],
)
def test_restored_guest_starts_only_if_pvesm_lists_its_disks_under_its_own_vmid(
    tmp_path: Path, volume: str, own: bool
) -> None:
    node, _ = restored(tmp_path, "qm", f"scsi1: {volume}")
    pvesm = tmp_path / "bin/pvesm"
    pvesm.write_text('#!/bin/sh\n[ "$*" = "list san --vmid 9000" ] && echo "san:4f1c raw images"\n')
    pvesm.chmod(0o755)
    assert node.holds(START.command()) is own


def test_backed_up_passthrough_disk_is_kept_in_the_restored_guest() -> None:
    assert (
        archived_guest(f"{DISK['qm']}scsi1: /dev/disk/by-id/ata-X,size=1G").options_to_remove == ()
    )


def test_bridge_and_mtu_and_unknown_options_are_stripped_from_the_nic_of_a_restored_guest() -> None:
    card = "macaddr=BC:24:11:00:00:01,model=virtio,link_down=1"
    assert archived_guest(f"net0: bridge=vmbr0,{card},mtu=9000,new=1").cards == {"net0": card}


@pytest.mark.parametrize(("sizes", "mtu"), [((4000, 9000), 9000), ((1280,), 1500)])
def test_isolated_test_bridge_gets_the_largest_mtu_of_the_restored_guests(
    sizes: tuple[int, ...], mtu: int
) -> None:
    def isolated(line: str) -> subprocess.CompletedProcess[str]:
        words = ["sh", "-c", 'unshare -rn sh -c "$0"', line]
        return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)

    if isolated("ip link add type bridge && ip link add type veth").returncode:
        pytest.skip("needs ip(8) and a network namespace with bridges")
    text = "".join(f"net{at}: name=eth{at},mtu={size}\n" for at, size in enumerate(sizes))
    (copy,) = copies("box")
    point = copy.point.model_copy(update={"cards": archived_guest(DISK["pct"] + text).cards})
    turn = RestoreBatch(host="a1", copies=(copy.model_copy(update={"point": point}),))
    network = RestoreRehearsalFault("a1", turn, "x1").changes(scripted({})[0])[0]
    shown = isolated(
        f"nft() {{ cat >/dev/null; }}; {network.command()} && "
        f"ip link add name port mtu {min(sizes)} type veth && ip link set port master {BRIDGE} && "
        f"ip link show {BRIDGE}"
    )
    assert f" mtu {mtu} " in shown.stdout, shown.stderr
