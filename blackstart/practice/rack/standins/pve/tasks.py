"""Tasks: an accepted one is not complete; the result is in its own log.

A task is named by Proxmox VE's unique process identifier,
``UPID:node:pid8:pstart8:start8:type:id:user:``, numbers in upper-case hex, start time in seconds
since 1970, process start in hundredths of a second since boot.

Proxmox VE's layout: ``index`` has a line for each finished task, newest last; ``X/UPID`` is the log
of one, X the last digit of its start time. ``active`` has an empty file for each started task. A
task runs as long as a process holds the lock on its log, so that a killed one is detected.
"""

from __future__ import annotations

import fcntl
import os
import re
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

from .errors import BadParameters, PveCommandError

OK = "OK"
LOST = "unexpected status"
_END_OK, _END_ERROR, _END_WARNINGS = "TASK OK", "TASK ERROR: ", "TASK WARNINGS: "


_UPID = re.compile(
    r"UPID:([a-zA-Z0-9-]+):([0-9A-Fa-f]{8}):([0-9A-Fa-f]{8,9}):([0-9A-Fa-f]{8}):"
    r"([^:\s/]+):([^:\s/]*):([^:\s/]+):"
)


@dataclass(frozen=True, slots=True)
class PveTaskId:
    """A parsed UPID, the unique id of a Proxmox VE task."""

    node: str
    pid: int
    pstart: int
    starttime: int
    kind: str
    subject: str
    user: str

    def __str__(self) -> str:
        numbers = f"{self.pid:08X}:{self.pstart:08X}:{self.starttime:08X}"
        return f"UPID:{self.node}:{numbers}:{self.kind}:{self.subject}:{self.user}:"

    def fields(self) -> dict[str, str | int]:
        """Return the API fields that all task listings share, with user and token id separated."""
        user, _, token = self.user.partition("!")
        fields: dict[str, str | int] = {
            "upid": str(self),
            "node": self.node,
            "starttime": self.starttime,
            "type": self.kind,
            "id": self.subject,
            "user": user,
        }
        return fields | ({"tokenid": token} if token else {})


def parse_upid(text: str) -> PveTaskId:
    """Parse a UPID; raises ``BadParameters`` as the API does."""
    match = _UPID.fullmatch(text)
    if not match:
        raise BadParameters({"upid": "unable to parse worker upid"})
    node, pid, pstart, start, kind, subject, user = match.groups()
    return PveTaskId(node, int(pid, 16), int(pstart, 16), int(start, 16), kind, subject, user)


@dataclass(frozen=True, slots=True)
class FinishedPveTask:
    """A finished task, as listed in the task index; ``ended`` is a Unix time."""

    upid: PveTaskId
    ended: int
    status: str


class RunningPveTask:
    """A running task: its log, and the number of warnings so far."""

    def __init__(
        self, upid: PveTaskId, stream: IO[str], echo: Callable[[str], None] | None
    ) -> None:
        self.upid = upid
        self._stream = stream
        self._echo = echo
        self._warnings = 0

    def log_line(self, line: str) -> None:
        """Write a line to the log, and to the terminal when a person runs the command."""
        print(line, file=self._stream, flush=True)
        if self._echo:
            self._echo(line)

    def warn(self, text: str) -> None:
        """Write a warning; a task with warnings ends in ``WARNINGS: N``, which is a success."""
        self._warnings += 1
        self.log_line(f"WARN: {text}")

    def run(self, work: Callable[[RunningPveTask], None]) -> str:
        """Do the work, close the log and return the exit status."""
        try:
            work(self)
            status = f"WARNINGS: {self._warnings}" if self._warnings else OK
        except PveCommandError as error:
            status = error.text
        except OSError as error:
            status = str(error)
        print(_last_line(status), file=self._stream, flush=True)
        os.fsync(self._stream.fileno())
        return status

    def close(self) -> None:
        """Release the lock that shows others that the task runs."""
        self._stream.close()


