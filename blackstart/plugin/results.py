"""Close each scenario's result after its teardown, and let pytest's reports agree with it.

pytest reports the failed teardown of a shared fixture for the test that ran last, even if that test
did not use the fixture. The result of the last scenario that used it is corrected too, everywhere
except in the JUnit report.
"""

from collections import defaultdict
from collections.abc import Generator, Iterator
from traceback import walk_tb
from types import CodeType
from typing import Any

import pytest

from blackstart.plugin.outcome import HAS_RESULT, ExitCodePlugin
from blackstart.plugin.reruns import FIRST_ERROR
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.plugin.scenario_run import ScenarioRun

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
        self._shared_fixtures: dict[CodeType, str] = {}
        self._last_user: dict[str, ScenarioRun] = {}
        """The latest scenario with a drill that has used each fixture."""
        self.namesakes: dict[str, list[pytest.Item]] = defaultdict(list)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Note a scenario's name."""
        if item.get_closest_marker("drill") is not None:
            self.namesakes[item.name].append(item)

    def run_of(self, item: pytest.Item) -> ScenarioRun | None:
        """Return the run of the current test, and start it if necessary. A plan has none."""
        if self._run is None and not item.config.getoption("plan"):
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

    @pytest.hookimpl(tryfirst=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[Any]) -> None:
        """Note a fixture whose teardown may follow a later test."""
        code = getattr(fixturedef.func, "__code__", None)
        if fixturedef.scope != "function" and code is not None:
            self._shared_fixtures[code] = fixturedef.argname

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
        if report.when == "teardown":
            self._follow_shared_fixtures(call.excinfo.value if call.excinfo else None)
        return report

    def _follow_shared_fixtures(self, error: BaseException | None) -> None:
        """Pass a failed teardown to the fixture's last scenario, unless that is the current one."""
        run = self._run
        if run is not None and run.result.judged:
            self._last_user |= dict.fromkeys(run.fixture_names, run)
        for code, cause in _frames_of(error) if error else ():
            user = self._last_user.pop(self._shared_fixtures.get(code, ""), None)
            if user is not None and user is not run:
                user.add_late_error(cause)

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


def _frames_of(error: BaseException) -> Iterator[tuple[CodeType, BaseException]]:
    """Yield each function that an error or its sub-exceptions passed, with that exception."""
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            yield from _frames_of(member)
    else:
        yield from ((frame.f_code, error) for frame, _ in walk_tb(error.__traceback__))
