"""Whether the installed GRUB reads a ZFS boot pool whose top dataset has had a snapshot."""

import pytest

from tests.support.hosts.boot_script import told
from tests.support.hosts.local_runner import tool

OLD, NEW = "2.06-13+deb12u2", "2.12-1~bpo12+1"
READS = "echo zfs"
FAILS = "echo 'grub-probe: error: compression algorithm inherit not supported' >&2; exit 1"


@pytest.fixture
def read_boot_pool(tmp_path):
    def read(probe, packaged, installed, *, changed="1798400000", feature="active", uefi=False):
        (tmp_path / "mounts").write_text("/dev/sda3 / ext4 rw\nbpool/BOOT/debian /boot zfs rw\n")
        version = f'[ "$1" != --version ] || {{ echo "grub-probe (GRUB) {packaged}"; exit; }}'
        tool(tmp_path, "grub-probe", f"{version}\n{probe}")
        tool(tmp_path, "zpool", f'[ "$6" = bpool ] && echo {feature}')
        tool(tmp_path, "zfs", f'[ "$6" = bpool ] && echo {changed}')
        for platform, written in installed.items():
            (tmp_path / platform).mkdir()
            (tmp_path / platform / "modinfo.sh").write_text(f'grub_package_version="{written}"\n')
        facts = told(
            "boot_pool",
            tmp_path,
            proc_self_mounts=tmp_path / "mounts",
            boot_grub=tmp_path,
            sys_module_zfs=tmp_path,
            sys_firmware_efi=tmp_path if uefi else tmp_path / "absent",
            etc_kernel=tmp_path,
        )
        return facts.grub_zfs_compatibility.value

    return read


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("probe", "packaged", "installed", "expected"),
    [
        pytest.param(FAILS, OLD, OLD, "too old", id="old"),
        pytest.param(FAILS, OLD, None, "too old", id="old-without-modules"),
        pytest.param(READS, NEW, OLD, "too old", id="upgraded-without-grub-install"),
        pytest.param(READS, NEW, "2.12~rc1-12", "too old", id="release-candidate"),
        pytest.param(READS, NEW, NEW, "read", id="new"),
        pytest.param(READS, OLD, OLD, "read", id="old-with-backported-fix"),
        pytest.param(FAILS, OLD, NEW, "read", id="loader-newer-than-package"),
    ],
)
def test_snapshotted_pool_needs_a_new_loader(read_boot_pool, probe, packaged, installed, expected):
    assert read_boot_pool(probe, packaged, {"i386-pc": installed} if installed else {}) == expected


@pytest.mark.parametrize("pool", [{"changed": "-"}, {"changed": "0"}, {"feature": "disabled"}])
def test_old_loader_reads_an_unaffected_pool(read_boot_pool, pool):
    assert read_boot_pool(READS, NEW, {"i386-pc": OLD}, **pool) == "read"


@pytest.mark.parametrize(("uefi", "expected"), [(True, "read"), (False, "too old")])
def test_only_the_loader_for_the_firmware_counts(read_boot_pool, uefi, expected):
    assert read_boot_pool(READS, NEW, {"i386-pc": OLD, "x86_64-efi": NEW}, uefi=uefi) == expected


def test_grub_is_not_probed_when_proxmox_boot_tool_copies_the_kernels(read_boot_pool, tmp_path):
    (tmp_path / "proxmox-boot-uuids").write_text("1234-ABCD\n")
    assert read_boot_pool(FAILS, OLD, {"i386-pc": OLD}) == "none"
