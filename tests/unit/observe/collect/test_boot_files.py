"""Run the scripts that verify kernels, initrds and GRUB's core image on real files."""

import gzip
import lzma
import os
import random
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from tests.support.checks.host_boots import ask, well
from tests.support.hosts.boot_script import asked
from tests.support.hosts.local_runner import tool

RELEASE = "6.1.0-28-amd64"
NOISE = random.Random(0).randbytes(60_000)
COMPRESSORS = {
    "gzip": ["gzip"],
    "zstd": ["zstd"],
    "xz": ["xz", "-0", "--check=crc32"],
    "lzma": ["xz", "-0", "--format=lzma"],
    "bzip2": ["bzip2"],
    "lz4": ["lz4", "-l"],
    "lzo": ["lzop"],
}


def cpio(*files):
    archive = b""
    for name, data in (*files, ("TRAILER!!!", b"")):
        fields = (1, 0o100644, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(name) + 1, 0)
        archive += b"070701" + b"".join(b"%08X" % it for it in fields) + name.encode() + b"\0"
        archive += bytes(-len(archive) % 4) + data + bytes(-len(data) % 4)
    return archive + bytes(-len(archive) % 512)


MICROCODE = cpio(("kernel/x86/microcode/AuthenticAMD.bin", NOISE[:3000]))
MODULES = cpio(("usr/lib/modules/ext4.ko.zst", NOISE[:5000]))
MAIN = cpio(("init", b"#!/bin/sh\n"), ("bin/cpio", b"TRAILER!!!" + NOISE))
PACKED = gzip.compress(MAIN)


def bzimage(payload):
    body = bytes(16) + payload + struct.pack("<I", len(NOISE)) + bytes(2000)
    header = bytearray(1024)
    header[:2], header[497], header[514:518] = b"MZ", 1, b"HdrS"
    struct.pack_into("<I", header, 500, (len(body) + 15) // 16)
    struct.pack_into("<II", header, 584, 16, len(payload) + 4)
    return bytes(header) + body


def portable_executable():
    header = bytearray(512)
    header[:2], header[60], header[64:68], header[70] = b"MZ", 64, b"PE\0\0", 2
    struct.pack_into("<II", header, 88 + 16, 1000, 512)
    struct.pack_into("<II", header, 128 + 16, len(NOISE) - 1000, 1512)
    return bytes(header) + NOISE


def flipped(data):
    middle = len(data) // 2
    return data[:middle] + bytes(64) + data[middle + 64 :]


KERNELS = {
    "bzImage": bzimage(lzma.compress(NOISE, preset=0)),
    "EFI stub": portable_executable(),
    "gzip": gzip.compress(NOISE),
    "zImage": bytes(36) + struct.pack("<III", 0x016F2818, 0, 48 + len(NOISE)) + NOISE,
    "uImage": struct.pack(">IIII", 0x27051956, 0, 0, len(NOISE)) + bytes(48) + NOISE,
    "ELF": b"\x7fELF\2\1".ljust(40, b"\0") + struct.pack("<Q", len(NOISE) - 64) + NOISE[48:],
}


def put(top, name, data=b""):
    path = top / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)
    return path


def install(top, release=RELEASE, *, image=b"\n", initrd=b"\n"):
    put(top, f"boot/vmlinuz-{release}", image)
    put(top, f"boot/initrd.img-{release}", initrd)
    put(top, f"lib/modules/{release}/modules.dep")


def judged(top, tools=None):
    places = {name: top / name for name in ("boot", "lib", "etc")}
    facts = asked("kernels", "boot_files", "files", tools=tools, **places)
    update = {
        "kernels": facts.kernels,
        "kernel_and_initrd_integrity": facts.kernel_and_initrd_integrity,
    }
    return ask("next_kernel_is_whole", well().model_copy(update=update))


def verdict(top, **files):
    install(top, **files)
    return judged(top).verdict


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", COMPRESSORS)
def test_compressed_initrd_after_microcode_passes_unless_truncated(tmp_path, name):
    command = COMPRESSORS[name]
    if not shutil.which(command[0]):
        pytest.skip(f"needs {command[0]}")
    packed = subprocess.run(command, input=MAIN, capture_output=True, check=True).stdout
    assert verdict(tmp_path, initrd=MICROCODE + packed) == "pass"
    assert verdict(tmp_path, initrd=MICROCODE + packed + bytes(512)) == "pass"
    assert verdict(tmp_path, initrd=MICROCODE + packed[:-9000]) == "fail"


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("initrd", "right"),
    [
        pytest.param(PACKED, "pass", id="no microcode"),
        pytest.param(MICROCODE + MODULES + PACKED, "pass", id="two early archives"),
        pytest.param(MICROCODE + MAIN, "pass", id="uncompressed"),
        pytest.param(PACKED + MICROCODE, "pass", id="appended archive"),
        pytest.param(
            MAIN + b"a=b\0" + struct.pack("<II", 4, 0) + b"#BOOTCONFIG\n", "pass", id="bootconfig"
        ),
        pytest.param(b"\n", "pass", id="unknown format"),
        pytest.param(b"", "fail", id="empty"),
        pytest.param(PACKED[:100], "fail", id="first bytes"),
        pytest.param(flipped(PACKED), "fail", id="corrupt"),
        pytest.param(MICROCODE[:2000], "fail", id="cut in the microcode"),
        pytest.param(MICROCODE, "fail", id="microcode alone"),
        pytest.param(MICROCODE + MODULES + bytes(9000), "fail", id="zeros for the main archive"),
        pytest.param(MICROCODE + MAIN[:30_000], "fail", id="cut uncompressed"),
        pytest.param(gzip.compress(MAIN[:30_000]), "fail", id="cut before compression"),
    ],
)
def test_initrd_integrity_is_judged_for_each_layout(tmp_path, initrd, right):
    assert verdict(tmp_path, initrd=initrd) == right


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("name", KERNELS)
def test_truncated_kernel_image_fails(tmp_path, name):
    assert verdict(tmp_path, image=KERNELS[name]) == "pass"
    assert verdict(tmp_path, image=KERNELS[name][:-500]) == "fail"


