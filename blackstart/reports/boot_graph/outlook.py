"""Formats the predicted cold start for the terminal and as JSON.

The verdict comes first, then each cycle with its evidence and fix, the start order, the slowest
components, and the points of failure.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich.console import Console

from blackstart.forecast import report as forecast
from blackstart.forecast.expectation import Expectation
from blackstart.graph.cycles import Cycle
from blackstart.graph.failures import Shared
from blackstart.graph.outlook import Outlook
from blackstart.invocation import program
from blackstart.model.boot_graph import LinkKind, PartKind
from blackstart.model.quantities import format_duration
from blackstart.model.verdict import Verdict
from blackstart.reports.boot_graph.words import by_when, count_problems, kind_of, title
from blackstart.reports.text import join_first
from blackstart.ui.terminal import MOST, print_lines

_WORDS = {
    Verdict.PASS: ("GO", "bold green"),
    Verdict.FAIL: ("NO-GO", "bold red"),
    Verdict.UNPROVEN: ("UNPROVEN", "bold yellow"),
}
Line = tuple[str, str, str]
"""A line of terminal output: its label, its text and its style."""


def show(
    console: Console,
    told: Outlook,
    *,
    everything: bool,
    inventory: str = "FILE",
    expected: Expectation | None = None,
) -> None:
    """Print the predicted cold start; ``everything`` lifts the limit of five lines per label.

    ``inventory`` is the site's file, for the suggested command; ``expected`` adds the forecast
    recovery times.
    """
    print_lines(console, lines(told, None if everything else MOST, inventory, expected))


def lines(
    told: Outlook, most: int | None, inventory: str = "FILE", expected: Expectation | None = None
) -> Iterator[Line]:
    """Yield the lines of the terminal output, with at most ``most`` lines per label."""
    word, style = _WORDS[told.verdict]
    yield word, _headline(told), style
    for cycle in told.cycles:
        yield from _cycle(told, cycle)
    yield from _never(told, most)
    unread = ["; fix: ".join(filter(None, (it.problem, it.fix))) for it in told.unread]
    for gap in _first("unproven", unread, most):
        yield (*gap, "bold yellow")
    for label, text in (*_order(told), *_turns(told), *_path(told)):
        yield label, text, ""
    taken = [_takes(told, item.part, item.takes, item.groups) for item in told.failures]
    for label, text in _first("impact", taken, most):
        yield label, text, ""
    for pair in told.pairs:
        style = "" if pair.starts and not pair.domains else "bold yellow"
        yield "group", _pair(told, pair), style
    yield "times", _times(told), ""
    if expected is not None:
        for label, text in forecast.lines(expected, everything=most is None):
            yield label, text, ""
    yield "next", _next(told, inventory), ""


def _headline(told: Outlook) -> str:
    size = f"{len(told.graph.parts)} components, {len(told.graph.links)} dependencies"
    return f"cold start of {told.graph.site}: {', '.join([*count_problems(told), size])}"


def _cycle(told: Outlook, cycle: Cycle) -> Iterator[Line]:
    first, *others = [_title(told, part) for part in cycle.parts]
    chain = ", which waits for ".join([*reversed(others), first])
    yield "cycle", f"{first} {kind_of(cycle)}: it waits for {chain}", "bold red"
    for line in cycle.evidence:
        yield "", f"  because {line}", ""
    yield "", f"  fix: {cycle.fix}", ""


def _never(told: Outlook, most: int | None) -> Iterator[Line]:
    for part in told.graph.parts:
        if part.never is not None:
            said = f"{title(part)}: {part.never} ({'; '.join(part.evidence)})"
            yield "off", said, "bold red"
    if told.never:
        names = join_first([_title(told, part) for part in told.never], most)
        yield "never", f"would not start: {names}", "bold red"


def _order(told: Outlook) -> Iterator[tuple[str, str]]:
    label = "order"
    for stage in told.prediction.stages():
        last = max(stage.parts, key=lambda item: item.at_s)
        names = ", ".join(_title(told, item.part) for item in stage.parts)
        when = by_when(last)
        yield label, f"{stage.number}. {names}{f' ({when})' if when else ''}"
        label = ""


def _turns(told: Outlook) -> Iterator[tuple[str, str]]:
    """Yield each host's guests in start order, with the delays between them."""
    after = {link.before: link for link in told.graph.links if link.kind is LinkKind.AFTER}
    later = {link.after for link in after.values()}
    for part in told.graph.parts:
        if part.kind is not PartKind.START or part.id in later or part.id not in after:
            continue
        words, turn = [part.label], part.id
        while turn in after:
            link = after[turn]
            pause = f" +{format_duration(link.delay_s)}" if link.delay_s else ""
            turn = link.after
            words.append(f"{pause} > {told.graph.by_id[turn].label}")
        yield "guests", f"start order on {part.host}: {''.join(words)}"


