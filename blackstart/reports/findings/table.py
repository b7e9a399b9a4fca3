"""Format findings for the terminal, for notifications and as JSON."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.text import Text
lazy from rich.table import Table

from blackstart.model.results.reasons import with_plain_name
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.reports.colours import COLOURS
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.strengths import describe_settings
from blackstart.reports.findings.tracked_finding import VERIFY, FindingState, TrackedFinding
from blackstart.runtime.invocation import blackstart_command

MOST = 5
"""The number of overdue findings that a message lists; the rest are counted."""


def open_critical_findings(
    book: FindingStore, inventory: Inventory, today: date
) -> tuple[TrackedFinding, ...]:
    """Return the open critical findings that are neither repaired nor accepted."""
    return tuple(
        item
        for item in book.open_findings
        if item.blocks and not item.acceptance_reason(inventory, today)
    )


def overdue_findings(
    book: FindingStore, inventory: Inventory, today: date
) -> tuple[TrackedFinding, ...]:
    """Return the findings that are past their due date, the longest overdue first."""
    late = [item for item in book.findings if item.is_overdue(inventory, today)]
    return tuple(sorted(late, key=lambda item: (item.due or today, item.name)))


def describe_overdue_finding(item: TrackedFinding) -> str:
    """Describe an overdue finding in one line."""
    return f"{item.name}: {item.owner or 'no owner'}, due {item.due}"


def truncate_lines(lines: Sequence[str]) -> tuple[str, ...]:
    """Return the first five lines, and a count of the rest."""
    return (*lines[:MOST], *[f"{len(lines) - MOST} more"] * (len(lines) > MOST))


def verdict(book: FindingStore, inventory: Inventory, today: date) -> Verdict:
    """Return fail if a finding is overdue, and unproven before the first drill or ``verify``."""
    if overdue_findings(book, inventory, today):
        return Verdict.FAIL
    return Verdict.PASS if book.verified or book.drills or book.findings else Verdict.UNPROVEN


def findings_as_json(book: FindingStore, inventory: Inventory, today: date) -> Mapping[str, Any]:
    """Return the findings as plain data, closed ones included; times are ISO 8601."""
    return {
        "site": book.site,
        "verdict": verdict(book, inventory, today).value,
        "findings": [
            {
                "id": item.id,
                **item.model_dump(mode="json", exclude={"details", "original_id"}),
                "state": item.state.value,
                "overdue": item.is_overdue(inventory, today),
                "set_aside": item.acceptance_reason(inventory, today),
            }
            for item in book.findings
        ],
    }


def urgent_first(
    findings: Iterable[TrackedFinding], inventory: Inventory, today: date
) -> tuple[TrackedFinding, ...]:
    """Sort findings by severity and due date; accepted and closed ones come last."""
    return tuple(
        sorted(
            findings,
            key=lambda item: (
                item.closed is not None,
                bool(item.acceptance_reason(inventory, today)),
                not item.blocks,
                item.due or date.max,
                item.name,
            ),
        )
    )


def print_findings(
    console: Console, book: FindingStore, inventory: Inventory, today: date, *, everything: bool
) -> None:
    """Print the open findings, the most urgent first; with ``everything`` also closed ones."""
    word, colour = _worst_state(book, inventory, today)
    headline = Text(word, style=COLOURS[colour])
    counted = _format_finding_counts(book, inventory, today)
    console.print(Text.assemble(headline, f"  findings of {book.site}: {counted}"))
    shown = urgent_first(book.findings if everything else book.open_findings, inventory, today)
    if shown:
        console.print(_build_findings_table(shown, inventory, today))
    for finding in (finding for finding in shown if finding.custom_test):
        text = (
            f"{finding.id}: a pass of {finding.custom_test} on the same target closes it; "
            "if that test was renamed or deleted: "
        ) + blackstart_command(f"findings close {finding.id}")
        console.print(Text(text), soft_wrap=True)


def print_missing_record(console: Console, site: str, drills: Path) -> None:
    """Print that a site's findings are unknown, and where its record was expected."""
    text = (
        f"  findings of {site}: no record in {drills.parent}/; restore it or, if nothing has been "
        f"checked yet, start with: {blackstart_command('verify')}"
    )
    console.print(Text.assemble(("UNPROVEN", COLOURS[Verdict.UNPROVEN]), text), soft_wrap=True)


def _worst_state(book: FindingStore, inventory: Inventory, today: date) -> tuple[str, Verdict]:
    """Return the headline word for a site's findings, and the verdict that sets its colour."""
    if open_critical_findings(book, inventory, today):
        return "CRITICAL", Verdict.FAIL
    found = verdict(book, inventory, today)
    if found is not Verdict.PASS:
        return "OVERDUE" if found is Verdict.FAIL else "UNPROVEN", found
    if any(not item.acceptance_reason(inventory, today) for item in book.open_findings):
        return "ON TIME", Verdict.UNPROVEN  # the same word, but not in green
    return "ON TIME", Verdict.PASS


def _format_finding_counts(book: FindingStore, inventory: Inventory, today: date) -> str:
    active = [item for item in book.open_findings if not item.acceptance_reason(inventory, today)]
    counts = {
        "critical": len(open_critical_findings(book, inventory, today)),
        "awaiting a retest": sum(item.state is FindingState.REPAIRED for item in active),
        "overdue": len(overdue_findings(book, inventory, today)),
        "accepted": len(book.open_findings) - len(active),
    }
    parts = (f"{count} {label}" for label, count in counts.items() if count)
    return ", ".join([f"{len(book.open_findings)} open", *parts])


def _build_findings_table(
    shown: Iterable[TrackedFinding], inventory: Inventory, today: date
) -> Table:
    table = Table(box=None, pad_edge=False)
    for name in ("id", "finding", "state", "since", "owner", "due", "problem"):
        table.add_column(name, overflow="fold")
    for item in shown:
        late = item.is_overdue(inventory, today)
        due = f"{item.due}{' OVERDUE' * late}" if item.due else "-"
        table.add_row(
            item.id,
            Text(item.name if item.source == VERIFY else with_plain_name(item.name)),
            item.state.label,
            f"{item.since:%Y-%m-%d}",
            Text(item.owner or "-"),
            Text(due, style=COLOURS[Verdict.FAIL] if late else ""),
            Text(_describe_finding(item, inventory, today)),
        )
    return table


def _describe_finding(item: TrackedFinding, inventory: Inventory, today: date) -> str:
    """Return a finding's problem; if it is closed or accepted, say when or why instead."""
    if item.closed is not None:
        return f"closed {item.closed:%Y-%m-%d} by {item.closed_by}: {item.problem}"
    problem = item.describe(datetime.now(UTC))
    if settings := describe_settings(item):
        problem += f" (to close it, drill with {settings})"
    return item.acceptance_reason(inventory, today) or problem
