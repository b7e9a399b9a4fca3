"""Convert stored drills to runs, with one failure for each independent cause."""

import hashlib
import json
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import dropwhile, filterfalse, islice, takewhile
from pathlib import Path

from blackstart.drills.safety import journal
from blackstart.drills.safety.journal_steps import FaultPlanned
from blackstart.drills.safety.scenario_id import REHEARSALS, function_of
from blackstart.errors import JournalError
from blackstart.model.faults import strength
from blackstart.model.results.finding import Severity
from blackstart.model.results.invariant_names import CAME_BACK
from blackstart.model.results.monitor_results import INVARIANT as MONITORS_AGREE
from blackstart.model.results.questions import is_symptom
from blackstart.model.results.reasons import OF_TEST, EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.site.inventory import Inventory
from blackstart.reports.drill.twin_drills import twin_drill_directories
from blackstart.reports.findings.tracked_finding import (
    ON_TWINS,
    CheckResultInRun,
    FailureDetails,
    RecordedRun,
    id_of,
)
lazy from blackstart.drills.faults.base import (
    AFFECTED,
    COMBINED,
    NOTICES,
    PREDICTIONS,
    FaultPlan,
)
lazy from blackstart.model.network.dhcp_clients import LEASE_CLIENTS
lazy from blackstart.model.results import offline
lazy from blackstart.model.results.fixes import (
    join_fixes,
)
lazy from blackstart.model.results.workloads import INVARIANTS as WORKLOAD_INVARIANTS
lazy from blackstart.observe.suites.judge import NAME as SUITE
lazy from blackstart.reports.drill.previous_times import fault_took_effect
lazy from blackstart.reports.drill.summary import DrillSummary, stored_summary
lazy from blackstart.reports.findings.declarations import is_explained_by

_LOST_GUEST = re.compile(r"hosts/[^/]+/guests/([^/]+)")
_GUEST_STATE = ("status", "booted", "interfaces")
_RENUMBERED = frozenset({"boot-order-as-predicted"})
"""Invariants whose targets are renumbered in each drill, so their findings belong to the site."""


def runs_of_drills(
    drills: Path, site: str, known: Collection[str], inventory: Inventory | None = None
) -> Iterator[tuple[str, RecordedRun | None]]:
    """Yield the name and ``RecordedRun`` of each of a site's drills, except those in ``known``.

    The run is ``None`` for a drill that was only planned. An unfinished drill is yielded with an
    empty name, and an unreadable one is skipped, so that neither becomes known and both are read
    again next time.
    """
    for directory in (file.parent for file in journal.journals(drills)):
        if directory.name in known:
            continue
        summary = read_summary(directory)
        if summary is not None and summary.site == site:
            run = None if summary.plan_only else run_of_drill(summary, directory, inventory)
            yield (directory.name if summary.complete else ""), run


def runs_of_twin_drills(
    drills: Path, site: str, known: Collection[str], inventory: Inventory | None = None
) -> Iterator[tuple[str, RecordedRun]]:
    """Yield the same as ``runs_of_drills`` for twin drills, whose names end in ``ON_TWINS``.

    Plans are omitted. So are unreadable drills, because they cannot hide a fault on the real site.
    """
    for directory in twin_drill_directories(drills):
        name = directory.name + ON_TWINS
        if name in known:
            continue
        summary = read_summary(directory)
        if summary is not None and summary.site == site and not summary.plan_only:
            yield (name if summary.complete else ""), run_of_drill(summary, directory, inventory)


def read_summary(directory: Path) -> DrillSummary | None:
    """Return a drill's summary, or ``None`` if the drill is missing or damaged."""
    try:
        return stored_summary(directory)
    except JournalError, ValueError, LookupError, OSError:
        return None


def time_span(summary: DrillSummary) -> tuple[datetime, datetime]:
    """Return when a drill began and ended."""
    began = datetime.fromisoformat(summary.started).astimezone(UTC)
    return began, began + timedelta(seconds=summary.duration_s)


def finding_ids(summary: DrillSummary) -> tuple[str, ...]:
    """Return IDs that the ``findings`` commands accept for the failures of a drill."""
    failures = filterfalse(_repeats_another, summary.judgements_with(Verdict.FAIL))
    ids = (
        id_of((_source(summary), failure.name, _target(summary, failure)), failure.path)
        for failure in failures
    )
    return tuple(dict.fromkeys(ids))


