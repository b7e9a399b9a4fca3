"""The ``Fix`` record: a finding's suggestion, and whether it is a ``fix:`` or an ``inspect:``.

Code that suggests a change creates it from a ``FixKind`` in ``blackstart.model.repairs``.
"""

import re
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any

from blackstart.model.results import fix_text
from blackstart.model.results.fix_text import split_comment

FIX, INSPECT = "fix", "inspect"
COMMENT = fix_text.COMMENT
EDITOR_COMMAND = fix_text.EDITOR_COMMAND
DAEMON_RELOAD_COMMAND = "systemctl daemon-reload"
_AT_END = (
    re.compile(rf"(.*); (?:{FIX}|{INSPECT}): (.+)", re.DOTALL),
    re.compile(r"(.*?); (on (?:a server|[\w.-]+): .+)", re.DOTALL),  # as stored up to 0.5.0
)
_RUNS_NOW = "if it should run now, and nothing has replaced it"
_NO_STANDBY = "if nothing here is a standby that waits for a floating address"
_START_CONDITIONS = {
    "retry-start": "if it is safe to start it again and again",
    "start-after": "if its provider may be started at every boot",
    "restart-policy": (
        "if the container should always run, and its disks are mounted before Docker starts"
    ),
    "enable-service": "if it should run at every boot, and conflicts with no other unit",
    "control-service": _RUNS_NOW,
    "control-container": _RUNS_NOW,
}
"""These overlap, so a fix of several kinds gets only the first entry."""
SETTING_CONDITIONS = {
    "make-executable": "if the program was not turned off on purpose",
    "nonlocal-bind": _NO_STANDBY,
    "free-bind": _NO_STANDBY,
}
"""No other condition implies these, so each is printed."""
CONDITIONS = SETTING_CONDITIONS | _START_CONDITIONS
"""What the owner must confirm first, by kind."""


class FixEffect(StrEnum):
    """What pasting a suggestion achieves. ``ADVICE`` leaves some or all work to the owner."""

    PERSISTENT = "persistent"
    TEMPORARY = "temporary"
    ADVICE = "advice"


@dataclass(frozen=True, slots=True)
class FixCommand:
    """One shell command of a fix.

    Attributes:
        needs_root: Whether it needs sudo. ``None`` marks parsed text, which may be prose.
        is_independent: Whether it runs even if the previous command has failed.
    """

    text: str
    needs_root: bool | None = True
    is_independent: bool = False

    def with_sudo(self) -> FixCommand:
        """Return the command for a login other than root."""
        if self.needs_root is None:
            return replace(self, text=fix_text.add_sudo(self.text))
        if self.needs_root:
            return replace(self, text=fix_text.sudo_command(self.text), needs_root=False)
        return self


@dataclass(frozen=True, slots=True)
class FixData:
    """The fields of a fix.

    Attributes:
        host: Where to run the commands, if that needs saying.
        preface: What the owner must read or do first. Such a line cannot be pasted.
        note: An instruction or remark, printed as a shell comment after any commands.
        kinds: The names of the ``FixKind`` of each change.
    """

    effect: FixEffect = FixEffect.ADVICE
    commands: tuple[FixCommand, ...] = ()
    host: str = ""
    preface: str = ""
    note: str = ""
    kinds: tuple[str, ...] = ()

    @property
    def command_line(self) -> str:
        """The commands as one line of shell."""
        line = ""
        for command in self.commands:
            separator = "; " if command.is_independent else " && "
            line += separator + command.text if line else command.text
        return line

    def render(self) -> str:
        """Return the fix as text."""
        body = COMMENT.join(filter(None, (self.command_line, self.note)))
        place = self.host and f"on {self.host}"
        return body and ": ".join(filter(None, (place, self.preface, body)))


