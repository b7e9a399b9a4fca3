"""Build one shell script from many commands ("sections"), and split its output again.

Each section runs under timeout(1), so that one that hangs (a dead NFS mount, a silent D-Bus) costs
only its own timeout. Markers go to both streams and contain a random token, so that a command's
output cannot imitate them.

The number of processes matters: starting one takes 50 ms on an emulated processor, and a script
that starts seventy causes enough load to hit its own timeouts.
"""

import re
import secrets
import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

from blackstart.drivers.timeouts import TIMEOUT_EXITS
from blackstart.errors import Rejected, TimedOut
from blackstart.model.results.cause import FindingRootCause, timeout_cause
from blackstart.model.values.observed import Observed
from blackstart.pace import paced_seconds, timeout_factor
from blackstart.runtime.redaction import mask_and_shorten, mask_output
lazy from blackstart.drivers.base import CommandRunner

KILL_AFTER_S = 1
LOGIN_S = paced_seconds(15)
FOUND = (0, 1)
"""The exit statuses of grep(1) that are not errors: some lines matched, or none."""
NOT_REACHED = "the script timed out or ended before it reached this command"
CUT_OFF = "the script timed out or ended while this command was running"
NO_RIGHT = "no permission to read "
HIDDEN = f"""\
hidden() {{
    up=$1
    while [ -n "$up" ] && [ ! -e "$up" ]; do up=${{up%/*}}; done
    [ -d "$up" ] && [ ! -x "$up" ] && printf '{NO_RIGHT}%s\\n' "$up"
}}
closed() {{ [ -e "$1" ] && [ ! -r "$1" ] && printf '{NO_RIGHT}%s\\n' "$1"; }}
"""
"""Shell functions that detect missing permissions.

``hidden PATH`` is true if a path may only seem to be missing to this user, and ``closed PATH`` if
this user may not read it. Both print a line that marks the section as failed.
"""
_DENIED = re.compile(r"(\S*sh|cat|cut|grep|sed|stat): .*: Permission denied")
"""Matches a permission error after which a script continues as if the file were empty."""
_TIMEOUT = re.compile(rf"(timeout(?<!\wtimeout) -k {KILL_AFTER_S}) (\d+) ")
"""Matches the form of timeout(1) that scripts must use, so that slow hosts get more time.

It begins with a literal, which is found much faster than a word boundary.
"""
_PART = re.compile(r"^#: (\w+)\n", re.MULTILINE)
_COMMENT = re.compile(r"^ *#.*\n", re.MULTILINE)
_PLACEHOLDER = re.compile(r"@([A-Z][A-Z_]*)@")

# </dev/null: the script itself arrives on standard input, and a command must not read it.
_PROLOGUE = """\
LC_ALL=C; PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin; export LC_ALL PATH
begin() { name=$1; printf '%s begin %s\\n' "$mark" "$name"; printf '%s begin %s\\n' "$mark" "$name" >&2; }
end() { printf '\\n%s end %s %s\\n' "$mark" "$name" "$1"; printf '\\n%s end %s %s\\n' "$mark" "$name" "$1" >&2; }
"""  # noqa: E501 - as it reads best in a shell
# `blocked PREFIX find|read PATTERN...` prints what this user cannot find, or cannot read. A shell
# pattern matches nothing below a closed directory, so each of its levels is expanded in turn.
_BLOCKED = """\
blocked() { [ -O / ] || (
    prefix=$1 need=$2; shift 2; set +f; IFS=
    for rest in "$@"; do
        at='' rest=${rest#/}
        while [ -n "$rest" ]; do
            next=${rest%%/*}
            for up in $at/; do
                [ -d "$up" ] || continue
                [ -x "$up" ] && case $next in *[*?[]*) [ -r "$up" ] ;; esac ||
                    printf '%s%s\\n' "$prefix" "$up$rest"
            done
            at=$at/$next rest=${rest#"$next"}; rest=${rest#/}
        done
        [ "$need" = find ] || for file in $at; do
            [ ! -f "$file" ] || [ -r "$file" ] || printf '%s%s\\n' "$prefix" "$file"
        done
    done
) }
"""


