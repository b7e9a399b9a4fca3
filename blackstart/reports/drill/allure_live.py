"""Add a test's drills to the result that allure-pytest writes with ``--alluredir``."""

from dataclasses import dataclass, field
from pathlib import Path

import allure_commons
from allure_commons.model2 import (
    Parameter,
    Status,
    TestAfterResult,
    TestBeforeResult,
    TestResult,
    TestResultContainer,
)
from allure_commons.reporter import AllureReporter
from allure_commons.utils import now, represent
from allure_pytest.listener import AllureListener

from blackstart.drills.safety.options import DrillObserver
from blackstart.errors import BlackstartError
from blackstart.model.site.site_kind import SiteKind
from blackstart.reports.drill.allure_results import add_drill
from blackstart.reports.drill.annotations import read_annotations, write_annotations
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
lazy from blackstart.reports.drill.allure_steps import DRILL_LABEL, WORLD


def _find_reporter() -> AllureReporter | None:
    """Return allure-pytest's reporter; ``None`` without ``--alluredir``."""
    plugins = allure_commons.plugin_manager.get_plugins()
    listeners = (plugin for plugin in plugins if isinstance(plugin, AllureListener))
    return next((listener.allure_logger for listener in listeners), None)


def _current_result() -> TestResult | None:
    reporter = _find_reporter()
    return None if reporter is None else reporter.get_test(None)


@dataclass
class AllureObserver(DrillObserver):
    """A drill observer that completes the Allure result of the test that has created it."""

    _result: TestResult | None = field(default_factory=_current_result)
    _phase_starts: list[int] = field(default_factory=list)

    def phase_begin(self, phase: str, detail: str) -> None:  # noqa: ARG002 - overrides
        """Record the phase's start on the clock of the test's own steps."""
        self._phase_starts.append(now())

    def drill_end(self, directory: Path) -> None:
        """Add the test's drills to its result, when the one that stands for the test ends."""
        annotations = read_annotations(directory)
        if annotations.steps:
            annotations.phase_starts = self._phase_starts
            write_annotations(directory, annotations, {})
        result = self._result
        if result is None or any(label.name == DRILL_LABEL for label in result.labels):
            return
        try:
            recorded = read_directory(directory)
            summary = summary_of(recorded)
        except BlackstartError as error:
            result.description = f"The drill in {directory} cannot be read: {error}"
            return
        if summary.decided_in == summary.id:
            add_drill(result, recorded, summary, allure_commons.plugin_manager.hook)


class FixtureStepsPlugin:
    """An Allure plugin that lists the steps and attachments of fixtures with the test's own."""

    @allure_commons.hookimpl(trylast=True)
    def start_step(self) -> None:
        """Move a fixture's new step to the test."""
        self._move_to_test()

    @allure_commons.hookimpl(trylast=True)
    def attach_data(self) -> None:
        """Move a fixture's new attachment to the test."""
        self._move_to_test()

    attach_file = attach_data

    @allure_commons.hookimpl(tryfirst=True)
    def report_container(self, container: TestResultContainer) -> None:
        """Omit the fixtures that have nothing to show; pytest's own finalizers have no status."""
        for fixtures in (container.befores, container.afters):
            fixtures[:] = [
                fixture
                for fixture in fixtures
                if fixture.steps
                or fixture.attachments
                or fixture.status not in (None, Status.PASSED)
            ]

    def _move_to_test(self) -> None:
        reporter = _find_reporter()
        result = _current_result()
        if reporter is None or result is None:
            return
        fixture = reporter.get_last_item(TestBeforeResult) or reporter.get_last_item(
            TestAfterResult
        )
        if fixture is not None:
            result.steps += fixture.steps
            result.attachments += fixture.attachments
            fixture.steps.clear()
            fixture.attachments.clear()


def separate_allure_trend(kind: SiteKind) -> None:
    """Give each kind of site its own trend. Allure computes the history ID at a test's teardown."""
    if kind is not SiteKind.REAL and (result := _current_result()):
        result.parameters.append(Parameter(name=WORLD, value=represent(kind.value)))
