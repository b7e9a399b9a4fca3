"""What stops or starts a guest, through the real shell: only the one that has the card."""

import os
import subprocess
from pathlib import Path

import pytest

from blackstart.drills.faults.running_guests import running_guests
from blackstart.drills.faults.steps import read_undo
from blackstart.model.faults.changes import StopGuestStep
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_tools import HYPERVISORS
from tests.support.hosts.scripted_runner import scripted

RUNNING_GUESTS = HYPERVISORS["proxmox"].running
MAC = "bc:24:11:00:00:01"
QM_LIST = """\
      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID
       100 VM 100               running    2048              32.00 1234
       101 box                  stopped    2048              32.00 0
       116 running              paused     256                1.00 216
       117 k3s                  running    256                1.00 217
"""
PCT_LIST = """\
VMID       Status     Lock         Name
103        running    backup       dns2
104        stopped                 running
"""


@pytest.fixture
def node(tmp_path: Path) -> Path:
    """A node whose ``qm`` writes down what it does; guest 101 is off, and has the card."""
    tool = f'case $1 in list) cat "{tmp_path}/$0.list" ;; status) cat {tmp_path}/status ;;\n'
    tool += f'*) echo "$1 $2" >>{tmp_path}/done; echo "status: running" >{tmp_path}/status ;; esac'
    programs = {name: tool.replace("$0", name) for name in ("qm", "pct")}
    programs["systemd-run"] = 'while [ "${1#--}" != "$1" ]; do shift; done; exec "$@"'
    programs |= {"systemctl": "exit 3", "journalctl": "echo storage is not online"}
    for name, text in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    for name, listed in (("qm", QM_LIST), ("pct", PCT_LIST)):
        (tmp_path / f"{name}.list").write_text(listed)
    (tmp_path / "status").write_text("status: stopped\n")
    for directory in ("qemu-server", "lxc"):
        (tmp_path / "nodes/a1" / directory).mkdir(parents=True)
        (tmp_path / directory).symlink_to(tmp_path / "nodes/a1" / directory)
    config = f"name: box\nnet0: virtio={MAC.upper()},bridge=vmbr0\n[old]\nname: was\n"
    (tmp_path / "qemu-server/101.conf").write_text(config)
    return tmp_path


def run(node: Path, line: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["/bin/sh", "-c", line.replace("/etc/pve", str(node))],
        env={"PATH": f"{node}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_guest_with_the_expected_mac_is_started_and_stopped(node: Path) -> None:
    start, stop = (
        StartGuestStep(vmid=101, tool="qm", mac=MAC),
        StopGuestStep(vmid=101, tool="qm", mac=MAC),
    )
    assert run(node, start.proof()).returncode == 1
    assert run(node, start.command()).returncode == 0
    assert run(node, start.proof()).returncode == run(node, stop.possible()).returncode == 0
    assert run(node, stop.command()).returncode == 0
    assert (node / "done").read_text() == "start 101\nstop 101\n"
    assert stop.undo() == (start,)


@pytest.mark.parametrize(
    "config",
    [
        "name: nextcloud\nnet0: virtio=BC:24:11:99:99:99,bridge=vmbr0\n",
        f"name: nextcloud\ndescription: took the place of {MAC}\n",
        None,
    ],
)
def test_guest_with_another_mac_is_neither_started_nor_stopped(
    node: Path, config: str | None
) -> None:
    """Its own guest is deleted, so that nothing is left to undo."""
    if config is None:
        (node / "qemu-server/101.conf").unlink()
    else:
        (node / "qemu-server/101.conf").write_text(config)
    start, stop = (
        StartGuestStep(vmid=101, tool="qm", mac=MAC),
        StopGuestStep(vmid=101, tool="qm", mac=MAC),
    )
    assert run(node, start.command()).returncode == run(node, start.proof()).returncode == 0
    (node / "status").write_text("status: running\n")
    for line in (stop.possible(), stop.command(), start.by_hand()):
        done = run(node, line)
        assert done.returncode == 1
        assert f"this node no longer has a guest 101 with the MAC {MAC}" in done.stderr
    assert not (node / "done").exists()


def test_guest_start_command_fails_when_the_guest_moved_to_another_node(node: Path) -> None:
    (node / "nodes/a2/qemu-server").mkdir(parents=True)
    (node / "qemu-server/101.conf").rename(node / "nodes/a2/qemu-server/101.conf")
    start = StartGuestStep(vmid=101, tool="qm", mac=MAC)
    for line in (start.command(), start.proof()):
        done = run(node, line)
        assert done.returncode == 1
        assert f"the guest with the MAC {MAC} is not guest 101 of this node" in done.stderr


def test_guest_start_verification_fails_when_the_proxmox_nodes_directory_is_missing(
    node: Path,
) -> None:
    (node / "nodes").rename(node / "away")
    start = StartGuestStep(vmid=101, tool="qm", mac=MAC)
    assert run(node, start.proof()).returncode != 0


def test_failed_guest_start_exits_1_and_prints_the_proxmox_error_message(node: Path) -> None:
    (node / "qm").write_text("#!/bin/sh\necho status: stopped\n")
    done = run(node, StartGuestStep(vmid=101, tool="qm", mac=MAC).command())
    assert (done.returncode, done.stderr) == (1, "storage is not online\n")


def test_guest_start_undo_stored_without_a_mac_address_still_starts_the_guest(node: Path) -> None:
    start = read_undo({"kind": "start-guest", "vmid": 101, "tool": "qm"})
    assert run(node, start.command()).returncode == 0
    assert (node / "done").read_text() == "start 101\n"


def test_running_guests_are_listed_by_vmid_with_or_without_a_name(node: Path) -> None:
    (node / "qemu-server/100.conf").write_text("net0: virtio=BC:24:11:00:00:64,bridge=vmbr0\n")
    (node / "qemu-server/117.conf").write_text("name: k3s\n")
    container = "hostname: dns2\nnet0: name=eth0,hwaddr=BC:24:11:00:00:03,bridge=vmbr0\n"
    (node / "lxc/103.conf").write_text(container)
    done = run(node, RUNNING_GUESTS)
    assert (done.returncode, done.stderr) == (0, "")
    site, _ = scripted({"qm list": done.stdout})
    found = running_guests(site, "a1")
    assert [(it.tool, it.id, it.name) for it in found] == [
        ("qm", 100, ""),
        ("qm", 117, "k3s"),
        ("pct", 103, "dns2"),
    ]
    assert [it.start.mac for it in found] == ["bc:24:11:00:00:64", None, "bc:24:11:00:00:03"]


def test_guest_listing_exits_0_when_there_are_no_guests_and_1_when_pct_fails(node: Path) -> None:
    for name in ("qm.list", "pct.list"):
        (node / name).write_text("")
    assert (run(node, RUNNING_GUESTS).returncode, run(node, RUNNING_GUESTS).stdout) == (0, "")
    (node / "pct").write_text("#!/bin/sh\nexit 1\n")
    assert run(node, RUNNING_GUESTS).returncode == 1
