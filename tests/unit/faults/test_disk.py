"""Filling a disk: for real in small, and what is planned and proven from a host's answers."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from blackstart.errors import Rejected
from blackstart.faults.disk import FILL, FillDisk, RemoveFill, fill_disk

from .scripted import scripted

MIB = 8


def sh(line: str) -> int:
    done = subprocess.run(["sh", "-c", line], capture_output=True, timeout=60, check=False)
    return done.returncode


@pytest.fixture
def fill(tmp_path: Path) -> FillDisk:
    kind = subprocess.run(
        ["stat", "-f", "-c", "%T", tmp_path], capture_output=True, text=True, check=True, timeout=20
    ).stdout.strip()
    if kind not in {"ext2/ext3", "xfs"}:
        pytest.skip(f"temporary files are on {kind}, where no disk is filled: set TMPDIR")
    return FillDisk(path=f"{tmp_path}/{FILL}", mib=MIB)


def test_disk_fill_allocates_a_real_file_and_undo_removes_the_file(fill: FillDisk) -> None:
    (undo,) = fill.undo()
    assert sh(fill.possible()) == 0
    assert sh(fill.command()) == 0
    assert Path(fill.path).stat().st_blocks * 512 >= MIB << 20
    assert sh(fill.possible()) != 0
    assert sh(undo.proof()) != 0
    assert sh(undo.command()) == sh(undo.proof()) == sh(undo.command()) == 0
    assert not Path(fill.path).exists()


def test_failed_disk_fill_leaves_no_file(fill: FillDisk) -> None:
    huge = fill.model_copy(update={"mib": 1 << 30})
    assert sh(huge.command()) != 0
    assert not Path(fill.path).exists()


def test_disk_fill_precondition_fails_on_tmpfs() -> None:
    assert sh(FillDisk(path=f"/dev/shm/{FILL}", mib=MIB).possible()) != 0


def df(used: int, free: int) -> str:
    return f" Used Avail\n{used} {free}\n"


def test_disk_fill_plans_the_size_needed_to_reach_the_percentage() -> None:
    site, _ = scripted({"df -B1M": df(1000, 3000), "stat -f": 0})
    plan = fill_disk("box", "95%", "/var").plan(site)
    assert plan.parameters["changes"] == [
        {"kind": "fill-disk", "path": f"/var/{FILL}", "mib": 2800}
    ]
    assert plan.undo == (RemoveFill(path=f"/var/{FILL}"),)


@pytest.mark.parametrize(("free", "holds"), [(200, True), (2900, False)])
def test_disk_fill_does_not_count_as_active_when_free_space_did_not_shrink(
    free: int, holds: bool
) -> None:
    """ZFS accepts fallocate(1) and takes nothing up."""
    left = iter([3000, 3000, free])
    site, _ = scripted({"df -B1M": lambda: df(4000 - (now := next(left)), now), "stat -f": 0})
    fault = fill_disk("box", "95%")
    assert fault.prove_active(site, fault.plan(site)).holds is holds


def test_disk_fill_rejects_a_disk_that_is_already_full() -> None:
    site, _ = scripted({"df -B1M": df(3900, 100), "stat -f": 0})
    with pytest.raises(Rejected, match="is already at least 95% full"):
        fill_disk("box", "95%").plan(site)


@pytest.mark.parametrize(
    ("share", "directory"), [("101%", "/"), ("0%", "/"), ("95", "/"), ("95%", "/a'b"), ("9%", "a")]
)
def test_disk_fill_rejects_an_invalid_percentage_or_path(share: str, directory: str) -> None:
    with pytest.raises(ValueError, match=r"write it as|use a plain absolute path"):
        fill_disk("box", share, directory)