@pytest.mark.skipif(not shutil.which("xz"), reason="needs xz")
def test_corrupt_kernel_payload_fails(tmp_path):
    assert verdict(tmp_path, image=flipped(KERNELS["bzImage"])) == "fail"


def test_empty_newest_kernel_is_reported_as_the_damaged_next_kernel(tmp_path):
    install(tmp_path, "6.1.0-9-amd64")
    install(tmp_path, image=b"")
    assert f"/boot/vmlinuz-{RELEASE}, which is damaged: it is empty" in judged(tmp_path).words


@pytest.mark.extended
def test_only_the_files_of_the_next_kernel_are_verified(tmp_path):
    for release in ("6.1.0-10-amd64", RELEASE):
        install(tmp_path, release)
    install(tmp_path, "6.1.0-9-amd64", initrd=PACKED[:999])
    assert judged(tmp_path).verdict == "pass"
    put(tmp_path, "etc/kernel/proxmox-boot-pin", b"6.1.0-9-amd64\n")
    assert "rebuild the initrd of kernel 6.1.0-9-amd64" in judged(tmp_path).words


@pytest.mark.parametrize("program", ["gzip", "stat"])
def test_file_that_cannot_be_verified_is_unproven(tmp_path, program):
    install(tmp_path, initrd=PACKED[:999])
    tool(tmp_path, program, "exit 127")
    assert judged(tmp_path, tools=tmp_path).verdict == "unproven"


def core_image(build, prefix=b""):
    first = b"loading".ljust(500, b"\0") + struct.pack("<QHH", 2, 40, 0x820)
    return first + random.Random(build).randbytes(16_000) + prefix.ljust(4480, b"\0")


def grub(top: Path, disks, *, booted=0, core=True):
    put(top, "boot/grub/i386-pc/normal.mod")
    if core:
        put(top, "boot/grub/i386-pc/core.img", core_image("new"))
    put(top, "proc/stat", b"btime %d\n" % booted)
    for name, image in disks.items():
        mbr = (bytes(92) + struct.pack("<Q", 1) + b"GRUB").ljust(512, b"\0")
        put(top, f"dev/{name}", mbr + image if image else bytes(30_000))
        put(top, f"sys/block/{name}/size", b"100\n")
        put(top, f"sys/block/{name}/device/model")
    places = {name: top / name for name in ("boot", "proc", "sys", "dev", "etc")}
    images = asked("grub_images", **places).grub_images
    return ask("grub_image_matches_its_modules", well().model_copy(update={"grub_images": images}))


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("disks", "right"),
    [
        ({"sda": core_image("new"), "sdb": b""}, "pass"),
        ({"sda": core_image("new", b"(hd1,gpt2)/grub")}, "pass"),
        ({"sda": core_image("old"), "sdb": b""}, "fail"),
        ({"sda": core_image("old"), "sdb": core_image("new")}, "unproven"),
    ],
    ids=["current", "other prefix", "stale", "one of two"],
)
def test_grub_core_image_is_compared_with_the_installed_modules(tmp_path, disks, right):
    assert grub(tmp_path, disks).verdict == right


def test_interrupted_grub_install_is_reported_with_its_disk(tmp_path):
    assert "/dev/sda" in grub(tmp_path, {"sda": core_image("old")}, core=False).words


def test_grub_core_check_is_skipped_after_a_successful_boot_or_on_uefi(tmp_path):
    disks = {"sda": core_image("old")}
    assert grub(tmp_path, disks, booted=2**33).verdict == "n/a"
    put(tmp_path, "sys/firmware/efi/fw_vendor")
    assert grub(tmp_path, disks).verdict == "n/a"


@pytest.mark.skipif(os.geteuid() == 0, reason="root can read every file")
def test_grub_core_check_is_unproven_when_the_disk_is_unreadable(tmp_path):
    grub(tmp_path, {"sda": core_image("old")})
    (tmp_path / "dev/sda").chmod(0)
    assert grub(tmp_path, {}).verdict == "unproven"
