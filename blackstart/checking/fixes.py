"""Build fixes that can be pasted into a shell: commands, then any instruction as a comment.

Write the commands for root. ``verify`` adds sudo for other logins. Only custom checks may use
the helpers that write files; built-in changes come from ``blackstart.model.repairs``.
"""

from collections.abc import Iterable
from shlex import join, quote

from blackstart.model.results.fixes import (
    DAEMON_RELOAD_COMMAND,
    EDITOR_COMMAND,
    join_fixes,
    with_shell_comment,
)
from blackstart.model.values.located import FileLocation

__all__ = [
    "DAEMON_RELOAD_COMMAND",
    "EDITOR_COMMAND",
    "add_drop_in_command",
    "append_lines_command",
    "edit_file_command",
    "edit_lines_command",
    "join_fixes",
    "with_shell_comment",
]


def append_lines_command(file: str, *lines: str) -> str:
    """Return a command that appends lines to a file, even if its last line is not terminated."""
    return f"printf '\\n%s' {join(lines)} '' >>{quote(file)}"


def add_drop_in_command(unit: str, name: str, *lines: str) -> str:
    """Return a command that adds settings to a systemd unit, in the drop-in ``NAME.conf``."""
    directory = f"/etc/systemd/system/{unit}.d"
    append = append_lines_command(f"{directory}/{name}.conf", *lines)
    return f"mkdir -p {quote(directory)} && {append} && {DAEMON_RELOAD_COMMAND}"


def edit_file_command(place: str | FileLocation, note: str, *, then: str = "") -> str:
    """Return a fix that opens a file in the user's editor, and runs ``then`` afterwards.

    Use it where the owner must decide on the content; ``note`` says what to change.
    """
    file, line = (place, 0) if isinstance(place, str) else (place.file, place.line)
    command = f"{EDITOR_COMMAND}{f' +{line}' * (line > 0)} {quote(file)}"
    return with_shell_comment(f"{command} && {then}" if then else command, note)


def edit_lines_command(lines: Iterable[FileLocation], note: str, *, then: str = "") -> str:
    """Return ``edit_file_command`` for the first of these lines in each file."""
    first: dict[str, FileLocation] = {}
    for line in lines:
        first.setdefault(line.file, line)
    return join_fixes(edit_file_command(it, note, then=then) for it in first.values())
