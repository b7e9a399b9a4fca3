"""Prints on standard error what a command waits for, so that no wait is silent for long."""

import termios
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from threading import Event, Thread

from blackstart.ui.heartbeat import SILENCE_S
from blackstart.ui.terminal import echo

_SHARED_LOG: ContextVar[WaitLog] = ContextVar("wait log")


class WaitLog:
    """The progress lines of one command. Its waits share the time of the last line."""

    def __init__(self) -> None:
        self._began_at = time.monotonic()
        self._printed_at = self._began_at
        self._steps: dict[object, str] = {}

    @property
    def silence_s(self) -> float:
        """Return the seconds since the last line."""
        return time.monotonic() - self._printed_at

    def print(self, text: str) -> None:
        """Print a line. A closed pipe does not end the wait."""
        self._printed_at = time.monotonic()
        with suppress(OSError, ValueError):
            echo(text, err=True)

    def with_elapsed_time(self, step: str) -> str:
        """Return a step with the seconds since the command began."""
        return f"{step} ({time.monotonic() - self._began_at:.0f} s)"

    @contextmanager
    def waiting(self, step: str) -> Iterator[Callable[[str], None]]:
        """Repeat a step after each silence, together with those of concurrent waits.

        The block gets a function that replaces the step, and prints it if it has changed.
        """
        done = Event()
        self._steps[done] = step
        reported = ""

        def report(text: str) -> None:
            nonlocal reported
            if text != reported:
                reported = text
                self._steps[done] = text
                self.print(text)

        thread = Thread(target=self._repeat_steps, args=(done,), name="progress", daemon=True)
        thread.start()
        try:
            yield report
        finally:
            done.set()
            thread.join()
            del self._steps[done]

    def _repeat_steps(self, done: Event) -> None:
        while not done.wait(max(SILENCE_S - self.silence_s, 0.0)):
            if _is_password_prompt_open():
                self._printed_at = time.monotonic()
            elif self.silence_s >= SILENCE_S:
                steps = "; ".join(self._steps.copy().values())
                self.print(f"blackstart: {self.with_elapsed_time(steps)}")


def _is_password_prompt_open() -> bool:
    """Return whether the terminal's echo is off, as it is while ``getpass`` waits for input."""
    try:
        local_modes = termios.tcgetattr(0)[3]
    except termios.error:
        return False
    return not local_modes & termios.ECHO


@contextmanager
def sharing_wait_log() -> Iterator[None]:
    """Give all waits of the block one log, so that their silences do not add up."""
    token = _SHARED_LOG.set(WaitLog())
    try:
        yield
    finally:
        _SHARED_LOG.reset(token)


def wait_log() -> WaitLog:
    """Return the log that this thread's command shares, or else a new one."""
    return _SHARED_LOG.get(None) or WaitLog()
