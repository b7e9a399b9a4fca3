"""Amend a site's past drills with what its record has learned since they ended."""

from collections import Counter

from blackstart.model.results.verdict import Verdict
from blackstart.reports.findings.store import FindingStore
from blackstart.reports.findings.tracked_finding import CAUSE_GONE, OWNER, UNDECLARED
from blackstart.reports.history.record import (
    RECENT,
    DrillHistory,
    DrillHistoryEntry,
    ScenarioHistory,
    has_flaky_pass,
)


def amended(history: DrillHistory, book: FindingStore) -> DrillHistory:
    """Fail each drill whose boot failed later, and do not count a repaired failure as flakiness."""
    return history.model_copy(update={"lines": tuple(_amend(line, book) for line in history.lines)})


def _amend(line: ScenarioHistory, book: FindingStore) -> ScenarioHistory:
    failed = {boot.drill: boot.summary for boot in book.boots if boot.verdict is Verdict.FAIL}
    attempts = tuple(
        attempt.model_copy(update={"verdict": Verdict.FAIL, "reason": failed[attempt.drill]})
        if attempt.drill in failed and attempt.verdict is not Verdict.FAIL
        else attempt
        for attempt in line.attempts
    )
    recent = [own for own in line.attempts if own.verdict is not Verdict.UNPROVEN][-RECENT:]
    is_flaky = line.flaky and has_flaky_pass(_unexplained(recent, book))
    return line.model_copy(update={"attempts": attempts, "flaky": is_flaky})


def _unexplained(attempts: list[DrillHistoryEntry], book: FindingStore) -> list[DrillHistoryEntry]:
    """Drop the failures whose causes were removed. The owner's word counts unless they recur."""
    causes = {attempt.drill: book.findings_of(attempt.drill_with_cause) for attempt in attempts}
    openings = {(finding.id, finding.since) for own in causes.values() for finding in own}
    times_opened = Counter(finding_id for finding_id, _ in openings)

    def is_explained(attempt: DrillHistoryEntry) -> bool:
        return bool(causes[attempt.drill]) and all(
            finding.repaired_by == CAUSE_GONE
            or finding.closed_by == UNDECLARED
            or (OWNER in (finding.repaired_by, finding.closed_by) and times_opened[finding.id] == 1)
            for finding in causes[attempt.drill]
        )

    return [attempt for attempt in attempts if not is_explained(attempt)]
