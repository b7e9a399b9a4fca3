"""Labelled lines are wrapped at words on a terminal, and commands stay valid."""

import io
import shlex

import pytest

from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import count_rows, print_line

PROSE = "pve2 recovered after 2m07s and the guard etc-pve-backup would refuse this drill " * 3
COMMAND = "ssh root@pve1 sed -i 's/ defaults / defaults,nofail /' /etc/fstab && systemctl " * 3


def printed(label, text, *, terminal=True, width=80):
    file = io.StringIO()
    console = EscapingConsole(file=file, force_terminal=terminal, width=width, color_system=None)
    print_line(console, label, text)
    return file.getvalue().removesuffix("\n")


def screen(text, width):
    lines = text.split("\n")
    return [line[at : at + width] for line in lines for at in range(0, len(line), width)]


@pytest.mark.parametrize("width", [40, 61, 80])
def test_prose_is_broken_between_words_and_stays_beside_its_label(width):
    rows = screen(printed("warning", PROSE, width=width), width)
    assert [word for row in rows for word in row[10:].split()] == PROSE.split()
    assert all(row.startswith(" " * 10) for row in rows[1:])
    assert len(rows) == count_rows(PROSE, width)


@pytest.mark.parametrize("width", [50, 61, 80])
def test_a_wrapped_command_can_be_copied(width):
    text = printed("next", COMMAND, width=width)
    assert "\n" not in text
    assert shlex.split(text[10:]) == shlex.split(COMMAND)
    assert [word for row in screen(text, width) for word in row[10:].split()] == COMMAND.split()


def test_a_here_document_is_not_indented():
    assert printed("", "fix: cat > f <<EOF\na\nEOF").endswith("\na\nEOF")


def test_a_pipe_gets_one_line():
    assert printed("warning", PROSE.strip(), terminal=False) == f"warning   {PROSE.strip()}"


def test_a_word_longer_than_a_row_is_kept_whole():
    assert "x" * 200 in printed("warning", f"see {'x' * 200} there")
