"""Test whether KVM works on this computer, by booting a kernel with a timeout."""

import json
import os
import resource
import subprocess
from collections.abc import Sequence
from pathlib import Path

from blackstart.practice.rack.image import RackImage

PROOF_LIMIT_S = 10.0
REACHED = b"Run /init as init process"


def works(image: RackImage, cache: Path) -> bool:
    """Return whether KVM can boot the image's kernel into user space.

    ``/dev/kvm`` alone proves nothing: with nested virtualisation it may exist and hang after the
    firmware. The boot takes at most 10 s; the result is cached until this computer reboots.
    """
    if not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return False
    proof = cache / "kvm.json"
    known = load_measurement(proof)
    if known is not None:
        return bool(known)
    proven = time_test_boot(image, ["-accel", "kvm", "-cpu", "host"], PROOF_LIMIT_S) is not None
    save_measurement(proof, proven)
    return proven


def load_measurement(file: Path) -> float | bool | None:
    """Return the cached measurement, or ``None`` if there is none since this computer booted."""
    try:
        known = json.loads(file.read_text())
        return known["works"] if known["boot"] == _boot_id() else None
    except OSError, ValueError, KeyError, TypeError:
        return None


def save_measurement(file: Path, found: float | bool) -> None:
    """Cache a measurement until the next reboot, which may change the kernel or the firmware."""
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps({"boot": _boot_id(), "works": found}))


def _boot_id() -> str:
    return Path("/proc/sys/kernel/random/boot_id").read_text().strip()


def time_test_boot(image: RackImage, processor: Sequence[str], limit_s: float) -> float | None:
    """Boot the image's kernel in QEMU as a speed test, and return the CPU seconds that it took.

    ``processor`` has QEMU's CPU and accelerator options. Returns ``None`` if the boot does not
    reach user space within ``limit_s`` seconds.
    """
    words = [
        "timeout",
        "--signal=KILL",
        f"{limit_s:g}",
        str(image.qemu),
        "-machine",
        "q35",
        *processor,
        "-m",
        "256M",
        "-nodefaults",
        "-display",
        "none",
        "-no-reboot",
        "-serial",
        "stdio",
        "-kernel",
        str(image.kernel),
        "-initrd",
        str(image.initramfs),
        "-append",
        "console=ttyS0 panic=-1",
    ]
    before = children_cpu_seconds()
    with subprocess.Popen(
        words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        assert process.stdout is not None
        try:
            reached = any(REACHED in line for line in process.stdout)
        finally:
            process.terminate()  # timeout(1) passes it on
    return children_cpu_seconds() - before if reached else None


def children_cpu_seconds() -> float:
    """Return the CPU seconds used by all child processes that have exited."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
