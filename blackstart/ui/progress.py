"""Shows on standard error what a long child process is doing."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from threading import Event, Thread

from rich.text import Text

from blackstart.ui.console import Console

REDRAW_S = 0.5
LINE_S = 15.0
"""Seconds between lines in a file or pipe. A shorter run prints none."""


def last_step(file: Path) -> str:
    """Return the last line of a progress file."""
    with suppress(OSError, IndexError):
        return file.read_text("utf-8", errors="replace").splitlines()[-1]
    return "loading checks"


@contextmanager
def showing_progress(file: Path) -> Iterator[None]:
    """Show the last step in ``file`` and the elapsed time until the block ends.

    A terminal gets one line that is redrawn and then erased.
    """
    console, began, done = Console(stderr=True, highlight=False), time.monotonic(), Event()
    status = console.status(last_step(file)) if _can_redraw(console) else None

    def redraw_until_done() -> None:
        while not done.wait(LINE_S if status is None else REDRAW_S):
            line = f"{last_step(file)} ({time.monotonic() - began:.0f} s)"
            if status is not None:
                status.update(Text(line))
            else:
                with suppress(OSError):
                    console.out(f"blackstart: {line}")

    thread = Thread(target=redraw_until_done, name="progress", daemon=True)
    with status or nullcontext():
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()


def _can_redraw(console: Console) -> bool:
    return console.is_interactive and console.file.isatty()
