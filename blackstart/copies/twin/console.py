"""Watch a twin that does not answer yet: its console, and whether it still does anything."""

import re
import time
from collections.abc import Sequence

from blackstart.copies.twin import screen
from blackstart.copies.twin.machine import TwinVm
from blackstart.observe.hoststate.guests.boot_errors import DEAD_ENDS, PASSPHRASE, StuckBootState

__all__ = ["LOGIN_PROMPT", "StuckBootState", "TwinConsole"]

BUSY_SHARE = 0.5
SCREEN_INTERVAL_S = 4.0
REMEMBERED_LINES = 400
_TRACE = re.compile(r"^\[ *[\d.]+\] +(\?? ?\w[\w.]*\+0x|</?(TASK|IRQ)>|Call Trace|R\w\w: |Code: )")
"""A line of a kernel's call trace."""
LOGIN_PROMPT = re.compile(r"\blogin:")


class TwinConsole:
    """The screen and the serial port of one boot.

    Attributes:
        lines: What is on the screen now, after the end of the serial output.
        history: Every line that was seen, also those that have scrolled away.
    """

    def __init__(self, machine: TwinVm) -> None:
        self._machine = machine
        self.lines: list[str] = []
        self.history: dict[str, None] = {}
        self.screenshot = b""
        self._on_screen: list[str] = []
        self._on_serial: list[str] = []
        self._read_at = 0.0
        self._changed_at = self._busy_at = self._sampled_at = time.monotonic()
        self._busy_s = machine.busy_seconds()
        self._bytes_read = machine.bytes_read()
        self._searched = b""

    def update(self) -> None:
        """Sample the twin's load and read its console, at most every few seconds."""
        now = time.monotonic()
        if now - self._read_at < SCREEN_INTERVAL_S:
            return
        busy_s, bytes_read = self._machine.busy_seconds(), self._machine.bytes_read()
        if busy_s - self._busy_s > BUSY_SHARE * (now - self._sampled_at):
            self._busy_at = now
        if bytes_read != self._bytes_read or self._machine.cache.is_waiting:
            self._changed_at = now
        self._busy_s, self._bytes_read, self._sampled_at = busy_s, bytes_read, now
        self.read()

    def read(self, *, thoroughly: bool = False) -> None:
        """Read the console now. A screen that stands still is also searched for GRUB's text."""
        image = self._machine.screen()
        if image != self.screenshot:
            self._on_screen = (
                screen.screen_lines(image) or (self._searched and self._on_screen) or []
            )
        if (
            (thoroughly or self.silent_s > 8)
            and image
            and not self._searched
            and not _is_text(self._on_screen)
        ):
            self._on_screen, self._searched = screen.screen_lines(image, search=True), image
        self.screenshot, self._read_at = image, time.monotonic()
        self._on_serial = screen.serial_lines(self._machine.serial_output())
        lines = [it for it in (*self._on_serial[-80:], *self._on_screen) if not _TRACE.search(it)]
        if lines != self.lines and not (image and self._searched is image):
            self._changed_at = self._read_at
        if self.silent_s < 1:
            self._searched = b""
        self.lines = lines
        self.history.update(dict.fromkeys(lines))
        for old in list(self.history)[:-REMEMBERED_LINES]:
            del self.history[old]

    @property
    def silent_s(self) -> float:
        """Seconds since the twin read a block or printed something."""
        return time.monotonic() - self._changed_at

    @property
    def idle_s(self) -> float:
        """Seconds since it did that, or kept its processor busy."""
        return time.monotonic() - max(self._changed_at, self._busy_at)

    @property
    def calm_s(self) -> float:
        """Seconds since it kept its processor busy."""
        return time.monotonic() - self._busy_at

    def shows(self, pattern: re.Pattern[str]) -> bool:
        """Report whether the console has such a line."""
        return any(map(pattern.search, self.lines))

    def dead_end(self) -> StuckBootState | None:
        """Return the dead end that the console shows."""
        text = "\n".join(self.lines)
        return next((it for it in DEAD_ENDS if re.search(it.pattern, text, re.MULTILINE)), None)

    def passphrase_prompt(self) -> tuple[str, bool] | None:
        """Return the prompt at which the console waits, and whether it is on the serial port."""
        for lines, serial in ((self._on_serial, True), (self._on_screen, False)):
            # Kernel messages may follow a prompt.
            own = [line for line in lines if not re.match(r"\[ *\d+\.\d+\]", line)]
            if own and PASSPHRASE.search(own[-1]):
                return own[-1], serial
        return None


def _is_text(lines: Sequence[str]) -> bool:
    return any(re.search(r"[A-Za-z]{4}", line) for line in lines)
