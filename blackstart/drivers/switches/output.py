"""Captures the end of a local program's output in a limited amount of memory."""

import os
import re
import select
import threading
import time
from contextlib import suppress

from blackstart.runtime.redaction import drop_partial_line, mask, mask_and_shorten

OUTPUT_BYTES = 1 << 16
LINE_BYTES = 1 << 14
QUOTED_CHARACTERS = 300
_LONG_LINE = re.compile(rb"(?m)^(.{%d}).*" % LINE_BYTES)


class OutputTail:
    """Drains a pipe in the background, and keeps its last lines and the start of each long one.

    It reads until the last writer has gone, which may be a background process of the program.
    """

    def __init__(self) -> None:
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        self._data = b""
        self._is_truncated = False
        self._is_open = True
        self._lock = threading.Lock()
        threading.Thread(target=self._drain, name="program output", daemon=True).start()

    def _drain(self) -> None:
        poller = select.poll()
        poller.register(self.reader, select.POLLIN)
        while self._is_open:
            poller.poll()
            self._read()
            time.sleep(0.001)  # batches small writes
        os.close(self.reader)

    def _read(self) -> None:
        with self._lock, suppress(BlockingIOError):
            chunk = os.read(self.reader, 1 << 20) if self._is_open else b""
            self._is_open = bool(chunk)
            data = _LONG_LINE.sub(rb"\1", self._data + chunk)
            self._is_truncated |= len(data) > OUTPUT_BYTES
            self._data = data[-OUTPUT_BYTES:]

    def text(self) -> str:
        """Return the output so far. A line that a limit has cut is dropped, or masked first."""
        self._read()
        with self._lock:
            data = _LONG_LINE.sub(_shorten_line, self._data)
            text = data.decode(errors="replace")
            return drop_partial_line(text, at_start=True) if self._is_truncated else text


def _shorten_line(line: re.Match[bytes]) -> bytes:
    return mask(line[0].decode(errors="replace"))[:QUOTED_CHARACTERS].encode()


def quote_output(text: str) -> str:
    """Return the end of a program's output as one line, without secrets."""
    return mask_and_shorten(text, QUOTED_CHARACTERS, keep_end=True) or "no output"
