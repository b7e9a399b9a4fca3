"""Formats the predicted cold start for the terminal and as JSON.

The verdict comes first, then each cycle with its evidence and fix, the start order, the slowest
components, and the points of failure.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from rich.console import Console

from blackstart.model.outages.boot_graph import (
    BootDependency,
    BootDependencyKind,
    BootGraphPartKind,
    LateDependencyRisk,
)
from blackstart.model.repairs.display import append_fix, fix_lines
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.model.values.printable import printable
from blackstart.model.values.text import join_first
from blackstart.predict.forecast import report as forecast
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.graph.cycles import BootDependencyCycle
from blackstart.predict.graph.failures import SharedFailurePoints
from blackstart.predict.graph.outlook import ColdStartAnalysis
from blackstart.reports.boot_graph.labels import (
    count_problems,
    describe_cycle_effect,
    format_time_bound,
    provider_title,
    title,
)
from blackstart.runtime.invocation import program_command
from blackstart.ui.terminal import MOST, Line, print_lines

_WORDS = {
    Verdict.PASS: ("GO", "bold green"),
    Verdict.FAIL: ("NO-GO", "bold red"),
    Verdict.UNPROVEN: ("UNPROVEN", "bold yellow"),
}


def print_outlook(
    console: Console,
    outlook: ColdStartAnalysis,
    *,
    everything: bool,
    inventory: str = "FILE",
    expected: ExplainedForecast | None = None,
) -> None:
    """Print the predicted cold start; ``everything`` lifts the limit of five lines per label.

    ``inventory`` is the site's file, for the suggested command; ``expected`` adds the forecast
    recovery times.
    """
    print_lines(console, outlook_lines(outlook, None if everything else MOST, inventory, expected))


def outlook_lines(
    outlook: ColdStartAnalysis,
    most: int | None,
    inventory: str = "FILE",
    expected: ExplainedForecast | None = None,
) -> Iterator[Line]:
    """Yield the lines of the terminal output, with at most ``most`` lines per label."""
    word, style = _WORDS[outlook.verdict]
    yield word, _format_headline(outlook), style
    for cycle in outlook.cycles:
        yield from _cycle_lines(outlook, cycle)
    yield from _never_starting_lines(outlook, most)
    for link in outlook.races:
        yield "race", printable(f"{outlook.graph.by_id[link.after].host}: {link.why}"), "bold red"
    unread = [append_fix(cause.problem, cause.fix) for cause in outlook.unreadable_reasons]
    yield from _limit_lines("unproven", unread, most, "bold yellow")
    yield from _stage_lines(outlook)
    yield from _guest_start_order_lines(outlook)
    yield from _critical_path_lines(outlook)
    taken = [
        _describe_failure_impact(outlook, item.part, item.takes, item.groups)
        for item in outlook.failures
    ]
    yield from _limit_lines("impact", taken, most)
    for pair in outlook.pairs:
        style = "" if pair.starts and not pair.domains else "bold yellow"
        yield "group", _describe_redundant_group(outlook, pair), style
    yield from _observed_lines(outlook, most)
    yield "times", _describe_source_of_times(outlook), ""
    if expected is not None:
        for label, text in forecast.lines(expected, everything=most is None):
            yield label, text, ""
    yield "next", _suggest_next_step(outlook, inventory), ""


def _format_headline(outlook: ColdStartAnalysis) -> str:
    size = f"{len(outlook.graph.parts)} components, {len(outlook.graph.links)} dependencies"
    return f"cold start of {outlook.graph.site}: {', '.join([*count_problems(outlook), size])}"


def _cycle_lines(outlook: ColdStartAnalysis, cycle: BootDependencyCycle) -> Iterator[Line]:
    first, *others = [_part_title(outlook, part) for part in cycle.parts]
    chain = ", which waits for ".join([*reversed(others), first])
    yield "cycle", f"{first} {describe_cycle_effect(cycle)}: it waits for {chain}", "bold red"
    for line in cycle.evidence:
        yield "", f"  because {line}", ""
    yield from (("", line, "") for line in fix_lines(cycle.fix))


def _never_starting_lines(outlook: ColdStartAnalysis, most: int | None) -> Iterator[Line]:
    for part in outlook.graph.parts:
        if part.never is not None:
            said = f"{title(part)}: {part.never} ({'; '.join(part.evidence)})"
            yield "off", said, "bold red"
    if outlook.never:
        names = join_first([_part_title(outlook, part) for part in outlook.never], most)
        yield "never", f"would not start: {names}", "bold red"


def _observed_lines(outlook: ColdStartAnalysis, most: int | None) -> Iterator[Line]:
    """Yield the observed dependencies that are not open races, labelled with their order."""
    for order in LateDependencyRisk:
        if order is not LateDependencyRisk.RACE:
            links = (link for link in outlook.graph.uses if link.order is order)
            yield from _limit_lines(order, [_describe_use(outlook, link) for link in links], most)
    texts = [f"what the services on {host} use: {why}" for host, why in outlook.unobserved.items()]
    yield from _limit_lines("not read", [*map(printable, texts)], most)


def _describe_use(outlook: ColdStartAnalysis, link: BootDependency) -> str:
    consumer, provider = outlook.graph.by_id[link.after], outlook.graph.by_id[link.before]
    text = f"{title(consumer)} uses {provider_title(provider, consumer)} ({link.why})"
    needs_evidence = link.order in (LateDependencyRisk.TESTED, LateDependencyRisk.UNKNOWN)
    return printable(f"{text}; {link.evidence[0]}" if needs_evidence else text)


def _stage_lines(outlook: ColdStartAnalysis) -> Iterator[Line]:
    label = "order"
    for stage in outlook.prediction.stages():
        last = max(stage.parts, key=lambda item: item.at_s)
        names = ", ".join(_part_title(outlook, item.part) for item in stage.parts)
        when = format_time_bound(last)
        yield label, f"{stage.number}. {names}{f' ({when})' if when else ''}", ""
        label = ""


def _guest_start_order_lines(outlook: ColdStartAnalysis) -> Iterator[Line]:
    """Yield each host's guests in start order, with the delays between them."""
    after = {
        link.before: link for link in outlook.graph.links if link.kind is BootDependencyKind.AFTER
    }
    later = {link.after for link in after.values()}
    for part in outlook.graph.parts:
        if part.kind is not BootGraphPartKind.START or part.id in later or part.id not in after:
            continue
        words, turn = [part.label], part.id
        while turn in after:
            link = after[turn]
            pause = f" +{format_duration(link.delay_s)}" if link.delay_s else ""
            turn = link.after
            words.append(f"{pause} > {outlook.graph.by_id[turn].label}")
        yield "guests", f"start order on {part.host}: {''.join(words)}", ""


