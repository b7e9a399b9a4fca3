"""Settings that discard flushes are read from the files and programs that define them."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.errors import Rejected
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.observe.collect import durability
from blackstart.observe.collect.host.durability import (
    find_mounts_without_barriers,
    parse_unsynced_datasets,
)
from blackstart.observe.collect.host.mounts import read_mounted
from tests.support.hosts.boot_script import asked, move_access_checks
from tests.support.hosts.local_runner import LocalRunner

PROXMOX = """\
#scsi9%3A a,cache=unsafe
cipassword: hunter2
scsi0: local-lvm:vm-100-disk-0,cache=unsafe,size=32G
scsi1: local-lvm:vm-100-disk-1,cache=writeback,size=32G

[PENDING]
scsi1: local-lvm:vm-100-disk-1,cache=unsafe,size=32G
"""
LIBVIRT = """\
<domain type='kvm'>
  <devices>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2' cache='none'/>
      <target dev='vda' bus='virtio'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2' cache='unsafe'/>
      <target dev='vdb' bus='virtio'/>
    </disk>
    <disk type='file' device='disk'>
      <driver name='qemu' type='raw' cache='unsafe'/>
      <target dev='vdc' bus='virtio'/>
      <readonly/>
    </disk>
    <disk type='file' device='cdrom'>
      <driver name='qemu' type='raw' cache='unsafe'/>
      <target dev='sda' bus='sata'/>
    </disk>
    <graphics type='vnc' passwd='hunter2'/>
  </devices>
</domain>
"""
UNSAFE = {"type": "disk", "io.cache": "unsafe"}
INCUS = {
    "name": "db",
    "project": "shop",
    "profiles": ["default"],
    "config": {},
    "expanded_config": {"cloud-init.user-data": "password: hunter2\n{"},
    "expanded_devices": {
        "root": {**UNSAFE, "path": "/", "pool": "default"},
        "share": {**UNSAFE, "path": "/mnt", "source": "/srv"},
        "installer": {**UNSAFE, "source": "/srv/debian.iso"},
        "archive": {**UNSAFE, "source": "/dev/sdb", "readonly": "true"},
    },
    "type": "virtual-machine",
}


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
        (root / name).chmod(0o755)


def test_guest_disks_are_read_from_each_hypervisor(tmp_path: Path) -> None:
    write(
        tmp_path,
        {
            "etc/pve/qemu-server/100.conf": PROXMOX,
            "etc/libvirt/qemu/my web.xml": LIBVIRT,
            "run/libvirt/qemu/my web.xml": LIBVIRT,
            "instances.json": json.dumps([INCUS], indent="\t", sort_keys=True),
            "bin/incus": f"#!/bin/sh\ncat {tmp_path}/instances.json\n",
            "bin/systemctl": "#!/bin/sh\n",
            "var/lib/incus/unix.socket": "",
        },
    )
    machines = tmp_path / "var/lib/incus/virtual-machines"
    machines.mkdir()
    (machines / "shop_db").symlink_to("/nonexistent")
    places = {name: tmp_path / name for name in ("var", "etc", "run")}

    fact = asked("disk_caches", tools=tmp_path / "bin", **places).disks_with_unsafe_cache

    assert [(disk.guest, disk.name) for disk in fact.value or ()] == [
        ("100", "100/scsi0"),
        ("my web", "my web/vdb"),
        ("shop_db", "shop_db/root"),
    ], fact.error


def test_an_inherited_value_is_repeated_only_where_no_prefix_covers_it() -> None:
    names = ("tank", "tank/films", "tank/home", "tank/unmounted", "tank/vm-100-disk-0")
    names += ("tank/incus", "tank/incus/virtual-machines", "tank/incus/virtual-machines/db.block")
    mounts = read_mounted(
        ["tank /tank zfs rw 0 0", "tank/films /tank/films zfs rw 0 0", "tank/home /home zfs rw 0 0"]
    )

    settings = parse_unsynced_datasets(tuple(f"disabled\toff\t{name}" for name in names), [*mounts])

    assert [(setting.path, setting.guest) for setting in settings] == [
        ("/tank", ""),
        ("/home", ""),
        ("", "db"),
        ("", "100"),
    ]
    assert {setting.name for setting in settings} == {"tank"}


def test_each_visible_mount_of_a_device_has_the_same_name() -> None:
    lines = [f"/dev/sdb {path} btrfs rw,nobarrier 0 0" for path in ("/data", "/home", "/mnt")]
    mounts = [*read_mounted([*lines, "/dev/sdc /mnt ext4 rw 0 0"])]

    settings = find_mounts_without_barriers(mounts)

    assert [(mount.path, mount.name) for mount in settings] == [
        ("/data", "/data"),
        ("/home", "/data"),
    ]


def read_below(root: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[UnsafeStorageSetting, ...]:
    """Run the reader on a host whose files are below ``root``."""
    write(
        root, {"proc/self/mounts": "tank /tank zfs rw 0 0\n", "sys/module/zfs": "", "dev/zfs": ""}
    )
    sections = []
    for section in durability.SECTIONS:
        line = section.line
        for path in ("/var/lib/", "/etc/", "/usr/sbin/qm", "/proc/", "/sys/", "/dev/zfs"):
            line = line.replace(path, f"{root}{path}")
        sections.append(replace(section, line=move_access_checks(line, root, keep=[root])))
    monkeypatch.setattr(durability, "SECTIONS", sections)
    monkeypatch.setattr(
        "blackstart.observe.collect.host.durability.ETAB", f"{root}{durability.ETAB}"
    )
    return durability.read_unsafe_settings(LocalRunner(root / "bin"), "nas")


ASYNC_EXPORT = {"var/lib/nfs/etab": "/tank\t*(rw,async)\n/tank\t192.0.2.1(rw,async)\n"}
BROKEN_ZFS = {"bin/zfs": "#!/bin/sh\nexit 1\n"}


def test_the_reader_returns_every_kind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    zfs = "#!/bin/sh\nprintf 'standard\\toff\\trpool\\ndisabled\\toff\\ttank\\n'\n"
    write(tmp_path, {**ASYNC_EXPORT, "bin/zfs": zfs})

    assert [(setting.kind, setting.path) for setting in read_below(tmp_path, monkeypatch)] == [
        ("async-export", "/tank"),
        ("zfs-sync", "/tank"),
    ]


def test_an_unreadable_source_hides_no_other(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(tmp_path, ASYNC_EXPORT | BROKEN_ZFS)

    assert [setting.kind for setting in read_below(tmp_path, monkeypatch)] == ["async-export"]


def test_an_incomplete_read_is_not_empty(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, BROKEN_ZFS)

    with pytest.raises(Rejected, match="zfs list"):
        read_below(tmp_path, monkeypatch)
