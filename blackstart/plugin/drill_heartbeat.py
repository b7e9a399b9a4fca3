"""Repeats a drill's current step after a silence, where pytest owns the terminal."""

from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from threading import Lock

from blackstart.drills.safety.options import DrillObserver, ProgressMessage, ProgressMessageKind
from blackstart.reports.drill.terminal import PHASES
from blackstart.ui.heartbeat import ProgressHeartbeat
from blackstart.ui.terminal import format_line

_STEPS = (ProgressMessageKind.WAITING, ProgressMessageKind.PROGRESS)


class DrillHeartbeat(DrillObserver):
    """A drill observer through which the other observers write, so that it notices a silence."""

    def __init__(self, write: Callable[[str], None]) -> None:
        self._write = write
        self._lock = Lock()
        self._step = ""
        self._heartbeat = ProgressHeartbeat(lambda: self.write(format_line("", self._step)))
        self._running = ExitStack()

    def write(self, line: str) -> None:
        """Write a line, from one thread at a time."""
        with self._lock:
            self._heartbeat.postpone()
            self._write(line)

    def phase_begin(self, phase: str, detail: str) -> None:
        """Remember what the phase does, and start the heartbeat with the first one."""
        is_first = not self._step
        self._step = PHASES.get(phase, phase).format(detail)
        if is_first:
            self._running.enter_context(self._heartbeat.running())

    def note(self, text: str) -> None:
        """Remember what the drill waits for, without the time left, which would go stale."""
        if self._step and ProgressMessage.of(text).kind in _STEPS:
            self._step = text.partition(" (")[0]

    def drill_end(self, directory: Path) -> None:  # noqa: ARG002
        """Stop the heartbeat."""
        self.stop()

    def stop(self) -> None:
        """Stop the heartbeat, if it runs."""
        self._running.close()
        self._step = ""
