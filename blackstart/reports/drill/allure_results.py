"""Reads Allure results, and writes those that no running test produces.

These are the report's metadata (environment, categories, executor), and results generated from the
directories of drills whose own result is gone or was never written.
"""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from allure_commons.model2 import (
    Attachment,
    ExecutableItem,
    Label,
    Link,
    Parameter,
    Status,
    StatusDetails,
    TestResult,
    TestStepResult,
)
from allure_commons.types import LabelType
from allure_commons.utils import md5, represent

from blackstart.drills.safety.scenario_id import function_of
from blackstart.model.results.questions import TITLES
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill import allure_steps
from blackstart.reports.drill.allure_logger import MaskingFileLogger
from blackstart.reports.drill.allure_steps import AllureStep
from blackstart.reports.drill.annotations import FOLDER, StoredStep, read_annotations
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.key_points import list_causes
from blackstart.reports.drill.summary import DrillSummary, summary_of

STATUS = {
    Verdict.PASS: Status.PASSED,
    Verdict.FAIL: Status.FAILED,
    Verdict.UNPROVEN: Status.BROKEN,
}
FAILED_ROWS = "Failed: "
"""Begins the message of a failed drill in the report, before its failed rows."""
CATEGORIES = [
    *(
        {
            "name": FAILED_ROWS + title,
            "matchedStatuses": ["failed"],
            "messageRegex": rf"^{FAILED_ROWS}{title}[\s\S]*",
        }
        for title in TITLES.values()
    ),
    {
        "name": "Refused: a guard stopped the drill before any change",
        "matchedStatuses": ["broken"],
        "messageRegex": r"[\s\S]*[Rr]efus[\s\S]*",
    },
    {
        "name": "Unproven: not enough evidence for a verdict",
        "matchedStatuses": ["broken"],
    },
    {
        "name": "Failed: another assertion or check",
        "matchedStatuses": ["failed"],
    },
]
"""Allure's failure categories; the first match wins. Allure 3 gets them in its configuration."""


def results_in(directory: Path) -> list[dict[str, Any]]:
    """Read every Allure result in a directory; a damaged one gets an unknown status."""
    return [_read_result_file(path) for path in sorted(directory.glob("*-result.json"))]


def _read_result_file(path: Path) -> dict[str, Any]:
    try:
        return dict(json.loads(path.read_bytes()))
    except (ValueError, TypeError):
        began = round(path.stat().st_mtime * 1000)
        why = {"message": "the result file is damaged: the disk was full, or pytest was killed"}
        return {"uuid": path.name, "name": path.stem, "start": began, "statusDetails": why}


def drill_of(result: Mapping[str, Any]) -> str | None:
    """Return the id of the drill that an Allure result belongs to; ``None`` for any other test."""
    for label in result.get("labels", []):
        if label["name"] == allure_steps.DRILL_LABEL:
            return str(label["value"])
    return None


def write_metadata(
    results: Path, summaries: Iterable[DrillSummary], versions: dict[str, str]
) -> None:
    """Write Allure's ``environment.properties``, ``categories.json`` and ``executor.json``."""
    results.mkdir(parents=True, exist_ok=True)
    lines = [
        f"{_escape_properties_key(name)} = {value}"
        for name, value in environment(summaries, versions).items()
    ]
    (results / "environment.properties").write_text("\n".join(lines) + "\n")
    (results / "categories.json").write_text(json.dumps(CATEGORIES, indent=1))
    executor = {"name": "blackstart", "reportName": "blackstart"}
    (results / "executor.json").write_text(json.dumps(executor, indent=1))


def environment(summaries: Iterable[DrillSummary], versions: dict[str, str]) -> dict[str, str]:
    """Return ``environments`` as one table; with several sites, each key names its site."""
    by_site = environments(summaries)
    return {
        f"{site}: {name}" if len(by_site) > 1 else name: value
        for site, parts in by_site.items()
        for name, value in parts.items()
    } | versions


def environments(summaries: Iterable[DrillSummary]) -> dict[str, dict[str, str]]:
    """Return for each site which parts were real and which were stand-ins in its drills."""
    by_site: dict[str, list[DrillSummary]] = {}
    for summary in summaries:
        by_site.setdefault(summary.site, []).append(summary)
    return {site: _merge_environments(drills) for site, drills in by_site.items()}


def _merge_environments(shown: list[DrillSummary]) -> dict[str, str]:
    gathered: dict[str, list[str]] = {"Site": []}
    for summary in shown:
        gathered["Site"].append(summary.site)
        for part in summary.parts.stand_in:
            gathered.setdefault(_shorten_component_name(part), []).append("stand-in")
    for summary in shown:
        for part in summary.parts.real:
            gathered.setdefault(_shorten_component_name(part), []).append("real")
        for name, value in summary.environment.items():
            gathered.setdefault(name, []).append(value)
    for kind in (SiteKind.TWIN, SiteKind.SIMULATED):
        if number := sum(summary.kind is kind for summary in shown):
            gathered[kind.upper()] = [
                f"{number} of {len(shown)} drills; the real site was not tested"
            ]
    joined = {name: ", ".join(dict.fromkeys(values)) for name, values in gathered.items()}
    return {name: value for name, value in joined.items() if value}


def _shorten_component_name(part: str) -> str:
    """Shorten a component's description to its first phrase; the drill's page has all of it."""
    return re.split(r" \(|, | on | with ", part)[0]


def _escape_properties_key(name: str) -> str:
    """Escape a key for a Java ``.properties`` file."""
    return "".join(f"\\{mark}" if mark in " :=#!\\" else mark for mark in name)