def _path(told: Outlook) -> Iterator[tuple[str, str]]:
    """Yield the critical path: the chain of components up to the one that starts last."""
    steps: list[str] = []
    reached_s = 0.0
    for item in told.path:
        when = f" {by_when(item)}" if item.at_s > reached_s else ""
        steps.append(f"{_title(told, item.part)}{when}")
        reached_s = item.at_s
    if steps:
        yield "path", f"longest chain: {' > '.join(steps)}"


def _takes(told: Outlook, part: str, takes: Sequence[str], groups: Sequence[str]) -> str:
    names = join_first([_title(told, other) for other in takes], MOST)
    lost = f"; too few members remain in {', '.join(groups)}" if groups else ""
    return f"losing {_title(told, part)} also takes down {names}{lost}"


def _pair(told: Outlook, pair: Shared) -> str:
    who = f"{pair.name} (needs {pair.needed} of {', '.join(pair.members)})"
    if not pair.starts:
        return f"{who} would not start at all"
    if not pair.domains:
        return f"{who} has no shared point of failure once it is running"
    domains = "; ".join(
        f"losing {_title(told, item.part)} takes down {', '.join(item.takes)}"
        for item in pair.domains
    )
    return f"{who} has shared points of failure: {domains}"


def _times(told: Outlook) -> str:
    drills = sorted({own.drill for own in told.prediction.own.values()})
    if not drills:
        return "based only on configured delays, because no drill has booted a machine here yet"
    return f"counted from the return of power, as measured in {', '.join(drills)}"


def _next(told: Outlook, inventory: str) -> str:
    """Return the suggested next step, with a command that works with or without a checkout."""
    file = shlex.quote(inventory)
    if told.verdict is Verdict.FAIL:
        return "fix the problems above and run this command again; --svg OUT draws the graph"
    if told.verdict is Verdict.UNPROVEN:
        return f"to find out what could not be read, run: {program()} verify --inventory {file}"
    return f"{program()} drill scenarios/test_cold_start.py --inventory {file} --plan"


def _first(label: str, texts: Sequence[str], most: int | None) -> Iterator[tuple[str, str]]:
    yield from ((label, text) for text in texts[:most])
    if most is not None and len(texts) > most:
        yield "more", f"{len(texts) - most} more of these; --all shows them"


def _title(told: Outlook, part: str) -> str:
    return title(told.graph.by_id[part])


def document(told: Outlook) -> Mapping[str, Any]:
    """Return the predicted cold start as plain data, for JSON output."""
    return {
        "site": told.graph.site,
        "decision": _WORDS[told.verdict][0].lower(),
        "cycles": [
            {
                "kind": "deadlock" if cycle.deadlock else "too early",
                "parts": cycle.parts,
                "evidence": cycle.evidence,
                "fix": cycle.fix,
            }
            for cycle in told.cycles
        ],
        "never": told.never,
        **told.graph.model_dump(mode="json", include={"parts", "links", "unknown"}),
        "stages": [stage.model_dump(mode="json") for stage in told.prediction.stages()],
        "critical_path": [item.model_dump(mode="json") for item in told.path],
        "own_times": {
            part: own.model_dump(mode="json") for part, own in told.prediction.own.items()
        },
        "failures": [item.model_dump(mode="json") for item in told.failures],
        "pairs": [item.model_dump(mode="json") for item in told.pairs],
    }
