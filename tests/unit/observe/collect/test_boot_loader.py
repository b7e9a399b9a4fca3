"""What loads a host's kernel, read by the script itself from directories of the test's own."""

from pathlib import Path

import pytest

from blackstart.model.hosts.boot import BootLoader
from blackstart.model.hosts.next_kernel import next_kernel
from tests.support.hosts.boot_script import asked

VENDOR = "4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
DEBIAN = """\
if [ "${recordfail}" = 1 ] ; then
  set timeout=30
else
  if [ x$feature_timeout_style = xy ] ; then
    set timeout_style=menu
    set timeout=5
  # Fallback normal timeout code, not: set timeout=-1
  else
    set timeout=5; set x="timeout=-1"
  fi
fi
"""


def menu(directory: Path, where: str, text: str) -> Path:
    """A directory for /boot with one menu in it."""
    path = directory / "boot" / where / "grub.cfg"
    path.parent.mkdir(parents=True)
    path.write_text(text)
    return directory / "boot"


@pytest.mark.parametrize("where", ["grub", "grub2", "efi/EFI/fedora"])
def test_grub_menu_is_found_in_each_distribution_location(tmp_path: Path, where: str) -> None:
    facts = asked("menus", boot=menu(tmp_path, where, "set timeout=-1\n"))
    assert [(line.where, line.seconds) for line in facts.boot_menu_timeouts.value or ()] == [
        (f"/boot/{where}/grub.cfg:1", -1)
    ]


def test_generated_grub_timeouts_are_parsed(tmp_path: Path) -> None:
    facts = asked("menus", boot=menu(tmp_path, "grub", DEBIAN))
    assert [(line.line, line.seconds) for line in facts.boot_menu_timeouts.value or ()] == [
        (2, 30),
        (6, 5),
        (9, 5),
    ]


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("timeout=-1", [-1]),
        ("if true; then set timeout='-1'; else set timeout=5; fi", [-1, 5]),
        ("set timeout=${saved}", []),
        ('\tset timeout="10"\n', [10]),
        ("configfile /boot/grub/grub.cfg", []),
    ],
)
def test_handwritten_grub_timeouts_are_parsed(
    tmp_path: Path, text: str, seconds: list[int]
) -> None:
    facts = asked("menus", boot=menu(tmp_path, "grub", text))
    assert [line.seconds for line in facts.boot_menu_timeouts.value or ()] == seconds


ENTRY = "menuentry 'Debian GNU/Linux' --class debian{} $menuentry_id_option 'gnulinux' {{\n"
KERNEL = "\tlinux\t/vmlinuz root=UUID=1 ro quiet{}\n}}\n"
ASKING = 'set superusers="root"\npassword_pbkdf2 root grub.pbkdf2.sha512.10000.AB.CD\n'


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize(
    ("text", "stops"),
    [
        (ENTRY.format("") + KERNEL.format(""), []),
        (ASKING + ENTRY.format("") + KERNEL.format(""), ['set superusers="root"']),
        (ASKING + ENTRY.format(" --unrestricted") + KERNEL.format(""), []),
        (ASKING + "blscfg\n" + "menuentry 'Firmware' { fwsetup }\n", []),
        ('set superusers=""\n' + ENTRY.format("") + KERNEL.format(""), []),
        (
            ENTRY.format("") + KERNEL.format(" systemd.unit=rescue.target"),
            ["systemd.unit=rescue.target"],
        ),
        (ENTRY.format("") + KERNEL.format(" single"), ["single"]),
        # The second entry is for a person to choose.
        (ENTRY.format("") + KERNEL.format("") + ENTRY.format("") + KERNEL.format(" single"), []),
    ],
)
def test_grub_lines_that_block_an_unattended_boot_are_found(
    tmp_path: Path, text: str, stops: list[str]
) -> None:
    facts = asked("menus", boot=menu(tmp_path, "grub", f"set timeout=5\n{text}"))
    assert [line.text for line in facts.boot_menu_prompts.value or ()] == stops
    assert [line.seconds for line in facts.boot_menu_timeouts.value or ()] == [5]


