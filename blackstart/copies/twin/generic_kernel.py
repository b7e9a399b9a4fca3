"""Boot the root file system of an arm64 host with Debian's kernel.

QEMU cannot run the firmware of a Raspberry Pi or of other boards, and their kernels lack drivers
for its devices. So the twin gets Debian's cloud kernel and a small initramfs that is built here.
The initramfs gives disks and NICs the names that they have on the host.
"""

import lzma
import os
import re
import shlex
import shutil
import stat
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from string import ascii_lowercase
from typing import IO

from blackstart.copies.twin import debian
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.errors import Unproven
from blackstart.pace import paced

PACKAGES = ("linux-image-cloud-arm64", "busybox-static")
_EARLY_MODULES = ("virtio_pci", "virtio_blk", "virtio_net", "virtio-rng", "crc32c_generic")
_KEPT_PARAMETERS = re.compile(r"rw|systemd\.[\w.]+(=[\w.@-]*)?")
"""The words of the host's kernel command line that concern its services, not its hardware."""


@dataclass(frozen=True, slots=True)
class GenericArm64Kernel:
    """Debian's arm64 kernel and BusyBox, unpacked below ``tree``."""

    tree: Path

    @property
    def image(self) -> Path:
        """The kernel's file."""
        return max(self.tree.glob("boot/vmlinuz-*"))

    @property
    def modules(self) -> Path:
        """The directory of the kernel's modules."""
        return self.tree / "usr/lib/modules" / self.image.name.removeprefix("vmlinuz-")


def find(report: Callable[[str], None]) -> GenericArm64Kernel:
    """Return the kernel, fetching it on first use. Raises ``Unproven`` if that fails."""
    depmod = shutil.which("depmod", path=f"{os.environ.get('PATH', '')}:/usr/sbin:/sbin")
    if depmod is None:
        raise Unproven("an arm64 twin needs depmod on this computer; install the package kmod")

    def index(tree: Path) -> None:
        command = [depmod, "-b", str(tree / "usr"), GenericArm64Kernel(tree).modules.name]
        subprocess.run(command, capture_output=True, timeout=paced(300), check=True)

    try:
        return GenericArm64Kernel(debian.unpack("kernel-arm64", PACKAGES, report, "arm64", index))
    except debian.PackageDownloadError as error:
        raise Unproven(f"an arm64 twin needs Debian's kernel: {error}") from None


def root_device(host: HostHardwareProfile) -> str:
    """Return the twin's name of the root partition. Raises ``Unproven`` for any other root."""
    for disk, letter in zip(host.disks, ascii_lowercase, strict=False):
        if match := re.fullmatch(rf"/dev/{re.escape(disk.name)}(?:p?(\d+))?", host.root.device):
            return f"/dev/vd{letter}{match[1] or ''}"
    raise Unproven(
        f"the root file system of an arm64 host must be on a plain partition, and this one is on "
        f"{host.root.device or 'an unknown device'}"
    )


def command_line(host: HostHardwareProfile) -> str:
    """Return the twin's kernel command line."""
    kept = filter(_KEPT_PARAMETERS.fullmatch, host.kernel_parameters)
    # Under emulation udev may need longer than the 90 s for which systemd waits for a disk.
    own = "console=ttyAMA0 quiet net.ifnames=0 systemd.default_device_timeout_sec=600"
    return " ".join([own, "systemd.show_status=1", *kept])


def write_initramfs(kernel: GenericArm64Kernel, host: HostHardwareProfile, file: IO[bytes]) -> None:
    """Write an uncompressed cpio archive that mounts this host's root and starts its init."""
    for inode, (name, mode, content) in enumerate(_entries(kernel, host), 1):
        path = name.encode() + b"\0"
        fields = (inode, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(path), 0)
        for part in (b"070701" + b"%08x" * 13 % fields + path, content):
            file.write(part + bytes(-len(part) % 4))


def _entries(
    kernel: GenericArm64Kernel, host: HostHardwareProfile
) -> Iterator[tuple[str, int, bytes]]:
    directory, data, program = stat.S_IFDIR | 0o755, stat.S_IFREG | 0o644, stat.S_IFREG | 0o755
    for name in ("dev", "proc", "sys", "run", "target", "early", "modules"):
        yield name, directory, b""
    yield "busybox", program, (kernel.tree / "usr/bin/busybox").read_bytes()
    yield "init", program, b"#!/busybox sh\n" + Path(__file__).with_suffix(".sh").read_bytes()
    yield "settings", data, _settings(host).encode()
    yield "disks.rules", data, "".join(_udev_rules(host)).encode()
    for number, path in enumerate(_load_order(kernel, (*_EARLY_MODULES, host.root.type))):
        content = path.read_bytes()
        yield (
            f"early/{number:02}.ko",
            data,
            lzma.decompress(content) if path.suffix == ".xz" else content,
        )
    for path in (kernel.modules, *sorted(kernel.modules.rglob("*"))):
        name = f"modules/{path.relative_to(kernel.modules.parent)}"
        yield (name, directory, b"") if path.is_dir() else (name, data, path.read_bytes())
    yield "TRAILER!!!", 0, b""


def _settings(host: HostHardwareProfile) -> str:
    root = host.root
    options = "rw" if "rw" in host.kernel_parameters else "ro"
    values = {
        "device": root_device(host),
        "type": root.type,
        "options": options + f",subvol={root.subvolume}" * (root.type == "btrfs"),
        "nics": " ".join(nic.name for nic in host.nics),
    }
    return "".join(f"{key}={shlex.quote(value)}\n" for key, value in values.items())


def _udev_rules(host: HostHardwareProfile) -> Iterator[str]:
    """Yield links with the host's names of disks, because fstab may name /dev/mmcblk0p1."""
    for disk, letter in zip(host.disks, ascii_lowercase, strict=False):
        if re.fullmatch(r"(?!vd)[a-z0-9]+", disk.name):
            partition = disk.name + "p" * disk.name[-1].isdigit()
            yield f'KERNEL=="vd{letter}", SYMLINK+="{disk.name}"\n'
            yield f'KERNEL=="vd{letter}[0-9]*", SYMLINK+="{partition}%n"\n'


def _load_order(kernel: GenericArm64Kernel, names: tuple[str, ...]) -> list[Path]:
    """Return the files of these modules, each after its dependencies; built-in ones have none."""
    files = {}
    for line in (kernel.modules / "modules.dep").read_text().splitlines():
        module, _, needed = line.partition(":")
        files[Path(module).name.partition(".")[0]] = [*reversed(needed.split()), module]
    ordered = dict.fromkeys(file for name in names for file in files.get(name, ()))
    return [kernel.modules / file for file in ordered]
