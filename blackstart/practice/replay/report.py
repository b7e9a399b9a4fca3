"""Incidents in the terminal: the list, and how well their outages were predicted.

One line for each drift, for ``grep``; legible without colour.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from blackstart.model.results.verdict import Verdict
from blackstart.model.values.durations import format_duration
from blackstart.practice.replay.judging import IncidentReplayOutcome, PredictionAccuracy
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.scoring import ReplayScore

_STYLES = {Verdict.PASS: "green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}
_WORDS = {Verdict.PASS: "as expected", Verdict.FAIL: "OTHERWISE", Verdict.UNPROVEN: "UNPROVEN"}
COLUMNS = ("", "incident", "drift", "decision", "found", "wrong", "unproven", "predicted", "time")
LABEL_WIDTH = 14


def cases_as_json(cases: Iterable[IncidentReplayCase]) -> list[Mapping[str, Any]]:
    """Return each drift as JSON data."""
    return [
        {
            "incident": case.incident,
            "drift": case.name,
            "changes": case.drift.changes,
            "before": case.drift.before,
            "decision": case.drift.decision,
            "red": [f"{claim.check} [{claim.target}]" for claim in case.drift.red],
            "drill": case.drift.drill.scenario if case.drift.drill else None,
            "predict_only": case.drift.predict_only,
        }
        for case in cases
    ]


def show_list(console: Console, cases: Iterable[IncidentReplayCase]) -> None:
    """Print each drift in two lines: what it changes, and the drill that demonstrates it."""
    for item in cases_as_json(cases):
        console.print(
            Text(f"{item['incident']} {item['drift']}: {item['changes']}"), soft_wrap=True
        )
        how = item["drill"] or f"predict only, {item['predict_only']}"
        if not item["red"] and item["drill"] is None and item["predict_only"] is None:
            how = "harmless"
        told = f"    before {item['before']}: {item['decision']}; {how}"
        console.print(Text(told), soft_wrap=True)


def print_score(console: Console, score: ReplayScore) -> None:
    """Print the table, then unexpected results, then precision and recall."""
    console.print(results_table(score.outcomes))
    for label, text, style in score_lines(score):
        console.print(
            Text.assemble(Text(f"{label:<{LABEL_WIDTH}}", style=style), text), soft_wrap=True
        )


def results_table(outcomes: Iterable[IncidentReplayOutcome]) -> Table:
    """Build the table of results, with one row for each drift."""
    found = Table(box=None, pad_edge=False)
    for name in COLUMNS:
        found.add_column(name, overflow="fold")
    for item in outcomes:
        verdict = Text(_WORDS[item.verdict], style=_STYLES[item.verdict])
        findings = item.findings
        had_to = len(findings.found) + len(findings.missed) + len(findings.unread)
        found.add_row(
            verdict,
            item.incident,
            item.drift,
            item.decision or "none",
            f"{len(findings.found)}/{had_to}",
            str(len(findings.wrong)),
            str(len(findings.unread)),
            _format_predicted(item.foresight),
            format_duration(item.took_s),
        )
    return found


def _format_predicted(told: PredictionAccuracy | None) -> str:
    if told is None:
        return "no drill"
    lost = len(told.foreseen) + len(told.surprised)
    return f"{len(told.foreseen)}/{lost}"


def score_lines(score: ReplayScore) -> Iterator[tuple[str, str, str]]:
    """Yield the label, text and style of each line below the table of results."""
    for item in score.outcomes:
        for reason in item.reasons:
            yield "unexpected", f"{item.incident} {item.drift}: {reason}", _STYLES[Verdict.FAIL]
        for gap in item.gaps:
            yield "unproven", f"{item.incident} {item.drift}: {gap}", _STYLES[Verdict.UNPROVEN]
    for name in score.missing:
        yield "not replayed", name, _STYLES[Verdict.UNPROVEN]
    yield (
        "checks",
        f"precision {score.checks_precision}, recall {score.checks_recall}, "
        f"{score.unread} unproven checks",
        "",
    )
    yield (
        "prediction",
        f"precision {score.prediction_precision}, recall {score.prediction_recall}, "
        f"{score.unjudged} unproven invariants",
        "",
    )
    took = format_duration(sum(item.took_s for item in score.outcomes))
    yield (
        "took",
        f"{took} for {len(score.outcomes)} drifts (deliberate misconfigurations), not "
        "counting resets",
        "",
    )
