"""The run-time record: which rack runs on this host, its owner and its processes."""

import contextlib
import json
import os
import signal
import time
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

from blackstart.practice.rack.directories import RUNTIME, RackDirectory
from blackstart.practice.rack.errors import RackError

POLL_S = 0.05


@dataclass(frozen=True, slots=True)
class ProcessIdentity:
    """Identifies a process by its id and its start time in clock ticks, since ids are reused."""

    pid: int
    started: int

    @classmethod
    def from_pid(cls, pid: int) -> ProcessIdentity | None:
        """Return the running process with this id, or ``None`` if there is none or it
        is a zombie.
        """
        try:
            stat = Path(f"/proc/{pid}/stat").read_text()
        except FileNotFoundError, ProcessLookupError:
            return None
        fields = stat.rpartition(")")[2].split()
        return None if fields[0] == "Z" else cls(pid, int(fields[19]))

    @property
    def is_running(self) -> bool:
        """Whether exactly this process is still running."""
        return ProcessIdentity.from_pid(self.pid) == self

    def terminate(self, grace: float) -> None:
        """Send SIGTERM, then SIGKILL after ``grace`` seconds, and wait until the process ends.

        Raises ``RackError`` if it is still running 10 s after SIGKILL.
        """
        for sign, limit in ((signal.SIGTERM, grace), (signal.SIGKILL, 10.0)):
            if not self.is_running:
                return
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, sign)
            deadline = time.monotonic() + limit
            while self.is_running and time.monotonic() < deadline:
                time.sleep(POLL_S)
        if self.is_running:
            raise RackError(
                f"process {self.pid} survived SIGKILL",
                "find out what the process is waiting for: ps -l",
            )


@dataclass(frozen=True, slots=True)
class RunningRackRecord:
    """The stored description of the rack that runs on this computer.

    - ``phase``: ``starting`` until all machines are ready.
    - ``slowness``: how many times longer than usual its machines take (``practice.rack.speed``).
    - ``made_at``: the Unix time at which its machines were created or last reset.
    - ``kvm``: whether they run with hardware virtualisation.
    """

    topology: str
    clone: str
    home: str
    phase: Literal["starting", "ready", "not ready"]
    controller: ProcessIdentity | None = None
    slowness: float = 1.0
    made_at: float = 0.0
    kvm: bool = False

    @property
    def is_controller_running(self) -> bool:
        """Whether the rack's controller process is still running."""
        return self.controller is not None and self.controller.is_running

    def write(self) -> None:
        """Write the record atomically."""
        RUNTIME.mkdir(mode=0o755, exist_ok=True)
        partial = _record_path().with_suffix(".partial")
        partial.write_text(json.dumps(asdict(self), indent=1))
        partial.replace(_record_path())

    def home_directory(self) -> RackDirectory:
        """Return the directory of this rack's secrets, disks and saved state."""
        return RackDirectory(Path(self.home))


def _record_path() -> Path:
    return RUNTIME / "rack.json"


def read() -> RunningRackRecord | None:
    """Read the record of this computer's rack; ``None`` if it is missing or unreadable."""
    try:
        fields = json.loads(_record_path().read_text())
        held = fields.pop("controller")
        return RunningRackRecord(**fields, controller=ProcessIdentity(**held) if held else None)
    except FileNotFoundError, ValueError, TypeError, KeyError:
        return None


def record_machine_process(name: str, pid: int) -> None:
    """Record a machine's QEMU process, in case the controller is killed."""
    process = ProcessIdentity.from_pid(pid)
    if process is not None:
        (RUNTIME / f"{name}.pid").write_text(json.dumps(asdict(process)))


def recorded_machine_processes() -> list[ProcessIdentity]:
    """Return all recorded QEMU processes, including those that have exited."""
    found = []
    for path in RUNTIME.glob("*.pid"):
        with contextlib.suppress(ValueError, TypeError):
            found.append(ProcessIdentity(**json.loads(path.read_text())))
    return found
