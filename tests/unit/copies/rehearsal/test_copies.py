"""The lines that restore, start and destroy copies, run by a shell with a qm(1) of our own."""

from pathlib import Path

import pytest

from blackstart.copies.rehearsal.copy_facts import BROKEN, NEVER_RAN, explain_restore_failure
from blackstart.copies.rehearsal.model import BackedUpGuest
from blackstart.copies.rehearsal.steps import (
    NOT_RESTORED,
    NOT_STARTED,
    RestoreGuestStep,
    failure_log_command,
)
from blackstart.copies.rehearsal.undo import DestroyRestoredGuestStep, claim_file_path
from blackstart.model.faults.steps import PATIENCE_S
from tests.support.copies.fake_node import BRIDGE, MARK, START, Node

RESTORED = f"""\
#{MARK}
net0: virtio=BC:24:11:00:00:01,bridge={BRIDGE}
onboot: 0
scsi0: local:9000/vm-9000-disk-0.raw,size=8G
ide2: local:iso/debian.iso,media=cdrom
"""
RESTORE = RestoreGuestStep(
    vmid=9000,
    mark=MARK,
    archive="pbs:backup/vm/101/2027-01-14T21:00:00Z",
    store="local",
    bridge=BRIDGE,
    cards={"net0": "virtio=BC:24:11:00:00:01"},
)
DESTROY = DestroyRestoredGuestStep(vmid=9000, mark=MARK)


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def test_temporary_guest_is_restored_from_backup_started_and_destroyed_without_leftovers(
    node: Node,
) -> None:
    assert node.holds(RESTORE.possible())
    assert node.holds(RESTORE.command())
    assert not node.holds(RESTORE.possible())
    assert not node.holds(DESTROY.proof())
    done = node.run(START.command())
    assert done.returncode == 0, done.stderr
    assert node.holds(START.active())
    assert node.holds(DESTROY.command())
    assert node.holds(DESTROY.proof())
    assert not node.guest.exists()
    assert node.holds(DESTROY.command()), "it can be repeated"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("whose", ["name: web\n", "#blackstart-copy-x2-9000\n", f"#{MARK}0\n"])
def test_restore_test_never_starts_or_destroys_an_unrelated_guest_with_the_same_vmid(
    node: Node, whose: str
) -> None:
    node.guest.write_text(whose)
    assert node.holds(DESTROY.command())
    assert node.holds(DESTROY.proof())
    assert not node.holds(START.model_copy(update={"left_out": ("name",)}).command())
    assert not node.holds(START.active())
    assert (node.guest.read_text(), node.said) == (whose, "")


def test_partly_restored_guest_is_not_started_and_is_destroyed_with_its_disks(node: Node) -> None:
    (node.pve / "cut-off").touch()
    assert not node.holds(failure_log_command(MARK))
    assert node.holds(RESTORE.command())
    assert node.run(failure_log_command(MARK)).stdout.startswith("premature end\n")
    assert "#" not in node.guest.read_text(), "Proxmox VE keeps no description then"
    assert "was not restored" in node.run(START.command()).stderr
    assert not node.holds(DESTROY.proof())
    assert node.holds(DESTROY.command())
    assert "--destroy-unreferenced-disks 1" in node.said
    assert node.holds(DESTROY.proof())
    assert not Path(node.here(claim_file_path(MARK))).exists()


@pytest.mark.extended
def test_restored_guest_that_fails_to_start_is_logged_without_aborting_the_other_guests(
    node: Node,
) -> None:
    (node.pve / "no-init").touch()
    assert node.holds(RESTORE.command())
    assert node.holds(START.command()), "others may start"
    assert not node.holds(START.active())
    said = node.run(failure_log_command(MARK)).stdout
    assert explain_restore_failure(said) == f"{NEVER_RAN}: exec /sbin/init: no such file"
    assert said.endswith(f"{NOT_STARTED}\n")
    assert node.holds(DESTROY.command())
    assert node.holds(DESTROY.proof())


def test_hanging_start_of_a_restored_guest_is_reported_as_a_timeout(node: Node) -> None:
    (node.pve / "hangs").touch()
    assert node.holds(RESTORE.command())
    assert node.holds(START.model_copy(update={"within_s": 1}).command())
    assert (
        explain_restore_failure(node.run(failure_log_command(MARK)).stdout)
        == f"{NEVER_RAN}: got timeout: 1 s"
    )


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("text", ["memory: 128\n", "memory: 128\nlock: create", "name: web\n"])
def test_restore_test_leaves_alone_a_guest_created_concurrently_under_its_vmid(
    node: Node, text: str
) -> None:
    node.guest.write_text(text)
    assert node.holds(DESTROY.command())
    assert node.holds(RESTORE.command()), "it was free when we asked"
    assert "already exists" in node.run(failure_log_command(MARK)).stdout
    assert node.holds(DESTROY.command())
    assert node.holds(DESTROY.proof())
    assert node.guest.read_text() == text
    assert "destroy" not in node.said