def test_boot_loader_name_is_read_from_efi_variables(tmp_path: Path) -> None:
    variables = tmp_path / "sys/firmware/efi/efivars"
    variables.mkdir(parents=True)
    named = b"\x06\0\0\0" + "systemd-boot 257.9-1".encode("utf-16-le") + b"\0\0"
    (variables / f"LoaderInfo-{VENDOR}").write_bytes(named)
    facts = asked("loader", sys=tmp_path / "sys", boot=tmp_path, usr=tmp_path)
    assert facts.boot_loader.value == BootLoader(named="systemd-boot 257.9-1", grub=())


def test_grub_is_detected_by_its_directory_and_install_program(tmp_path: Path) -> None:
    (tmp_path / "usr/sbin").mkdir(parents=True)
    (tmp_path / "usr/sbin/grub2-install").touch()
    boot = menu(tmp_path, "grub2", "")
    facts = asked("loader", sys=tmp_path / "sys", boot=boot, usr=tmp_path / "usr")
    assert facts.boot_loader.value is not None
    assert facts.boot_loader.value.grub == ("/boot/grub2", "/usr/sbin/grub2-install")


def test_host_without_a_known_boot_loader_has_empty_loader_facts(tmp_path: Path) -> None:
    facts = asked("loader", "menus", sys=tmp_path, boot=tmp_path, usr=tmp_path)
    assert facts.boot_loader.value == BootLoader(named="", grub=())
    assert facts.boot_menu_timeouts.value == ()


def test_unreadable_loader_efi_variable_is_an_error(tmp_path: Path) -> None:
    variables = tmp_path / "sys/firmware/efi/efivars"
    variables.mkdir(parents=True)
    (variables / f"LoaderInfo-{VENDOR}").touch()
    facts = asked("loader", sys=tmp_path / "sys", boot=tmp_path, usr=tmp_path)
    assert facts.boot_loader.error is not None


@pytest.mark.parametrize(
    ("files", "wanted"),
    [
        (
            {
                "boot/vmlinuz-0-rescue-0a": "x",
                "boot/vmlinuz-5.14.0-503.el9.x86_64": "x",
                "boot/vmlinuz-5.14.0-570.el9.x86_64": "x",
                "boot/initramfs-5.14.0-503.el9.x86_64.img": "x",
                "boot/grub2/grubenv": "# GRUB\nsaved_entry=0a-5.14.0-503.el9.x86_64\n####",
                "lib/modules/5.14.0-503.el9.x86_64/modules.dep": "",
            },
            "5.14.0-503.el9.x86_64",
        ),
        (
            {
                "boot/vmlinuz-linux": "x",
                "boot/initramfs-linux.img": "x",
                "lib/modules/6.10.2-arch1-1/pkgbase": "linux\n",
                "lib/modules/6.10.2-arch1-1/modules.dep": "",
            },
            "6.10.2-arch1-1",
        ),
        (
            {
                "boot/vmlinuz-6.4.0-150600.23-default": "x",
                "boot/initrd-6.4.0-150600.23-default": "x",
                "boot/grub2/grubenv": "saved_entry=openSUSE Leap 15.6\n",
                "lib/modules/6.4.0-150600.23-default/modules.dep": "",
            },
            "6.4.0-150600.23-default",
        ),
        (
            {
                "boot/vmlinuz-lts": "x",
                "boot/initramfs-lts": "x",
                "usr/share/kernel/lts/kernel.release": "6.6.58-0-lts\n",
                "lib/modules/6.6.58-0-lts/modules.dep": "",
            },
            "6.6.58-0-lts",
        ),
        (
            {
                "boot/kernel-genkernel-x86_64-5.4.97-gentoo": "x",
                "boot/initramfs-genkernel-x86_64-5.4.97-gentoo": "x",
                "lib/modules/5.4.97-gentoo/modules.dep": "",
            },
            "5.4.97-gentoo",
        ),
    ],
    ids=["Rocky Linux, pinned by grubby", "Arch Linux", "openSUSE", "Alpine Linux", "Genkernel"],
)
def test_kernels_are_found_under_each_distribution_naming_scheme(
    tmp_path: Path, files: dict[str, str], wanted: str
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    places = {name: tmp_path / name for name in ("boot", "lib", "usr")}
    facts = asked("kernels", "files", etc=tmp_path, **places)
    kernels = facts.kernels.value
    assert kernels is not None
    assert next_kernel(kernels) == wanted
    assert wanted in kernels.initrds
    assert wanted in kernels.modules


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("given", "microcode", "bare"),
    [(0, 0, True), (9, 0, False), (512, 510, True), (900, 510, False)],
)
def test_boot_without_an_initrd_is_detected_from_boot_params(
    tmp_path: Path, given: int, microcode: int, bare: bool
) -> None:
    handed = tmp_path / "sys/kernel/boot_params/data"
    handed.parent.mkdir(parents=True)
    handed.write_bytes(b"\xff" * 540 + given.to_bytes(4, "little") + b"\xff" * 100)
    (tmp_path / "boot").mkdir()
    (tmp_path / "boot/vmlinuz-6.6.58-gentoo").write_text("x")
    (tmp_path / "boot/intel-uc.img").write_bytes(bytes(microcode))
    places = {name: tmp_path / name for name in ("boot", "sys")}
    kernels = asked("kernels", "files", etc=tmp_path, **places).kernels.value
    assert kernels is not None
    assert (kernels.images, kernels.bare) == (("6.6.58-gentoo",), bare)


