"""Read and write Allure's results, and the report's environment, categories and executor.

``add_drill`` completes both the result of a running test, and one that ``write_result`` rebuilds
from a stored drill.
"""

import json
import re
import uuid
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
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

from blackstart.drills.safety.drill_cache import READ_ERRORS
from blackstart.drills.safety.scenario_id import function_of
from blackstart.model.results.questions import TITLES
from blackstart.model.results.reasons import with_plain_name
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.allure_logger import MaskingFileLogger, mask_for_allure
from blackstart.reports.drill.annotations import (
    FOLDER,
    StoredStep,
    read_annotations,
    split_paragraphs,
)
from blackstart.reports.drill.directory import RecordedDrill, read_directory
from blackstart.reports.drill.key_points import list_causes
from blackstart.reports.drill.summary import DrillSummary, summary_of
lazy from blackstart.reports.drill import allure_steps
lazy from blackstart.reports.drill.allure_stages import AllureStep, allure_phase_steps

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
    except ValueError, TypeError:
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
    """Write Allure's ``environment.properties``, ``categories.json`` and ``executor.json``.

    Nothing is written into a directory that has such files from the owner or another program.
    """
    results.mkdir(parents=True, exist_ok=True)
    lines = [
        f"{_escape_properties_key(name)} = {value}"
        for name, value in environment(summaries, versions).items()
    ]
    marker = results / "executor.json"
    files = {
        marker: json.dumps({"name": "blackstart", "reportName": "blackstart"}, indent=1),
        results / "environment.properties": "\n".join(lines) + "\n",
        results / "categories.json": json.dumps(CATEGORIES, indent=1),
    }
    is_blackstarts = marker.exists() and marker.read_bytes() == files[marker].encode()
    if is_blackstarts or not any(map(Path.exists, files)):
        for file, text in files.items():
            file.write_text(text)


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
    """Rebuild the Allure result of a drill's test from the drill's directory.

    Raises ``JournalError`` if its journal cannot be read.
    """
    recorded = read_directory(directory)
    summary = summary_of(recorded)
    annotations = read_annotations(directory)
    logger = MaskingFileLogger(str(results))
    result = TestResult(uuid=str(uuid.uuid4()), status=STATUS[summary.verdict])
    result.fullName = _allure_full_name(summary.test)
    result.testCaseId = md5(result.fullName)
    parameter = _test_parameter_id(summary.test)
    # As allure-pytest computes it, so that rebuilt and live results of a drill match.
    world = [] if summary.kind is SiteKind.REAL else [represent(summary.kind.value)]
    result.historyId = md5(result.fullName, *([parameter] if parameter else []), *world)
    result.titlePath = list(Path(summary.test.partition("::")[0]).parts)
    result.description = annotations.description
    result.descriptionHtml = annotations.description_html
    if summary.verdict is not Verdict.PASS:
        causes = list_causes(recorded, summary) if summary.verdict is Verdict.FAIL else ()
        message = "\n".join(causes) or with_plain_name(summary.reason)
        result.statusDetails = StatusDetails(message=message)
    # Drills of earlier versions have only the ID of their parameters.
    default = {"node": represent(parameter)} if parameter else {}
    parameters = annotations.pytest_parameters or default
    result.parameters = [
        *(Parameter(name=name, value=value) for name, value in parameters.items()),
        *(Parameter(name=allure_steps.WORLD, value=value) for value in world),
    ]
    result.labels = [Label(name=name, value=value) for name, value in annotations.labels]
    result.links = [Link(type=kind, url=url, name=name) for kind, url, name in annotations.links]
    _add_stored_content(result, annotations, directory / FOLDER, logger)
    drills = add_drill(result, recorded, summary, logger)
    result.start = _to_milliseconds(drills[0].begin_entry.wall)
    result.stop = _to_milliseconds(drills[-1].last_drill_entry.wall)
    logger.report_result(result)


