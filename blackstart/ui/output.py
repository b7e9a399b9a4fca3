"""Writes the output of commands: files, JSON for programs, and lines for people."""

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
from blackstart.runtime.redaction import mask_record
from blackstart.ui.console import EscapingConsole
lazy from blackstart.runtime.files import replacing

STDOUT = Path("-")
_STDOUTS = frozenset({STDOUT, *map(Path, ("/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"))})
"""The paths that mean standard output. If it is redirected to a file, that is not replaced."""


def console(output: Path | None, width: int | None = None) -> EscapingConsole:
    """Return the console for human-readable output: standard error if the JSON goes to stdout."""
    return EscapingConsole(highlight=False, width=width, stderr=output in _STDOUTS)


def write_atomically(
    text: str, output: Path, mode: int | None = None, *, verbatim: bool = False
) -> None:
    """Write text to a file atomically, with its secrets masked unless it is ``verbatim``.

    Raises ``OSError``. An existing file keeps its mode, and ``mode`` applies to a new one. A device
    or pipe (``/dev/stdout``, ``/dev/null``) is written to and never replaced.
    """
    if not verbatim:
        text = mask_record(text)
    if output in _STDOUTS:
        click.echo(text, nl=False)
    elif output.exists() and not output.is_file():
        output.write_text(text)
    else:
        with replacing(output.resolve()) as file:
            mode = S_IMODE(output.stat().st_mode) if output.exists() else mode
            if mode is not None:
                os.fchmod(file.fileno(), mode)
            file.write(text.encode())


def new_file(name: str) -> Path:
    """Return the path for a new file. Raises ``UsageError`` if it exists or cannot be created."""
    file = Path(name)
    if os.path.lexists(file):
        raise UsageError(f"{file} already exists and will not be overwritten; choose another name")
    if not file.parent.is_dir() and not file.parent.parent.is_dir():
        raise UsageError(f"the directory {file.parent.parent} does not exist; create it first")
    return file


def free_name(name: str) -> str:
    """Return ``name`` if no such file exists, or else that name with the first unused number."""
    file = Path(name)
    others = (f"{file.stem}-{number}{file.suffix}" for number in count(2))
    return next(it for it in chain([name], others) if not os.path.lexists(it))


def write_new(text: str, file: Path) -> None:
    """Write a new file, creating its directory if needed.

    Raises ``UsageError`` if the file exists or cannot be written.
    """
    try:
        file.parent.mkdir(exist_ok=True)
        with file.open("x") as out:
            out.write(text)
    except FileExistsError:
        raise UsageError(f"{file} already exists and will not be overwritten") from None
    except OSError as error:
        raise UsageError(f"{file} cannot be written: {error.strerror}") from error


@dataclass
class BackgroundPrinter:
    """A context manager that prints lines in order from a background thread.

    A paused terminal (Ctrl-S), a closed pipe or a full disk thus cannot interrupt a rollback.
    ``lost`` says why lines could not be printed. Leaving the block waits for the last line.
    """

    lost: str = ""
    _lines: SimpleQueue[tuple[str, bool] | None] = field(default_factory=SimpleQueue)
    _thread: Thread | None = None

    def __enter__(self) -> Self:
        self._thread = Thread(target=self._print_queued_lines, daemon=True)
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None
    ) -> None:
        self._lines.put(None)
        if self._thread is not None:
            self._thread.join()

    def queue_line(self, text: str, *, err: bool = False) -> None:
        """Queue a line for standard output, or with ``err`` for standard error."""
        self._lines.put((text, err))

    def _print_queued_lines(self) -> None:
        while (line := self._lines.get()) is not None:
            text, err = line
            try:
                click.echo(text, err=err)
            except OSError as error:
                self.lost = self.lost or str(error.strerror)
                _redirect_to_devnull(sys.stderr if err else sys.stdout)


def _redirect_to_devnull(stream: TextIO) -> None:
    """Redirect a broken stream to /dev/null, so that Python does not report it again at exit."""
    with suppress(OSError, ValueError), Path(os.devnull).open("w") as nowhere:
        os.dup2(nowhere.fileno(), stream.fileno())
