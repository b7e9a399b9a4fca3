"""Select what a report shows: each site's latest results, the latest run, and all earlier drills.

A drill of format 1 lacks its test's result, so the worse of that and its own verdict counts.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from blackstart.drills.safety import journal
from blackstart.drills.safety.drill_cache import READ_ERRORS
from blackstart.errors import JournalError
from blackstart.model.results.verdict import Verdict, worst
from blackstart.model.site.site_kind import SiteKind
from blackstart.predict.power.page import saved_forecast_files
from blackstart.reports.drill.allure_results import drill_of, results_in
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import (
    DrillHighlights,
    hold_note,
    key_points_of,
)
from blackstart.reports.drill.latest_run import drills_of_latest_run
from blackstart.reports.drill.memory_curve import MemoryCurve, memory_curve_of
from blackstart.reports.drill.questions import describe_origin, rows_of_drill
from blackstart.reports.drill.sites import (
    ReportedSite,
    StatusReader,
    review_drills,
    review_real_site,
)
from blackstart.reports.drill.summary import DrillSummary, summary_of
from blackstart.reports.drill.timeline_table import DrillTimeline, timeline_of
from blackstart.reports.history.record import STORED_DRILLS, DrillHistoryEntry, StoredDrill
from blackstart.reports.questions import VerdictCategoryRow
from blackstart.reports.survival.model import ServiceSurvivalTable
lazy from blackstart.reports.survival.collect import survival_of_drills

BY_STATUS = {"passed": Verdict.PASS, "failed": Verdict.FAIL, "skipped": None}
MAX_DETAILED = 50
"""How many drills of the latest run are read in full, besides each scenario's latest result."""
FOUND = "blackstart.errors.Found: "
"""The prefix of a failed check's message, which Allure would count as a broken test."""


@dataclass(frozen=True, slots=True)
class DrillDetails:
    """What a report shows about a readable drill.

    Its recovery time counts from ``origin``, like the times in ``rows``.
    """

    summary: DrillSummary
    gist: DrillHighlights
    marks: tuple[str, ...]
    timeline: DrillTimeline | None
    hold_note: str = ""
    memory: MemoryCurve | None = None
    rows: tuple[VerdictCategoryRow, ...] = ()
    origin: str = ""


@dataclass(frozen=True, slots=True)
class ReportedDrill:
    """A drill in a report, without its samples. An earlier or unreadable one has no details."""

    directory: Path
    verdict: Verdict
    reason: str
    details: DrillDetails | None = None

    @property
    def has_open_fault(self) -> bool:
        """Whether the drill's fault may not have been reverted; a fault on twins ends with them."""
        summary = self.details.summary if self.details else None
        return summary is not None and bool(summary.open_faults) and not summary.twin


@dataclass(frozen=True, slots=True)
class ReportedTest:
    """A test without a drill, such as a check."""

    name: str
    verdict: Verdict
    reason: str


@dataclass(frozen=True, slots=True)
class ReportContents:
    """The drills and tests that a report shows, oldest first.

    - ``results``: pytest's Allure results.
    - ``drills``: the latest results and runs, and any drill that is unreadable or left a fault.
    - ``earlier``: all other drills.
    - ``latest_run``: the drills that the latest pytest run has left.
    - ``stored``: every readable drill, by directory.
    - ``forecasts``: the files with each site's latest power forecast.
    - ``survival``: what each site's services have survived in all of its real drills.
    """

    results: Sequence[Mapping[str, Any]]
    drills: Sequence[ReportedDrill]
    earlier: Sequence[ReportedDrill]
    tests: Sequence[ReportedTest]
    skipped: int
    kind: SiteKind
    sites: Sequence[ReportedSite]
    latest_run: Sequence[ReportedDrill]
    stored: Mapping[Path, StoredDrill]
    forecasts: Sequence[Path] = ()
    survival: Sequence[ServiceSurvivalTable] = ()

    @property
    def all_drills(self) -> Sequence[ReportedDrill]:
        """All drills, the oldest first."""
        return sorted((*self.earlier, *self.drills), key=lambda drill: drill.directory.name)


