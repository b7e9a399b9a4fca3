"""The building blocks of the boot script: a ``HostFactTopic`` has commands and their parsers.

To add a fact, add a field to ``HostBootFacts``, and a command with its parser to the module of its
subject; longer scripts go into the ``.sh`` file beside it. To add a subject, create such a module
and list it in ``SUBJECTS`` of ``boot.py``.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Any, Literal, NoReturn

from blackstart.drivers.sections import NO_RIGHT, ScriptSection, ScriptSectionOutput
from blackstart.drivers.timeouts import observe
from blackstart.errors import Rejected
from blackstart.model.results.cause import FindingRootCause, needs_root_cause, no_systemd_cause
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.runtime.redaction import mask_and_shorten

# --- Parsing the files that the boot script sends, with their names and line numbers

_ROW = re.compile(r"^([1-9]\d*):(.*)$", re.DOTALL)
Rows = tuple[tuple[int, str], ...]
"""A file's lines with their numbers, from 1; a trailing carriage return is kept."""
HIDDEN_FILE = "hidden "
"""The prefix of a line with a path or pattern below a directory that the login cannot read."""
_UNREADABLE = "cut: not readable"


class IncompleteFileTransferError(ValueError):
    """A file was transferred incompletely, or was altered in transfer."""


def read_files(lines: Sequence[str]) -> Mapping[str, Rows]:
    """Parse the files that a host printed into numbered lines by path.

    Each file begins with ``file NAME``, and each of its lines has the form ``NUMBER:LINE|``. The
    final ``|`` marks the true end, because the transport also splits at carriage returns and other
    Unicode line breaks. ``skip: COUNT`` stands for lines that were left out on purpose.
    Raises ``IncompleteFileTransferError``.
    """
    found: dict[str, list[tuple[int, str]]] = {}
    name, open_row, next_number = "", "", 1
    for line in lines:
        if not open_row and line.startswith("file "):
            name = line.removeprefix("file ")
            found[name], next_number = [], 1
            continue
        if not open_row and line.startswith("skip: "):
            next_number += int(line.removeprefix("skip: "))
            continue
        if not open_row and line.startswith("cut: "):
            raise IncompleteFileTransferError(f"{name}: {line.removeprefix('cut: ')}")
        whole = f"{open_row}\r{line}" if open_row else line
        match = _ROW.match(whole)
        if match is None or name not in found:
            excerpt = mask_and_shorten(whole, 80)
            raise IncompleteFileTransferError(f"{name or 'the first line'}: {excerpt!r}")
        if not whole.endswith("|"):
            open_row = whole
            continue
        open_row = ""
        if int(match[1]) != next_number:
            raise IncompleteFileTransferError(
                f"{name}: lines were lost in the transfer of the file"
            )
        found[name].append((next_number, match[2][:-1]))
        next_number += 1
    if open_row:
        raise IncompleteFileTransferError(f"{name}: the transfer of the file was cut off")
    return {path: tuple(rows) for path, rows in found.items()}


def split_unreadable(lines: Sequence[str]) -> tuple[list[str], dict[str, str]]:
    """Return the lines of the complete files, and the error for each other path or pattern."""
    readable: list[str] = []
    errors: dict[str, str] = {}
    start = None
    for line in lines:
        # After a carriage return, a row continues on the next line with any text.
        continues = bool(readable) and bool(_ROW.match(readable[-1])) and readable[-1][-1] != "|"
        if line.startswith("cut: ") and start is not None and not continues:
            path, reason = readable[start].removeprefix("file "), line.removeprefix("cut: ")
            errors[path] = NO_RIGHT + path if line == _UNREADABLE else f"{path}: {reason}"
            del readable[start:]
            start = None
        elif line.startswith(f"{HIDDEN_FILE}/") and not continues:
            path = line.removeprefix(HIDDEN_FILE)
            errors[path] = NO_RIGHT + path
        else:
            if line.startswith("file ") and not continues:
                start = len(readable)
            readable.append(line)
    return readable, errors


class _UnreadableFile(tuple[tuple[int, str], ...]):
    """A placeholder for the lines of a file that is too long, or that the login cannot read.

    Any use of it raises ``Rejected``, so that only the facts that need this file become unknown.
    """

    error = ""

    def reject(self, *_: object) -> NoReturn:
        raise Rejected(self.error)

    __iter__ = __len__ = __getitem__ = __contains__ = reject


def _parse_available_files(lines: Sequence[str]) -> Mapping[str, Rows]:
    """Parse the files, with a placeholder for each unreadable one.

    Raises ``IncompleteFileTransferError``.
    """
    readable, errors = split_unreadable(lines)
    files = dict(read_files(readable))
    for path, error in errors.items():
        files[path] = placeholder = _UnreadableFile()
        placeholder.error = error
    return files


