"""Share this computer's memory and processors among twins."""

import os
import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.errors import Unproven, UsageError

LEAST_MIB = 512
USUAL_MIB = 2048
OVERHEAD_MIB = 512
"""Of QEMU itself and of this process."""


def parse_limit(text: str | None, *, upgrade: bool = False) -> int:
    """Return the bytes of ``--twin-limit``, or its default. Raises ``UsageError``."""
    default = "16G" if upgrade else "4G"
    size = re.fullmatch(r"([1-9]\d{0,6}) ?([MG])(i?B)?", text or default, re.IGNORECASE)
    if size is None:
        raise UsageError(f"--twin-limit {text!r}: write a size such as 800M or 8G")
    return int(size[1]) << (20 if size[2] in "Mm" else 30)


def available_mib() -> int:
    """Return the memory that is free here, within the limit of a container."""
    match = re.search(r"MemAvailable: +(\d+)", Path("/proc/meminfo").read_text())
    free = int(match[1]) >> 10 if match else USUAL_MIB
    with suppress(OSError, ValueError):
        free = min(free, int(Path("/sys/fs/cgroup/memory.max").read_text()) >> 20)
    return free


class TwinResourceLimiter:
    """Lets as many twins run at once as fit, each with at least two processors. Thread-safe."""

    def __init__(self, memory_mib: int | None = None, cpus: int | None = None) -> None:
        self._total = self._free = available_mib() if memory_mib is None else memory_mib
        cpus = cpus or len(os.sched_getaffinity(0))
        self._slots = max(1, cpus // 2)
        self.cpus = min(4, cpus)
        self._changed = threading.Condition()

    def memory_for(self, host: HostHardwareProfile) -> int:
        """Return a twin's memory: twice what the host uses, if the host and we have that much."""
        # The kernel does not count its own memory in MemTotal.
        installed = -(-(host.memory_mib + 64) // 256) * 256
        size = min(installed, max(USUAL_MIB, 2 * host.used_mib), self._total - OVERHEAD_MIB)
        if size < min(installed, LEAST_MIB):
            raise Unproven(f"this computer has only {self._total} MiB of memory available")
        return size

    def memory_for_guest(self, configured_mib: int) -> int:
        """Return the memory of a virtual machine's twin: its own, if we have that much."""
        if self._total - OVERHEAD_MIB < min(configured_mib, LEAST_MIB):
            raise Unproven(f"this computer has only {self._total} MiB of memory available")
        return min(configured_mib, self._total - OVERHEAD_MIB)

    @contextmanager
    def reserve(self, memory_mib: int) -> Iterator[None]:
        """Wait until a twin of this size fits."""
        needed = memory_mib + OVERHEAD_MIB
        with self._changed:
            self._changed.wait_for(lambda: self._slots > 0 and self._free >= needed)
            self._slots, self._free = self._slots - 1, self._free - needed
        try:
            yield
        finally:
            with self._changed:
                self._slots, self._free = self._slots + 1, self._free + needed
                self._changed.notify_all()
