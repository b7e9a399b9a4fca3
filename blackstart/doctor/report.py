"""Which endpoints are reachable, for the terminal and as JSON: the verdict, then one line each."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich.console import Console
from rich.text import Text

from blackstart.invocation import program
from blackstart.model.reach import Reach, State, verdict_of
from blackstart.model.verdict import Verdict

LABEL_WIDTH = 10
_ORDER = (State.WRONG, State.AWAY, State.CLOSED, State.REACHED)
_COUNTED = {
    State.WRONG: "wrong or refused",
    State.AWAY: "not reached",
    State.CLOSED: "closed by the inventory",
    State.REACHED: "reached",
}
_STYLES = {
    State.WRONG: "bold red",
    State.AWAY: "bold yellow",
    State.CLOSED: "",
    State.REACHED: "green",
}
_DECIDED = {
    Verdict.PASS: "bold green",
    Verdict.FAIL: "bold red",
    Verdict.UNPROVEN: "bold yellow",
}
Line = tuple[str, str, str]
"""The label to search for, the text, the style."""


def document(site: str, taken_at: str, things: Sequence[Reach]) -> Mapping[str, Any]:
    """All of it as plain data."""
    return {
        "site": site,
        "taken_at": taken_at,
        "verdict": verdict_of(things).value,
        "things": [item.model_dump(mode="json") for item in in_order(things)],
    }


def in_order(things: Sequence[Reach]) -> tuple[Reach, ...]:
    """Sorted by urgency."""
    return tuple(sorted(things, key=lambda item: _ORDER.index(item.state)))


def show(console: Console, site: str, things: Sequence[Reach], inventory: str) -> None:
    """Print it without folding lines, so that commands can be copied."""
    for label, text, style in lines(site, things, inventory):
        begin = Text(f"{label:<{LABEL_WIDTH}}", style=style)
        console.print(Text.assemble(begin, text), soft_wrap=True)


def lines(site: str, things: Sequence[Reach], inventory: str) -> Iterator[Line]:
    """What to print, in order; ``inventory`` is the file, for the next command."""
    verdict = verdict_of(things)
    numbers = {state: sum(item.state is state for item in things) for state in _ORDER}
    counted = ", ".join(f"{numbers[state]} {_COUNTED[state]}" for state in _ORDER if numbers[state])
    yield verdict.value.upper(), f"{site}: {counted or 'nothing is declared'}", _DECIDED[verdict]
    for item in in_order(things):
        yield item.state.value, f"{item.thing}: {item.said}", _STYLES[item.state]
        if item.fix:
            yield "", f"  fix: {item.fix}", ""
    # What is away or refuses hides only its own part: verify says what that is.
    asked = "doctor" if verdict is Verdict.FAIL else "verify"
    yield "next", f"{program()} {asked} --inventory {shlex.quote(inventory)}", ""
