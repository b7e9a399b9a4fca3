"""Formats the results of ``doctor`` for the terminal and as JSON."""

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich.console import Console

from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState, verdict_of
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.runtime.invocation import program_command
from blackstart.ui.terminal import Line, print_lines

_ORDER = (
    ConnectivityState.WRONG,
    ConnectivityState.AWAY,
    ConnectivityState.CLOSED,
    ConnectivityState.REACHED,
)
_COUNT_LABELS = {
    ConnectivityState.WRONG: "wrong or refused",
    ConnectivityState.AWAY: "not reached",
    ConnectivityState.CLOSED: "closed by the inventory",
    ConnectivityState.REACHED: "reached",
}
_STATE_STYLES = {
    ConnectivityState.WRONG: "bold red",
    ConnectivityState.AWAY: "bold yellow",
    ConnectivityState.CLOSED: "",
    ConnectivityState.REACHED: "green",
}
_VERDICT_STYLES = {
    Verdict.PASS: "bold green",
    Verdict.FAIL: "bold red",
    Verdict.UNPROVEN: "bold yellow",
}


def to_json_data(
    site: str, taken_at: str, things: Sequence[ConnectivityResult]
) -> Mapping[str, Any]:
    """Return the verdict and every endpoint's result as data for JSON."""
    return {
        "site": site,
        "taken_at": taken_at,
        "verdict": verdict_of(things).value,
        "things": [item.model_dump(mode="json") for item in _sort_by_urgency(things)],
    }


def print_results(
    console: Console, inventory: Inventory, things: Sequence[ConnectivityResult], file: str
) -> None:
    """Print the verdict, the results and the next command. ``file`` is the inventory's path."""
    print_lines(console, _format_lines(inventory, things, file))


def _sort_by_urgency(things: Sequence[ConnectivityResult]) -> list[ConnectivityResult]:
    return sorted(things, key=lambda item: _ORDER.index(item.state))


def _format_lines(
    inventory: Inventory, things: Sequence[ConnectivityResult], file: str
) -> Iterator[Line]:
    verdict = verdict_of(things)
    counts = {state: sum(item.state is state for item in things) for state in _ORDER}
    summary = ", ".join(f"{counts[it]} {_COUNT_LABELS[it]}" for it in _ORDER if counts[it])
    headline = f"{inventory.site}: {summary or 'nothing is declared'}"
    yield verdict.value.upper(), headline, _VERDICT_STYLES[verdict]
    for group in _group_by_cause(inventory, _sort_by_urgency(things)):
        yield from _format_group(inventory, group)
    # An unreachable endpoint hides only some checks, and verify reports which.
    command = "doctor" if verdict is Verdict.FAIL else "verify"
    yield "next", f"{program_command()} {command} --inventory {shlex.quote(file)}", ""


def _group_by_cause(
    inventory: Inventory, things: Sequence[ConnectivityResult]
) -> list[list[ConnectivityResult]]:
    """Group the failures whose messages differ only in the name and address of their host."""
    groups: dict[object, list[ConnectivityResult]] = {}
    for index, item in enumerate(things):
        has_failed = item.state in (ConnectivityState.WRONG, ConnectivityState.AWAY)
        key = (item.state, _without_host(inventory, item, item.said)) if has_failed else index
        groups.setdefault(key, []).append(item)
    return list(groups.values())


def _format_group(inventory: Inventory, group: Sequence[ConnectivityResult]) -> Iterator[Line]:
    """Yield the output lines for endpoints that failed for the same reason.

    These are the reason, each distinct fix, and the names of the other endpoints.
    """
    first, *others = group
    yield first.state.value, f"{first.thing}: {first.said}", _STATE_STYLES[first.state]
    fixes: dict[str, str] = {}
    for item in group:
        if item.fix and item.fix not in item.said:
            fixes.setdefault(_without_host(inventory, item, item.fix), item.fix)
    for fix in fixes.values():
        yield from (("", line, "") for line in fix_lines(fix))
    if others:
        yield "", f"  the same applies to: {', '.join(item.thing for item in others)}", ""


def _without_host(inventory: Inventory, item: ConnectivityResult, text: str) -> str:
    """Remove the name and address of the endpoint's host from a message."""
    name = item.thing.rpartition(" ")[2]
    host = inventory.nodes.get(name) or inventory.guests.get(name)
    if host is None:
        return text
    either = f"{re.escape(name)}|{re.escape(str(host.address))}"
    return re.sub(rf"(?<![\w-])(?:{either})(?![\w-])", "", text)