# --- Subjects, and turning their output into facts

Lines = tuple[str, ...]
Files = Mapping[str, Rows]
_NO_SYSTEMD = re.compile(
    r"booted with systemd|(systemctl|timedatectl|journalctl)\b.*(No such file|not found)"
)
_NO_RIGHT = re.compile(rf"{NO_RIGHT}|[Pp]ermission denied|insufficient permissions|not permitted")

Kept = Literal[
    "all",
    "words",
    "names",
    "forced",
    "table",
    "first",
    "binding",
    "swap",
    "listen",
    "bound",
    "network",
]
"""The filter that selects which lines of a file may leave the host (see ``files.sh``).

``all`` keeps everything, ``table`` removes passwords from mount options, and the others keep only
the lines that their parser needs.
"""


class FactParser:
    """A helper that turns one host's output into facts; an unreadable fact has an error."""

    def __init__(
        self,
        host: str,
        sections: Iterable[ScriptSection],
        answers: Mapping[str, ScriptSectionOutput],
    ) -> None:
        self._host = host
        self._sources = {section.name: section.source for section in sections}
        self._answers = answers
        kind = answers.get("container", ScriptSectionOutput()).lines
        self._container = kind[0].removeprefix("container").strip() if kind else ""
        self._is_root = not any(it.startswith("user ") for it in kind) or "user 0" in kind
        self._files = (
            self.fact("files", _parse_available_files) if "files" in self._sources else None
        )

    def fact[T](self, section: str, parse: Callable[[Lines], T]) -> Observed[T]:
        """Parse one section's output into a fact, using the parser ``parse``."""
        source = f"ssh {self._host}: {self._sources[section]}"
        answer = self._answers[section]
        if answer.is_late:
            return answer.unknown_fact(source)
        if answer.error is not None:
            return Observed(
                source=source, error=answer.error, because=self._shared_cause(answer.error)
            )
        return observe(source, lambda: parse(answer.lines))

    def denied(self, section: str, what: str) -> Observed[Any]:
        """Return the unknown fact of a section that may not read ``what``, but read the rest."""
        source, error = f"ssh {self._host}: {self._sources[section]}", NO_RIGHT + what
        return Observed(source=source, error=error, because=self._shared_cause(error))

    def _shared_cause(self, error: str) -> FindingRootCause | None:
        """Return "no systemd" or "needs root" as the root cause of an error, or else ``None``."""
        if _NO_SYSTEMD.search(error):
            return no_systemd_cause(self._host, self._container)
        return (
            None if self._is_root or not _NO_RIGHT.search(error) else needs_root_cause(self._host)
        )

    def fact_from_file[T](self, path: str, parse: Callable[[Rows], T]) -> Observed[T]:
        """Derive a fact from one file; a missing file is treated as empty."""
        return self.fact_from_files(path, lambda found: parse(found.get(path, ())))

    def fact_from_files[T](self, named: str, parse: Callable[[Files], T]) -> Observed[T]:
        """Parse a fact from several files; the fact is unknown if a needed file is unreadable.

        A file is needed if ``parse`` reads it, or if its path begins with ``named`` (which includes
        the files in ``NAMED.d``).
        """
        assert self._files is not None
        source = f"ssh {self._host}: {named}"
        if self._files.value is None:
            return propagate_unknown(self._files).model_copy(update={"source": source})
        found = self._files.value

        def derive() -> T:
            for path, rows in found.items():
                if isinstance(rows, _UnreadableFile) and (
                    path.startswith(named) or fnmatchcase(named, path)
                ):
                    rows.reject()
            return parse(found)

        fact = observe(source, derive)
        if fact.error is not None and NO_RIGHT in fact.error:
            return fact.model_copy(update={"because": self._shared_cause(fact.error)})
        return fact


@dataclass(frozen=True, slots=True)
class HostFactTopic:
    """One topic of the script that reads a host, such as Docker or mounts.

    - ``facts``: parses the output into fields of ``HostBootFacts``, by name.
    - ``sections``: the commands to run.
    - ``files``: the paths and patterns of the files to read, each with a filter for its lines.
    - ``more_files``: shell code that prints further files with ``show FILE KEPT``.
    """

    facts: Callable[[FactParser], Mapping[str, Observed[Any]]]
    sections: tuple[ScriptSection, ...] = ()
    files: Mapping[str, Kept] = field(default_factory=dict)
    more_files: str = ""


def derive_fact[T, P](whole: Observed[T], part: Callable[[T], P]) -> Observed[P]:
    """Derive a fact from another one; the result is unknown if that one is."""
    if whole.value is None:
        return propagate_unknown(whole)
    return Observed(source=whole.source, value=part(whole.value))
