"""An arm64 twin: its initramfs, its devices, and what its verdict may claim."""

import lzma
from dataclasses import replace

import pytest

from blackstart.copies.twin import emulator, generic_kernel, hardware
from blackstart.copies.twin.host import HostDisk, HostNic, RootFilesystem
from blackstart.errors import Unproven
from tests.support.copies import twin_host

PI = twin_host.host(
    architecture="aarch64",
    disks=(HostDisk("sda", 1 << 20, "uas"), HostDisk("mmcblk0", 1 << 20, "sdhci-iproc")),
    nics=(HostNic("end0", twin_host.MAC, "bcmgenet"),),
    root=RootFilesystem("/dev/mmcblk0p2", "btrfs", "/@ $(reboot)"),
    kernel_parameters=("console=serial0,115200", "root=PARTUUID=1-02", "systemd.mask=a.service"),
)


@pytest.fixture
def archive(tmp_path):
    kernel = generic_kernel.GenericArm64Kernel(tmp_path)
    files = {
        "boot/vmlinuz-6": b"",
        "usr/bin/busybox": b"busybox",
        "usr/lib/modules/6/modules.dep": b"btrfs.ko.xz: xor.ko.xz neon.ko.xz\nxfs.ko.xz:\n",
    }
    for name in ("btrfs", "xor", "neon", "xfs"):
        files[f"usr/lib/modules/6/{name}.ko.xz"] = lzma.compress(name.encode())
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    with (tmp_path / "initramfs").open("wb") as file:
        generic_kernel.write_initramfs(kernel, PI, file)
    return dict(read_cpio((tmp_path / "initramfs").read_bytes()))


def read_cpio(data):
    """Parse the "newc" format of cpio(5)."""
    while data:
        assert data[:6] == b"070701"
        size, name_size = int(data[54:62], 16), int(data[94:102], 16)
        start = (110 + name_size + 3) & ~3
        yield data[110 : 109 + name_size].decode(), data[start : start + size]
        data = data[(start + size + 3) & ~3 :]


def test_generic_initramfs_contains_the_root_file_system_modules_in_dependency_order(archive):
    assert [archive[it] for it in archive if it.startswith("early/")] == [b"neon", b"xor", b"btrfs"]
    assert lzma.decompress(archive["modules/6/xfs.ko.xz"]) == b"xfs"
    assert list(archive)[-1] == "TRAILER!!!"


def test_generic_initramfs_keeps_the_hosts_disk_and_nic_names_and_quotes_mount_options(archive):
    assert archive["settings"].decode().splitlines() == [
        "device=/dev/vdb2",
        "type=btrfs",
        "options='ro,subvol=/@ $(reboot)'",
        "nics=end0",
    ]
    assert b'"vda[0-9]*", SYMLINK+="sda%n"' in archive["disks.rules"]
    assert b'"vdb[0-9]*", SYMLINK+="mmcblk0p%n"' in archive["disks.rules"]


def test_generic_kernel_command_line_keeps_only_the_hosts_systemd_parameters():
    words = generic_kernel.command_line(PI).split()
    assert set(words) & set(PI.kernel_parameters) == {"systemd.mask=a.service"}


@pytest.mark.parametrize("device", ["/dev/mapper/vg-root", "/dev/md0", "/dev/sdaa1", "overlay", ""])
def test_generic_kernel_raises_unproven_when_the_root_device_is_not_a_plain_partition(device):
    with pytest.raises(Unproven, match="plain partition"):
        generic_kernel.root_device(replace(PI, root=RootFilesystem(device, "ext4")))


@pytest.mark.parametrize("architecture", ["aarch64", "x86_64"])
def test_nic_driver_difference_is_reported_only_when_the_host_selects_nics_by_driver(architecture):
    host = replace(PI, architecture=architecture)
    assert hardware.devices(host, [0, 1]).other_drivers == []
    by_driver = replace(host, selects_nics_by_driver=True)
    assert hardware.devices(by_driver, [0, 1]).other_drivers == list(PI.nics)


def test_emulator_lookup_raises_unproven_for_an_unsupported_architecture():
    with pytest.raises(Unproven, match="riscv64"):
        emulator.find(print, "riscv64")