def details_of_drill(summary: DrillSummary) -> FailureDetails:
    """Return the details that all failures of a drill share."""
    suites = (judgement for judgement in summary.invariants if judgement.name == SUITE)
    arguments = dict.fromkeys(word for suite in suites for word in suite.evidence)
    options = (*arguments, *summary.strength.options())
    return FailureDetails(
        drill=summary.id,
        fault=summary.fault,
        targets=summary.targets,
        options=options,
        test=summary.identity,
    )


def retest_details(summary: DrillSummary, directory: Path) -> FailureDetails:
    """Return ``details_of_drill`` with the waivers without which a retest is refused.

    A waiver of the gate is not repeated: after a repair, it could only hide another blocker.
    """
    details = details_of_drill(summary)
    begins = journal.first_entries([directory / journal.FILE_NAME])
    waived = (pair for _, begin in begins for pair in begin.waived.items() if pair[0] != "blockers")
    waivers = (word for pair in waived for word in ("--waive", "=".join(pair)))
    return details.model_copy(update={"options": (*waivers, *details.options)})


def run_of_drill(
    summary: DrillSummary, directory: Path, inventory: Inventory | None = None
) -> RecordedRun:
    """Convert a drill to a ``RecordedRun``. For its passes, see ``_counts_passes``.

    With an inventory, a declared item that failed because of a host's loss is part of that loss.
    """
    grouped: dict[tuple[str, str], list[Judgement]] = {}
    for judgement in filterfalse(_repeats_another, summary.invariants):
        key = judgement.name, _target(summary, judgement)
        grouped.setdefault(key, []).append(judgement)
    plan = _plan_digest(summary, directory)
    details = retest_details(summary, directory).model_copy(update={"plan": plan})
    results = {key: _combine(summary, own, details) for key, own in grouped.items()}
    if inventory is not None:
        _fold_symptoms(results, summary, inventory)
    began, ended = time_span(summary)
    whole = summary.verdict is Verdict.PASS and fault_took_effect(summary)
    return RecordedRun(
        _source(summary),
        summary.id,
        ended,
        results,
        whole,
        summary.strength,
        plan,
        began,
        summary.identity,
        summary.targets,
    )


def _repeats_another(judgement: Judgement) -> bool:
    return is_symptom(judgement) or judgement.name == EngineVerdictReason.SAME_TEST


def _counts_passes(summary: DrillSummary) -> bool:
    """Return whether the fault took effect, and the test's own code ran to its end without error.

    Otherwise the fault may have been cut short, or another drill of the test may have failed.
    """
    has_test_problem = any(judgement.name in OF_TEST for judgement in summary.invariants)
    return fault_took_effect(summary) and summary.complete and not has_test_problem


def _source(summary: DrillSummary) -> str:
    return summary.scenario + ON_TWINS if summary.twin else summary.scenario


def _combine(
    summary: DrillSummary, judgements: Sequence[Judgement], details: FailureDetails
) -> CheckResultInRun:
    """Combine the judgements of one invariant on one target. A doubt opens a finding too."""
    verdicts = {judgement.verdict for judgement in judgements}
    monitors = summary.monitors if judgements[0].name == MONITORS_AGREE else None
    untested = monitors.untested if monitors else ()
    doubts = {row.path for host in summary.hosts for row in host.rows if row.result == "doubt"}
    by_path: dict[str, list[Judgement]] = {}
    for judgement in judgements:
        is_doubt = judgement.name == CAME_BACK and judgement.path in doubts
        if judgement.verdict is Verdict.FAIL or is_doubt:
            by_path.setdefault(judgement.path, []).append(judgement)
    if not by_path:
        verdict = worst(verdicts) if _counts_passes(summary) else Verdict.UNPROVEN
        return CheckResultInRun(verdict, unread=untested)
    causes = {path: _cause(summary, path, own, details) for path, own in by_path.items()}
    is_complete = _counts_passes(summary) and summary.hosts and Verdict.UNPROVEN not in verdicts
    return CheckResultInRun(Verdict.FAIL, causes=causes, unread=untested if is_complete else ("",))