class Fix(str):
    """A suggestion as text, with the ``data`` from which that text was rendered.

    It is a string because users' checks, the public helpers and the JSON treat a fix as one.
    String operations return plain text, so combine fixes with ``chain`` and ``join_fixes``.
    """

    __slots__ = ("data",)
    data: FixData

    def __new__(cls, data: FixData) -> Fix:
        fix = super().__new__(cls, data.render())
        fix.data = data
        return fix

    def __reduce__(self) -> tuple[type[Fix], tuple[FixData]]:
        return Fix, (self.data,)

    @classmethod
    def advice(cls, note: str, *commands: str, needs_root: bool = True) -> Fix:
        """Return an instruction in prose, after any commands that only read."""
        steps = tuple(FixCommand(text, needs_root, is_independent=True) for text in commands)
        return cls(FixData(commands=steps)).with_note(note)

    @classmethod
    def parse(cls, text: str) -> Fix:
        """Derive the fields of a plain string from its text. A ``Fix`` is returned as it is."""
        if isinstance(text, Fix):
            return text
        line, note = split_comment(text)
        host, line = fix_text.split_host(line)
        effect = FixEffect.ADVICE
        if fix_text.is_complete_change(line, note):
            effect = FixEffect.TEMPORARY if fix_text.is_start(line) else FixEffect.PERSISTENT
        commands = (FixCommand(line, needs_root=None),) if line else ()
        return cls(FixData(effect, commands, host, note=note))

    def _with(self, **changes: Any) -> Fix:
        return Fix(replace(self.data, **changes))

    def on(self, host: str) -> Fix:
        """Return the fix for a host, unless it already names one."""
        is_placed = self.data.host or fix_text.names_host(self.data.command_line)
        return self if is_placed else self._with(host=host)

    def with_note(self, note: str) -> Fix:
        """Add a remark. If it asks the owner to finish the repair, also call ``as_advice``."""
        return self._with(note=_join_notes((self.data.note, " ".join(note.split()))))

    def as_advice(self, preface: str = "") -> Fix:
        """Mark the fix as incomplete, optionally with words that precede its commands."""
        preface = ": ".join(filter(None, (preface, self.data.preface)))
        return self._with(effect=FixEffect.ADVICE, preface=preface)

    def with_sudo(self) -> Fix:
        """Return the fix for a login other than root."""
        commands = tuple(command.with_sudo() for command in self.data.commands)
        # Joining fixes moves each command that has a preface into the note.
        note = fix_text.add_sudo(self.data.note) if self.data.kinds else self.data.note
        return self._with(commands=commands, note=note)

    def wrapped(self, wrapper: Callable[[str], str]) -> Fix:
        """Pass the command line to another command of root, such as ``runuser`` or ``pct exec``."""
        if not self.data.commands:
            return self
        return self._with(commands=(FixCommand(wrapper(self.data.command_line)),))

    @property
    def is_pasteable(self) -> bool:
        """Whether it has commands, and no prose outside its comment."""
        parsed = (command.text for command in self.data.commands if command.needs_root is None)
        has_prose = self.data.preface or not all(map(fix_text.is_command_line, parsed))
        return bool(self.data.commands) and not has_prose


def _join_notes(notes: Iterable[str]) -> str:
    return "; ".join(dict.fromkeys(filter(None, notes)))


def _combine(fixes: Sequence[Fix], *, is_independent: bool) -> Fix:
    """Merge fixes. The result is advice if one of them is, or if they name several hosts."""
    if len(fixes) == 1:
        return fixes[0]
    parts = [fix.data for fix in fixes]
    hosts = {part.host for part in parts} - {""}
    common_host = "" if len(hosts) > 1 else min(hosts, default="")
    groups: dict[str, tuple[FixCommand, ...]] = {}
    notes = []
    for part in parts:
        if part.preface or part.host not in ("", common_host):  # it must not run with the others
            notes.append(part.render())
            continue
        notes.append(part.note)
        if part.commands:
            first = replace(part.commands[0], is_independent=is_independent)
            groups.setdefault(part.command_line, (first, *part.commands[1:]))
    effects = {part.effect for part in parts}
    if len(hosts) > 1 or FixEffect.ADVICE in effects or not parts:
        effect = FixEffect.ADVICE
    else:
        effect = FixEffect.PERSISTENT if FixEffect.PERSISTENT in effects else FixEffect.TEMPORARY
    return Fix(
        FixData(
            effect,
            tuple(command for group in groups.values() for command in group),
            common_host,
            note=_join_notes(notes),
            kinds=tuple(dict.fromkeys(kind for part in parts for kind in part.kinds)),
        )
    )


