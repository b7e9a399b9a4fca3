"""Drills, findings and the last ``verify`` as metrics for the textfile collector of node_exporter.

Names and units follow the conventions of Prometheus: base units, points in time instead of ages
(``time() - METRIC`` is the age now), and a series of 0 or 1 for each verdict.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from pathlib import Path
from typing import Any

from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.reports.findings.book import Book
from blackstart.reports.findings.table import overdue
from blackstart.reports.history.record import History, Line

DECISIONS = ("go", "no-go", "unproven")
"""The words of ``verify`` for its verdict."""
Labels = Mapping[str, str]


@dataclass
class Gauge:
    """One metric: its name, what it says, and its series."""

    name: str
    about: str
    series: list[tuple[Labels, float]] = field(default_factory=list)

    def __str__(self) -> str:
        lines = [f"# HELP {self.name} {self.about}", f"# TYPE {self.name} gauge"]
        for labels, value in self.series:
            named = ",".join(f'{key}="{_escaped(text)}"' for key, text in labels.items())
            lines.append(f"{self.name}{{{named}}} {value!r}")
        return "\n".join(lines) + "\n"


def _escaped(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n").replace('"', '\\"')


@dataclass(frozen=True, slots=True)
class Decided:
    """The last decision of ``verify``, and for which act; ``cause`` is what is first against it."""

    act: str
    decision: str
    at: datetime
    cause: str = ""


def last_decision(kept: Path) -> Decided | None:
    """The decision in a file that ``verify`` keeps; ``None`` without a readable one."""
    try:
        document = json.loads(kept.read_bytes())
        at = datetime.fromisoformat(document["taken_at"])
        first: dict[str, Any] = next(iter(document.get("findings", ())), {})
        cause = "" if document["decision"] == DECISIONS[0] else str(first.get("problem", ""))
        return Decided(document["act"] or "any", document["decision"], at, cause)
    except (OSError, ValueError, LookupError, TypeError, AttributeError):
        return None


def metrics(
    inventory: Inventory, history: History, book: Book, decided: Decided | None, today: date
) -> str:
    """All metrics of a site, as text; those without a series are left out."""
    site = {"site": inventory.site}
    late = overdue(book, inventory, today)
    found = [
        *_drills(site, history.lines),
        Gauge(
            "blackstart_findings_open",
            "Findings that no later run has shown green.",
            [(site, len(book.open))],
        ),
        Gauge(
            "blackstart_findings_overdue",
            "Open findings past their date when this was written.",
            [(site, len(late))],
        ),
        Gauge(
            "blackstart_findings_next_due_timestamp_seconds",
            "When the next open finding is or became overdue.",
            [(site, at) for at in _next_due(book, inventory, today)],
        ),
    ]
    if decided is not None:
        act = {**site, "act": decided.act}
        found += [
            Gauge(
                "blackstart_verify_decision",
                "1 for the decision of the last verify.",
                [({**act, "decision": it}, float(it == decided.decision)) for it in DECISIONS],
            ),
            Gauge(
                "blackstart_verify_last_run_timestamp_seconds",
                "When verify ran last.",
                [(act, decided.at.timestamp())],
            ),
        ]
    return "".join(str(gauge) for gauge in found if gauge.series)


def _drills(site: Labels, lines: Iterable[Line]) -> tuple[Gauge, ...]:
    verdict = Gauge("blackstart_drill_verdict", "1 for the verdict of the last drill.")
    recovery = Gauge(
        "blackstart_drill_recovery_seconds",
        "Until everything was back for good in the last drill.",
    )
    budget = Gauge("blackstart_drill_budget_seconds", "Within which everything must be back.")
    last = Gauge("blackstart_drill_last_run_timestamp_seconds", "When the last drill began.")
    proven = Gauge(
        "blackstart_drill_last_pass_timestamp_seconds",
        "When the last drill that passed began; 0 without one.",
    )
    for line in lines:
        labels = {
            **site,
            "scenario": line.scenario,
            "fault": line.fault,
            "target": ",".join(line.targets),
        }
        verdict.series += [
            ({**labels, "verdict": it.value}, float(it is line.last.verdict)) for it in Verdict
        ]
        if line.last.recovery_s is not None:
            recovery.series.append((labels, line.last.recovery_s))
        budget.series.append((labels, line.last.budget_s))
        last.series.append((labels, line.last.started.timestamp()))
        proven.series.append((labels, line.proven.timestamp() if line.proven else 0.0))
    return verdict, recovery, budget, last, proven


def _next_due(book: Book, inventory: Inventory, today: date) -> tuple[float, ...]:
    """The end of the earliest due day of an open finding that is not set aside."""
    days = [
        item.due
        for item in book.open
        if item.due is not None and not item.set_aside(inventory, today)
    ]
    ends = (datetime.combine(day, time(), UTC) + timedelta(days=1) for day in sorted(days)[:1])
    return tuple(end.timestamp() for end in ends)
