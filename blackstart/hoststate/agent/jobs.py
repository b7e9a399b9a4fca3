"""Run functions in child processes, so that a hung mount or server cannot hang the read."""

from __future__ import annotations

import json
import os
import selectors
import signal
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

Json = dict[str, Any]
Job = Callable[[], Json]
AT_ONCE = 12
TIMED_OUT = "timed out"


def run_jobs(jobs: Mapping[str, Job], timeout_s: float) -> dict[str, Json]:
    """Return each job's result, or ``{"failed": REASON}`` if it raised or timed out."""
    waiting = list(jobs.items())[::-1]
    results: dict[str, Json] = {}
    with selectors.PollSelector() as selector:
        while waiting or selector.get_map():
            while waiting and len(selector.get_map()) < AT_ONCE:
                name, job = waiting.pop()
                pipe, pid = _start(job)
                deadline = time.monotonic() + timeout_s
                selector.register(pipe, selectors.EVENT_READ, (name, pid, deadline, bytearray()))
            earliest = min(key.data[2] for key in selector.get_map().values())
            ready = {key.fd for key, _ in selector.select(max(earliest - time.monotonic(), 0))}
            for key in list(selector.get_map().values()):
                name, pid, deadline, output = key.data
                if key.fd in ready:
                    chunk = os.read(key.fd, 1 << 16)
                    output += chunk
                    if chunk:
                        continue
                    results[name] = json.loads(output or '{"failed": "the reader crashed"}')
                    os.waitpid(pid, 0)
                elif time.monotonic() >= deadline:
                    # A process in uninterruptible sleep may outlive this, so it is not waited for.
                    os.kill(pid, signal.SIGKILL)
                    results[name] = {"failed": TIMED_OUT}
                else:
                    continue
                selector.unregister(key.fd)
                os.close(key.fd)
    return results


def _start(job: Job) -> tuple[int, int]:
    reading, writing = os.pipe()
    pid = os.fork()
    if pid:
        os.close(writing)
        return reading, pid
    try:
        # A child that hangs must not keep the login's output open.
        null = os.open(os.devnull, os.O_RDWR)
        for stream in range(3):
            os.dup2(null, stream)
        try:
            result = job()
        except Exception as error:
            result = {"failed": describe_error(error)}
        with os.fdopen(writing, "w") as pipe:
            json.dump(result, pipe)
    finally:
        os._exit(0)


def describe_error(error: BaseException) -> str:
    """Return an error's message without numbers and file names."""
    text = getattr(error, "strerror", None) or str(error) or type(error).__name__
    return str(text)[:120]


def enter_root(pid: int) -> None:
    """Make this child see the files as process ``pid`` does. Raises ``OSError``."""
    if os.readlink(f"/proc/{pid}/ns/mnt") == os.readlink("/proc/self/ns/mnt"):
        return
    # Nothing may be imported from a container's files.
    sys.path.clear()
    sys.meta_path.clear()
    os.chroot(f"/proc/{pid}/root")


def read_text(path: str, limit: int = 1 << 20) -> str:
    """Return the start of a file, or nothing if it cannot be read."""
    flags = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY
    with suppress(OSError, ValueError), open(os.open(path, flags), "rb") as file:
        return (file.read(limit) or b"").decode(errors="replace")
    return ""
