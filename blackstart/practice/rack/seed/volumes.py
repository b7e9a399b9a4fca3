"""Makes volumes of guests on the host: disks with content, firmware and cloud-init drives."""

import os
from pathlib import Path

from blackstart.practice.rack.command import run
from blackstart.practice.rack.topology import RackGuest

STORE = "local"
EFI_BYTES = 540672  # the size that the vendor's tool uses for efitype=4m
CLOUDINIT_MIB = 4
DISK_MIB = {
    "maas": 512,
    "dns1": 256,
    "dns2": 512,
    "docker": 1536,
    "k3s": 512,
    "app": 512,
    "router": 256,
}
TOOL_LIMIT_S = 120.0


def disk_volume(guest: RackGuest) -> str:
    """Return the volume id of a guest's root disk; a libvirt guest's is named after the guest."""
    if guest.kind == "domain":
        return f"{STORE}:{guest.name}.raw"
    number = 1 if guest.uses_efi else 0
    return f"{STORE}:{guest.vmid}/vm-{guest.vmid}-disk-{number}.raw"


def firmware_volume(guest: RackGuest) -> str:
    """Return the volume id of a guest's EFI variables."""
    return f"{STORE}:{guest.vmid}/vm-{guest.vmid}-disk-0.raw"


def cloudinit_volume(guest: RackGuest) -> str:
    """Return the volume id of a guest's cloud-init drive."""
    return f"{STORE}:{guest.vmid}/vm-{guest.vmid}-cloudinit.qcow2"


def volume_path(images: Path, volume: str) -> Path:
    """Return the file of a volume below a storage's ``images`` directory."""
    return images / volume.partition(":")[2]


def create_guest_volumes(guest: RackGuest, content: Path, uuid: str, images: Path) -> None:
    """Write all volumes of a guest; ``content`` becomes its disk's file tree.

    All files are sparse. Raises ``RackError`` if a tool fails or takes over 120 s.
    """
    disk = volume_path(images, disk_volume(guest))
    disk.parent.mkdir(parents=True, exist_ok=True)
    _create_sparse_file(disk, DISK_MIB[guest.role] * 1024 * 1024)
    _run_tool(
        "mkfs.ext4",
        "-q",
        "-F",
        "-U",
        uuid,
        "-E",
        f"hash_seed={uuid}",
        "-L",
        guest.name,
        "-m",
        "0",
        "-J",
        "size=4",
        "-d",
        str(content),
        str(disk),
    )
    if guest.uses_efi:
        _create_sparse_file(volume_path(images, firmware_volume(guest)), EFI_BYTES)
        drive = volume_path(images, cloudinit_volume(guest))
        _run_tool("qemu-img", "create", "-q", "-f", "qcow2", str(drive), f"{CLOUDINIT_MIB}M")
        drive.chmod(0o640)


def _create_sparse_file(file: Path, size: int) -> None:
    file.touch(mode=0o640)
    os.truncate(file, size)


def _run_tool(*words: str) -> None:
    run(words, timeout=TOOL_LIMIT_S, stdin="")
