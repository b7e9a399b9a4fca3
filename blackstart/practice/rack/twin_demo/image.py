"""Build the demo host's disk: Debian with GRUB, sshd and one service. It is built once."""

import hashlib
import shutil
import struct
import uuid
from dataclasses import dataclass
from pathlib import Path

from blackstart.practice.rack import image as rack_image
from blackstart.practice.rack.command import run, stream
from blackstart.practice.rack.phases import Say
from blackstart.runtime.location import give_to_caller

PACKAGES = (
    *("linux-image-cloud-amd64", "initramfs-tools", "grub-pc-bin", "e2fsprogs", "zstd"),
    *("systemd-sysv", "udev", "dbus", "iproute2", "openssh-server", "busybox"),
    "perl",  # its digests let a second twin fetch only the blocks that have changed
)
CUSTOMIZE = Path(__file__).with_name("customize.sh")
SIZE = 2 << 30
SECTOR = 512
PARTITION_AT = 1 << 20
_BOOT_CODE = 440
_SMALL_INITRD = """cd "$1" &&
mkdir -p etc/initramfs-tools/conf.d usr/share/initramfs-tools/modules.d &&
echo MODULES=list >etc/initramfs-tools/conf.d/modules &&
printf '%s\\n' virtio_pci virtio_blk ext4 crc32c >usr/share/initramfs-tools/modules.d/demo"""
"""Runs before the kernel is installed. A small initrd is quicker to build and to boot."""
_OPTIONS = (
    f"--essential-hook={_SMALL_INITRD}",
    "--dpkgopt=force-unsafe-io",
    "--dpkgopt=path-exclude=/usr/lib/udev/hwdb.d/*",  # a third of the initrd
)


@dataclass(frozen=True, slots=True)
class DemoDiskImage:
    """A raw disk, a private key that root accepts, and the host's public key."""

    directory: Path

    @property
    def disk(self) -> Path:
        """The raw disk image."""
        return self.directory / "disk.raw"

    @property
    def key(self) -> Path:
        """The private key that logs in as root."""
        return self.directory / "id_ed25519"

    @property
    def host_key(self) -> Path:
        """The public host key."""
        return self.directory / "host_key.pub"


def image_location_in_cache(cache: Path) -> DemoDiskImage:
    """Return where the image of the current recipe is, or will be."""
    digest = hashlib.sha256(Path(__file__).read_bytes() + CUSTOMIZE.read_bytes()).hexdigest()
    return DemoDiskImage(cache / "twin-demo" / digest[:16])


def build(image: DemoDiskImage, say: Say) -> None:
    """Build the image. This needs root. Raises ``RackError``."""
    with rack_image.exclusive(image.directory.parent):
        partial = DemoDiskImage(image.directory.with_suffix(".partial"))
        if partial.directory.exists():
            rack_image.discard(partial.directory)
        partial.directory.mkdir()
        root = partial.directory / "root"
        program, *arguments = rack_image.mmdebstrap_command(root, PACKAGES, CUSTOMIZE)
        stream(
            [program, *_OPTIONS, *arguments],
            timeout=rack_image.BUILD_TIMEOUT_S,
            log=image.directory.with_name("build.log"),
            line=rack_image.step_reporter(say),
        )
        run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", partial.key], timeout=30)
        shutil.copyfile(partial.key.with_suffix(".pub"), root / "root/.ssh/authorized_keys")
        shutil.copyfile(root / "etc/ssh/ssh_host_ed25519_key.pub", partial.host_key)
        (root / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")  # mmdebstrap empties it
        say("writing the disk")
        write_disk(root, partial.disk, SIZE)
        shutil.rmtree(root)
        partial.directory.rename(image.directory)
    give_to_caller(image.directory.parent)


def write_disk(root: Path, disk: Path, size: int) -> None:
    """Write a disk with GRUB and one ext4 partition that holds ``root``, without mounting it."""
    grub = root / "boot/grub/i386-pc"
    first, count = PARTITION_AT // SECTOR, (size - PARTITION_AT) // SECTOR
    # One active partition of type Linux, addressed by LBA only.
    table = struct.pack("<B3sB3sII", 0x80, b"\xfe\xff\xff", 0x83, b"\xfe\xff\xff", first, count)
    boot_code = (grub / "boot.img").read_bytes()[:_BOOT_CODE]
    with disk.open("wb") as file:
        file.write(boot_code + b"demo\0\0" + table.ljust(64, b"\0") + b"\x55\xaa")
        file.write((grub / "core.img").read_bytes())
        file.truncate(size)
    options = f"offset={PARTITION_AT},lazy_itable_init=0,lazy_journal_init=0,nodiscard"
    length = f"{(size - PARTITION_AT) // 1024}k"
    run(["mkfs.ext4", "-qF", "-L", "root", "-E", options, "-d", root, disk, length], timeout=300)