class PveTaskManager:
    """All tasks of one node. ``announce`` is called after each change of the lists."""

    def __init__(
        self, directory: Path, node: str, announce: Callable[[PveTaskManager], None]
    ) -> None:
        self._directory = directory
        self._node = node
        self._announce = announce
        (directory / "active").mkdir(parents=True, exist_ok=True)

    def spawn(
        self, kind: str, subject: str, user: str, work: Callable[[RunningPveTask], None]
    ) -> str:
        """Run ``work`` in its own thread; returns the UPID at once."""
        task = self._begin_task(kind, subject, user, None)
        thread = threading.Thread(target=self._run_to_completion, args=(task, work), daemon=True)
        thread.start()
        return str(task.upid)

    def run(
        self,
        kind: str,
        subject: str,
        user: str,
        work: Callable[[RunningPveTask], None],
        echo: Callable[[str], None] | None = None,
    ) -> str:
        """Run ``work`` synchronously; returns the exit status."""
        return self._run_to_completion(self._begin_task(kind, subject, user, echo), work)

    def is_running(self, upid: PveTaskId) -> bool:
        """Return whether a process still holds the lock on the task's log."""
        try:
            with self._log_path(upid).open() as stream:
                fcntl.flock(stream, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except FileNotFoundError:
            return False
        except BlockingIOError:
            return True
        return False

    def status(self, text: str) -> dict[str, Any]:
        """Return whether a task runs, or its exit status. Raises ``BadParameters`` for an unknown
        one.
        """
        upid = parse_upid(text)
        if not self._log_path(upid).exists():
            raise BadParameters({"upid": "no such task"})
        fields = upid.fields() | {"pid": upid.pid, "pstart": upid.pstart}
        if self.is_running(upid):
            return fields | {"status": "running"}
        return fields | {"status": "stopped", "exitstatus": self._exit_status(upid)}

    def finished(self) -> list[FinishedPveTask]:
        """Return the finished tasks, newest first."""
        try:
            lines = (self._directory / "index").read_text().splitlines()
        except FileNotFoundError:
            return []
        entries = []
        for line in reversed(lines):
            upid, ended, status = line.split(" ", 2)
            entries.append(FinishedPveTask(parse_upid(upid), int(ended, 16), status))
        return entries

    def active(self) -> list[PveTaskId]:
        """Return the running tasks, newest first."""
        return sorted(self._active(), key=lambda upid: upid.starttime, reverse=True)

    def archive_dead_tasks(self) -> None:
        """Move tasks whose process has died from the active list to the index of finished tasks."""
        for entry in (self._directory / "active").iterdir():
            upid = parse_upid(entry.name)
            if not self.is_running(upid):
                self._append_to_index(upid, self._exit_status(upid))

    def _active(self) -> Iterator[PveTaskId]:
        for entry in (self._directory / "active").iterdir():
            upid = parse_upid(entry.name)
            if self.is_running(upid):
                yield upid

    def _begin_task(
        self, kind: str, subject: str, user: str, echo: Callable[[str], None] | None
    ) -> RunningPveTask:
        while True:
            pstart = time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 10_000_000
            now = int(time.time())
            upid = PveTaskId(self._node, os.getpid(), pstart, now, kind, subject, user)
            path = self._log_path(upid)
            path.parent.mkdir(exist_ok=True)
            try:
                stream = path.open("x")
            except FileExistsError:
                time.sleep(0.01)  # the same task within the same hundredth of a second
                continue
            fcntl.flock(stream, fcntl.LOCK_EX)
            (self._directory / "active" / str(upid)).touch()
            self._announce(self)
            return RunningPveTask(upid, stream, echo)

    def _run_to_completion(
        self, task: RunningPveTask, work: Callable[[RunningPveTask], None]
    ) -> str:
        status = LOST  # the result after an unexpected exception
        try:
            status = task.run(work)
        finally:
            self._append_to_index(task.upid, status)
            task.close()
            self._announce(self)
        return status

    def _append_to_index(self, upid: PveTaskId, status: str) -> None:
        with (self._directory / "index").open("a") as index:
            fcntl.flock(index, fcntl.LOCK_EX)
            one_line = " ".join(status.split())
            print(f"{upid} {int(time.time()):08X} {one_line}", file=index, flush=True)
        (self._directory / "active" / str(upid)).unlink(missing_ok=True)

    def _exit_status(self, upid: PveTaskId) -> str:
        lines = self._log_path(upid).read_text().splitlines()
        last = lines[-1] if lines else ""
        if last == _END_OK:
            return OK
        if last.startswith(_END_WARNINGS):
            return last.removeprefix("TASK ")
        return last.removeprefix(_END_ERROR) if last.startswith(_END_ERROR) else LOST

    def _log_path(self, upid: PveTaskId) -> Path:
        return self._directory / f"{upid.starttime:08X}"[-1] / str(upid)


def _last_line(status: str) -> str:
    if status == OK:
        return _END_OK
    if status.startswith("WARNINGS: "):
        return f"TASK {status}"
    return f"{_END_ERROR}{status}"
