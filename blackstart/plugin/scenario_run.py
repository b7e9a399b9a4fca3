"""One run of a scenario: translates between pytest's reports and its ``ScenarioResult``."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import allure_commons
import pytest
from allure_pytest.utils import (
    allure_description,
    allure_description_html,
    allure_labels,
    allure_links,
    allure_name,
    allure_title,
)

from blackstart.drills.engine.scenario_errors import is_from_user_code
from blackstart.drills.engine.scenario_result import ScenarioResult
from blackstart.drills.safety.drill_cache import READ_ERRORS
from blackstart.drills.safety.open_drills import awaits_second_half
from blackstart.errors import Unproven, UsageError
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.site_kind import SiteKind
from blackstart.plugin.drill_options import site_kind_of
from blackstart.plugin.outcome import EXIT_CODE, RESULT_CODE, SHOWN
from blackstart.plugin.scenarios import DRILL
from blackstart.reports.drill.allure_live import FixtureStepsPlugin, separate_allure_trend
from blackstart.reports.drill.allure_logger import mask_title
from blackstart.reports.drill.allure_recorder import AllureRecorder
from blackstart.reports.drill.annotations import write_annotations
from blackstart.reports.drill.facts import save_summary
from blackstart.reports.history.record import DrillHistoryEntry, read_stored_drill
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.plugin.not_run import record_not_run
lazy from blackstart.reports.findings.update import reread_drills

NOT_CALLED = "the test's function did not run to its end, so it proves nothing"


class ScenarioRun:
    """The state of a scenario until its teardown has ended.

    ``on_close`` has functions that receive the directories of its drills once they are complete.
    """

    def __init__(
        self, item: pytest.Item, inventory: Inventory | None, namesakes: Sequence[pytest.Item]
    ) -> None:
        self._item = item
        self.fixture_names = frozenset(getattr(item, "fixturenames", ()))
        self._inventory = inventory
        self._namesakes = namesakes
        self.result = ScenarioResult(_recovery_s, self._write_interim_summary)
        self.on_close: list[Callable[[Sequence[Path]], None]] = []
        self._exit_codes: list[int] = []
        self._is_expected_to_fail = False
        self._was_called = False
        self._is_shown = False
        self._allure = AllureRecorder(dict(item.config.getoption("allure_link_pattern", ())))
        self._allure_plugins = (self._allure, FixtureStepsPlugin())
        for plugin in self._allure_plugins:
            allure_commons.plugin_manager.register(plugin)
        self._thread_hook = threading.excepthook
        threading.excepthook = self._record_thread_error

    def _record_thread_error(self, arguments: threading.ExceptHookArgs) -> None:
        """Record an error that ended a thread of the user's, of which pytest only warns."""
        error = arguments.exc_value
        if error is not None and not isinstance(error, SystemExit) and is_from_user_code(error):
            self.result.record_error(error)
        self._thread_hook(arguments)

    def stop_recording(self) -> None:
        """Stop listening to Allure's API and to the errors of threads."""
        threading.excepthook = self._thread_hook
        for plugin in self._allure_plugins:
            allure_commons.plugin_manager.unregister(plugin)

    def add_report(self, report: pytest.TestReport, error: BaseException | None) -> None:
        """Add the report of a phase or a subtest, with its exception."""
        self._was_called |= report.when == "call"
        if report.when == "setup":
            self._keep_decorators()
            separate_allure_trend(site_kind_of(self._item))
        is_xfail = report.skipped and hasattr(report, "wasxfail")
        self._is_expected_to_fail |= is_xfail
        if report.failed:
            self._exit_codes.append(getattr(report, EXIT_CODE, 1))
        # In the call, only a subtest can be skipped after a fault.
        if report.failed or is_xfail or (report.skipped and report.when != "call"):
            # A plugin for soft assertions fails a report without an exception.
            self.result.record_error(error or AssertionError(report.longreprtext))

    def finish(self, report: pytest.TestReport) -> int:
        """Close the result, put it into the teardown's report, and return its exit code."""
        if not (self._was_called or self.result.errors):
            self.result.record_error(Unproven(NOT_CALLED))
        self._close()
        verdict = self.result.verdict
        is_unreported = not (self._exit_codes or self._is_expected_to_fail)
        if self.result.judged and verdict is not Verdict.PASS and is_unreported:
            report.outcome = "failed"
            report.longrepr = self.result.reason
            self._exit_codes.append(verdict.exit_code)
        is_recorded = self.result.judged or (self._is_expected_to_fail and self.result.drills)
        if not (self._exit_codes or is_recorded):  # it was skipped
            return 0
        properties = [*self._junit_properties()]
        self._item.user_properties += properties
        report.user_properties += properties
        is_misused = UsageError.exit_code in self._exit_codes and verdict is not Verdict.FAIL
        exit_code = UsageError.exit_code if is_misused else verdict.exit_code
        setattr(report, RESULT_CODE, exit_code)
        setattr(report, SHOWN, self._is_shown and not is_misused)
        if not self._exit_codes:  # an expected failure fails no run
            return 0
        # An exception in the test's own code proves nothing, but has pytest's exit code 1.
        return min(exit_code, *self._exit_codes)

    def add_late_error(self, error: BaseException) -> None:
        """Correct the closed result, because the teardown of a shared fixture has failed."""
        self.result.record_error(error)
        self.result.close()
        directories = [pending.log.directory for pending in self.result.drills]
        if self._inventory is not None and site_kind_of(self._item) is SiteKind.REAL:
            reread_drills(self._inventory, directories)

    def interrupt(self, error: BaseException) -> None:
        """Close the result of a test that will not end."""
        if not self.result.is_closed:
            self.result.record_error(error)
            self._close(error)
            if (
                isinstance(error, pytest.exit.Exception)
                and error.returncode == 0
                and self.result.drills
            ):
                error.returncode = self.result.verdict.exit_code

    def _close(self, interruption: BaseException | None = None) -> None:
        result, drill = self.result, self._item.stash.get(DRILL, None)
        if drill is not None and drill.blocks.running_block is not None:  # a fixture holds it
            result.record_error(drill.blocks.running_block.force_exit(interruption))
        self._is_shown = bool(result.judged)
        has_failed = bool(self._exit_codes) or self._is_expected_to_fail
        if has_failed and not result.drills and self._inventory is not None:
            error, _ = result.errors[0]
            result.drills += record_not_run(self._item, self._inventory, self._namesakes, error)
            self._is_shown = bool(result.drills) and len(result.errors) == 1
        for pending in result.drills:
            try:
                write_annotations(
                    pending.log.directory, self._allure.annotations, self._allure.files
                )
            except OSError as error:
                pending.log.record_lost_output(error)
        result.close()
        if self._exit_codes or interruption or (result.judged and not self._is_expected_to_fail):
            self._allure.outcome = result.verdict, result.reason
        directories = [pending.log.directory for pending in result.drills]
        for callback in () if awaits_second_half(directories) else self.on_close:
            callback(directories)

    def _write_interim_summary(self, directory: Path) -> None:
        """Write ``summary.json`` for a user's code after the block. Its verdict is never a pass."""
        if shipped_module_name(self._item.path) is None:
            with suppress(*READ_ERRORS):  # the final summary reports it
                save_summary(directory)

    def _keep_decorators(self) -> None:
        item = self._item
        for name, value in sorted(allure_labels(item), key=str):
            self._allure.add_label(name, [value])
        for link in allure_links(item):
            self._allure.keep_link(*link)
        self._allure.add_description(allure_description(item))
        self._allure.add_description_html(allure_description_html(item))
        callspec = getattr(item, "callspec", None)
        parameters = callspec.params if callspec else {}
        with suppress(Exception):  # an invalid template or repr matters only with --alluredir
            self._allure.keep_pytest_parameters(parameters)
            if allure_title(item):
                title = allure_name(item, parameters, callspec and callspec.id)
                self._allure.add_title(mask_title(title, parameters.items()))

    def _junit_properties(self) -> Iterator[tuple[str, object]]:
        """Yield the verdict, which JUnit cannot express, and each drill with its figures."""
        yield "verdict", self.result.verdict.value
        for drill in self.result.drills:
            yield "drill", drill.log.directory.name
            if len(self.result.drills) > 1:
                yield "target", ",".join(drill.targets)
            attempt = _read_attempt(drill.log.directory)
            if attempt is not None and attempt.verdict is not Verdict.PASS:
                yield "reason", attempt.reason
            if attempt is not None and attempt.recovery_s is not None:
                yield "recovery_s", attempt.recovery_s
                yield "budget_s", attempt.applied_budget_s
            for workload in attempt.workloads if attempt else ():
                yield from (
                    (f"{workload.name}.{name}", value) for name, value in workload.figures()
                )
        if self.result.drills and (kind := site_kind_of(self._item)) is not SiteKind.REAL:
            yield kind.value, "true"


def _read_attempt(directory: Path) -> DrillHistoryEntry | None:
    with suppress(*READ_ERRORS):
        return read_stored_drill(directory).attempt
    return None


def _recovery_s(directory: Path) -> float | None:
    attempt = _read_attempt(directory)
    return None if attempt is None else attempt.recovery_s