@dataclass(frozen=True, slots=True)
class ScriptSection:
    """One command of a host script: ``line`` is its shell text, and ``seconds`` its timeout.

    ``statuses`` are the exit statuses with valid output. ``source`` describes the command in
    evidence.
    """

    name: str
    seconds: int
    line: str
    statuses: tuple[int, ...] = (0,)
    source: str = ""


class _ScriptSectionTimeoutError(Rejected):
    """A section has no output because it timed out, although its host has responded."""

    def cause_for(self, source: str) -> FindingRootCause:
        return timeout_cause(source)


@dataclass(frozen=True, slots=True)
class ScriptSectionOutput:
    """The output lines of one section, or an ``error`` that says why there are none."""

    lines: tuple[str, ...] = ()
    error: str | None = None
    timed_out: bool = field(default=False, compare=False)
    """Whether the command exceeded its own timeout."""

    @property
    def has_finished(self) -> bool:
        """Return whether the section ran to its end, successfully or not."""
        return self.error not in (NOT_REACHED, CUT_OFF)

    @property
    def is_late(self) -> bool:
        """Return whether the section's own time, or that of the script, ran out."""
        return self.timed_out or not self.has_finished

    def unknown_fact(self, source: str) -> Observed[Any]:
        """Return the fact of a failed section, with a timeout as its cause if it had one."""
        because = timeout_cause(source) if self.is_late else None
        return Observed(source=source, error=self.error, because=because)

    def output(self) -> tuple[str, ...]:
        """Return the output lines. Raises ``Rejected`` if the section failed."""
        if self.error is not None:
            raise (_ScriptSectionTimeoutError if self.is_late else Rejected)(self.error)
        return self.lines

    def raise_for_error(self, context: str) -> None:
        """Raise ``TimedOut`` or ``Rejected``, prefixed with ``context``, if the command failed."""
        if self.error is not None:
            raise (TimedOut if self.timed_out else Rejected)(f"{context}: {self.error}")


class ShellScriptFile:
    """The scripts in ``NAME.sh`` beside a module ``NAME.py``; a line ``#: PART`` starts each.

    Comment lines are not sent to hosts. The file is read on first use.
    """

    def __init__(self, module_file: str) -> None:
        self._path = Path(module_file).with_suffix(".sh")

    @cached_property
    def parts(self) -> Mapping[str, str]:
        """Return the text of each part by name, with its placeholders unfilled."""
        _, *pieces = _PART.split(self._path.read_text())
        return {
            name: _COMMENT.sub("", text).strip("\n") + "\n"
            for name, text in zip(pieces[::2], pieces[1::2], strict=True)
        }

    def __call__(self, part: str, **values: object) -> str:
        """Return one script with each ``@NAME@`` replaced by its value, which the caller quotes.

        Raises ``ValueError`` unless the values match the script's placeholders exactly.
        """
        text = self.parts[part]
        if mismatched := {*_PLACEHOLDER.findall(text)} ^ {*values}:
            raise ValueError(
                f"{self._path.name}, part {part}: missing or unused placeholders: "
                f"{sorted(mismatched)}"
            )
        return _PLACEHOLDER.sub(lambda match: str(values[match[1]]), text)


class UnexpectedOutputError(ValueError):
    """A section printed unexpected output, which the message quotes."""

    @classmethod
    def quoting(cls, output: str) -> UnexpectedOutputError:
        """Return an error whose message is the start of the output, without secrets."""
        return cls(mask_and_shorten(output, 120))


def parse_yes_no(lines: tuple[str, ...], yes: str, no: str) -> bool:
    """Parse output that must be the one line ``yes`` or ``no``.

    Raises ``UnexpectedOutputError``.
    """
    if lines not in ((yes,), (no,)):
        raise UnexpectedOutputError.quoting(repr(lines))
    return lines == (yes,)


def program_section(
    name: str, seconds: int, *words: str, statuses: tuple[int, ...] = (0,), source: str = ""
) -> ScriptSection:
    """Build a section that runs a program with its arguments under a timeout."""
    seconds = paced_seconds(seconds)
    line = f"{_timeout_prefix(seconds)} {shlex.join(words)}"
    return ScriptSection(name, seconds, line, statuses, source)


