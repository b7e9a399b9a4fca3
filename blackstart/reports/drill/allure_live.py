"""Reports a running drill to Allure: the owner's questions, each phase, the invariants and files.

Everything goes through Allure's API, which does nothing without ``--alluredir``.
"""

from __future__ import annotations

import sys
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path

import allure
import allure_commons
import pytest
from allure_commons.model2 import TestResult

from blackstart.drills.safety.options import DrillObserver, ProgressMessage
from blackstart.drills.safety.scenario_id import function_of
from blackstart.errors import BlackstartError
from blackstart.model.results.questions import TITLES
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.site_kind import SiteKind
from blackstart.observe.suites.model import SuiteTestOutcome
from blackstart.reports.drill import allure_steps
from blackstart.reports.drill.allure_recorder import not_recorded
from blackstart.reports.drill.allure_steps import AllureStep
from blackstart.reports.drill.directory import RecordedDrill, read_directory
from blackstart.reports.drill.summary import DrillSummary, summary_of

JUDGING = "judge"


class Unproven(Exception):
    """Marks a step as broken in Allure: neither passed nor failed."""

    __module__ = "builtins"  # Allure shows the module before the name, except for this one.


class Failed(AssertionError):
    """Marks a step as failed in Allure."""

    __module__ = "builtins"


TEST_ERRORS: dict[SuiteTestOutcome, type[BaseException]] = {
    SuiteTestOutcome.FAILED: Failed,
    SuiteTestOutcome.UNPROVEN: Unproven,
    SuiteTestOutcome.SKIPPED: pytest.skip.Exception,
}


class _SummaryStepsFirstPlugin:
    """An Allure plugin that moves the questions, which are answered last, above the phases."""

    @allure_commons.hookimpl(tryfirst=True)
    def report_result(self, result: TestResult) -> None:
        """Reorder the steps of a result before it is written."""
        result.steps.sort(key=lambda step: step.name.partition(": ")[0] not in TITLES.values())


_QUESTIONS_FIRST = _SummaryStepsFirstPlugin()


@dataclass
class AllureObserver(DrillObserver):
    """A drill observer that adds steps and attachments to the running test's Allure result."""

    _open: list[AbstractContextManager[None]] = field(default_factory=list)
    _judging: bool = False

    @not_recorded()
    def phase_begin(self, phase: str, detail: str) -> None:
        """Open an Allure step for the phase."""
        step = allure.step(f"{phase}: {detail}" if detail else phase)
        step.__enter__()
        self._open.append(step)
        self._judging = phase == JUDGING

    def phase_end(self, phase: str, detail: str) -> None:
        """Close the phase's step, with the error that interrupted it, if any."""
        self._judging = False
        if not self._open:
            return
        kind, error, trace = sys.exc_info()
        if error is None and detail == "interrupted":
            kind, error = Unproven, Unproven(f"{phase} was interrupted")
        self._open.pop().__exit__(kind, error, trace)

    @not_recorded()
    def note(self, text: str) -> None:
        """Add a note as a substep of the current phase; judgements become steps at the end."""
        data = ProgressMessage.of(text).data
        if "outcome" in data:  # one test of a testinfra suite
            kind, step = TEST_ERRORS.get(data["outcome"]), allure.step(text)
            step.__enter__()
            step.__exit__(kind, kind(data["message"]) if kind else None, None)
        elif self._open and not self._judging:
            with allure.step(text):
                pass

    @not_recorded()
    def drill_end(self, directory: Path) -> None:
        """Add labels, invariant results and files; an unreadable journal is still attached."""
        try:
            recorded = read_directory(directory)
            summary = summary_of(recorded)
        except BlackstartError as error:
            allure.attach(str(error), "No summary", allure.attachment_type.TEXT)
        else:
            if summary.decided_in != summary.id:  # the report has a page for each drill
                return
            _add_allure_labels(recorded, summary)
            allure.dynamic.description_html(allure_steps.html_description(summary, directory))
            if not allure_commons.plugin_manager.is_registered(_QUESTIONS_FIRST):
                allure_commons.plugin_manager.register(_QUESTIONS_FIRST)
            for step in (
                *allure_steps.question_steps(recorded, summary),
                *allure_steps.invariant_steps(summary),
            ):
                _report_step_to_allure(step)
            differences = allure_steps.differences_as_csv(summary)
            if differences is not None:
                allure.attach(differences, allure_steps.DIFFERENCES, allure.attachment_type.CSV)
        for item in allure_steps.list_attachments(directory):
            suffix = item.path.suffix.removeprefix(".")
            allure.attach.file(str(item.path), item.name, item.mime, suffix)


def _add_allure_labels(recorded: RecordedDrill, summary: DrillSummary) -> None:
    allure.dynamic.epic(allure_steps.EPIC)
    allure.dynamic.feature(summary.fault)
    allure.dynamic.story(function_of(summary.scenario))
    allure.dynamic.label(allure_steps.DRILL_LABEL, summary.id)
    # Excluded from the identity by which Allure finds the same drill in past reports.
    allure.dynamic.parameter("fault", summary.fault, excluded=True)
    for name, value in allure_steps.measured_parameters(recorded, summary).items():
        allure.dynamic.parameter(name, value, excluded=True)
    if summary.kind is not SiteKind.REAL:
        allure.dynamic.title(allure_steps.title(summary))
        allure.dynamic.tag(summary.kind.value)


@not_recorded()
def separate_allure_trend(kind: SiteKind) -> None:
    """Give each kind of site its own trend. Allure computes the history ID at a test's teardown."""
    if kind is not SiteKind.REAL:
        allure.dynamic.parameter(allure_steps.WORLD, kind.value)


def _report_step_to_allure(step: AllureStep) -> None:
    opened = allure.step(step.title)
    opened.__enter__()
    for inner in step.steps:
        _report_step_to_allure(inner)
    error: Exception | None = None
    if step.verdict is Verdict.FAIL:
        error = Failed(step.message)
    elif step.verdict is Verdict.UNPROVEN:
        error = Unproven(step.message)
    opened.__exit__(type(error) if error else None, error, None)
