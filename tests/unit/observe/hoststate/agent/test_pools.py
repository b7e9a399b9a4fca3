"""A sleeping disk keeps the agent away from its own file systems, and from no others."""

import os

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.linux.mounts import NETWORK_TYPES, is_remote, parse_mountinfo
from blackstart.model.hosts.fstab import DISK
from blackstart.observe.hoststate.agent import pools
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex, is_asleep
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import SystemdState, SystemdUnit
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.mounts import MOUNTS as MOUNTS_SUBJECT
from tests.support.states.host_states import state

ZPOOL = """#!/bin/sh
printf '  pool: cache\nconfig:\n\n\tcache ONLINE\n\t  /dev/disk1 ONLINE\n\n'
printf '  pool: tank\nconfig:\n\n\ttank ONLINE\n\t  /dev/disk2 ONLINE\n'
printf '\tcache\n\t  /dev/disk3 ONLINE\n\tspares\n\t  /dev/disk7 AVAIL\n'
"""
MOUNTS = parse_mountinfo(
    [
        "1 0 0:50 / /all rw - fuse.mergerfs all rw",
        "2 0 0:51 / /fast rw - zfs cache rw",
        "3 0 0:52 / /photos rw - zfs tank/photos rw",
        "4 0 0:53 / /home rw - btrfs /dev/disk4 rw",
        "5 0 8:6 / /films rw - ext4 /dev/disk6 rw",
    ]
)


def parse_mount(line):
    return MOUNTS_SUBJECT.parse(HostScriptOutput({"mounts": ScriptSectionOutput((line,))}))


@pytest.fixture
def sysfs(tmp_path, monkeypatch):
    for number in range(1, 8):
        (tmp_path / f"class/block/disk{number}").mkdir(parents=True)
        (tmp_path / f"class/block/disk{number}/dev").write_text(f"8:{number}\n")
    for name in ("disk4", "disk5"):
        (tmp_path / "fs/btrfs/1234/devices" / name).mkdir(parents=True)
    (tmp_path / "zpool").write_text(ZPOOL)
    (tmp_path / "zpool").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(pools, "SYSFS", str(tmp_path))
    monkeypatch.setattr(os, "getxattr", lambda *_: b"/films/a=RW:/fast=NC", raising=False)
    return tmp_path


def spared(asleep, root=""):
    disks = FilesystemDeviceIndex({}, [asleep], pools.read_pools(MOUNTS), root)
    return [mount.path for mount in MOUNTS if disks.reason_to_spare(mount)]


@pytest.mark.usefixtures("sysfs")
@pytest.mark.parametrize(
    ("asleep", "paths"),
    [
        ("8:1", ["/all", "/fast"]),
        ("8:3", ["/photos"]),
        ("8:5", ["/home"]),
        ("8:6", ["/all", "/films"]),
        ("8:7", []),
    ],
)
def test_only_storage_pools_with_a_sleeping_disk_are_left_unread(asleep, paths):
    assert spared(asleep) == paths


def test_storage_pool_with_unknown_member_disks_is_not_scanned_while_any_disk_is_in_standby(sysfs):
    (sysfs / "zpool").unlink()
    assert spared("8:7") == ["/all", "/fast", "/photos"]


@pytest.mark.usefixtures("sysfs")
def test_bind_mount_on_the_root_device_is_scanned_even_if_the_disk_is_listed_as_sleeping():
    assert "/films" not in spared("8:6", root="8:6")


@pytest.mark.parametrize(("removable", "expected"), [("1", False), ("0", True)])
def test_usb_hard_disk_is_treated_as_possibly_sleeping_but_a_flash_drive_is_not(
    tmp_path, removable, expected
):
    disk = tmp_path / "usb1/sdq"
    (disk / "queue").mkdir(parents=True)
    (disk / "queue/rotational").write_text("1")
    (disk / "removable").write_text(removable)
    assert is_asleep(str(disk)) is expected


@pytest.mark.parametrize("kind", sorted(DISK | NETWORK_TYPES))
def test_missing_mount_is_reported_for_every_known_file_system_type(kind):
    before = state(mounts=parse_mount(f"1 0 0:9 / /data rw - {kind} source rw"))
    assert [loss.subject for loss in compare(before, state(mounts={})).lost] == ["/data"]


def test_every_network_file_system_is_remote():
    assert [kind for kind in NETWORK_TYPES if not is_remote(kind)] == []


def test_mount_type_that_an_earlier_version_did_not_record_is_not_reported_as_new():
    units = SystemdState(
        state="running", units={"data.mount": SystemdUnit(active="active", sub="mounted")}
    )
    after = state(mounts=parse_mount("1 0 8:1 / /data rw - jfs /dev/sda1 rw"))
    assert compare(state(mounts={}), after).warnings
    assert not compare(state(mounts={}, units=units), after).warnings
