"""The rich console for all styled output."""

from __future__ import annotations

from collections.abc import Iterable
from typing import IO

import rich.console
from rich.segment import Segment

from blackstart.model.values.printable import printable
from blackstart.ui.streams import unfiltered


class EscapingConsole(rich.console.Console):
    """A rich console that escapes control characters in text, but not in its own styles."""

    @property
    def file(self) -> IO[str]:
        """Return the output stream, bypassing its ``SanitizedTextStream``."""
        return unfiltered(super().file)

    @file.setter
    def file(self, new_file: IO[str]) -> None:
        self._file = new_file

    def _render_buffer(self, buffer: Iterable[Segment]) -> str:
        return super()._render_buffer(
            it if it.control else Segment(printable(it.text), it.style) for it in buffer
        )
