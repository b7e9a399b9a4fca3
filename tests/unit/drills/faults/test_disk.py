"""Filling a disk: for real in small, and what is planned and proven from a host's answers."""

import subprocess
from pathlib import Path

import pytest

from blackstart.drills.faults.disk import (
    FILL,
    FillDiskStep,
    RemoveFillerFileStep,
    fill_disk,
    kubelet_command,
)
from blackstart.errors import Rejected
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

MIB = 8


def sh(line: str) -> int:
    done = subprocess.run(["sh", "-c", line], capture_output=True, timeout=60, check=False)
    return done.returncode


@pytest.fixture
def fill(tmp_path: Path) -> FillDiskStep:
    kind = subprocess.run(
        ["stat", "-f", "-c", "%T", tmp_path], capture_output=True, text=True, check=True, timeout=20
    ).stdout.strip()
    if kind not in {"ext2/ext3", "xfs"}:
        pytest.skip(f"temporary files are on {kind}, where no disk is filled: set TMPDIR")
    return FillDiskStep(path=f"{tmp_path}/{FILL}", mib=MIB)


def test_disk_fill_allocates_a_real_file_and_undo_removes_the_file(fill: FillDiskStep) -> None:
    (undo,) = fill.undo()
    assert sh(fill.possible()) == 0
    assert sh(fill.command()) == 0
    assert Path(fill.path).stat().st_blocks * 512 >= MIB << 20
    assert sh(fill.possible()) != 0
    assert sh(undo.proof()) != 0
    assert sh(undo.command()) == sh(undo.proof()) == sh(undo.command()) == 0
    assert not Path(fill.path).exists()


def test_failed_disk_fill_leaves_no_file(fill: FillDiskStep) -> None:
    huge = fill.model_copy(update={"mib": 1 << 30})
    assert sh(huge.command()) != 0
    assert not Path(fill.path).exists()


def test_disk_fill_precondition_fails_on_tmpfs() -> None:
    assert sh(FillDiskStep(path=f"/dev/shm/{FILL}", mib=MIB).possible()) != 0


def df(used: int, free: int) -> str:
    return f" Used Avail\n{used} {free}\n"


def test_disk_fill_plans_the_size_needed_to_reach_the_percentage() -> None:
    site, _ = scripted({"kubelet": "", "df -B1M": df(1000, 3000), "stat -f": 0})
    plan = fill_disk("box", "95%", "/var").plan(site)
    assert plan.parameters["changes"] == [
        {"kind": "fill-disk", "path": f"/var/{FILL}", "mib": 2800}
    ]
    assert plan.undo == (RemoveFillerFileStep(path=f"/var/{FILL}"),)


@pytest.mark.parametrize(("free", "holds"), [(200, True), (2900, False)])
def test_disk_fill_does_not_count_as_active_when_free_space_did_not_shrink(
    free: int, holds: bool
) -> None:
    """ZFS accepts fallocate(1) and takes nothing up."""
    left = iter([3000, 3000, free])
    site, _ = scripted(
        {"kubelet": "", "df -B1M": lambda: df(4000 - (now := next(left)), now), "stat -f": 0}
    )
    fault = fill_disk("box", "95%")
    assert fault.prove_active(site, fault.plan(site)).holds is holds


def test_disk_fill_rejects_a_disk_that_is_already_full() -> None:
    site, _ = scripted({"kubelet": "", "df -B1M": df(3900, 100), "stat -f": 0})
    with pytest.raises(Rejected, match="is already at least 95% full"):
        fill_disk("box", "95%").plan(site)


@pytest.mark.parametrize(
    ("share", "directory"), [("101%", "/"), ("0%", "/"), ("95", "/"), ("95%", "/a'b"), ("9%", "a")]
)
def test_disk_fill_rejects_an_invalid_percentage_or_path(share: str, directory: str) -> None:
    with pytest.raises(ValueError, match=r"write it as|use a plain absolute path"):
        fill_disk("box", share, directory)


