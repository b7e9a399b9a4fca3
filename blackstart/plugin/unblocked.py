"""Writes lines to a terminal that may be paused (Ctrl-S) without pausing the drill.

A write to such a terminal blocks until its user resumes it (termios(3): ``IXON``); a drill that
printed by itself would meanwhile neither end its fault nor notice ``blackstart halt``.
"""

import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field

PATIENCE_S = 2.0
"""Seconds to wait for a line, so that it usually appears in order."""


@dataclass
class NonBlockingWriter:
    """Passes lines to ``write`` in order from a background thread, so the caller never blocks.

    Use it from one thread at a time. While a line is blocked, later ones are queued immediately.
    """

    write: Callable[[str], None]
    _waiting: deque[str] = field(default_factory=deque)
    _failed: deque[Exception] = field(default_factory=deque)
    _writer: threading.Thread | None = None

    def __call__(self, line: str) -> None:
        """Write or queue a line. Raises the error of this line or an earlier one."""
        self._waiting.append(line)
        if self._writer is None or not self._writer.is_alive():
            self._start_writer().join(PATIENCE_S)
        self._raise_write_error()

    def wait_until_written(self) -> None:
        """Wait without a timeout until every line is written. Raises the first write error."""
        if self._writer is not None:
            self._writer.join()
        if self._waiting:  # the last line was queued just as the thread ended
            self._start_writer().join()
        self._raise_write_error()

    def _start_writer(self) -> threading.Thread:
        self._writer = threading.Thread(
            target=self._write_queued_lines, name="terminal", daemon=True
        )
        self._writer.start()
        return self._writer

    def _write_queued_lines(self) -> None:
        while self._waiting:
            try:
                self.write(self._waiting.popleft())
            except Exception as error:  # the caller raises it
                self._failed.append(error)

    def _raise_write_error(self) -> None:
        if self._failed:
            raise self._failed.popleft()
