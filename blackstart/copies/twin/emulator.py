"""Find or fetch QEMU and its UEFI firmware, and test whether KVM works."""

import os
import platform
import re
import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from blackstart.copies.twin import debian
from blackstart.errors import Unproven
from blackstart.linux.memory_files import open_memory_file
from blackstart.pace import paced

X86, ARM = "x86_64", "aarch64"
PACKAGES = {X86: ("qemu", ("qemu-system-x86", "ovmf")), ARM: ("qemu-arm", ("qemu-system-arm",))}
"""For each architecture of a host: the name in the cache, and Debian's packages."""
OLDEST = (6, 2)
FAST_EMULATION = (8, 0)
"""QEMU 7.2 starts a process in an emulated machine five times as slowly as 10.0."""
FIRMWARE = (
    ("OVMF/OVMF_CODE_4M.fd", "OVMF/OVMF_VARS_4M.fd"),
    ("edk2/ovmf/OVMF_CODE.fd", "edk2/ovmf/OVMF_VARS.fd"),
    ("edk2/x64/OVMF_CODE.4m.fd", "edk2/x64/OVMF_VARS.4m.fd"),
    ("OVMF/OVMF_CODE.fd", "OVMF/OVMF_VARS.fd"),
    ("qemu/edk2-x86_64-code.fd", "qemu/edk2-i386-vars.fd"),
)
"""The code and the variable template below /usr/share, as distributions name them."""


@dataclass(frozen=True, slots=True)
class QemuInstallation:
    """A QEMU: the arguments that start it, its version, and whether KVM works with it."""

    command: tuple[str, ...]
    version: tuple[int, int]
    kvm: bool = False

    def __str__(self) -> str:
        return f"QEMU {self.version[0]}.{self.version[1]}, {'KVM' if self.kvm else 'emulated'}"


def find(report: Callable[[str], None], architecture: str = X86) -> QemuInstallation:
    """Return the QEMU on the PATH, or else Debian's, which is fetched on first use.

    Without KVM an old QEMU is too slow, so a newer one is fetched if that is possible.

    Raises:
        Unproven: The architecture is not supported, or there is no QEMU and none can be fetched.
    """
    if architecture not in PACKAGES:
        raise Unproven(f"only x86-64 and arm64 hosts can have a twin; this one is {architecture}")
    path = shutil.which(f"qemu-system-{architecture}")
    if architecture == platform.machine():
        path = path or shutil.which("qemu-kvm", path="/usr/libexec")
    installed = _examine((path,), architecture) if path else None
    if installed and (installed.kvm or installed.version >= FAST_EMULATION):
        return installed
    try:
        fetched = _examine(_command_in(_fetch(report, architecture), architecture), architecture)
    except Unproven as error:
        if installed is None:
            raise
        cause = error.__cause__
        hint = f"Debian 13's QEMU is faster; {cause}" if cause else error
        report(f"using {installed}, which is slow: {hint}")
        return installed
    if found := fetched or installed:
        return found
    raise Unproven(f"the QEMU in {debian.cache_directory()} does not run; delete that directory")


def uefi_firmware(report: Callable[[str], None]) -> tuple[Path, Path]:
    """Return OVMF's code and its variable template. Raises ``Unproven`` without them."""
    found = _firmware_in(Path("/")) or _firmware_in(_fetch(report, need="the OVMF firmware"))
    if found is None:
        raise Unproven("a UEFI host needs the OVMF firmware; install the package ovmf")
    return found


def _firmware_in(root: Path) -> tuple[Path, Path] | None:
    pairs = ((root / "usr/share" / code, root / "usr/share" / data) for code, data in FIRMWARE)
    return next((pair for pair in pairs if all(path.is_file() for path in pair)), None)


def _examine(command: tuple[str, ...], architecture: str) -> QemuInstallation | None:
    """Return ``None`` for a QEMU that does not run or is too old."""
    match = re.search(r"version (\d+)\.(\d+)", _output([*command, "--version"]))
    if match is None or (version := (int(match[1]), int(match[2]))) < OLDEST:
        return None
    return QemuInstallation(command, version, architecture == X86 and kvm_works(command))


@cache
def machine_types(emulator: QemuInstallation) -> frozenset[str]:
    """Return the values that a QEMU accepts for ``-machine``."""
    listed = _output([*emulator.command, "-machine", "help"]).splitlines()[1:]
    return frozenset(line.partition(" ")[0] for line in listed)


def _output(arguments: list[str]) -> str:
    try:
        done = subprocess.run(
            arguments, capture_output=True, text=True, timeout=paced(30), check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return ""
    return done.stdout


# --- KVM.

KVM_TEST_S = paced(3.0)
_KVM_TEST = bytes.fromhex(
    "66b900e1f505"  # mov ecx, 100000000
    "6649"  # again: dec ecx
    "75fc"  # jnz again
    "b02a"  # mov al, 42
    "e6f4"  # out 0xf4, al
    "f4"  # hlt
)
_KVM_TEST_STATUS = 42 * 2 + 1


def kvm_works(command: tuple[str, ...]) -> bool:
    """Run a loop as firmware, and report whether KVM finishes it at the speed of a processor.

    Inside some virtual machines /dev/kvm opens, but interprets privileged code a thousand times
    too slowly to boot anything.
    """
    if platform.machine() != "x86_64" or not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return False
    with open_memory_file("kvm-test", "wb") as rom:
        rom.write(_KVM_TEST.rjust(0x10000 - 1, b"\0") + b"\0")  # it begins at the reset vector
        rom.flush()
        arguments = [*command, "-accel", "kvm", "-m", "16", "-nodefaults", "-display", "none"]
        arguments += ["-device", "isa-debug-exit,iobase=0xf4", "-no-reboot"]
        arguments += ["-bios", f"/proc/self/fd/{rom.fileno()}"]
        try:
            done = subprocess.run(
                ["timeout", "-s", "KILL", str(KVM_TEST_S), *arguments],
                pass_fds=[rom.fileno()],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                check=False,
            )
        except OSError:
            return False
    return done.returncode == _KVM_TEST_STATUS


# --- Debian's QEMU, unpacked into the cache and run from there.


def _command_in(tree: Path, architecture: str) -> tuple[str, ...]:
    """Use the release's own loader, because this computer's C library may be older."""
    libraries = tree / "usr/lib/x86_64-linux-gnu"
    return (
        *("env", f"QEMU_MODULE_DIR={libraries}/qemu"),
        str(tree / "usr/lib64/ld-linux-x86-64.so.2"),
        *("--library-path", f"{libraries}:{libraries}/pulseaudio"),
        str(tree / f"usr/bin/qemu-system-{architecture}"),
        *("-L", str(tree / "usr/share/qemu"), "-L", str(tree / "usr/share/seabios")),
    )


def _fetch(report: Callable[[str], None], architecture: str = X86, need: str = "") -> Path:
    """Return the directory with Debian's QEMU for guests of this architecture.

    ``need`` names what is missing in an error, if that is not QEMU itself.
    """
    name, packages = PACKAGES[architecture]
    missing = f"a twin needs {need or f'qemu-system-{architecture}'}"
    remedy = f"on Debian and Ubuntu, install {' and '.join(packages)}"
    if platform.machine() != X86:
        raise Unproven(f"{missing}; {remedy}")
    try:
        return debian.unpack(name, packages, report)
    except debian.MmdebstrapMissingError as error:
        raise Unproven(f"{missing}; {remedy}") from error
    except debian.PackageDownloadError as error:
        raise Unproven(f"{missing}, and {error}; {remedy}") from error
