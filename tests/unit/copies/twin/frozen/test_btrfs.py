"""A btrfs on loop devices, read through its snapshots while the kernel overwrites it."""

import os
import shutil
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from blackstart.copies.twin.frozen import btrfs_trees
from blackstart.copies.twin.frozen.btrfs import BtrfsFilesystem
from blackstart.copies.twin.frozen.disks import SnapshotDiskReader
from blackstart.copies.twin.frozen.layout import DiskExtent
from blackstart.copies.twin.frozen.steps import TakeBtrfsSnapshotsStep
from blackstart.copies.twin.reader import LARGEST_READ, RemoteDiskReader
from blackstart.errors import Unproven
from tests.support.copies.twin_host import LocalStreams

pytestmark = [
    pytest.mark.integration,
    pytest.mark.skipif(
        os.geteuid() != 0
        or not shutil.which("mkfs.btrfs")
        or not Path("/dev/loop-control").exists()
        or "btrfs" not in Path("/proc/filesystems").read_text(),
        reason="needs root, loop devices and btrfs",
    ),
]
SIZE = 160 << 20


def sh(command):
    done = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def fill(mount, count=150):
    files = {
        f"{directory}/file-{number}": os.urandom(9000)
        for directory in (".", "inner")
        for number in range(count)
    }
    for name, data in files.items():
        (mount / name).write_bytes(data)
    return files


class Mounted:
    def __init__(self, directory, stack):
        self.directory, self.mount = directory, directory / "mount"
        self.image = directory / "image"
        self.mount.mkdir()
        sh(f"truncate -s {SIZE} {self.image} && mkfs.btrfs -q {self.image}")
        sh(f"mount -o loop {self.image} {self.mount}")
        stack.callback(subprocess.run, ["umount", "-q", self.mount], check=False)
        sh(f"btrfs subvolume create {self.mount}/inner")
        self.change = TakeBtrfsSnapshotsStep(
            mount=str(self.mount),
            name="blackstart-twin-0123456789ab",
            subvolumes=((5, str(self.mount)), (256, f"{self.mount}/inner")),
        )
        self.source = BtrfsFilesystem(self.change, ["loop"], [DiskExtent(0, 0, SIZE)])

    def freeze(self, afterwards=lambda: None, reader=RemoteDiskReader):
        def take():
            sh(f"{self.change.possible()} && {self.change.command()}")
            afterwards()
            return sh(self.source.status)

        with closing(reader(LocalStreams(), [str(self.image)])) as opened:
            return self.source.freeze(opened, take, sh)

    def churn(self):
        """Replace every file, and let the loop device discard the blocks that became free."""
        for _ in range(3):
            fill(self.mount)
            sh(f"btrfs filesystem sync {self.mount}")
        sh(f"fstrim {self.mount}")

    def copy(self, regions):
        target = self.directory / "copy"
        disks = SnapshotDiskReader(LocalStreams(), [str(self.image)], (), regions)
        with closing(disks), target.open("wb") as file:
            for at in range(0, SIZE, LARGEST_READ):
                file.write(disks.read(0, at, LARGEST_READ).result())
        return target

    def files_in(self, copy, names):
        sh(f"umount {self.mount} && btrfs check --check-data-csum {copy}")
        sh(f"mount -o loop {copy} {self.mount}")
        return {name: (self.mount / name).read_bytes() for name in names}


@pytest.fixture
def btrfs(tmp_path):
    with ExitStack() as stack:
        yield Mounted(tmp_path, stack)


def test_frozen_btrfs_stays_consistent_with_its_original_files_while_the_host_overwrites_them(
    btrfs,
):
    files = fill(btrfs.mount)

    def write_between_snapshot_and_copy():
        files.update(fill(btrfs.mount, 20))
        sh(f"btrfs filesystem sync {btrfs.mount}")

    with (btrfs.mount / "deleted but open").open("wb", buffering=0) as orphan:
        orphan.write(os.urandom(300_000))
        (btrfs.mount / "deleted but open").unlink()
        regions = btrfs.freeze(write_between_snapshot_and_copy)
    btrfs.churn()
    assert btrfs.files_in(btrfs.copy(regions), files) == files


def test_disk_copy_of_a_changing_btrfs_is_corrupt_if_only_the_superblocks_were_snapshotted(btrfs):
    fill(btrfs.mount)
    superblocks = [it for it in btrfs.freeze() if it.start in btrfs_trees.SUPERBLOCKS]
    btrfs.churn()
    check = ["btrfs", "check", btrfs.copy(superblocks)]
    assert subprocess.run(check, capture_output=True, check=False).returncode != 0


def test_frozen_btrfs_is_consistent_when_the_host_commits_during_the_metadata_copy(btrfs):
    files = fill(btrfs.mount)

    class Interrupted(RemoteDiskReader):
        count = 0

        def read(self, disk, offset, length):
            self.count += 1
            if self.count in (8, 25):
                btrfs.churn()
                files.update({name: (btrfs.mount / name).read_bytes() for name in files})
            return super().read(disk, offset, length)

    regions = btrfs.freeze(reader=Interrupted)
    btrfs.churn()
    assert btrfs.files_in(btrfs.copy(regions), files) == files


def test_freezing_btrfs_raises_unproven_when_its_metadata_exceeds_the_size_limit(
    btrfs, monkeypatch
):
    monkeypatch.setattr(btrfs_trees, "MOST_BYTES", 32 << 10)
    with pytest.raises(Unproven, match="would have to be copied"):
        btrfs.freeze()


def test_btrfs_snapshot_status_changes_after_a_balance_but_not_after_ordinary_writes(btrfs):
    fill(btrfs.mount)
    btrfs.freeze()
    before = sh(btrfs.source.status)
    btrfs.churn()
    assert sh(btrfs.source.status) == before
    sh(f"btrfs balance start -d {btrfs.mount}")
    assert sh(btrfs.source.status) != before


def test_btrfs_undo_removes_blackstarts_snapshots_and_keeps_the_users_subvolumes(btrfs):
    sh(f"btrfs subvolume snapshot -r {btrfs.mount} {btrfs.mount}/yesterday")
    btrfs.freeze()
    (undo,) = btrfs.change.undo()
    assert Path(undo.directory).stat().st_mode & 0o777 == 0o700
    sh(f"! {undo.proof()} && {undo.command()} && {undo.command()} && {undo.proof()}")
    assert sorted(it.name for it in btrfs.mount.iterdir()) == ["inner", "yesterday"]
