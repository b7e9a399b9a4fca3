"""Shows on standard error what a long child process is doing."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from threading import Event, Thread

from rich.text import Text

from blackstart.ui.console import EscapingConsole
from blackstart.ui.heartbeat import SILENCE_S
from blackstart.ui.terminal import print_text
from blackstart.ui.waits import wait_log

REDRAW_S = 0.5
LINE_S = 15.0
"""The fewest seconds between lines in a file or pipe. A shorter run prints none."""
NOTICE = "! "
"""Marks a line of a progress file that is printed at once, and stays on the screen."""


def last_step(file: Path) -> str:
    """Return the last step in a progress file."""
    steps = (line for line in reversed(_read_lines(file)) if not line.startswith(NOTICE))
    return next(steps, "loading checks")


def _read_lines(file: Path) -> list[str]:
    with suppress(OSError):
        return file.read_text(errors="replace").split("\n")[:-1]
    return []


@contextmanager
def showing_progress(file: Path) -> Iterator[None]:
    """Show the last step in ``file`` and the elapsed time until the block ends.

    A terminal gets one line that is redrawn and then erased. A file or pipe gets each new step,
    and the current one again after each silence.
    """
    console = EscapingConsole(stderr=True, highlight=False)
    log = wait_log()
    done = Event()
    status = console.status(last_step(file)) if can_redraw(console) else None

    def redraw_until_done() -> None:
        printed = 0
        printed_steps: set[str] = set()
        while not done.wait(min(REDRAW_S, LINE_S)):
            notices = [line for line in _read_lines(file) if line.startswith(NOTICE)]
            with suppress(OSError):
                for notice in notices[printed:]:
                    print_text(console, notice.removeprefix(NOTICE))
            printed = len(notices)
            line = log.with_elapsed_time(last_step(file))
            step = re.sub(r"\b\d+\b", "", line)  # a changed count is not a new step
            if status is not None:
                status.update(Text(line))
            elif log.silence_s >= (max(SILENCE_S, LINE_S) if step in printed_steps else LINE_S):
                printed_steps.add(step)
                log.print(f"blackstart: {line}")

    thread = Thread(target=redraw_until_done, name="progress", daemon=True)
    with status or nullcontext():
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()


def can_redraw(console: EscapingConsole) -> bool:
    """Return whether the console is a terminal on which a line can be redrawn."""
    return console.is_interactive and console.file.isatty()
