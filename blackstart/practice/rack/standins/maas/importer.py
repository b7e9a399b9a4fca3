"""The importing process: "downloads", hashes and writes files in parallel, and uses memory.

It reads its job from standard input and reports on standard output, one JSON object a line: each
file on disk as ``{"file": …, "sha256": …}``, at the end ``{"done": true}``. The bytes are random,
so no network is used. It ends by itself in any case (alarm(2)).
"""

from __future__ import annotations

import hashlib
import json
import mmap
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from .imagesync import ImageImportJob

# --- The guest's memory: its limit, its use, and additional use for the image sync.
#
# A virtual machine's page cache is memory of its kvm process, which the host cannot reclaim. In a
# container it would be page cache of the host, which can be reclaimed at once; so the sync's cache
# is anonymous memory here. Unlike a kvm process, this one frees it at its end, so that the rack is
# unchanged afterwards.

CGROUP = Path("/sys/fs/cgroup")
PAGE = mmap.PAGESIZE
STEP_BYTES = 4 << 20
PRIVATE = mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS
"""Flags for a private mapping; the default, shared memory, would be accounted as file pages."""


class CgroupMemoryReader:
    """Reads the memory limit and usage of the guest that this process runs in, from its cgroup."""

    def __init__(self, cgroup: Path = CGROUP) -> None:
        self._cgroup = cgroup

    def limit_bytes(self) -> int:
        """Return the guest's memory limit in bytes, or 0 if there is none.

        Without a limit this process is not in a guest, and must not use up any memory.
        """
        try:
            text = (self._cgroup / "memory.max").read_text().strip()
        except FileNotFoundError:
            return 0
        return int(text) if text != "max" else 0

    def used_bytes(self) -> int:
        """Return the guest's memory use in bytes, without the file cache that can be reclaimed."""
        try:
            current = int((self._cgroup / "memory.current").read_text())
            lines = (self._cgroup / "memory.stat").read_text().splitlines()
        except FileNotFoundError:
            return 0
        shown = dict(line.split() for line in lines)
        return current - int(shown["active_file"]) - int(shown["inactive_file"])


class MemoryBallast:
    """Anonymous memory that is held to create pressure; every page is written."""

    def __init__(self) -> None:
        self.size = 0
        self._parts: list[mmap.mmap] = []

    def allocate_more(self, size: int) -> None:
        """Allocate ``size`` more bytes, in steps and with real-time priority.

        Without that priority, other processes keep reading back the pages that the kernel has just
        evicted. The kernel takes that for progress, and does not kill a process for minutes.
        """
        # Without permission for that, as in tests, it only takes longer.
        with suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(1))
        try:
            while size > 0:
                step = min(size, STEP_BYTES)
                pages = max(1, step // PAGE)
                part = mmap.mmap(-1, pages * PAGE, flags=PRIVATE)
                part[::PAGE] = b"\x01" * pages
                self._parts.append(part)
                self.size += pages * PAGE
                size -= pages * PAGE
        finally:
            with suppress(OSError):
                os.sched_setscheduler(0, os.SCHED_OTHER, os.sched_param(0))


# --- The importing process: "downloads", hashes and writes files in parallel, and uses memory.

CHUNK = 64 * 1024
TICK_S = 0.25
PEAK_AT = 0.75
"""The share of the files after which memory use peaks: they are complete only after the peak."""
OVERTIME_S = 240
"""Added to the job's duration, as an emulated processor may be busy."""


class ImageImportProgress:
    """Counts the bytes that an import has written, out of its total. Thread-safe."""

    def __init__(self, total: int) -> None:
        self._total = total
        self._written = 0
        self._lock = threading.Lock()

    def add(self, count: int) -> None:
        """Count more written bytes."""
        with self._lock:
            self._written += count

    @property
    def fraction_written(self) -> float:
        """The written share of the total, from 0 to 1."""
        return self._written / self._total


def main(_arguments: list[str]) -> int:
    """Run one import job, which is read from standard input."""
    job = ImageImportJob.parse(sys.stdin.readline())
    signal.alarm(int(job.parameters.sync_s + job.parameters.hold_s) + OVERTIME_S)
    run(job, CgroupMemoryReader(), MemoryBallast())
    return 0


def run(job: ImageImportJob, memory: CgroupMemoryReader, ballast: MemoryBallast) -> None:
    """Write the job's image files while using up memory. Raises ``OSError`` if a write fails."""
    progress = ImageImportProgress(len(job.files) * job.size)
    base = memory.used_bytes()
    room = max(0, int(job.parameters.memory_share * memory.limit_bytes()) - base)
    with ThreadPoolExecutor(job.parameters.concurrency) as pool:
        downloads = [pool.submit(_download, job, name, progress) for name in job.files]
        while not all(download.done() for download in downloads):
            _grow_memory_to(
                ballast, memory, base, int(room * min(1.0, progress.fraction_written / PEAK_AT))
            )
            time.sleep(TICK_S)
    for download in downloads:
        download.result()
    _grow_memory_to(ballast, memory, base, room)
    time.sleep(job.parameters.hold_s)
    _print_report({"done": True})


def _grow_memory_to(
    ballast: MemoryBallast, memory: CgroupMemoryReader, base: int, wanted: int
) -> None:
    """Grow the ballast until the guest's memory use is ``wanted`` bytes above ``base``.

    Memory that the downloads use counts too, so that the guest stays within its share.
    """
    ballast.allocate_more(wanted - max(ballast.size, memory.used_bytes() - base))


def _download(job: ImageImportJob, name: str, progress: ImageImportProgress) -> None:
    """Simulate a download by slowly writing one image file of random bytes."""
    rounds = -(-len(job.files) // job.parameters.concurrency)
    lasts_s = job.parameters.sync_s / rounds
    begun, digest, written = time.monotonic(), hashlib.sha256(), 0
    path = Path(job.directory) / name
    with path.open("wb") as file:
        while written < job.size:
            chunk = os.urandom(min(CHUNK, job.size - written))
            digest.update(chunk)
            file.write(chunk)
            written += len(chunk)
            progress.add(len(chunk))
            early = begun + lasts_s * written / job.size - time.monotonic()
            time.sleep(max(0.0, early))
        file.flush()
        os.fsync(file.fileno())
    _print_report({"file": name, "sha256": digest.hexdigest()})


def _print_report(line: dict[str, object]) -> None:
    # In one call, because the files' threads write in parallel.
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()
