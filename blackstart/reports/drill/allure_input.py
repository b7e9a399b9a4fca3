"""Prepare Allure's input: one result for each scenario and target, and its recovery time."""

import json
import shutil
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from allure_commons.model2 import Status

from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.allure_history import RECOVERY, history_id, metrics_of
from blackstart.reports.drill.allure_results import (
    FAILED_ROWS,
    STATUS,
    drill_of,
    results_in,
    write_result,
)
from blackstart.reports.drill.contents import ReportContents, ReportedDrill
from blackstart.reports.drill.directory import TIMELINE
from blackstart.reports.drill.files import write_files
from blackstart.reports.drill.latest import LatestDrillResult
from blackstart.reports.drill.summary import FILE_NAME as SUMMARY
from blackstart.reports.titles import drill_title
from blackstart.runtime.redaction import mask_record
from blackstart.ui.web import format_minute

_RESULTS = "*-result.json"


def stage_results(
    contents: ReportContents, results: Path, staged: Path
) -> dict[str, LatestDrillResult]:
    """Fill a new directory with the latest results, and return them by Allure's history ID.

    A drill keeps the result that pytest wrote, if that still exists. Other tests are copied.
    """
    _copy_results(results, staged)
    drills = {drill.directory.name: drill for drill in contents.all_drills}
    latest = {own.result.drill: own for site in contents.sites for own in site.latest}
    # A test with several drills is one result.
    latest = {
        name: newest for name, newest in latest.items() if newest.result.decided_in not in latest
    }
    # Not ``contents.results``: a run that has started since then has deleted those files.
    for name in (latest.keys() & drills.keys()) - set(map(drill_of, results_in(staged))):
        if (details := drills[name].details) is not None:
            _generate_result(drills[name].directory, details.summary.site, staged)
    readable = {directory.name for directory in contents.stored}
    by_id: dict[str, LatestDrillResult] = {}
    by_file = dict(zip(sorted(staged.glob(_RESULTS)), results_in(staged), strict=True))
    _distinguish_titles(by_file.values(), latest)
    for file, result in by_file.items():
        name = drill_of(result) or ""
        if name in latest:
            _annotate(result, drills[name], latest[name])
            if history_id(result) in by_id:  # the same test on another site is not a retry
                result["parameters"].append({"name": "drill", "value": name})
            by_id[history_id(result)] = latest[name]
            file.write_text(mask_record(json.dumps(result)))
        elif name in readable:
            file.unlink()
    for file, result in by_file.items():
        # Allure would show a skipped scenario, and its last drill only as a retry.
        if result.get("status") == Status.SKIPPED and history_id(result) in by_id:
            file.unlink(missing_ok=True)
    return by_id


def _copy_results(results: Path, staged: Path) -> None:
    """Copy pytest's results, or none of them if a new run deletes them meanwhile."""
    staged.mkdir()
    try:
        for file in results.glob("*"):
            if not file.is_dir():
                shutil.copy(file, staged)
    except FileNotFoundError:
        for file in staged.iterdir():
            file.unlink()


def _distinguish_titles(
    results: Iterable[dict[str, Any]], latest: Mapping[str, LatestDrillResult]
) -> None:
    """Append pytest's parameter ID to a title that several variants of a test share."""
    scenarios = [
        (result, latest[drill].line.scenario)
        for result in results
        if (drill := drill_of(result) or "") in latest
    ]
    titles = Counter(result["name"] for result, _ in scenarios)
    for result, scenario in scenarios:
        _, bracket, parameters = scenario.partition("[")
        if titles[result["name"]] > 1 and not result["name"].endswith(parameters):
            result["name"] += f" {bracket}{parameters}"


def _generate_result(directory: Path, site: str, staged: Path) -> None:
    # A summary of a drill that is still running would be taken for its result.
    may_be_running = not (directory / SUMMARY).exists() and is_drill_running(site)
    if not (may_be_running or (directory / f"{TIMELINE}.png").exists()):
        with suppress(OSError):  # a drill that cannot be written to is shown as it is
            write_files(directory)
    write_result(directory, staged)


def _annotate(result: dict[str, Any], drill: ReportedDrill, latest: LatestDrillResult) -> None:
    """Add what is known only from the record, and the rows by which Allure finds a category."""
    result["status"] = STATUS[drill.verdict]
    parameters = result.setdefault("parameters", [])
    if later := latest.later:
        text = f"{format_minute(later.started)}: {later.qualified_reason}"
        parameters.append({"name": "newest run", "value": text, "excluded": True})
        if drill.verdict is Verdict.PASS and later.verdict is not Verdict.PASS:  # a refusal
            result["status"] = STATUS[later.verdict]
            result["statusDetails"] = {"message": f"{text}\nThe steps are of the last pass."}
    if drill.verdict is not Verdict.PASS:
        details = result.setdefault("statusDetails", {})
        details.setdefault("message", drill.reason)
        rows = drill.details.rows if drill.details else ()
        if titles := [row.title for row in rows if row.verdict is Verdict.FAIL]:
            details["message"] = f"{FAILED_ROWS}{', '.join(titles)}\n{details['message']}"


def stage_metrics(latest: Mapping[str, LatestDrillResult], staged: Path) -> dict[str, Any]:
    """Write each scenario's figures as Allure metrics, and return their configuration."""
    samples, metrics = [], {}
    groups = {RECOVERY: {"title": "Recovery time"}}
    for result_key, (line, result) in latest.items():
        at = round(result.started.timestamp() * 1000)
        for key, group, value, workload in metrics_of(result_key, result):
            samples.append({"id": key, "key": key, "value": value, "start": at, "stop": at})
            title = ": ".join(filter(None, (drill_title(line.scenario, line.targets), workload)))
            unit = "" if workload else "s"
            metrics[key] = {"title": title, "unit": unit, "better": "lower", "group": group}
            groups.setdefault(group, {"title": group.capitalize()})
    (staged / "recovery-perf.json").write_text(json.dumps(samples))
    return {"groups": groups, "metrics": metrics}
