"""Drill observers: verbose terminal progress, and wrappers that combine observers."""

from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from blackstart.drills.safety.options import DrillObserver
from blackstart.drivers.base import Clock
from blackstart.model.values.durations import format_duration


@dataclass
class ProgressPrinter(DrillObserver):
    """Prints each phase and message of a drill, with the elapsed time."""

    clock: Clock
    write: Callable[[str], None]
    began_at: float | None = None

    def _print_line(self, text: str) -> None:
        now = self.clock.monotonic()
        self.began_at = now if self.began_at is None else self.began_at
        self.write(f"  {format_duration(now - self.began_at):>7}  {text}")

    def phase_begin(self, phase: str, detail: str) -> None:
        """Print the phase's name and detail."""
        self._print_line(f"{phase:<9} {detail}")

    def phase_end(self, phase: str, detail: str) -> None:
        """Print a line only if the phase was interrupted."""
        if detail != "done":
            self._print_line(f"{phase:<9} {detail}")

    def note(self, text: str) -> None:
        """Print a message, indented under its phase."""
        self._print_line(f"{'':<9} {text}")

    def drill_end(self, directory: Path) -> None:
        """Print the directory that holds the drill's files."""
        self._print_line(f"{'evidence':<9} {directory}")


@dataclass(frozen=True)
class UncapturedOutputObserver(DrillObserver):
    """Forwards only ``drill_end`` to another observer, with pytest's output capture suspended."""

    inner: DrillObserver
    uncaptured: Callable[[], AbstractContextManager[None]]

    def drill_end(self, directory: Path) -> None:
        """Notify the wrapped observer with output capture suspended."""
        with self.uncaptured():
            self.inner.drill_end(directory)


@dataclass(frozen=True)
class CompositeDrillObserver(DrillObserver):
    """Forwards every event to several observers; an error in one does not affect the others.

    After all observers were called, their errors are raised as an ``ExceptionGroup``.
    """

    observers: Sequence[DrillObserver] = field(default_factory=tuple)

    def phase_begin(self, phase: str, detail: str) -> None:
        _call_all([partial(observer.phase_begin, phase, detail) for observer in self.observers])

    def phase_end(self, phase: str, detail: str) -> None:
        """Notify the observers in reverse order, so that nested report steps close correctly."""
        _call_all(
            [partial(observer.phase_end, phase, detail) for observer in reversed(self.observers)]
        )

    def note(self, text: str) -> None:
        _call_all([partial(observer.note, text) for observer in self.observers])

    def drill_end(self, directory: Path) -> None:
        _call_all([partial(observer.drill_end, directory) for observer in self.observers])


def _call_all(calls: Iterable[Callable[[], None]]) -> None:
    errors: list[Exception] = []
    for call in calls:
        try:
            call()
        except Exception as error:
            errors.append(error)
    if errors:
        raise ExceptionGroup("an observer of the drill failed", errors)
