"""Build Allure's history from the stored drills, so that each run is in it once, with its reason.

Allure's own history, ``history.jsonl``, has an entry for each report. It supplies only the tests
that are not stored drills.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from allure_commons.model2 import Status
from allure_commons.utils import md5

from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.allure_results import STATUS, drill_of
from blackstart.reports.drill.contents import ReportContents
from blackstart.reports.drill.latest import LatestDrillResult
from blackstart.reports.history.record import DrillHistoryEntry
from blackstart.runtime.permissions import write_private

MAX_RUNS = 30
"""How many runs of a scenario are in Allure's history; the report has a page for each."""
MAX_REPORTS = 100
RECOVERY = "recovery"
_Point = dict[str, Any]


def history_id(result: Mapping[str, Any]) -> str:
    """Return the ID under which Allure 3 looks up a result's history."""
    counted = (own for own in result.get("parameters", ()) if not own.get("excluded"))
    ordered = sorted(counted, key=lambda own: own["name"].casefold())
    parameters = ",".join(f"{own['name']}:{own['value']}" for own in ordered)
    return f"{md5(result.get('testCaseId') or result.get('fullName', ''))}.{md5(parameters)}"


def stage_history(
    contents: ReportContents, latest: Mapping[str, LatestDrillResult], reports: Path, staged: Path
) -> None:
    """Write the history that Allure reads; ``reports`` is the file with that of past reports."""
    durations = {path.name: drill.duration_s for path, drill in contents.stored.items()}
    points = [
        _point_of_drill(key, line.scenario, attempt, durations.get(attempt.drill, 0.0))
        for key, (line, result) in latest.items()
        for attempt in line.attempts[-MAX_RUNS:]
        if attempt.drill != result.drill
    ]
    seen = {*durations, *(md5(result["uuid"]) for result in contents.results)}
    for point in _read_points(reports):
        own = {key: test for key, test in point["testResults"].items() if _run(test) not in seen}
        seen.update(map(_run, own.values()))
        if own:
            points.append(point | {"testResults": own, "metrics": {}})
    _write_points(staged, sorted(points, key=lambda point: point.get("timestamp", 0)))


def save_report(staged: Path, reports: Path) -> None:
    """Keep the entry that Allure has appended to ``staged``, unless it has no new result."""
    points = list(_read_points(reports))
    known = {_run(test) for point in points[-1:] for test in point["testResults"].values()}
    for new in list(_read_points(staged))[-1:]:
        if not known.issuperset(map(_run, new["testResults"].values())):
            _write_points(reports, [*points, new][-MAX_REPORTS:])


def _run(test: Mapping[str, Any]) -> str:
    return drill_of(test) or str(test.get("id"))


def _point_of_drill(key: str, name: str, attempt: DrillHistoryEntry, duration_s: float) -> _Point:
    start, duration = round(attempt.started.timestamp() * 1000), round(duration_s * 1000)
    test = {
        "id": md5(attempt.drill),
        "historyId": key,
        "name": name,
        "status": Status.SKIPPED if attempt.refused else STATUS[attempt.verdict],
        "start": start,
        "stop": start + duration,
        "duration": duration,
        "environment": "default",
    }
    if attempt.verdict is not Verdict.PASS:
        test["error"] = {"message": attempt.qualified_reason}
    return {
        "uuid": test["id"],
        "name": attempt.drill,
        "timestamp": start,
        "testResults": {key: test},
        "metrics": {metric.key: metric.value for metric in metrics_of(key, attempt)},
    }


class AllureMetric(NamedTuple):
    """A figure of one drill; ``workload`` is empty for its recovery time."""

    key: str
    group: str
    value: float
    workload: str = ""


def metrics_of(key: str, attempt: DrillHistoryEntry) -> Iterator[AllureMetric]:
    """Yield a drill's recovery time, and each workload's lost writes or failed requests."""
    if attempt.recovery_s is not None:
        yield AllureMetric(key, RECOVERY, attempt.recovery_s)
    for workload in attempt.workloads:
        if workload.harm is not None:
            yield AllureMetric(f"{key}.{md5(workload.name)}", *workload.harm, workload.name)


def _read_points(file: Path) -> Iterator[_Point]:
    for line in file.read_bytes().splitlines() if file.exists() else ():
        with suppress(ValueError, TypeError, LookupError):  # an interrupted write
            point = json.loads(line)
            yield point | {"testResults": dict(point["testResults"])}


def _write_points(file: Path, points: list[_Point]) -> None:
    write_private(file, "".join(f"{json.dumps(point)}\n" for point in points))