def _critical_path_lines(outlook: ColdStartAnalysis) -> Iterator[Line]:
    """Yield the critical path: the chain of components up to the one that starts last."""
    steps: list[str] = []
    reached_s = 0.0
    for item in outlook.path:
        when = f" {format_time_bound(item)}" if item.at_s > reached_s else ""
        steps.append(f"{_part_title(outlook, item.part)}{when}")
        reached_s = item.at_s
    if steps:
        yield "path", f"longest chain: {' > '.join(steps)}", ""


def _describe_failure_impact(
    outlook: ColdStartAnalysis, part: str, takes: Sequence[str], groups: Sequence[str]
) -> str:
    names = join_first([_part_title(outlook, other) for other in takes], MOST)
    lost = f"; too few members remain in {', '.join(groups)}" if groups else ""
    return f"losing {_part_title(outlook, part)} also takes down {names}{lost}"


def _describe_redundant_group(outlook: ColdStartAnalysis, pair: SharedFailurePoints) -> str:
    who = f"{pair.name} (needs {pair.needed} of {', '.join(pair.members)})"
    if not pair.starts:
        return f"{who} would not start at all"
    if not pair.domains:
        return f"{who} has no shared point of failure once it is running"
    domains = "; ".join(
        f"losing {_part_title(outlook, item.part)} takes down {', '.join(item.takes)}"
        for item in pair.domains
    )
    return f"{who} has shared points of failure: {domains}"


def _describe_source_of_times(outlook: ColdStartAnalysis) -> str:
    drills = sorted({own.drill for own in outlook.prediction.own.values()})
    if not drills:
        return "based only on configured delays, because no drill has booted a machine here yet"
    return f"counted from the return of power, as measured in {', '.join(drills)}"


def _suggest_next_step(outlook: ColdStartAnalysis, inventory: str) -> str:
    """Return the suggested next step, with a command that works with or without a checkout."""
    file = shlex.quote(inventory)
    if outlook.races and not (outlook.cycles or outlook.never):
        return f"to see the fixes, run: {program_command()} verify --inventory {file}"
    if outlook.verdict is Verdict.FAIL:
        return "fix the problems above and run this command again; --svg OUT draws the graph"
    if outlook.verdict is Verdict.UNPROVEN:
        return (
            f"to find out what could not be read, run: {program_command()} verify "
            f"--inventory {file}"
        )
    return f"{program_command()} drill scenarios/test_cold_start.py --inventory {file} --plan"


def _limit_lines(
    label: str, texts: Sequence[str], most: int | None, style: str = ""
) -> Iterator[Line]:
    yield from ((label, text, style) for text in texts[:most])
    if most is not None and len(texts) > most:
        yield "more", f"{len(texts) - most} more of these; --all shows them", style


def _part_title(outlook: ColdStartAnalysis, part: str) -> str:
    return title(outlook.graph.by_id[part])


def outlook_as_json(outlook: ColdStartAnalysis) -> Mapping[str, Any]:
    """Return the predicted cold start as plain data, for JSON output."""
    return {
        "site": outlook.graph.site,
        "decision": _WORDS[outlook.verdict][0].lower(),
        "cycles": [
            {
                "kind": "deadlock" if cycle.deadlock else "too early",
                "parts": cycle.parts,
                "evidence": cycle.evidence,
                "fix": cycle.fix,
            }
            for cycle in outlook.cycles
        ],
        "never": outlook.never,
        "unobserved": outlook.unobserved,
        **outlook.graph.model_dump(mode="json", include={"parts", "links", "unknown"}),
        "stages": [stage.model_dump(mode="json") for stage in outlook.prediction.stages()],
        "critical_path": [item.model_dump(mode="json") for item in outlook.path],
        "own_times": {
            part: own.model_dump(mode="json") for part, own in outlook.prediction.own.items()
        },
        "failures": [item.model_dump(mode="json") for item in outlook.failures],
        "pairs": [item.model_dump(mode="json") for item in outlook.pairs],
    }
