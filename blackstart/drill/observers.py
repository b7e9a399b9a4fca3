"""Observers of a drill: the terminal while it runs, and combinations of observers."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from blackstart.drivers.base import Clock
from blackstart.model.quantities import format_duration
from blackstart.safety.terms import DrillObserver


@dataclass
class Progress:
    """Shows on the terminal which phase runs and what it waits for."""

    clock: Clock
    write: Callable[[str], None]
    _began: float | None = None

    def _say(self, text: str) -> None:
        now = self.clock.monotonic()
        self._began = now if self._began is None else self._began
        self.write(f"  {format_duration(now - self._began):>7}  {text}")

    def phase_begin(self, phase: str, detail: str) -> None:
        """Name the phase and what it is about."""
        self._say(f"{phase:<9} {detail}")

    def phase_end(self, phase: str, detail: str) -> None:
        """Show only an interruption; otherwise the next phase is enough."""
        if detail != "done":
            self._say(f"{phase:<9} {detail}")

    def note(self, text: str) -> None:
        """Show a message under its phase."""
        self._say(f"{'':<9} {text}")

    def drill_end(self, directory: Path) -> None:
        """Show the directory of the drill's files."""
        self._say(f"{'evidence':<9} {directory}")


@dataclass(frozen=True)
class Uncaptured:
    """Passes only the end of the drill on, outside pytest's capture of output."""

    inner: DrillObserver
    uncaptured: Callable[[], AbstractContextManager[None]]

    def phase_begin(self, phase: str, detail: str) -> None:
        """Ignored: ``Progress`` shows it."""

    def phase_end(self, phase: str, detail: str) -> None:
        """Ignored: ``Progress`` shows it."""

    def note(self, text: str) -> None:
        """Ignored: ``Progress`` shows it."""

    def drill_end(self, directory: Path) -> None:
        """Pass it on."""
        with self.uncaptured():
            self.inner.drill_end(directory)


@dataclass(frozen=True)
class Together:
    """Several observers as one. An error in one does not affect the others.

    Each call raises ``ExceptionGroup`` with all errors after every observer was called.
    """

    observers: Sequence[DrillObserver] = field(default_factory=tuple)

    def phase_begin(self, phase: str, detail: str) -> None:
        _tell([partial(it.phase_begin, phase, detail) for it in self.observers])

    def phase_end(self, phase: str, detail: str) -> None:
        """In reverse order, as nested steps close."""
        _tell([partial(it.phase_end, phase, detail) for it in reversed(self.observers)])

    def note(self, text: str) -> None:
        _tell([partial(it.note, text) for it in self.observers])

    def drill_end(self, directory: Path) -> None:
        _tell([partial(it.drill_end, directory) for it in self.observers])


def _tell(calls: Iterable[Callable[[], None]]) -> None:
    wrong: list[Exception] = []
    for call in calls:
        try:
            call()
        except Exception as error:
            wrong.append(error)
    if wrong:
        raise ExceptionGroup("an observer of the drill failed", wrong)