def test_removal_of_a_restored_guest_is_not_confirmed_while_etc_pve_is_unavailable(
    node: Node,
) -> None:
    (node.pve / "nodes").rename(node.pve / "gone")
    assert not node.holds(DESTROY.proof())
    assert not node.holds(RESTORE.possible())


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("before", "after", "why"),
    [
        (f"bridge={BRIDGE}", "bridge=vmbr0", "has a NIC on another network"),
        (f"bridge={BRIDGE}", f"bridge={BRIDGE}9", "has a NIC on another network"),
        ("onboot: 0", "onboot: 1", "would start with its node"),
        ("onboot: 0", "lock: create", "is locked"),
        ("onboot: 0", "hostpci0: 0000:01:00.0", "has a device of its host"),
        ("onboot: 0", "serial0: /dev/ttyS0", "has a device of its host"),
        ("onboot: 0", "hookscript: local:snippets/x", "has a device of its host"),
        ("onboot: 0", "scsi1: /dev/disk/by-id/ata-X", "has a disk of another guest"),
        ("onboot: 0", "scsi1: local-lvm:vm-101-disk-1", "has a disk of another guest"),
        ("scsi0: local:9000/vm-9000-disk-0.raw,size=8G\n", "", "has no disk"),
    ],
)
def test_restored_guest_that_references_production_networks_or_disks_is_not_started(
    node: Node, before: str, after: str, why: str
) -> None:
    node.guest.write_text(RESTORED)
    assert node.holds(START.command())
    node.run("qm stop 9000")
    node.guest.write_text(RESTORED.replace(before, after))
    refused = node.run(START.command())
    assert refused.returncode != 0
    assert why in refused.stderr
    assert not node.holds(START.active())


def test_passthrough_usb_device_is_removed_before_the_restored_guest_starts(node: Node) -> None:
    node.guest.write_text(f"{RESTORED}usb0: host=0bda:8153\n")
    assert not node.holds(START.command())
    assert node.holds(START.model_copy(update={"left_out": ("usb0",)}).command())
    assert "usb0" not in node.guest.read_text()


def test_restore_failure_quotes_the_disk_full_error_over_the_generic_one() -> None:
    last = "command 'set -o pipefail && zstd ...' failed: exit code 2"
    full = "tar: ./upper: Cannot write: No space left on device"
    assert explain_restore_failure(f"map 'x'\n{last}\n{NOT_RESTORED}\n") == f"{BROKEN}: {last}"
    assert explain_restore_failure(f"{full}\n{last}\n{NOT_RESTORED}\n") == f"{BROKEN}: {full}"
    assert explain_restore_failure(f"{NOT_RESTORED}\n") == f"{BROKEN}: no output"


def test_restored_container_keeps_its_mac_but_loses_its_production_bridge_and_vlan() -> None:
    net = "name=eth0,bridge=vmbr0,firewall=1,hwaddr=BC:24:11:00:00:02,ip=dhcp,tag=7,type=veth"
    kept = BackedUpGuest(config={"net0": net, "rootfs": "local:1/x,size=1G"}).cards
    assert kept == {"net0": "name=eth0,hwaddr=BC:24:11:00:00:02,ip=dhcp,type=veth"}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("mp0: /srv,mp=/srv\n", "has a disk of another guest"),
        ("dev0: /dev/ttyUSB0\n", "has a device of its host"),
        ("lxc.mount.entry: /srv srv none bind\n", "has a device of its host"),
    ],
)
def test_restored_container_with_host_mounts_or_devices_is_not_started(
    node: Node, line: str, why: str
) -> None:
    start = START.model_copy(update={"tool": "pct"})
    whole = f"#{MARK}\nnet0: name=eth0,bridge={BRIDGE}\nrootfs: zfs:subvol-9000-disk-0,size=1G\n"
    (node.pve / "lxc").mkdir()
    (node.pve / "lxc/9000.conf").write_text(whole + line)
    assert why in node.run(start.command()).stderr
    (node.pve / "lxc/9000.conf").write_text(whole)
    assert "the copy" not in node.run(start.command()).stderr


@pytest.mark.extended
def test_slow_removal_of_a_restored_guest_is_neither_an_error_nor_confirmed_as_done(
    node: Node,
) -> None:
    assert node.holds(RESTORE.command())
    (node.pve.parent / "bin/systemctl").write_text('#!/bin/sh\n[ "$*" != "${*%-destroy*}" ]\n')
    at_once = DESTROY.command().replace(f"--foreground {PATIENCE_S}", "--foreground 0.1")
    assert node.holds(at_once)
    assert node.guest.exists()
    assert not node.holds(DESTROY.proof())