def test_disk_fill_is_rejected_on_a_declared_k3s_server() -> None:
    k3s = {"servers": ["box"], "token": "env:TOKEN", "ca": "file:/etc/ca.pem"}
    fault = fill_disk("box", "100%")
    assert fault.plan(site_of(SimulatedSiteState(small_site()))).undo
    with pytest.raises(Rejected, match="/var/lib/kubelet, which a kubelet uses"):
        fault.plan(site_of(SimulatedSiteState(small_site(k3s=k3s))))


@pytest.mark.parametrize(
    ("answer", "reason"),
    [("/srv/kubelet\n", "as /srv/kubelet"), ("unknown\n", "may use"), (1, "cannot inspect /")],
)
def test_disk_fill_is_rejected_if_an_undeclared_kubelet_may_use_the_file_system(
    answer: str | int, reason: str
) -> None:
    site, _ = scripted({"kubelet": answer, "df -B1M": df(1000, 3000), "stat -f": 0})
    with pytest.raises(Rejected, match=reason):
        fill_disk("box", "50%").plan(site)


class Node:
    """A host's processes and directories below ``root``; /dev is its other file system."""

    def __init__(self, root: Path) -> None:
        self.root = root

    def start(self, pid: int, command: str, *directories: str) -> Path:
        process = self.root / "proc" / str(pid)
        for directory in ("fd", "root", *(f"root{path}" for path in directories)):
            (process / directory).mkdir(parents=True)
        (process / "comm").write_text(f"{command.split(maxsplit=1)[0]}\n")
        (process / "cmdline").write_text(f"{command} ".replace(" ", "\0"))
        return process

    def kubelet_path(self, directory: Path | str) -> str:
        script = kubelet_command(str(directory)).replace("/proc/", f"{self.root}/proc/")
        script = script.replace('report "$root/pods"', f'report "{self.root}$root/pods"')
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True)
        return done.stdout.strip()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("command", "root"),
    [
        ("kubelet --config /etc/kubelet.yaml", "/var/lib/kubelet"),
        ("k3s-server", "/var/lib/kubelet"),
        ("k3s-agent --kubelet-arg root-dir=/srv/kubelet", "/srv/kubelet"),
        ("kubelet --root-dir /srv/kubelet -v 2", "/srv/kubelet"),
        ("k0s worker", "/var/lib/k0s/kubelet"),
        ("rke2 agent", "/var/lib/kubelet"),
        ("kubelite", "/var/snap/microk8s/common/var/lib/kubelet"),
    ],
)
def test_running_kubelet_is_found_only_on_its_own_file_system(
    tmp_path: Path, command: str, root: str
) -> None:
    node = Node(tmp_path)
    node.start(7, command, f"{root}/pods")
    assert node.kubelet_path(tmp_path) == root
    assert node.kubelet_path("/dev") == ""


def test_kubelet_without_a_known_directory_may_use_any_file_system(tmp_path: Path) -> None:
    node = Node(tmp_path)
    node.start(7, "k3s-server")
    assert node.kubelet_path("/dev") == "unknown"


def test_k0s_controller_without_pods_has_no_kubelet(tmp_path: Path) -> None:
    node = Node(tmp_path)
    node.start(7, "k0s controller", "/var/log")
    assert node.kubelet_path(tmp_path) == ""


def test_stopped_kubelet_is_found_by_its_directory(tmp_path: Path) -> None:
    (tmp_path / "var/lib/kubelet/pods").mkdir(parents=True)
    assert Node(tmp_path).kubelet_path(tmp_path) == "/var/lib/kubelet"


def test_image_storage_counts_only_while_a_kubelet_runs(tmp_path: Path) -> None:
    node, database = Node(tmp_path), tmp_path / "meta.db"
    database.touch()
    (node.start(6, "containerd") / "fd/3").symlink_to(database)
    assert node.kubelet_path(tmp_path) == ""
    (node.start(7, "kubelet", "/var/lib/kubelet") / "root/var/lib/kubelet/pods").symlink_to("/dev")
    assert node.kubelet_path(tmp_path) == str(tmp_path)
