"""Read the text on a twin's serial console and screen."""

import re

from blackstart.observe.hoststate.guests.screen import screen_lines, to_png

__all__ = ["printable", "screen_lines", "serial_lines", "to_png"]

_ESCAPES = re.compile(r"\x1b(\[[0-?]*[ -/]*[@-~]|[P\]][^\x07\x1b]*(\x07|\x1b\\)|.)")
_LINE_BREAKS = re.compile(r"\r|\x1b\[\d+;\d+H")  # firmware moves the cursor instead
_CONTROLS = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")


def printable(text: str) -> str:
    """Remove escape sequences and control characters from a twin's output."""
    return _CONTROLS.sub("", _ESCAPES.sub("", text))


def serial_lines(output: bytes) -> list[str]:
    """Return the lines of a serial console."""
    text = printable(_LINE_BREAKS.sub("\n", output.decode(errors="ignore")))
    return [line.strip() for line in text.split("\n") if line.strip()]
