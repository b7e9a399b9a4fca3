"""Show the stage and the losses of each twin on standard error."""

import getpass
import os
import sys
import termios
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Self

from rich.live import Live
from rich.text import Text

from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.fixes import Fix
from blackstart.model.results.sudo import for_login_of
from blackstart.runtime.redaction import redact
from blackstart.ui.console import EscapingConsole
from blackstart.ui.progress import REDRAW_S, can_redraw
lazy from blackstart.copies.twin.trial import TwinBootTest

LOG_INTERVAL_S = 60.0
"""Between two lines of progress about the same stage, where there is no terminal."""


@dataclass(frozen=True, slots=True)
class TwinStatus:
    """The progress of one twin.

    Attributes:
        lost: The failures that are confirmed so far.
        notices: Further lines that are printed once: the estimate, and the first boot's failures.
        announced: The entries of ``lost`` that a notice has already described.
    """

    name: str
    stage: str = "waiting"
    seconds: float = 0.0
    bytes_read: int = 0
    lost: Sequence[str] = ()
    notices: Sequence[str] = ()
    announced: Sequence[str] = ()

    @classmethod
    def of(cls, trial: TwinBootTest) -> Self:
        """Read a trial that runs in another thread."""
        early_keys = {loss.key for loss in trial.unconfirmed}
        failures = [loss for loss in (*trial.losses,) if loss.lack is None]
        announced = [redact(loss.explanation) for loss in failures if loss.key in early_keys]
        lost = [redact(loss.explanation) for loss in failures]
        lost += (entry.race.describe() for entry in (trial.races.confirmed if trial.races else ()))
        fetched = trial.cache.fetched if trial.cache else 0
        notices = [*_notices(trial)]
        return cls(trial.name, trial.stage, trial.seconds, fetched, lost, notices, announced)

    def __str__(self) -> str:
        minutes, seconds = divmod(int(self.seconds), 60)
        read = f"{self.bytes_read >> 20} MiB read"
        return f"twin      {self.name}: {minutes}:{seconds:02}, {read}, {self.stage}"


def _notices(trial: TwinBootTest) -> Iterator[str]:
    if trial.estimate:
        yield f"twin      {trial.name}: {trial.estimate}"
    for loss in trial.unconfirmed:
        text = f"missing   {trial.name}: {loss.explanation}"
        if fix := loss.fix or loss.advice:
            fix = Fix.parse(for_login_of(trial.name, trial.settings.inventory, fix)).on(trial.name)
            text = "\n".join((text, *fix_lines(fix, " " * 10)))
        yield redact(text)


class TwinProgressDisplay:
    """Shares the terminal among the twins, and their prompts and shells."""

    def __init__(self) -> None:
        self._console = EscapingConsole(stderr=True, highlight=False)
        self._live = Live(
            console=self._console,
            auto_refresh=False,
            transient=True,
            redirect_stdout=False,
            redirect_stderr=False,
        )
        self._terminal, self._output = threading.RLock(), threading.Lock()
        self._ended = threading.Event()
        self._is_closed = False
        self._logged: dict[str, tuple[str, float]] = {}
        self._reported: set[tuple[str, str]] = set()

    def echo(self, text: str) -> None:
        """Print a line. A twin that outlives the display is silent."""
        with self._output:
            if not self._is_closed:
                self._console.print(Text(text), soft_wrap=True)

    @contextmanager
    def showing(self, read: Callable[[], Sequence[TwinStatus]]) -> Iterator[None]:
        """Keep showing what ``read`` returns during the block."""

        def redraw_until_ended() -> None:
            while not self._ended.wait(REDRAW_S):
                self._show(read())

        modes = termios.tcgetattr(0) if os.isatty(0) else None
        thread = threading.Thread(target=redraw_until_ended, name="progress", daemon=True)
        thread.start()
        try:
            yield
        finally:
            self._ended.set()
            thread.join()
            self._show(read())
            with self._output:
                self._is_closed = True
            self._live.stop()
            if modes is not None and modes != termios.tcgetattr(0):  # interrupted at a prompt
                termios.tcsetattr(0, termios.TCSANOW, modes)

    def _show(self, twins: Sequence[TwinStatus]) -> None:
        if not self._terminal.acquire(blocking=False):
            return
        try:
            with suppress(OSError):  # the verdict does not depend on standard error
                self._show_stages(twins)
                for twin in twins:
                    for text in self._take_new(twin.name, twin.notices):
                        self.echo(text)
                    for text in self.take_new_losses(twin):
                        self.echo(f"lost      {twin.name}: {text}")
        finally:
            self._terminal.release()

    def _show_stages(self, twins: Sequence[TwinStatus]) -> None:
        if can_redraw(self._console):
            self._live.start()
            self._live.update(Text("\n".join(map(str, twins))), refresh=True)
            return
        for twin in twins:
            stage, at = self._logged.setdefault(twin.name, ("waiting", time.monotonic()))
            is_due = stage != "done" and time.monotonic() - at > LOG_INTERVAL_S
            if twin.stage != stage or is_due:
                self._logged[twin.name] = (twin.stage, time.monotonic())
                self.echo(str(twin))

    def take_new_losses(self, twin: TwinStatus) -> list[str]:
        """Return the losses that have not been printed; the caller prints them."""
        return self._take_new(twin.name, [text for text in twin.lost if text not in twin.announced])

    def _take_new(self, name: str, texts: Sequence[str]) -> list[str]:
        new = [text for text in dict.fromkeys(texts) if (name, text) not in self._reported]
        self._reported.update((name, text) for text in new)
        return new

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Leave the terminal to a prompt or a shell."""
        with self._terminal:
            self._live.stop()
            yield

    def ask_passphrase(self, host: str, prompt: str) -> str | None:
        """Return what the user types, or ``None`` without a terminal."""
        if not sys.stdin.isatty():
            return None
        with self.suspended():
            self.echo(f"The twin of {host} asks: {prompt}")
            try:
                return getpass.getpass("Passphrase to send to the twin (Enter to stop): ")
            except EOFError:
                return None
