"""Keeps control characters from hosts, users and their checks away from the terminal.

Every command and every pytest run on a site writes through ``SanitizedTextStream``. Styled output
uses ``EscapingConsole``, which escapes the text and then adds its own sequences.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterable
from typing import IO, Any, TextIO, cast

from blackstart.model.values.printable import NOTHING, printable

ERASE_LINE = "\r\x1b[K"


class SanitizedTextStream:
    """A text stream that passes everything through ``printable``."""

    def __init__(self, stream: TextIO, allowed: str = NOTHING) -> None:
        self.unfiltered = unfiltered(stream)
        self._allowed = allowed

    def write(self, text: str) -> int:
        """Write the text with its control characters escaped."""
        self.unfiltered.write(printable(text, self._allowed))
        return len(text)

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
    return stream.unfiltered if isinstance(stream, SanitizedTextStream) else cast("TextIO", stream)


def can_redraw(stream: IO[str] | None) -> bool:
    """Return whether the stream is a terminal that can erase and redraw a line."""
    return stream is not None and stream.isatty() and os.environ.get("TERM", "dumb") != "dumb"


def filter_streams(allowed: str = NOTHING) -> Callable[[], None]:
    """Filter standard output and standard error. Returns a function that undoes it."""
    before = sys.stdout, sys.stderr
    sys.stdout, sys.stderr = (it and SanitizedTextStream(it, allowed) for it in before)

    def restore() -> None:
        sys.stdout, sys.stderr = before

    return restore
