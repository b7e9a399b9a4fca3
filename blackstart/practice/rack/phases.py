"""Show the progress and duration of long steps, such as building or starting the rack."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext

from rich.text import Text

from blackstart.ui.console import EscapingConsole
from blackstart.ui.heartbeat import SILENCE_S, ProgressHeartbeat

Say = Callable[[str], None]
SHOWN_S = 2.0
"""Steps that take fewer seconds than this get no line of output."""
REDRAW_S = 1.0
DETAIL_S = SILENCE_S
"""The seconds between progress lines when the output is not a terminal."""


class PhaseProgressDisplay:
    """Shows each phase while it runs and remembers its duration in seconds.

    On a terminal one line shows the latest detail; elsewhere a few plain lines show the progress.
    """

    def __init__(self, console: EscapingConsole | None = None) -> None:
        self.console = console or EscapingConsole(stderr=True, highlight=False)
        self.seconds: dict[str, float] = {}

    def print_message(self, text: str) -> None:
        """Print a message that is not part of a phase."""
        self.console.print(text, markup=False, soft_wrap=True)

    @contextmanager
    def phase(self, name: str, doing: str = "") -> Iterator[Say]:
        """Time a phase, and yield a function that shows its current detail.

        ``doing`` is the text shown for the phase; a phase without it is only timed.
        """
        started, text = time.monotonic(), doing

        def format_progress() -> str:
            return f"{text} ({time.monotonic() - started:.0f} s)"

        with self.console.status(doing) as status:

            def show_detail(detail: str) -> None:
                nonlocal text
                text = f"{doing}: {detail}"
                status.update(Text(format_progress()))

            if self.console.is_interactive:
                heartbeat = ProgressHeartbeat(
                    lambda: status.update(Text(format_progress())), REDRAW_S
                )
            else:
                heartbeat = ProgressHeartbeat(
                    lambda: self.print_message(format_progress()), DETAIL_S
                )
            with heartbeat.running() if doing else nullcontext():
                yield show_detail if doing else _ignore_detail
        took = time.monotonic() - started
        self.seconds[name] = self.seconds.get(name, 0.0) + took
        if doing and took > SHOWN_S:
            self.print_message(f"{doing}: done in {took:.0f} s")

    def format_durations(self) -> str:
        """Return one line with the duration of each phase and the total."""
        parts = [f"{name} {took:.1f} s" for name, took in self.seconds.items()]
        return ", ".join([*parts, f"total {sum(self.seconds.values()):.1f} s"])


def _ignore_detail(_detail: str) -> None:
    """Discard a detail, for a phase that is only timed."""
