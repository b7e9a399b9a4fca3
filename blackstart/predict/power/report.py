"""Format the power forecast for the terminal and as JSON.

The order is: the decision, the outcome for each outage length, the battery, the shortest outage
sequence that leaves a machine off, what is unproven, and the source of each input.
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from typing import Any

from rich.console import Console

from blackstart.model.outages.power_history import describe_power_history
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.verdict import Verdict
from blackstart.predict.power.forecast import (
    Kind,
    PowerForecast,
    PowerProblem,
    describe_gaps_by_reason,
    format_input_with_source,
)
from blackstart.predict.power.model import FormattedSimulationInput
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.terminal import Line, print_line

RED, YELLOW = "bold red", "bold yellow"
DECISIONS = {
    Verdict.PASS: ("GO", "bold green"),
    Verdict.FAIL: ("NO-GO", RED),
    Verdict.UNPROVEN: ("UNPROVEN", YELLOW),
}


def headline(forecast: PowerForecast) -> tuple[str, str]:
    """Return the decision and a one-line summary of its reasons."""
    windows = forecast.outlook.windows
    late = {it.machines[0] for it in forecast.problems("battery", "cut", "nas")}
    late |= {name for it in windows for name, loss in it.hard_cut.items() if not loss.expected}
    counts = (
        (sum(bool(it.lost) for it in windows), "dead window", "dead windows"),
        (len(late), "machine does not shut down in time", "machines do not shut down in time"),
        (len({gap.machine for gap in forecast.gaps()}), "machine unproven", "machines unproven"),
    )
    parts = [f"{count} {one if count == 1 else many}" for count, one, many in counts if count]
    if forecast.problems("history") and not any(it.lost for it in windows):
        parts.insert(0, "at least one sequence of outages leaves a machine off")
    reasons = ", ".join(parts) or "everything comes back, whenever mains power returns"
    return DECISIONS[forecast.verdict][0], f"power failure on {forecast.site}: {reasons}"


def explanation_sentences(forecast: PowerForecast) -> list[str]:
    """Return the explanation that accompanies the chart, in the SVG file and on the pages."""
    texts = [problem.text for problem in forecast.problems()]
    if forecast.outlook.shortest is None and not forecast.has_unread_hosts:
        texts.append(_describe_no_machine_left_off(forecast))
    return [*texts, *(f"Unproven for {text}" for text in describe_gaps_by_reason(forecast.gaps()))]


def show(console: Console, forecast: PowerForecast, *, everything: bool) -> None:
    """Print the forecast; without ``everything``, list only the main inputs."""
    for label, text, style in _report_lines(forecast, everything=everything):
        print_line(console, label, text, style)


def _report_lines(forecast: PowerForecast, *, everything: bool) -> Iterator[Line]:
    outlook = forecast.outlook
    explained: set[str] = set()
    yield *headline(forecast), DECISIONS[forecast.verdict][1]
    problems = iter(forecast.problems("window"))
    for window in outlook.windows:
        if window.has_unexpected_loss:
            label = "dead" if window.lost else "hard cut"
            yield from _problem_lines(label, next(problems), explained)
            if window.close_calls:
                names = ", ".join(window.close_calls)
                yield "", f"  the outcome for {names} depends on when the UPS monitors poll", ""
        elif window.unproven or window.close_calls:
            yield "unknown", str(window), YELLOW
        else:
            yield "expected" if window.hard_cut else "safe", str(window), ""
    for need in outlook.needs:
        if not need.battery_runs_out and (need.needs_s, need.gives_s) != (None, None):
            yield "battery", str(need), YELLOW * bool(need.unproven)
    labels: Mapping[Kind, str] = {
        "battery": "too short",
        "cut": "outlets",
        "nas": "nas",
        "history": "sequence",
    }
    for kind, label in labels.items():
        for problem in forecast.problems(kind):
            yield from _problem_lines(label, problem, explained)
    if outlook.shortest is None and not forecast.has_unread_hosts:
        yield "sequence", _describe_no_machine_left_off(forecast), ""
    yield from (("unproven", text, YELLOW) for text in describe_gaps_by_reason(forecast.gaps()))
    shown = [it for it in outlook.numbers if everything or _is_main_input(it)]
    yield from (("input", format_input_with_source(it), "") for it in shown)
    if len(shown) < len(outlook.numbers):
        yield "more", f"{len(outlook.numbers) - len(shown)} more inputs; use --all to list them", ""
    yield "next", _next_step(forecast), ""


def _is_main_input(number: FormattedSimulationInput) -> bool:
    """Return whether an input is shown without ``--all``: UPS values and shutdown times."""
    return not number.cause and (number.of.startswith("ups/") or number.field == "stop_s")


def _problem_lines(label: str, problem: PowerProblem, explained: set[str]) -> Iterator[Line]:
    """Yield the lines for a problem, omitting reasons and fixes that are in ``explained``."""
    yield label, problem.text, RED
    for remedy in problem.remedies:
        reason = [f"  because {remedy.why}"]
        for text, lines in ((remedy.why, reason), (remedy.fix, fix_lines(remedy.fix))):
            if text and text not in explained:
                explained.add(text)
                yield from (("", line, "") for line in lines)


def _describe_no_machine_left_off(forecast: PowerForecast) -> str:
    verb = "is known to leave" if forecast.gaps() else "leaves"
    count = forecast.outlook.searched
    return f"None of the {count} simulated outage sequences {verb} a machine off."


def _next_step(forecast: PowerForecast) -> str:
    if forecast.verdict is Verdict.PASS:
        return blackstart_command("verify --before cold-start")
    first = (
        "apply a fix" if forecast.verdict is Verdict.FAIL else "resolve the unproven items above"
    )
    return f"{first}, then: {blackstart_command('power')}"


def document(forecast: PowerForecast) -> Mapping[str, Any]:
    """Return the whole forecast as JSON-compatible data."""
    outlook = forecast.outlook
    plain = outlook.model_dump(mode="json")
    for key, items in (("windows", outlook.windows), ("needs", outlook.needs)):
        plain[key] = [{"text": str(it), **it.model_dump(mode="json")} for it in items]
    if outlook.shortest is not None:
        plain["shortest"]["text"] = describe_power_history(outlook.shortest.history)
    return {
        "site": forecast.site,
        "decision": DECISIONS[forecast.verdict][0].lower(),
        "supplies": forecast.supplies,
        "machines": forecast.machines,
        "problems": [asdict(problem) for problem in forecast.problems()],
        "unproven": [asdict(gap) for gap in forecast.gaps()],
        **plain,
    }