def test_ostree_kernel_is_listed_as_managed_by_its_loader(tmp_path: Path) -> None:
    path = tmp_path / "boot/ostree/fedora-0a/vmlinuz-6.11.4-301.fc41.x86_64"
    path.parent.mkdir(parents=True)
    path.write_text("x")
    kernels = asked("kernels", "files", boot=tmp_path / "boot", etc=tmp_path).kernels.value
    assert kernels is not None
    assert (kernels.images, len(kernels.firmware)) == ((), 1)


@pytest.mark.parametrize(
    ("top", "file"),
    [
        ("boot", "efi/opensuse-microos/6.11.5-2-default/linux-badc0775"),
        ("efi", "0123456789abcdef/6.12.1-arch1-1/linux"),
        ("efi", "EFI/Linux/arch-linux.efi"),
        ("boot", "flatcar/vmlinuz-a"),
        ("boot", "kernels/0abc-linux-6.6.63-bzImage"),
        ("nix/var/nix", "profiles/system/kernel"),
    ],
)
def test_kernels_in_loader_specific_directories_are_listed_separately(
    tmp_path: Path, top: str, file: str
) -> None:
    path = tmp_path / "top" / file
    path.parent.mkdir(parents=True)
    path.write_text("x")
    places = {top: tmp_path / "top", "lib": tmp_path, "etc": tmp_path}
    kernels = asked("kernels", "files", **places).kernels.value
    assert kernels is not None
    assert (kernels.images, len(kernels.firmware)) == ((), 1)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("there", "bare"),
    [
        (("proc/device-tree/chosen/bootargs",), True),
        (("proc/device-tree/chosen/linux,initrd-start",), False),
        (("proc/device-tree/chosen/bootargs", "sys/firmware/efi/systab"), False),
        ((), False),
    ],
)
def test_boot_without_an_initrd_is_detected_from_the_device_tree(
    tmp_path: Path, there: tuple[str, ...], bare: bool
) -> None:
    for name in ("boot/vmlinuz-6.12.47+rpt-rpi-v8", *there):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("x")
    places = {name: tmp_path / name for name in ("boot", "proc", "sys")}
    kernels = asked("kernels", "files", etc=tmp_path, **places).kernels.value
    assert kernels is not None
    assert (kernels.images, kernels.bare) == (("6.12.47+rpt-rpi-v8",), bare)
