"""Close each scenario's result after its teardown, and let pytest's reports agree with it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Generator
from typing import TYPE_CHECKING

import pytest

from blackstart.plugin.outcome import HAS_RESULT, ExitCodePlugin
from blackstart.plugin.reruns import FIRST_ERROR

if TYPE_CHECKING:
    from blackstart.model.site.inventory import Inventory
    from blackstart.plugin.scenario_run import ScenarioRun

RESULTS: pytest.StashKey[ScenarioRecordPlugin] = pytest.StashKey()


class ScenarioRecordPlugin:
    """A pytest plugin that follows each scenario from its setup to its teardown.

    ``namesakes`` has the collected scenarios by name, including those that are deselected.
    """

    def __init__(self, inventory: Inventory | None, exit_codes: ExitCodePlugin) -> None:
        self._inventory = inventory
        self._exit_codes = exit_codes
        self._run: ScenarioRun | None = None
        self._unfinished: pytest.Item | None = None
        self.namesakes: dict[str, list[pytest.Item]] = defaultdict(list)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Note a scenario's name."""
        if item.get_closest_marker("drill") is not None:
            self.namesakes[item.name].append(item)

    def run_of(self, item: pytest.Item) -> ScenarioRun | None:
        """Return the run of the current test, and start it if necessary. A plan has none."""
        if self._run is None and not item.config.getoption("plan"):
            from blackstart.plugin.scenario_run import ScenarioRun

            self._run = ScenarioRun(item, self._inventory, self.namesakes[item.name])
            item.stash[HAS_RESULT] = True
        return self._run

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None]:
        """Start recording before the scenario's first fixture."""
        if item is self._unfinished:  # pytest-retry repeats the setup before it reports a teardown
            return (yield)
        self._unfinished = item
        self._release_run()
        is_scenario = self._inventory is not None and item.get_closest_marker("drill") is not None
        if is_scenario and FIRST_ERROR not in item.stash:  # a refused rerun has no result
            self.run_of(item)
        return (yield)

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Add a phase or a subtest to the result, as all other plugins have left its report."""
        report = yield
        if report.when == "teardown":
            self._unfinished = None
        if self._run is not None:
            self._run.add_report(report, call.excinfo.value if call.excinfo else None)
            if report.when == "teardown" and (exit_code := self._run.finish(report)):
                self._exit_codes.count_failure(exit_code)
        return report

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_protocol(self) -> Generator[None, object, object]:
        """Close the result after Ctrl-C or ``pytest.exit``, for which pytest makes no report."""
        try:
            return (yield)
        except BaseException as error:
            if self._run is not None:
                self._run.interrupt(error)
            raise

    def pytest_unconfigure(self) -> None:
        """Stop recording the last test."""
        self._release_run()

    def _release_run(self) -> None:
        """Forget the previous test, now that Allure has written its result."""
        if self._run is not None:
            self._run.stop_recording()
            self._run = None