def shell_section(
    name: str, seconds: int, text: str, *, statuses: tuple[int, ...] = (0,), source: str = ""
) -> ScriptSection:
    """Build a script section that runs ``text`` in its own shell, with a timeout.

    The script's arguments are available as $1 and $2. Put ``exec`` before the last command to save
    a process; few shells do that by themselves.
    """
    seconds = paced_seconds(seconds)
    line = f'{_timeout_prefix(seconds)} sh -c {shlex.quote(text)} sh "$1" "$2"'
    return ScriptSection(name, seconds, line, statuses, source)


def builtin_section(name: str, text: str, *, source: str = "") -> ScriptSection:
    """Build a section without its own process or timeout, for reads that cannot hang (procfs)."""
    return ScriptSection(name, 0, text, source=source)


def print_blocked(prefix: str, need: Literal["find", "read"], patterns: Iterable[str]) -> str:
    """Return a shell command that prints the paths that the login may not ``find`` or ``read``.

    Each is preceded by ``prefix``. For an inaccessible directory, the unexpanded rest of the
    pattern is printed.
    """
    return shlex.join(["blocked", prefix, need, *patterns])


def require_file_access(
    section: ScriptSection, *, read: Sequence[str] = (), find: Sequence[str] = ()
) -> ScriptSection:
    """Return the section with a test that fails it if the login cannot access these files.

    ``read`` and ``find`` are patterns of files that must be readable, or at least visible. Without
    the test, an unreadable file looks empty, and a file in an inaccessible directory looks absent.
    Files that do not exist are no error. The test has no timeout, so give only local paths.
    """
    tests = [print_blocked(NO_RIGHT, "read", read)] if read else []
    tests += [print_blocked(NO_RIGHT, "find", find)] if find else []
    return replace(section, line="\n".join([*tests, section.line]))


def only_if_path_exists(section: ScriptSection, *paths: str, otherwise: str = ":") -> ScriptSection:
    """Make a section run only on hosts where one of these paths exists, to save processes.

    ``otherwise`` is the shell text for the other hosts. If the login cannot tell whether the paths
    exist, the section fails.
    """
    asked = " || ".join(f"[ -e {path} ]" for path in paths)
    otherwise = f"{print_blocked(NO_RIGHT, 'find', paths)}; {otherwise}"
    return replace(section, line=f"if {asked}; then {section.line}\nelse {otherwise}; fi")


def only_if_installed(section: ScriptSection, name: str, otherwise: str) -> ScriptSection:
    """Make a section run only if the named program is installed, and ``otherwise`` if not."""
    asked = f"command -v {name} >/dev/null 2>&1"
    return replace(section, line=f"if {asked}; then {section.line}\nelse {otherwise}; fi")


def _timeout_prefix(seconds: int) -> str:
    return f"timeout -k {KILL_AFTER_S} {seconds}"


def scale_timeouts(sections: Sequence[ScriptSection], factor: int) -> Sequence[ScriptSection]:
    """Multiply the timeout of each section, and those of the commands inside it."""
    if factor == 1:
        return sections
    return [
        replace(
            section,
            seconds=section.seconds * factor,
            line=_TIMEOUT.sub(lambda match: f"{match[1]} {int(match[2]) * factor} ", section.line),
        )
        for section in sections
    ]


def build_script(sections: Iterable[ScriptSection], token: str) -> str:
    """Build a POSIX shell script that runs the sections one after another."""
    runs = [f"begin {item.name}\n{{ {item.line}\n}} </dev/null; end $?" for item in sections]
    return "\n".join([f"mark={shlex.quote(f'@@{token}')}", _PROLOGUE, _BLOCKED, *runs, ""])


def max_duration_s(sections: Iterable[ScriptSection]) -> int:
    """Return the longest time in seconds that a script of these sections can take."""
    return sum(item.seconds + KILL_AFTER_S for item in sections) + 1


