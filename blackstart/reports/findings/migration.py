"""Bring the findings of earlier formats up to date."""

from collections.abc import Iterator
from pathlib import Path

from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.twin_drills import drill_directory
from blackstart.reports.findings.drill_runs import details_of_drill, read_summary, run_of_drill
from blackstart.reports.findings.strengths import STRONGER
from blackstart.reports.findings.tracked_finding import (
    ON_TWINS,
    VERIFY,
    CheckResultInRun,
    FailureDetails,
    TrackedFinding,
)


def with_drill_details(finding: TrackedFinding, drills: Path, site: str) -> TrackedFinding:
    """Migrate a drill's finding from format 1. If its drill is gone, it concerns the whole site."""
    if finding.source == VERIFY or finding.closed is not None or finding.details.drill:
        return finding
    details = FailureDetails(drill=finding.found_by, targets=(site,))
    if summary := read_summary(drill_directory(drills, finding.found_by)):
        details = details_of_drill(summary)
    return finding.model_copy(update={"details": details})


def with_identity(finding: TrackedFinding, drills: Path) -> TrackedFinding:
    """Add the identity of its scenario to a finding of format 6 or earlier, from its drill."""
    if not finding.details.drill:
        return finding
    summary = read_summary(drill_directory(drills, finding.details.drill))
    if summary is None or summary.scenario != finding.source.removesuffix(ON_TWINS):
        return finding
    return finding.with_details(test=summary.identity)


def split_by_cause(finding: TrackedFinding, drills: Path) -> Iterator[TrackedFinding]:
    """Yield one finding for each loss in a finding of format 5; the first keeps the ID."""
    if finding.source != VERIFY and not finding.failed_in:
        names = dict.fromkeys(filter(None, (finding.found_by, finding.details.drill)))
        finding = finding.model_copy(update={"failed_in": tuple(names)})
    causes = {} if finding.closed or finding.item else _causes(finding, drills)
    if not any(causes):
        yield finding
        return
    for index, (path, cause) in enumerate(causes.items()):
        update = {
            "item": path,
            "original_id": finding.id if index == 0 and "" not in causes else "",
            "problem": cause.problem,
            "severity": cause.severity,
            "fix": cause.fix,
            "details": cause.details.model_copy(update={"options": finding.details.options}),
        }
        yield finding.model_copy(update=update)


def _causes(finding: TrackedFinding, drills: Path) -> dict[str, CheckResultInRun]:
    if finding.source == VERIFY:
        return CheckResultInRun(Verdict.FAIL, details=finding.details).by_cause()
    directory = drill_directory(drills, finding.details.drill)
    summary = read_summary(directory)
    if summary is None or STRONGER in finding.problem:  # the latest drill lacks some of its losses
        return {}
    result = run_of_drill(summary, directory).said.get(finding.key[1:])
    return result.causes if result else {}
