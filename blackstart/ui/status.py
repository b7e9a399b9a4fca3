"""A progress line at the bottom of a terminal, with permanent lines scrolling above it."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import cycle
from typing import IO

from rich.cells import set_cell_size

from blackstart.ui.streams import ERASE_LINE, sanitize
from blackstart.ui.terminal import terminal_width

REDRAW_S = 0.2
_SPINNER = "|/-\\"


class StatusLine:
    """Redraws one line with a spinner, a text and the elapsed time, from a background thread.

    ``update`` never writes, so a paused terminal (Ctrl-S) does not block its caller.
    """

    def __init__(self, terminal: IO[str]) -> None:
        self._terminal = terminal
        self._lock = threading.Lock()
        self._text = ""
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None

    def start(self, text: str) -> None:
        """Show the line, and count the seconds from now."""
        self.stop()
        self.update(text)
        self._stopped.clear()
        self._thread = threading.Thread(target=self._redraw, name="status", daemon=True)
        self._thread.start()

    def update(self, text: str) -> None:
        """Replace the text at the next redraw."""
        self._text = " ".join(sanitize(text).split())

    def stop(self) -> None:
        """Erase the line, and wait until that is done."""
        if self._thread is not None:
            self._stopped.set()
            self._thread.join()
            self._thread = None

    @contextmanager
    def hidden(self) -> Iterator[None]:
        """Erase the line during the block, so that permanent lines can be printed."""
        with self._lock:
            self._write("")
            yield

    def _redraw(self) -> None:
        began = time.monotonic()
        for sign in cycle(_SPINNER):
            line = f"{sign} {time.monotonic() - began:>4.0f}s  {self._text}"
            with self._lock:
                self._write(set_cell_size(line, terminal_width(self._terminal) - 1).rstrip())
            if self._stopped.wait(REDRAW_S):
                break
        with self._lock:
            self._write("")

    def _write(self, line: str) -> None:
        with suppress(OSError, ValueError):  # a closed terminal must not end a drill
            self._terminal.write(ERASE_LINE + line)
            self._terminal.flush()
