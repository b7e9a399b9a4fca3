"""Output of commands: JSON into a file or pipe, and lines for people."""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import chain, count
from pathlib import Path
from queue import SimpleQueue
from stat import S_IMODE
from threading import Thread
from types import TracebackType
from typing import Self, TextIO

import click

from blackstart.errors import UsageError
from blackstart.ui.console import Console

STDOUT = Path("-")
_STDOUTS = frozenset({STDOUT, *map(Path, ("/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"))})
"""Other names of standard output: redirected, they lead to a file that must not be replaced."""


def console(output: Path | None, width: int | None = None) -> Console:
    """The output for people; on standard error while standard output is for a program."""
    return Console(highlight=False, width=width, stderr=output in _STDOUTS)


def put(text: str, output: Path, mode: int | None = None) -> None:
    """Write a text completely or not at all. Raises ``OSError``.

    The file keeps its mode; ``mode`` is that of a new one. A device or pipe (``/dev/stdout``,
    ``/dev/null``) is written to and never replaced.
    """
    if output in _STDOUTS:
        click.echo(text, nl=False)
    elif output.exists() and not output.is_file():
        output.write_text(text, "utf-8")
    else:
        whole = output.resolve()
        part = whole.with_name(f"{whole.name}.part")
        try:
            part.touch()
            if whole.exists():
                part.chmod(S_IMODE(whole.stat().st_mode))
            elif mode is not None:
                part.chmod(mode)
            part.write_text(text, "utf-8")
            part.replace(whole)
        except BaseException:
            part.unlink(missing_ok=True)
            raise


def new_file(name: str) -> Path:
    """A file to write later. Raises ``UsageError`` where there is one already, or no place."""
    file = Path(name)
    if os.path.lexists(file):
        raise UsageError(f"{file} is there already and is not overwritten; name another file")
    if not file.parent.is_dir() and not file.parent.parent.is_dir():
        raise UsageError(f"there is no directory {file.parent.parent}; make it first")
    return file


def free_name(name: str) -> str:
    """The name of a file that can be made here: this one, or with a number."""
    file = Path(name)
    others = (f"{file.stem}-{number}{file.suffix}" for number in count(2))
    return next(it for it in chain([name], others) if not os.path.lexists(it))


def write_new(text: str, file: Path) -> None:
    """Write a new file, never over another, in a new directory if need be.

    Raises ``UsageError``.
    """
    try:
        file.parent.mkdir(exist_ok=True)
        with file.open("x", encoding="utf-8") as out:
            out.write(text)
    except FileExistsError:
        raise UsageError(f"{file} is there already and is not overwritten") from None
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}") from error


@dataclass
class BackgroundPrinter:
    """Prints lines in order from its own thread; the block ends after the last one.

    So a paused terminal (Ctrl-S), a closed pipe or a full disk does not stop more important work:
    ``lost`` says why lines were not printed.
    """

    lost: str = ""
    _lines: SimpleQueue[tuple[str, bool] | None] = field(default_factory=SimpleQueue)
    _thread: Thread | None = None

    def __enter__(self) -> Self:
        self._thread = Thread(target=self._print, daemon=True)
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None
    ) -> None:
        self._lines.put(None)
        if self._thread is not None:
            self._thread.join()

    def say(self, text: str, *, err: bool = False) -> None:
        """Queue a line; ``err``: on standard error."""
        self._lines.put((text, err))

    def _print(self) -> None:
        while (line := self._lines.get()) is not None:
            text, err = line
            try:
                click.echo(text, err=err)
            except OSError as error:
                self.lost = self.lost or str(error.strerror)
                _discard(sys.stderr if err else sys.stdout)


def _discard(stream: TextIO) -> None:
    """Redirect a broken stream to /dev/null, or Python reports it again at exit."""
    with suppress(OSError, ValueError), Path(os.devnull).open("w") as nowhere:
        os.dup2(nowhere.fileno(), stream.fileno())
