"""Cache a value for each stored drill, so that a command need not read years of drills again.

The cache is ``cache/`` beside the directory of drills, and may be deleted at any time. An entry
is used only while the drill's journal and summary, and blackstart itself, are unchanged.
"""

import inspect
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from pydantic import TypeAdapter

from blackstart.drills.safety.journal import FILE_NAME
from blackstart.errors import JournalError
from blackstart.runtime.shipped import PACKAGE
lazy from blackstart.runtime.permissions import private_directory, write_private

MIN_DRILLS = 20
"""Fewer drills than this are read directly."""
READ_ERRORS = (JournalError, ValueError, LookupError, OSError)
"""The errors that reading a damaged drill can raise."""


def file_stamp(file: Path | str) -> str:
    """Return a text that changes with every write to a file; ``""`` if it does not exist."""
    try:
        status = os.stat(file)  # noqa: PTH116 - building a Path takes longer than this call
    except OSError:
        return ""
    return f"{status.st_ino}:{status.st_size}:{status.st_ctime_ns}"


def drill_stamp(directory: Path) -> str:
    """Return a text that changes with a drill's journal or summary."""
    return " ".join(file_stamp(f"{directory}/{name}") for name in (FILE_NAME, "summary.json"))


def code_stamp(function: Callable[..., object]) -> str:
    """Return a text that changes with each installation of blackstart, or edit of a function."""
    return f"{file_stamp(PACKAGE / '__init__.py')} {file_stamp(Path(inspect.getfile(function)))}"


@dataclass(frozen=True)
class PerDrillResultCache[T]:
    """The results of ``compute``, which must depend only on the files of a drill's directory."""

    name: str
    value_type: type[T]
    compute: Callable[[Path], T]
    _in_memory: dict[Path, dict[str, T]] = field(default_factory=dict, init=False)

    def read(self, directories: Iterable[Path]) -> dict[Path, T | Exception]:
        """Return the value of each drill, or the error from reading it, in the given order."""
        directories = list(directories)
        if len(directories) < MIN_DRILLS:
            return {directory: self._compute(directory) for directory in directories}
        drills = directories[0].absolute().parent
        file = drills.parent / "cache" / f"{drills.name}-{self.name}.json"
        stored = self._in_memory.get(file) or self._load(file)
        results: dict[Path, T | Exception] = {}
        current: dict[str, T] = {}
        for directory in directories:
            key = f"{directory.name} {drill_stamp(directory)}"
            value = results[directory] = stored[key] if key in stored else self._compute(directory)
            if not isinstance(value, Exception):
                current[key] = value
        self._in_memory[file] = current
        if current.keys() != stored.keys():
            with suppress(OSError, ValueError):  # a read-only directory is only slower
                private_directory(file.parent)
                write_private(file, self._adapter.dump_json({code_stamp(self.compute): current}))
        return results

    def readable(self, directories: Iterable[Path]) -> dict[Path, T]:
        """Return the values of the drills that can be read."""
        results = self.read(directories).items()
        return {path: value for path, value in results if not isinstance(value, Exception)}

    @cached_property
    def _adapter(self) -> TypeAdapter[dict[str, dict[str, T]]]:
        return TypeAdapter(dict[str, dict[str, self.value_type]])  # type: ignore[name-defined]

    def _load(self, file: Path) -> dict[str, T]:
        with suppress(OSError, ValueError):
            return self._adapter.validate_json(file.read_bytes()).get(code_stamp(self.compute), {})
        return {}

    def _compute(self, directory: Path) -> T | Exception:
        try:
            return self.compute(directory)
        except READ_ERRORS as error:
            return error
