"""A virtual machine restored under another id by ``qm``, asked, and destroyed."""

import io
import json
from collections.abc import Callable
from pathlib import Path

import pytest

from blackstart.practice.rack.standins.pve.commands import guestcommand, pct, qm
from blackstart.practice.rack.standins.pve.errors import PveCommandError
from tests.support.vendors.pve_backups import CT, VM, archived
from tests.support.vendors.pve_site import SiteNode

Run = Callable[[str], tuple[int, str, str]]
EMPTY = "memory: 128\n"
CREATE = "qm create 9000 --archive {} --storage local --description ours --onboot 0 --net0 {}"
CARD = "virtio=BC:24:11:00:00:01,bridge=bsrx1"


@pytest.fixture
def archive(site: SiteNode) -> str:
    """A backup of the guest 100."""
    text = VM + "agent: 1\nonboot: 1\nnet0: virtio=BC:24:11:00:00:01,bridge=vmbr0\n"
    return archived(site, "qemu", 100, text)


@pytest.fixture
def run(site: SiteNode, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    """Runs ``qm`` or ``pct`` on the node: exit code, output, errors."""
    monkeypatch.setattr(guestcommand, "this_node", lambda: site.node)

    def run(line: str) -> tuple[int, str, str]:
        program, *arguments = line.split()
        try:
            code = {"qm": qm, "pct": pct}[program].main(arguments)
        except SystemExit as ended:
            code = int(ended.code or 0)
        said = capsys.readouterr()
        return code, said.out, said.err

    return run


def config(site: SiteNode) -> Path:
    return site.etc_pve / "nodes/pve1/qemu-server/9000.conf"


def images(site: SiteNode) -> list[str]:
    return sorted(path.name for path in (site.store / "images").glob("9000/*"))


def backup_file(site: SiteNode, archive: str) -> Path:
    return site.store / "dump" / archive.rpartition("/")[2]


def test_vm_can_be_restored_started_queried_and_destroyed(
    run: Run, site: SiteNode, archive: str
) -> None:
    (site.node.layout.interfaces / "bsrx1").mkdir()
    code, _, errors = run(CREATE.format(archive, CARD))
    assert (code, errors) == (0, "")
    text = config(site).read_text()
    assert text.startswith("#ours\n")
    assert f"net0: {CARD}\n" in text
    assert "onboot: 0\n" in text
    assert "scsi0: local:9000/vm-9000-disk-1.raw,size=1G\n" in text
    assert images(site) == ["vm-9000-disk-0.raw", "vm-9000-disk-1.raw"]
    disk = site.store / "images/9000/vm-9000-disk-1.raw"
    assert site.runtime.filled == {disk: backup_file(site, archive)}

    assert run("qm guest cmd 9000 network-get-interfaces")[2] == "VM 9000 is not running\n"
    assert run("qm start 9000")[0] == 0
    shown = json.loads(run("qm guest cmd 9000 network-get-interfaces")[1])
    assert shown[1]["hardware-address"] == "bc:24:11:75:39:4c"
    answer = json.loads(run("qm guest exec 9000 --timeout 10 -- cat /proc/net/tcp")[1])
    assert answer == {"exitcode": 0, "exited": 1, "out-data": "9000: cat /proc/net/tcp\n"}

    destroy = "qm destroy 9000 --purge 1 --destroy-unreferenced-disks 1"
    assert run(destroy) == (255, "", "VM 9000 is running - destroy failed\n")
    assert run("qm stop 9000")[0] == 0
    assert run(destroy)[0] == 0
    assert not config(site).exists()
    assert images(site) == []


def test_qm_guest_exec_fails_without_a_running_guest_agent(
    run: Run, site: SiteNode, archive: str
) -> None:
    site.guest(101, "memory: 256\n", running=True)
    site.guest(102, "agent: 1\n", running=True)
    site.runtime.silent.add(102)
    assert run("qm guest exec 101 -- true")[2] == "No QEMU guest agent configured\n"
    assert run("qm guest exec 102 -- true")[2] == "QEMU guest agent is not running\n"


def test_restore_rejects_a_vmid_that_is_in_use(run: Run, site: SiteNode, archive: str) -> None:
    site.put("nodes/pve2/lxc/9000.conf", "hostname: dns2\n")
    refused = "unable to restore VM 9000 - CT 9000 already exists on node 'pve2'\n"
    assert run(CREATE.format(archive, CARD)) == (255, "", refused)
    assert not config(site).exists()


def test_restore_fails_for_a_missing_backup_or_unsuitable_storage(
    run: Run, site: SiteNode, archive: str
) -> None:
    gone = archive.replace("-100-", "-999-")
    assert run(CREATE.format(gone, CARD)) == (255, "", f"volume '{gone}' does not exist\n")
    assert not config(site).exists()
    site.put("storage.cfg", f"dir: local\n\tpath {site.store}\n\tcontent backup\n")
    code, _, errors = run(CREATE.format(archive, CARD))
    assert (code, errors) == (255, "Content type 'images' is not available on storage 'local'\n")


@pytest.mark.parametrize("missing", [40, 10**9])
def test_restore_of_a_truncated_backup_fails_and_leaves_an_empty_vm(
    run: Run, site: SiteNode, archive: str, missing: int
) -> None:
    """The vendor's ``qm`` leaves it as well, without a description."""
    path = backup_file(site, archive)
    with path.open("r+b") as stream:
        stream.truncate(max(path.stat().st_size - missing, 0))
    code, output, errors = run(CREATE.format(archive, CARD))
    assert code == 255
    assert errors
    assert "VM 9000 state is NOT cleaned up" in output
    assert config(site).read_text() == EMPTY
    assert images(site) == []


def test_qm_destroy_removes_unreferenced_disks_of_the_vm_and_refuses_a_protected_vm(
    run: Run, site: SiteNode
) -> None:
    site.guest(9000, EMPTY)
    site.disk("9000/vm-9000-disk-0.raw")
    site.disk("100/vm-100-disk-0.raw")
    site.guest(9001, "protection: 1\nlock: backup\n")
    assert run("qm destroy 9000 --destroy-unreferenced-disks 1")[0] == 0
    assert images(site) == []
    assert (site.store / "images/100/vm-100-disk-0.raw").exists()
    assert "protection mode enabled" in run("qm destroy 9001")[2]
    assert run("qm set 9001 --protection 0")[2] == "VM is locked (backup)\n"
    with pytest.raises(PveCommandError, match="does not exist"):
        site.node.guests.config(site.node.guests.guest_on_this_node(9000, "qemu"))


def test_container_is_restored_and_a_failed_restore_leaves_no_configuration(
    run: Run, site: SiteNode
) -> None:
    archive = archived(site, "lxc", 103, CT)
    (site.node.layout.interfaces / "bsrx1").mkdir()
    card = "name=eth0,hwaddr=BC:24:11:00:00:01,ip=dhcp,bridge=bsrx1"
    restore = f"pct restore 9000 {archive} --storage local --description ours --net0 {card}"
    assert run(restore)[0] == 0
    text = (site.etc_pve / "nodes/pve1/lxc/9000.conf").read_text()
    assert text.startswith("#ours\n")
    assert f"net0: {card}\nrootfs: local:9000/vm-9000-disk-0.raw,size=2G\n" in text
    assert run("pct exec 9000 -- id") == (255, "", "container '9000' not running!\n")
    assert run("pct start 9000")[0] == 0
    assert run("pct exec 9000 -- id") == (0, "9000: id\n", "")
    assert run("pct stop 9000")[0] == 0
    assert run("pct destroy 9000 --purge 1 --destroy-unreferenced-disks 1")[0] == 0
    assert images(site) == []

    backup_file(site, archive).write_bytes(b"")
    assert run(restore)[0] == 255
    assert not (site.etc_pve / "nodes/pve1/lxc/9000.conf").exists(), "the vendor's pct keeps none"


def test_guest_agent_input_is_limited_to_one_mebibyte(
    run: Run, site: SiteNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    def given(option: str, data: bytes) -> tuple[int, str]:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
        code, _, errors = run(f"qm guest exec 101 --timeout 5 {option} -- cat")
        return code, errors

    site.guest(101, "agent: 1\n", running=True)
    most, refused = b"\xff" * 2**20, "'input-data' (STDIN) is limited to 1 MiB, aborting\n"
    assert given("--pass-stdin 1", most) == given("", most) == (0, "")
    assert given("--pass-stdin 1", most + b"!") == (255, refused)
    assert site.runtime.given == [most, b""]