def run(  # noqa: PLR0913
    runner: CommandRunner,
    host: str,
    sections: Sequence[ScriptSection],
    *,
    arguments: Sequence[str] = (),
    timeout_s: float,
    patience: int = 1,
) -> Mapping[str, ScriptSectionOutput]:
    """Run the sections on a host in one round trip, within ``timeout_s`` seconds.

    Sections that ended in time keep their output. Raises the runner's error if there was no output
    at all. ``patience`` multiplies ``timeout_s`` and the timeout of each section.
    """
    token = secrets.token_hex(8)
    sections = scale_timeouts(sections, patience)
    bound_s = min(timeout_s * patience, max_duration_s(sections) + LOGIN_S)
    sections = scale_timeouts(sections, timeout_factor(host))  # the runner scales its own timeout
    command = shlex.join(["exec", "sh", "-s", "--", *arguments])
    try:
        result = runner.run(host, command, stdin=build_script(sections, token), timeout_s=bound_s)
    except TimedOut as error:
        if not error.stdout:
            raise
        return split_output(sections, token, error.stdout, error.stderr)
    return split_output(sections, token, result.stdout, result.stderr)


def run_section(
    runner: CommandRunner, host: str, section: ScriptSection, *, timeout_s: float
) -> tuple[str, ...]:
    """Run one section and return its lines. Raises ``DriverError``."""
    return run(runner, host, (section,), timeout_s=timeout_s)[section.name].output()


def require_outputs(answers: Mapping[str, ScriptSectionOutput]) -> dict[str, tuple[str, ...]]:
    """Return the lines of each section. Raises ``Rejected``, naming all failed sections."""
    if failed := [f"{name}: {it.error}" for name, it in answers.items() if it.error is not None]:
        raise Rejected("; ".join(failed))
    return {name: answer.lines for name, answer in answers.items()}


def split_output(
    sections: Iterable[ScriptSection], token: str, stdout: str, stderr: str
) -> Mapping[str, ScriptSectionOutput]:
    """Split a script's output by section, ignoring other text such as a login banner."""
    out, errors = _split_at_markers(stdout, token), _split_at_markers(stderr, token)
    return {
        item.name: _build_answer(item, out.get(item.name), errors.get(item.name))
        for item in sections
    }


_Part = tuple[list[str], int | None]


def _split_at_markers(text: str, token: str) -> dict[str, _Part]:
    mark = re.compile(rf"@@{re.escape(token)} (begin|end) (\w+)(?: (\d+))?$")
    parts: dict[str, _Part] = {}
    current = ""
    for line in text.splitlines():
        found = mark.match(line)
        if found is None:
            if current:
                parts[current][0].append(line)
        elif found[1] == "begin":
            current = found[2]
            parts[current] = ([], None)
        elif current == found[2]:
            parts[current] = (parts[current][0], int(found[3]))
            current = ""
    return parts


def _build_answer(
    section: ScriptSection, out: _Part | None, errors: _Part | None
) -> ScriptSectionOutput:
    if out is None:
        return ScriptSectionOutput(error=NOT_REACHED)
    lines, status = out
    if status is None:
        return ScriptSectionOutput(error=CUT_OFF)
    if error := _section_error(section, status, lines, errors[0] if errors else []):
        timed_out = _has_timed_out(status, errors[0] if errors else [])
        return ScriptSectionOutput(error=error, timed_out=timed_out)
    # A marker always starts a new line, which adds one empty line before it.
    return ScriptSectionOutput(lines=tuple(lines[:-1] if lines and not lines[-1] else lines))


def _has_timed_out(status: int, errors: Sequence[str]) -> bool:
    """Tell a timeout from the 125 of other programs, such as Docker, which print an error."""
    return status in TIMEOUT_EXITS and not (status == 125 and any(errors))


def _section_error(
    section: ScriptSection, status: int, lines: list[str], stderr: list[str]
) -> str | None:
    """Return why the output of a finished section cannot be used, if it cannot."""
    if _has_timed_out(status, stderr):
        return f"no answer within {section.seconds} s"
    if hidden := next((line for line in lines if line.startswith(NO_RIGHT)), None):
        return hidden
    if status not in section.statuses:
        text = " ".join(mask_output("\n".join(stderr)).split())
        return f"exit {status}{': ' if text else ''}{text[:200]}"
    denied = next(filter(_DENIED.fullmatch, stderr), None)
    return denied and mask_and_shorten(denied, 200, keep_end=True)
