"""Measures how much slower than usual this computer runs a rack.

There are two causes: a processor that emulates slowly, measured once by a boot of the rack's
kernel, and other programs, measured whenever a rack starts. A processor benchmark is not enough:
computers with equal results differ threefold here.
"""

import os
import subprocess
import time
from pathlib import Path

from blackstart import pace
from blackstart.pace import VARIABLE
from blackstart.practice.rack import kvm
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.qemu_command import EMULATED
from blackstart.practice.rack.topology import RackTopology

USUAL_S = 3.5
"""The CPU seconds of the test boot on the reference computer, for which all timeouts were chosen.
"""
USUAL_STARTS_S = 0.15
"""The CPU seconds for starting 50 programs. A slower computer gets longer timeouts."""
LIMIT_S = 60.0
NOTICEABLE = 1.5
SPIN_S = 0.5
LEAST_CPU_SHARE = 0.625


def slowness(image: RackImage, cache: Path, *, accelerated: bool) -> float:
    """Return how many times slower than the reference computer this one runs a machine; at least 1.

    ``BLACKSTART_SLOWNESS`` in the caller's environment overrides the measurement.
    """
    if VARIABLE in os.environ:
        return pace.parse_slowness(os.environ[VARIABLE])
    own = 1.0 if accelerated else max(_emulated_boot_seconds(image, cache) / USUAL_S, 1.0)
    return own * measure_contention()


def container_slowness() -> float:
    """Return the slowness of a container, from the CPU time that this computer needs per process.

    ``BLACKSTART_SLOWNESS`` in the caller's environment overrides the measurement.
    """
    if VARIABLE in os.environ:
        return pace.parse_slowness(os.environ[VARIABLE])
    before = kvm.children_cpu_seconds()
    subprocess.run(["sh", "-c", "env true;" * 25], stdin=subprocess.DEVNULL, check=True)
    factor = max((kvm.children_cpu_seconds() - before) / USUAL_STARTS_S, measure_contention())
    return factor if factor >= NOTICEABLE else 1.0


def _emulated_boot_seconds(image: RackImage, cache: Path) -> float:
    file = cache / "emulation.json"
    known = kvm.load_measurement(file)
    if known is None:
        known = kvm.time_test_boot(image, EMULATED, LIMIT_S) or LIMIT_S
        kvm.save_measurement(file, known)
    return float(known)


def measure_contention() -> float:
    """Return the factor by which other programs slow this computer down; at least 1.

    It is measured by loading every CPU for half a second and comparing the CPU time received.
    """
    count = os.cpu_count() or 1
    words = ["timeout", f"{SPIN_S:g}", "sh", "-c", "while :; do :; done"]
    before = kvm.children_cpu_seconds()
    begun = time.monotonic()
    spinning = [subprocess.Popen(words, stdin=subprocess.DEVNULL) for _ in range(count)]
    for process in spinning:
        process.wait()
    given = kvm.children_cpu_seconds() - before
    return max(count * (time.monotonic() - begun) / max(given, 0.01), 1.0)


def has_cpus_for(topology: RackTopology) -> bool:
    """Return whether the hypervisors' emulated CPUs can mostly run at the same time.

    Otherwise those of one machine spend more time waiting for each other than working.
    """
    wanted = sum(machine.cpus for machine in topology.machines if topology.guests_of(machine.name))
    return (os.cpu_count() or 1) / measure_contention() > LEAST_CPU_SHARE * wanted


def slowness_notice(factor: float) -> str:
    """Return a notice about a slow computer, or an empty string if its speed is about normal."""
    if factor < NOTICEABLE:
        return ""
    return f"This computer is about {factor:.1f} times slower than usual: each step gets more time"
