"""What entries of fstab mean, VLANs, and which kernel is next."""

import pytest

from blackstart.model.hosts import fstab
from blackstart.model.hosts.boot import FstabLine, KernelReleases
from blackstart.model.hosts.next_kernel import next_kernel
from blackstart.model.hosts.storage import MountedFilesystem
from blackstart.model.network.vlans import format_vlan_ranges, parse_vlans
from tests.support.checks.host_boots import well


def entry(spec: str, fstype: str = "nfs", *options: str) -> FstabLine:
    return FstabLine(
        file="/etc/fstab", line=1, spec=spec, path="/mnt/x", fstype=fstype, options=options
    )


@pytest.mark.parametrize(
    ("line", "servers"),
    [
        (entry("192.0.2.20:/export"), ("192.0.2.20",)),
        (entry("[2001:db8::20]:/export", "nfs4"), ("2001:db8::20",)),
        (entry("nas.lab.test:/export"), ("nas.lab.test",)),
        (entry("//nas/share", "cifs"), ("nas",)),
        (entry("//192.0.2.20/share", "smb3"), ("192.0.2.20",)),
        (entry("admin@nas:/data", "fuse.sshfs"), ("nas",)),
        (entry("sshfs#admin@192.0.2.20:", "fuse.sshfs"), ("192.0.2.20",)),
        (entry("g1,g2:/volume", "glusterfs"), ("g1", "g2")),
        (entry("192.0.2.1:6789,[2001:db8::2]:3300:/", "ceph"), ("192.0.2.1", "2001:db8::2")),
        (entry("u@fsid.fs=/", "ceph", "mon_addr=192.0.2.1:6789/m2"), ("192.0.2.1", "m2")),
        (entry("/nowhere"), ()),
    ],
)
def test_mount_servers_are_extracted_from_an_fstab_entry(
    line: FstabLine, servers: tuple[str, ...]
) -> None:
    assert fstab.mount_servers(line) == servers


def test_is_address_distinguishes_ip_addresses_from_names() -> None:
    assert all(fstab.is_ip_address(item) for item in ("192.0.2.1", "2001:db8::1", "fe80::1%eno1"))
    assert not any(fstab.is_ip_address(item) for item in ("nas", "nas.lab.test", "192.0.2", ""))


@pytest.mark.parametrize(
    "spec",
    ["/dev/sda", "/dev/sdaa12", "/dev/nvme0n1p2", "/dev/vdb", "/dev/xvda1", "/dev/mmcblk0p1"],
)
def test_device_names_like_dev_sda_are_flagged_as_dependent_on_detection_order(spec: str) -> None:
    assert fstab.is_unstable_device_name(spec)


@pytest.mark.parametrize(
    "spec",
    [
        "/dev/mapper/pve-root",
        "/dev/pve/root",
        "/dev/disk/by-id/x",
        "/dev/md0",
        "/dev/sr0",
        "UUID=1",
    ],
)
def test_uuid_by_id_and_lvm_device_names_are_not_flagged_as_dependent_on_detection_order(
    spec: str,
) -> None:
    assert not fstab.is_unstable_device_name(spec)


def test_fstab_entries_for_bind_mounts_and_zfs_datasets_do_not_count_as_block_devices() -> None:
    assert not fstab.has_block_device_source(entry("/dev/x", "none", "bind"))
    assert not fstab.has_block_device_source(entry("tank/media", "zfs"))
    assert fstab.has_block_device_source(entry("PARTLABEL=data", "ext4"))


@pytest.mark.parametrize(
    ("spec", "path"),
    [
        ("UUID=8d3f-2a10", "/dev/sda2"),
        ("LABEL=my data", "/dev/sdb1"),
        ("PARTUUID=p2", "/dev/sda2"),
        ("/dev/pve/root", "/dev/mapper/pve-root"),
        ("/dev/mapper/pve-root", "/dev/mapper/pve-root"),
        ("/dev/disk/by-id/ata-DISK_1", "/dev/sda"),
        ("/dev/sdb1", "/dev/sdb1"),
        ("UUID=", None),
        ("LABEL=other", None),
        ("/dev/sdz1", None),
    ],
)
def test_uuid_or_label_in_fstab_resolves_to_its_block_device(spec: str, path: str | None) -> None:
    found = fstab.resolve_block_device(spec, well())
    assert (found.path if found else None) == path


def test_fstab_type_is_compatible_only_when_its_driver_can_mount_the_file_system() -> None:
    assert fstab.is_compatible_fstype("ext4", "ext3")
    assert fstab.is_compatible_fstype("auto", "xfs")
    assert fstab.is_compatible_fstype("udf,iso9660", "iso9660")
    assert not fstab.is_compatible_fstype("ext3", "ext4")
    assert not fstab.is_compatible_fstype("xfs", "ext4")


def test_mount_lookup_returns_the_later_of_two_mounts_stacked_at_one_path() -> None:
    lower = MountedFilesystem(source="a", target="/x", fstype="ext4", options=())
    upper = MountedFilesystem(source="b", target="/x", fstype="nfs4", options=())
    assert fstab.visible_mount_at((lower, upper), "/x") == upper
    assert fstab.visible_mount_at((), "/x") is None


@pytest.mark.parametrize("path", ["/", "/etc/pve", "/mnt/pve/iso", "/run/x", "/snap/x/1"])
def test_mounts_managed_by_other_programs_need_no_fstab_entry(path: str) -> None:
    item = MountedFilesystem(source="a", target=path, fstype="ext4", options=())
    assert not fstab.needs_fstab_entry(item)
    assert fstab.needs_fstab_entry(item.model_copy(update={"target": "/mnt/pvedata"}))


def test_kernel_for_the_next_boot_is_the_pinned_one_or_else_the_newest() -> None:
    images = ("6.8.12-4-pve", "6.8.12-15-pve", "6.9.0", "6.10.0-rc1", "6.10.0")
    kernels = KernelReleases(running="", images=images, initrds=(), modules=(), pinned="")
    assert next_kernel(kernels) == "6.10.0"
    assert next_kernel(kernels.model_copy(update={"images": images[:2]})) == "6.8.12-15-pve"
    assert next_kernel(kernels.model_copy(update={"pinned": "6.9.0"})) == "6.9.0"
    assert next_kernel(kernels.model_copy(update={"images": ()})) is None


def test_vlan_ranges_are_parsed_and_formatted() -> None:
    assert parse_vlans("2-4 10,12") == {2, 3, 4, 10, 12}
    assert format_vlan_ranges({12, 2, 3, 4}) == "2-4, 12"
    assert parse_vlans("2-4 10 # 10 is for guests") == {2, 3, 4, 10}
