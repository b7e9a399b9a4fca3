"""Keeps secrets and control characters away from the terminal.

Every command and every pytest run on a site writes through ``SanitizedTextStream``. Styled output
uses ``EscapingConsole``, which escapes the text and then adds its own sequences.
"""

import os
import sys
from collections.abc import Callable, Iterable
from contextlib import suppress
from threading import get_ident
from typing import IO, Any, TextIO, cast

from blackstart.model.values.printable import NOTHING, printable
from blackstart.runtime.redaction import mask

ERASE_LINE = "\r\x1b[K"


def sanitize(text: str, allowed: str = NOTHING) -> str:
    """Mask a text's secrets, and escape its control characters except in matches of ``allowed``."""
    return printable(mask(text), allowed)


class SanitizedTextStream:
    """A text stream that passes everything through ``sanitize``.

    A line waits for its end or for ``flush``, because ``print`` writes each argument by itself.
    """

    def __init__(self, stream: TextIO, allowed: str = NOTHING) -> None:
        self.unfiltered = unfiltered(stream)
        self._allowed = allowed
        self._partial_lines: dict[int, str] = {}

    def write(self, text: str) -> int:
        """Write the complete lines of this thread."""
        if "\r" in text and "\n" not in text:  # a line is redrawn
            self.write_partial_lines()
            self.unfiltered.write(sanitize(text, self._allowed))
            return len(text)
        thread = get_ident()
        pending = self._partial_lines.pop(thread, "") + text
        lines, newline, rest = pending.rpartition("\n")
        if rest:
            self._partial_lines[thread] = rest
        if newline:
            self.unfiltered.write(sanitize(lines + newline, self._allowed))
        return len(text)

    def write_partial_lines(self) -> None:
        """Pass on the lines that have no end yet."""
        for thread in [*self._partial_lines]:
            self.unfiltered.write(sanitize(self._partial_lines.pop(thread, ""), self._allowed))

    def flush(self) -> None:
        """Write everything, and flush the stream."""
        self.write_partial_lines()
        self.unfiltered.flush()

    def writelines(self, lines: Iterable[str]) -> None:
        """Write each of the lines."""
        for line in lines:
            self.write(line)

    def __getattr__(self, name: str) -> Any:
        if name == "buffer":  # click would write to it directly if the encoding is ASCII
            raise AttributeError(name)
        return getattr(self.unfiltered, name)


def unfiltered(stream: Any) -> TextIO:
    """Return the stream behind a ``SanitizedTextStream``, or any other stream itself."""
    if not isinstance(stream, SanitizedTextStream):
        return cast("TextIO", stream)
    stream.write_partial_lines()  # they precede what the caller will write
    return stream.unfiltered


def can_redraw(stream: IO[str] | None) -> bool:
    """Return whether the stream is a terminal that can erase and redraw a line."""
    return stream is not None and stream.isatty() and os.environ.get("TERM", "dumb") != "dumb"


def filter_streams(allowed: str = NOTHING) -> Callable[[], None]:
    """Filter standard output and standard error. Returns a function that undoes it."""
    before = sys.stdout, sys.stderr
    sys.stdout, sys.stderr = (stream and SanitizedTextStream(stream, allowed) for stream in before)
    filtered = sys.stdout, sys.stderr

    def restore() -> None:
        for stream in filtered:
            with suppress(OSError, ValueError):  # the stream is closed
                unfiltered(stream)  # writes its partial lines
        sys.stdout, sys.stderr = before

    return restore
