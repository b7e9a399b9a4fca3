"""The layout of results in a terminal: a column of labels, and word-wrapped text beside it.

A file or pipe gets one unwrapped line for each entry, so that ``grep`` finds all of it.
"""

import os
import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from typing import IO

import click
from rich.cells import cell_len
from rich.text import Text
lazy from rich.console import Console

from blackstart.ui.streams import sanitize

MOST = 5
"""How many items of one kind are printed without ``--all``."""
LABEL_WIDTH = 10
DEFAULT_WIDTH = 80
NARROWEST = 20
"""The fewest columns beside a label in which text is still wrapped."""
ROW_MARKS = {"fail": "!!", "unproven": "??"}
"""The labels of a verdict's rows that did not pass. The whole row gets the label's style."""
Line = tuple[str, str, str]
"""One entry of a result: its label, its text, and the rich style of the label."""

_WORD = re.compile(r" *[^ ]+")
_SHELL_WORD = re.compile(r""" *(?:\w's\b|s'(?= )|'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^ ])+""")
"""A word with the spaces before it; quoted text is one word, and an apostrophe is no quote."""
_COMMAND = re.compile(
    r"\b(?:fix|inspect|manually): |\b(?:blackstart|pytest|sudo|ssh) [a-z]+ .*-|`| --\w|  # "
)
_COMMAND_LABELS = frozenset({"next", "fix", "inspect", "consent"})


def wrap(text: str, width: int, indent: int = 0, *, command: bool | None = None) -> str:
    """Wrap text for a terminal of ``width`` columns, given that it starts in column ``indent``.

    Prose is broken with newlines. Text with a shell command in it is instead padded with spaces to
    the right edge, so that the terminal wraps it and the command can still be copied and run.
    Commands are detected unless ``command`` is given. Words longer than a row are not broken.
    """
    if width - indent < NARROWEST:
        return text
    if command is None:
        command = _COMMAND.search(text) is not None
    first, *others = text.split("\n")
    margin = 0 if command else indent  # indentation would break a here-document
    rest = (" " * margin + _wrap_line(it, width, margin, command=command) for it in others)
    return "\n".join([_wrap_line(first, width, indent, command=command), *rest])


def _wrap_line(text: str, width: int, indent: int, *, command: bool) -> str:
    hanging = min(indent + len(text) - len(text.lstrip(" ")), width - NARROWEST)
    parts: list[str] = []
    column = indent
    for spaced in (_SHELL_WORD if command else _WORD).findall(text):
        word = spaced.lstrip(" ")
        if parts and column + cell_len(spaced) > width and hanging + cell_len(word) <= width:
            line_end = " " * (width - column) if command else "\n"
            parts.append(line_end + " " * hanging + word)
            column = hanging + cell_len(word)
        else:
            parts.append(spaced)
            column = (column + cell_len(spaced) - 1) % width + 1
    return "".join(parts)


def count_rows(text: str, width: int, indent: int = LABEL_WIDTH) -> int:
    """Return how many rows of a terminal the text takes beside a label, once wrapped."""
    wrapped = " " * indent + wrap(text, width, indent)
    return sum(max(-(-cell_len(line) // width), 1) for line in wrapped.split("\n"))


def format_line(label: str, text: str) -> str:
    """Return a label and its text as one plain line."""
    return f"{label:<{LABEL_WIDTH - 1}} {text}"


def print_line(console: Console, label: str, text: str, style: str = "") -> None:
    """Print a label in ``style`` and its text, word-wrapped if the console is a terminal."""
    head = format_line(label, "")
    text = sanitize(text)
    if not console.encoding.lower().startswith("utf"):
        text = text.replace("≤", "<=").replace("…", "...")
    if console.is_terminal:
        command = True if label in _COMMAND_LABELS else None
        text = wrap(text, console.width, cell_len(head), command=command)
    text_style = style if label in ROW_MARKS.values() else ""
    console.print(Text.assemble((head, style), (text, text_style)), soft_wrap=True)


def print_lines(console: Console, lines: Iterable[Line]) -> None:
    """Print each entry with ``print_line``."""
    for label, text, style in lines:
        print_line(console, label, text, style)


def print_text(console: Console, text: str, style: str = "") -> None:
    """Print text without a label, word-wrapped if the console is a terminal."""
    text = sanitize(text)
    if console.is_terminal:
        text = wrap(text, console.width)
    console.print(Text(text, style), soft_wrap=True)


def echo(text: str, *, err: bool = False) -> None:
    """Print text to standard output or standard error, word-wrapped on a terminal."""
    stream = sys.stderr if err else sys.stdout
    if stream is not None and stream.isatty():
        text = wrap(sanitize(text), terminal_width(stream))
    click.echo(text, err=err)


def terminal_width(stream: IO[str]) -> int:
    """Return the number of columns of the terminal behind a stream."""
    with suppress(OSError, ValueError):
        return os.get_terminal_size(stream.fileno()).columns or DEFAULT_WIDTH
    return DEFAULT_WIDTH