def load_report_contents(
    results: Path, drills: Path, since: float = 0.0, read_status: StatusReader | None = None
) -> ReportContents:
    """Read the Allure results and the stored drills of one kind: real, twin or simulated.

    If ``results`` has drills, or some began at the Unix time ``since`` or later, the report reviews
    the sites of the latest run; otherwise it reviews all sites. A simulation is not compared with
    earlier ones, because each may simulate other failures.
    """
    given = results_in(results)
    ended = {name: result for result in given if (name := drill_of(result)) is not None}
    kind, every = _read_drills(drills, ended, since)
    stored = {path: drill for path, drill in every.items() if isinstance(drill, StoredDrill)}
    reported = _reported_drills(stored, ended, since)
    run = drills_of_latest_run(stored, reported)
    reviewed = run if reported and kind is SiteKind.SIMULATED else stored
    sites = [
        review_real_site(site, stored, read_status)
        if kind is SiteKind.REAL
        else review_drills(site, (stored[path] for path in reviewed))
        for site in dict.fromkeys(stored[path].site for path in (run if reported else stored))
    ]
    current = {attempt.drill: attempt for site in sites for attempt in _current_drills(site)}
    detailed = set(run[-MAX_DETAILED:])
    shown = {
        path: _load_drill(path, ended.get(path.name), current.get(path.name))
        for path in every
        if path.name in current or path in detailed or path not in stored
    }
    earlier = {
        path: ReportedDrill(path, drill.attempt.verdict, drill.attempt.reason)
        for path, drill in stored.items()
        if path not in shown
    }
    damaged = [path for path in every if run and path not in stored and path > run[0]]
    names = {path.name for path in every}
    others = [result for result in given if drill_of(result) not in names]
    tests = [test for test in map(_parse_test_result, others) if test is not None]
    powered = {site.name for site in sites if kind is not SiteKind.TWIN}
    today = datetime.now(UTC).date()
    return ReportContents(
        results=given,
        drills=list(shown.values()),
        earlier=list(earlier.values()),
        tests=tests,
        skipped=len(others) - len(tests),
        kind=kind,
        sites=sites,
        latest_run=[shown.get(path) or earlier[path] for path in (*run, *damaged)],
        stored=stored,
        forecasts=[own for own in saved_forecast_files(drills) if not sites or own.stem in powered],
        survival=[
            survival_of_drills(site.name, drills, today, site.inventory)
            for site in sites
            if kind is SiteKind.REAL
        ],
    )


def _read_drills(
    drills: Path, names: Collection[str], since: float
) -> tuple[SiteKind, dict[Path, StoredDrill | Exception]]:
    """Return the drills of the latest run's kind, or else of the most real kind, oldest first."""
    try:
        kinds = [
            (kind, cache.read(file.parent for file in journal.journals(drills, kind)))
            for kind, cache in STORED_DRILLS.items()
        ]
    except JournalError:
        return SiteKind.REAL, {}
    return max(kinds, key=lambda own: (bool(_reported_drills(own[1], names, since)), bool(own[1])))


def _reported_drills(
    stored: Mapping[Path, StoredDrill | Exception], names: Collection[str], since: float
) -> list[Path]:
    return [
        path
        for path, drill in stored.items()
        if path.name in names
        or (isinstance(drill, StoredDrill) and drill.attempt.decided_in in names)
        or (isinstance(drill, StoredDrill) and 0 < int(since) <= drill.attempt.started.timestamp())
    ]


def _current_drills(site: ReportedSite) -> Iterator[DrillHistoryEntry]:
    for line, result in site.latest:
        yield from (result, line.newest_drill, line.deciding_drill)
        yield from (attempt for attempt in line.attempts if attempt.open_faults)


def _load_drill(
    directory: Path, result: Mapping[str, Any] | None, attempt: DrillHistoryEntry | None
) -> ReportedDrill:
    """Read a drill. ``attempt`` is its entry in the record, which later evidence may amend."""
    test = None if result is None else _parse_test_result(result)
    try:
        recorded = read_directory(directory)
        summary = summary_of(recorded)
        gist = key_points_of(recorded, summary)
    except READ_ERRORS as error:
        verdict = worst([Verdict.UNPROVEN, *([test.verdict] if test else [])])
        return ReportedDrill(directory, verdict, f"the drill's files cannot be read: {error}")
    reason = gist.cause
    if summary.verdict is Verdict.PASS and not summary.open_faults:
        reason = summary.reason
    test = test if summary.format == 1 else None
    verdict = worst([summary.verdict, *([test.verdict] if test else [])])
    if test is not None and verdict is not summary.verdict:
        reason = f"the scenario ended with: {test.reason}"
    elif attempt is not None and attempt.verdict is not summary.verdict:
        verdict, reason = attempt.verdict, attempt.reason
    details = DrillDetails(
        summary=summary,
        gist=gist,
        marks=recorded.verdict_qualifiers,
        timeline=timeline_of(recorded, summary),
        hold_note=hold_note(recorded, gist.facts),
        memory=memory_curve_of(recorded),
        rows=rows_of_drill(recorded, summary),
        origin=describe_origin(recorded),
    )
    return ReportedDrill(directory, verdict, reason, details)


def _parse_test_result(result: Mapping[str, Any]) -> ReportedTest | None:
    """Convert an Allure result to a ``ReportedTest``, or ``None`` if the test was skipped."""
    message = (result.get("statusDetails") or {}).get("message") or "no reason is recorded"
    verdict = BY_STATUS.get(result.get("status", ""), Verdict.UNPROVEN)
    if verdict is None:
        return None
    if message.startswith(FOUND):
        verdict = Verdict.FAIL
    reason = re.sub(r"^[\w.]+: ", "", message.strip())
    return ReportedTest(result["name"], verdict, "" if verdict is Verdict.PASS else reason)