def chain(*fixes: str) -> Fix:
    """Join fixes so that each runs only if the previous one has succeeded."""
    return _combine([Fix.parse(fix) for fix in dict.fromkeys(fixes) if fix], is_independent=False)


def join_fixes(fixes: Iterable[str]) -> str:
    """Join fixes without duplicates. All comments go last, so that none hides a command."""
    distinct = [fix for fix in dict.fromkeys(fixes) if fix]
    if any(isinstance(fix, Fix) for fix in distinct):
        return _combine([Fix.parse(fix) for fix in distinct], is_independent=True)
    parts = [split_comment(fix) for fix in distinct]
    commands = "; ".join(dict.fromkeys(command for command, _ in parts))
    return with_shell_comment(commands, _join_notes(note for _, note in parts))


def with_shell_comment(command: str, note: str) -> str:
    """Append an instruction to a command, as a shell comment on the same line."""
    if isinstance(command, Fix):
        return command.with_note(note)
    return f"{command}{COMMENT}{' '.join(note.split())}" if note else command


def map_text(fix: str, convert: Callable[[str], str]) -> str:
    """Apply a function, such as one that masks secrets, to a fix without losing its data."""
    if not isinstance(fix, Fix):
        return convert(fix)
    data = fix.data
    commands = tuple(replace(command, text=convert(command.text)) for command in data.commands)
    return fix._with(commands=commands, preface=convert(data.preface), note=convert(data.note))


def is_repair(fix: str) -> bool:
    """Return whether a suggestion is a complete repair. ``label_of`` may still call it advice."""
    return Fix.parse(fix).data.effect is not FixEffect.ADVICE


def only_starts(fix: str) -> bool:
    """Return whether a fix starts something, but changes nothing about the next boot."""
    return Fix.parse(fix).data.effect is FixEffect.TEMPORARY


def until_next_boot(command: str) -> Fix:
    """Describe a command that restores a service, but leaves the cause of its loss in place."""
    fix = Fix.parse(command)
    return fix.as_advice("this helps only until the next boot") if fix.data.commands else fix


def with_condition(fix: str) -> str:
    """Turn a repair into advice if the owner must confirm something before pasting it."""
    if not (isinstance(fix, Fix) and (condition := condition_of(fix.data.kinds))):
        return fix
    # A fix that is joined with advice is not a complete repair, but it can still be pasted.
    changes_setting = fix.is_pasteable and any(map(SETTING_CONDITIONS.get, fix.data.kinds))
    return fix.as_advice(condition) if is_repair(fix) or changes_setting else fix


def label_of(fix: str) -> str:
    """Return ``fix`` or ``inspect``."""
    return FIX if is_repair(with_condition(fix)) else INSPECT


def for_pasting(fix: str) -> str:
    """Return a suggestion as it is printed, after its condition if it has one.

    The ``on HOST:`` before a command moves into a comment, where a shell ignores it.
    """
    fix = with_condition(fix)
    parsed = Fix.parse(fix)
    if not (parsed.data.host and parsed.is_pasteable):
        return fix
    return parsed._with(host="", note=_join_notes((f"on {parsed.data.host}", parsed.data.note)))


def split_fix(text: str) -> tuple[str, str]:
    """Return the problem and the suggestion of a stored text that has both."""
    match = next(filter(None, (pattern.fullmatch(text) for pattern in _AT_END)), None)
    return (match[1], match[2]) if match else (text, "")


def condition_of(kinds: Collection[str]) -> str:
    """Return the words that precede a fix of these kinds, or "" if it can be pasted as it is."""
    settings = [condition for kind, condition in SETTING_CONDITIONS.items() if kind in kinds]
    starts = [condition for kind, condition in _START_CONDITIONS.items() if kind in kinds]
    return ", and ".join(dict.fromkeys(settings + starts[:1]))