def write_result(directory: Path, results: Path) -> None:
    """Generate the Allure result of a drill from its directory.

    Raises ``JournalError`` if its journal cannot be read.
    """
    recorded = read_directory(directory)
    summary = summary_of(recorded)
    logger = MaskingFileLogger(str(results))
    result = TestResult(uuid=str(uuid.uuid4()), name=allure_steps.title(summary))
    result.fullName = _allure_full_name(summary.test)
    result.testCaseId = md5(result.fullName)
    parameter = _test_parameter_id(summary.test)
    # As allure-pytest computes it, so that generated and live results of a drill match.
    world = [] if summary.kind is SiteKind.REAL else [represent(summary.kind.value)]
    result.historyId = md5(result.fullName, *([parameter] if parameter else []), *world)
    result.titlePath = list(Path(summary.test.partition("::")[0]).parts)
    result.status = STATUS[summary.verdict]
    result.descriptionHtml = allure_steps.html_description(summary, directory)
    result.start, result.stop = (
        _to_milliseconds(recorded.begin_entry.wall),
        _to_milliseconds(recorded.last_drill_entry.wall),
    )
    if summary.verdict is not Verdict.PASS:
        causes = list_causes(summary) if summary.verdict is Verdict.FAIL else ()
        result.statusDetails = StatusDetails(message="\n".join(causes) or summary.reason)
    result.labels = _allure_labels(summary)
    result.parameters = [
        Parameter(name="fault", value=represent(summary.fault), excluded=True),
        *(
            Parameter(name=name, value=represent(value), excluded=True)
            for name, value in allure_steps.measured_parameters(recorded, summary).items()
        ),
        Parameter(name="node", value=represent(parameter)),
        *(Parameter(name=allure_steps.WORLD, value=value) for value in world),
    ]
    result.steps = [
        _to_allure_step(step)
        for step in (
            *allure_steps.question_steps(recorded, summary),
            *allure_steps.allure_phase_steps(recorded),
            *allure_steps.invariant_steps(summary),
        )
    ]
    _attach_drill_files(result, summary, directory, logger)
    annotations = read_annotations(directory)
    if annotations.name and summary.kind is SiteKind.REAL:
        result.name = annotations.name
    result.labels += [Label(name=name, value=value) for name, value in annotations.labels]
    result.links = [Link(type=kind, url=url, name=name) for kind, url, name in annotations.links]
    _add_stored_content(result, annotations, directory / FOLDER, logger)
    logger.report_result(result)


def _add_stored_content(
    parent: ExecutableItem, stored: StoredStep, folder: Path, logger: MaskingFileLogger
) -> None:
    """Add the parameters, attachments and steps that a test has reported itself."""
    for name, value in stored.parameters.items():
        parent.parameters.append(Parameter(name=name, value=value, excluded=True))
    for attachment in stored.attachments:
        if (file := folder / attachment.file).is_file():
            source = f"{uuid.uuid4()}-attachment{file.suffix}"
            logger.report_attached_file(str(file), source)
            parent.attachments.append(
                Attachment(name=attachment.name, source=source, type=attachment.media_type)
            )
    for inner in stored.steps:
        step = TestStepResult(
            name=inner.name, status=inner.status, start=inner.start, stop=inner.stop
        )
        step.statusDetails = StatusDetails(message=inner.message) if inner.message else None
        _add_stored_content(step, inner, folder, logger)
        parent.steps.append(step)


def _allure_full_name(test: str) -> str:
    path, *names = test.partition("[")[0].split("::")
    module = path.removesuffix(".py").replace("/", ".")
    return f"{'.'.join((module, *names[:-1]))}#{function_of(test)}"


def _test_parameter_id(test: str) -> str:
    return test.partition("[")[2].removesuffix("]")


def _allure_labels(summary: DrillSummary) -> list[Label]:
    path = summary.test.partition("::")[0]
    found = {
        LabelType.EPIC: allure_steps.EPIC,
        LabelType.FEATURE: summary.fault,
        LabelType.STORY: function_of(summary.scenario),
        LabelType.PARENT_SUITE: ".".join(Path(path).parent.parts),
        LabelType.SUITE: Path(path).stem,
        allure_steps.DRILL_LABEL: summary.id,
        **({} if summary.kind is SiteKind.REAL else {LabelType.TAG: summary.kind.value}),
    }
    return [Label(name=name, value=value) for name, value in found.items()]


def _to_allure_step(step: AllureStep) -> TestStepResult:
    made = TestStepResult(name=step.title, status=STATUS[step.verdict])
    made.start, made.stop = _to_milliseconds(step.began), _to_milliseconds(step.ended)
    if step.message and step.verdict is not Verdict.PASS:
        made.statusDetails = StatusDetails(message=step.message)
    made.steps = [_to_allure_step(inner) for inner in step.steps]
    return made


def _attach_drill_files(
    result: TestResult, summary: DrillSummary, directory: Path, logger: MaskingFileLogger
) -> None:
    differences = allure_steps.differences_as_csv(summary)
    if differences is not None:
        name = f"{uuid.uuid4()}-attachment.csv"
        logger.report_attached_data(differences, name)
        held = Attachment(name=allure_steps.DIFFERENCES, source=name, type="text/csv")
        result.attachments.append(held)
    for item in allure_steps.list_attachments(directory):
        name = f"{uuid.uuid4()}-attachment{item.path.suffix}"
        logger.report_attached_file(str(item.path), name)
        result.attachments.append(Attachment(name=item.name, source=name, type=item.mime))


def _to_milliseconds(wall: float | None) -> int | None:
    return None if wall is None else round(wall * 1000)