def add_drill(
    result: TestResult, recorded: RecordedDrill, summary: DrillSummary, logger: MaskingFileLogger
) -> list[RecordedDrill]:
    """Add a drill to a result that has what the test reported itself, which takes precedence.

    The steps are those of all drills of the test, which are returned. ``logger`` gets the files.
    """
    annotations = read_annotations(recorded.directory)
    result.name = summary.kind.prefix + (annotations.name or summary.scenario)
    docstring = split_paragraphs(mask_for_allure(result.description or ""))  # before escaping
    introduction = result.descriptionHtml or allure_steps.html_paragraphs(docstring)
    report = allure_steps.html_description(summary, recorded.directory)
    result.descriptionHtml = introduction + report
    _add_labels(result, summary)
    figures = {"fault": summary.fault} | allure_steps.measured_parameters(recorded, summary)
    taken = {parameter.name for parameter in result.parameters}
    # They are excluded from the identity by which Allure finds the same test in past reports.
    result.parameters += [
        Parameter(name=name, value=represent(value), excluded=True)
        for name, value in figures.items()
        if name not in taken
    ]
    drills = list(_drills_of_test(recorded, summary))
    phase_starts = (start / 1000 for start in annotations.phase_starts)
    stages = [stage for drill in drills for stage in allure_phase_steps(*drill, phase_starts)]
    result.steps = _merge_steps(result.steps, stages)
    _attach_drill_files(result, summary, recorded.directory, logger)
    return [drill for drill, _ in drills]


def _drills_of_test(
    recorded: RecordedDrill, summary: DrillSummary
) -> Iterator[tuple[RecordedDrill, DrillSummary]]:
    """Yield a drill and the other readable drills of its test, in order."""
    names = [drill.drill for drill in summary.several.drills] if summary.several else []
    for name in names if summary.id in names else [summary.id]:
        if name == summary.id:
            yield recorded, summary
        else:
            with suppress(*READ_ERRORS):
                other = read_directory(recorded.directory.parent / name)
                yield other, summary_of(other)


def _merge_steps(steps: list[TestStepResult], stages: list[AllureStep]) -> list[TestStepResult]:
    """Put stages among a test's own steps by time; one that began during a step goes below it."""
    pending = deque(stages)

    def take_before(milliseconds: int | None) -> Iterator[AllureStep]:
        while pending and round(pending[0].position * 1000) < (milliseconds or 0):
            yield pending.popleft()

    merged: list[TestStepResult] = []
    for step in steps:
        merged += map(_to_allure_step, take_before(step.start))
        step.steps = _merge_steps(step.steps, list(take_before(step.stop)))
        merged.append(step)
    return [*merged, *map(_to_allure_step, pending)]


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


def _add_labels(result: TestResult, summary: DrillSummary) -> None:
    """Add the drill's labels, and a default for each level of Allure's trees that has none."""
    path = Path(summary.test.partition("::")[0])
    defaults = {
        LabelType.EPIC: allure_steps.EPIC,
        LabelType.FEATURE: summary.fault,
        LabelType.STORY: function_of(summary.scenario),
        LabelType.PARENT_SUITE: ".".join(path.parent.parts),
        LabelType.SUITE: path.stem,
    }
    taken = {label.name for label in result.labels}
    if LabelType.FEATURE in taken:  # the author's tests stand directly below the author's feature
        taken.add(LabelType.STORY)
    labels = {name: value for name, value in defaults.items() if value and name not in taken}
    labels[allure_steps.DRILL_LABEL] = summary.id
    if summary.kind is not SiteKind.REAL:
        labels[LabelType.TAG] = summary.kind.value
    result.labels += [Label(name=name, value=value) for name, value in labels.items()]


def _to_allure_step(step: AllureStep, parent_ended: float | None = None) -> TestStepResult:
    ended = step.ended or parent_ended
    has_message = step.message and step.verdict is not Verdict.PASS
    return TestStepResult(
        name=step.title,
        status=STATUS[step.verdict] if step.verdict else Status.SKIPPED,
        statusDetails=StatusDetails(message=step.message) if has_message else None,
        start=_to_milliseconds(step.began or ended),
        stop=_to_milliseconds(ended),
        steps=[_to_allure_step(inner, ended) for inner in step.steps],
    )


def _attach_drill_files(
    result: TestResult, summary: DrillSummary, directory: Path, logger: MaskingFileLogger
) -> None:
    for title, table in allure_steps.list_tables(summary):
        name = f"{uuid.uuid4()}-attachment.csv"
        logger.report_attached_data(body=table, file_name=name)
        result.attachments.append(Attachment(name=title, source=name, type="text/csv"))
    for item in allure_steps.list_attachments(directory):
        name = f"{uuid.uuid4()}-attachment{item.path.suffix}"
        logger.report_attached_file(source=str(item.path), file_name=name)
        result.attachments.append(Attachment(name=item.name, source=name, type=item.mime))


def _to_milliseconds(wall: float | None) -> int | None:
    return None if wall is None else round(wall * 1000)
