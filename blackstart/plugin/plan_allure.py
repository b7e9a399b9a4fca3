"""Report a planned drill to Allure as skipped, although pytest counts its test as passed."""

import allure_commons
import pytest
from allure_commons.model2 import Status, StatusDetails, TestResult

ONLY_PLANNED = "only planned, no fault was injected"


class PlanAllurePlugin:
    """A plugin for both pytest and Allure, in a plan with ``--alluredir``."""

    def __init__(self) -> None:
        self._is_drill = False

    def pytest_configure(self, config: pytest.Config) -> None:
        """Listen to Allure until the run ends."""
        allure_commons.plugin_manager.register(self)
        config.add_cleanup(lambda: allure_commons.plugin_manager.unregister(self))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Note whether the current test is a drill."""
        self._is_drill = item.get_closest_marker("drill") is not None

    @allure_commons.hookimpl(tryfirst=True)
    def report_result(self, result: TestResult) -> None:
        """Change a drill's passed result before Allure writes it."""
        if self._is_drill and result.status == Status.PASSED:
            result.status = Status.SKIPPED
            result.statusDetails = StatusDetails(message=ONLY_PLANNED)