def _cause(
    summary: DrillSummary, path: str, failures: Sequence[Judgement], details: FailureDetails
) -> CheckResultInRun:
    problem = "; ".join(dict.fromkeys(failure.problem for failure in failures))
    fix = join_fixes(failure.fix for failure in failures)
    # The undo has restarted what did not restart by itself, or has restored the internet.
    is_undone = failures[0].name in (EngineVerdictReason.NOT_HEALED, offline.INVARIANT)
    works = is_undone and summary.marks.reverted_at is not None
    update = {"paths": (path, *_consequences(summary, path)) if path else (), "works": works}
    # In another test, the same name may mean anything.
    if failures[0].name in (*summary.custom_invariants, *WORKLOAD_INVARIANTS):
        update["plan"] = ""
    if failures[0].name == EngineVerdictReason.SCENARIO and (several := summary.several):
        # An assertion may notice what an earlier drill of its test has lost.
        suspects = reversed(several.drills[: several.number_of(summary.id)])
        update["targets"] = tuple(
            dict.fromkeys(name for drill in suspects for name in drill.targets)
        )
    details = details.model_copy(update=update)
    severity = Severity.CRITICAL if failures[0].verdict is Verdict.FAIL else Severity.WARNING
    return CheckResultInRun(Verdict.FAIL, problem, severity, details, fix)


def _target(summary: DrillSummary, judgement: Judgement) -> str:
    return summary.site if judgement.name in _RENUMBERED else judgement.target


def _consequences(summary: DrillSummary, path: str) -> Iterator[str]:
    """Yield the paths of what followed from a loss; a host's table lists them below it."""
    rows = (row for host in summary.hosts for row in host.rows)
    below = islice(dropwhile(lambda row: (row.result, row.path) != ("lost", path), rows), 1, None)
    return (row.path for row in takewhile(lambda row: row.result == "consequence", below))


def _fold_symptoms(
    results: dict[tuple[str, str], CheckResultInRun], summary: DrillSummary, inventory: Inventory
) -> None:
    """Remove the failures that a loss explains, and let their IDs refer to that loss."""
    losses = [(result.causes, path) for result in results.values() for path in result.causes]
    guest = _only_changed_guest(summary, {path for _, path in losses})
    for key in [key for key, result in results.items() if result.causes.keys() == {""}]:
        symptom = ("guests-boot", guest) if guest and key[0] == "nothing-else-changed" else key
        for causes, path in losses:
            cause = causes[path]
            if is_explained_by(symptom, cause.details.paths, inventory):
                alias = id_of((_source(summary), *key))
                causes[path] = replace(cause, aliases=(*cause.aliases, alias))
                del results[key]
                break


def _only_changed_guest(summary: DrillSummary, lost: Collection[str]) -> str:
    """Return a lost guest if nothing has changed unexpectedly but the state of lost guests."""
    guests = {match[1] for path in lost if (match := _LOST_GUEST.fullmatch(path))}
    explained = {f"guests/{guest}/{fact}" for guest in guests for fact in _GUEST_STATE}
    changed = {change.path for change in summary.differences if change.result == "unexpected"}
    states = changed.difference(lost)
    return min(states).split("/")[1] if states and states <= explained else ""


def stored_plans(directory: Path) -> list[FaultPlan]:
    """Return the plans of a drill's faults; none if its journal cannot be read."""
    try:
        steps = journal.read(directory / journal.FILE_NAME).all(FaultPlanned)
        return [step.plan.parse() for step in steps]
    except JournalError, ValueError, LookupError:
        return []


def _plan_digest(summary: DrillSummary, directory: Path) -> str:
    """Identify a real drill's faults and targets, without their strength; empty if unknown."""
    if summary.twin or function_of(summary.scenario) in REHEARSALS:
        return ""
    plans = stored_plans(directory)
    faults = [
        (
            (plan.fault, plan.target, sorted(plan.stopped_units)),
            (plan.planned_downtime_s, plan.extra_downtime_s),
            {
                key: own
                for key, own in plan.parameters.items()
                if key not in _incidental_parameters()
            },
        )
        for plan in plans
    ]
    digest = hashlib.sha256(json.dumps(faults, sort_keys=True).encode())
    return digest.hexdigest()[:16] if plans else ""


def _incidental_parameters() -> tuple[str, ...]:
    """Return the parameters of a plan that do not make it another fault."""
    return NOTICES, PREDICTIONS, AFFECTED, COMBINED, LEASE_CLIENTS, strength.KEY
