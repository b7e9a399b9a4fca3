"""Run functions in child processes, so that a hung mount or server cannot hang the read."""

from __future__ import annotations

import json
import os
import re
import select
import signal
import socket
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

Json = dict[str, Any]
Job = Callable[[], Mapping[str, Any]]
AT_ONCE = 12
STALL_S, LONGEST_STALL_S = 0.03, 0.5
TIMED_OUT = "timed out"
READ_HANGS = "a read hangs"
"""These two errors are stored in host states, so they belong to the file format."""
_CLONE_NEWNET = 0x40000000
_entered_networks: set[int] = set()


def run_jobs(jobs: Mapping[str, Job], timeout_s: float) -> dict[str, Json]:
    """Return each job's result, or ``{"failed": REASON}`` if it raised or timed out.

    A fork costs more than most jobs. So a worker runs one job after another, and more workers are
    added only while the others are waiting.
    """
    waiting = list(jobs)[::-1]
    results: dict[str, Json] = {}
    busy: dict[int, _JobWorkerProcess] = {}
    is_stalled = False
    # On a slow processor, every job takes longer than STALL_S, and so does each wake-up.
    stall_s = max(STALL_S, min(time.process_time() / 10, LONGEST_STALL_S))
    while waiting or busy:
        if waiting and len(busy) < (AT_ONCE if is_stalled else 1):
            worker = _JobWorkerProcess(jobs)
            worker.assign(waiting.pop(), timeout_s)
            busy[worker.channel.fileno()] = worker
        left_s = max(min(worker.deadline for worker in busy.values()) - time.monotonic(), 0)
        ready = select.select([*busy], [], [], min(stall_s, left_s) if waiting else left_s)[0]
        is_stalled = not ready and not any(worker.is_computing() for worker in busy.values())
        for number, worker in [*busy.items()]:
            if number in ready:
                results[worker.job], is_usable = worker.receive()
            elif time.monotonic() >= worker.deadline:
                results[worker.job], is_usable = {"failed": TIMED_OUT}, False
            else:
                continue
            if is_usable and waiting:
                worker.assign(waiting.pop(), timeout_s)
            else:
                busy.pop(number).stop(wait=number in ready)
    return results


def start_job(job: Job, timeout_s: float) -> Callable[[], Json]:
    """Start a job in the background, and return a function that waits for its result."""
    worker = _JobWorkerProcess({"": job})
    worker.assign("", timeout_s)

    def wait() -> Json:
        left_s = max(worker.deadline - time.monotonic(), 0)
        is_ready = bool(select.select([worker.channel], [], [], left_s)[0])
        result = worker.receive()[0] if is_ready else {"failed": TIMED_OUT}
        worker.stop(wait=is_ready)
        return result

    return wait


class _JobWorkerProcess:
    """A child process that runs the jobs whose names it is sent."""

    def __init__(self, jobs: Mapping[str, Job]) -> None:
        self.job, self.deadline = "", 0.0
        self.channel, other_end = socket.socketpair()
        self._pid = os.fork()
        if self._pid == 0:
            try:
                self.channel.close()
                _serve(jobs, other_end)
            finally:
                os._exit(0)
        other_end.close()

    def assign(self, job: str, timeout_s: float) -> None:
        """Start a job."""
        self.job, self.deadline = job, time.monotonic() + timeout_s
        self.channel.sendall(json.dumps(job).encode() + b"\n")

    def is_computing(self) -> bool:
        """Return whether the process is using or awaiting a processor."""
        return read_text(f"/proc/{self._pid}/stat").rpartition(") ")[2].startswith("R")

    def receive(self) -> tuple[Json, bool]:
        """Return the job's result, and whether the worker can run another one."""
        with suppress(OSError, ValueError), self.channel.makefile("rb") as replies:
            result, is_usable = json.loads(replies.readline())
            return result, is_usable
        return {"failed": "the reader crashed"}, False

    def stop(self, *, wait: bool) -> None:
        """Kill the process. One that hangs may be in uninterruptible sleep, so do not ``wait``."""
        self.channel.close()
        os.kill(self._pid, signal.SIGKILL)
        os.waitpid(self._pid, 0 if wait else os.WNOHANG)


def _serve(jobs: Mapping[str, Job], channel: socket.socket) -> None:
    # A child that hangs must not keep the login's output open.
    null = os.open(os.devnull, os.O_RDWR)
    for stream in range(3):
        os.dup2(null, stream)
    user, root = os.geteuid(), os.open("/", os.O_RDONLY)
    paths, finders = [*sys.path], [*sys.meta_path]
    for line in channel.makefile("rb"):
        os.fchdir(root)
        if not sys.meta_path:  # the previous job has called enter_root()
            os.chroot(".")
            sys.path[:], sys.meta_path[:] = paths, finders
        try:
            result = jobs[json.loads(line)]()
        except Exception as error:
            result = {"failed": describe_error(error)}
        is_usable = os.geteuid() == user and not _entered_networks
        channel.sendall(json.dumps([result, is_usable]).encode() + b"\n")


def describe_error(error: BaseException) -> str:
    """Return an error's message without numbers and file names."""
    text = getattr(error, "strerror", None) or str(error) or type(error).__name__
    return cut_between_words(str(text), 120)


def cut_between_words(text: str, limit: int) -> str:
    """Shorten a text without splitting a word, because part of a secret cannot be masked."""
    words = re.match(r'(?s).*[\s"]', text[:limit]) if len(text) > limit else [text]
    return words[0] if words else "..."


def enter_root(pid: int) -> None:
    """Make this child see the files as process ``pid`` does. Raises ``OSError``."""
    if os.readlink(f"/proc/{pid}/ns/mnt") == os.readlink("/proc/self/ns/mnt"):
        return
    os.chroot(f"/proc/{pid}/root")
    # Nothing may be imported from a container's files.
    sys.path.clear()
    sys.meta_path.clear()


def enter_network(pid: int) -> None:
    """Move this thread of a child to the network namespace of a process. Raises ``OSError``."""
    path = f"/proc/{pid}/ns/net"
    if os.readlink(path) == os.readlink("/proc/thread-self/ns/net"):
        return
    try:
        import ctypes  # noqa: PLC0415 - slow to import, and only containers need it
    except ImportError as error:
        raise OSError("Python has no ctypes module") from error
    _entered_networks.add(pid)
    with open(path, "rb") as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def read_text(path: str, limit: int = 1 << 20) -> str:
    """Return the start of a file, or nothing if it cannot be read."""
    flags = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY
    data = b""
    with suppress(OSError, ValueError):
        descriptor = os.open(path, flags)
        try:
            while chunk := os.read(descriptor, min(limit - len(data), 1 << 16)):
                data += chunk
        finally:
            os.close(descriptor)
    return data.decode(errors="replace")
