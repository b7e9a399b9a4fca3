"""The rich console for all styled output."""

from collections.abc import Iterable
from typing import IO

import rich.console
from rich.segment import Segment
from rich.text import Text

from blackstart.model.values.printable import printable
from blackstart.runtime.redaction import mask
from blackstart.ui.streams import unfiltered


class EscapingConsole(rich.console.Console):
    """A rich console that masks secrets, and escapes control characters except in its styles."""

    @property
    def file(self) -> IO[str]:
        """Return the output stream, bypassing its ``SanitizedTextStream``."""
        return unfiltered(super().file)

    @file.setter
    def file(self, new_file: IO[str]) -> None:
        self._file = new_file

    def render(
        self,
        renderable: rich.console.RenderableType,
        options: rich.console.ConsoleOptions | None = None,
    ) -> Iterable[Segment]:
        """Mask each text before it is wrapped or cut. rich also calls this for a table's cells."""
        if isinstance(renderable, str):
            renderable = mask(renderable)
        elif (
            isinstance(renderable, Text) and (masked := mask(renderable.plain)) != renderable.plain
        ):
            renderable = renderable.copy()
            renderable.plain = masked
        return super().render(renderable, options)

    def _render_buffer(self, buffer: Iterable[Segment]) -> str:
        return super()._render_buffer(
            it if it.control else Segment(printable(it.text), it.style) for it in buffer
        )
