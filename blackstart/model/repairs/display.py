"""Format a suggestion for display. Every view uses these, so no ``fix:`` lacks its assumption."""

from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from blackstart.model.results.fix_text import changing_commands
from blackstart.model.results.fixes import FIX, Fix, for_pasting, label_of, with_condition
lazy from blackstart.model.repairs.catalogue import assumptions_of, undo_steps_of

ASSUMES = "assumes"
UNDO = "Undo"
"""The label of a ``Step`` that reverts a fix."""
DEFAULT_ASSUMPTION = "What this command changes was not set up on purpose."
"""The assumption of a fix without a known kind, such as that of a user's check."""


class Step(NamedTuple):
    """An instruction on a page. Its ``command`` can be pasted as it is."""

    label: str
    text: str = ""
    command: str = ""


def _assumptions(fix: str) -> list[str]:
    """Return what a ``fix:`` assumes. A call of blackstart itself assumes nothing."""
    if label_of(fix) != FIX:
        return []
    return assumptions_of(fix) or ([DEFAULT_ASSUMPTION] if any(changing_commands(fix)) else [])


def fix_fields(fix: str, *, detailed: bool = False) -> list[tuple[str, str]]:
    """Return the label and text of a suggestion, followed by those of a fix's assumption.

    ``detailed`` adds what the commands in advice assume, and how to undo each change.
    """
    assumptions = (detailed and assumptions_of(fix)) or _assumptions(fix)
    fields = [(label_of(fix), for_pasting(fix))]
    fields += [(ASSUMES, " ".join(assumptions))] if assumptions else []
    return fields + [("undo", step) for step in undo_steps_of(fix) if detailed]


def fix_steps(fix: str) -> Iterator[Step]:
    """Yield a suggestion for a page, with its commands apart from the words that precede them."""
    if not fix:
        return
    (label, text), *details = fix_fields(fix, detailed=True)
    data = Fix.parse(with_condition(fix)).data
    commands = Fix(replace(data, preface="", kinds=()))
    if commands.is_pasteable:
        yield Step(label.capitalize(), data.preface, for_pasting(commands))
    else:
        yield Step(label.capitalize(), text)
    yield from (Step(name.capitalize(), detail) for name, detail in details)


def fix_lines(fix: str, indent: str = "  ") -> list[str]:
    """Return an ``inspect:`` line, or a ``fix:`` line and an ``assumes:`` line."""
    return [f"{indent}{label}: {text}" for label, text in fix_fields(fix)]


def append_fix(text: str, fix: str) -> str:
    """Return a problem and its suggestion, if it has one, as one text that ends with the latter."""
    if clauses := [sentence[0].lower() + sentence[1:-1] for sentence in _assumptions(fix)]:
        text += f"; the fix assumes that {', and that '.join(clauses)}"
    return f"{text}; {label_of(fix)}: {with_condition(fix)}" if fix else text
