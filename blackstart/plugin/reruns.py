"""Keep other plugins from rerunning a failed drill, which would hide it and repeat its fault."""

from collections.abc import Generator

import pytest

from blackstart.errors import BlackstartError
from blackstart.plugin.outcome import EXIT_CODE

RERUN_PLUGINS = ("rerunfailures", "flaky")
"""The plugins that rerun a test from their own ``pytest_runtest_protocol``."""
FIRST_ERROR = pytest.StashKey[BaseException]()
"""The stash key of a drill's first error. If it is set when the setup begins, that is a rerun."""
_IS_FINAL = "blackstart_final_failure"


class NoRerunPlugin:
    """A pytest plugin that makes the first failure of a drill final.

    It bypasses ``RERUN_PLUGINS``. With any other plugin, a further attempt raises the first error
    again before a fixture or the scenario runs.
    """

    def __init__(self) -> None:
        self._exit_codes: set[int] = set()

    def pytest_report_collectionfinish(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> list[str]:
        """Print a notice if reruns were requested for a drill."""
        is_global = config.pluginmanager.has_plugin("rerunfailures") and (
            config.getoption("reruns") or config.getini("reruns")
        )
        if any(is_global or item.get_closest_marker("flaky") for item in filter(_is_drill, items)):
            return ["reruns do not apply to drills: each runs once, and its first result counts"]
        return []

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> object:
        """Run a drill, or a check whose findings are stored, with pytest's own protocol."""
        manager = item.config.pluginmanager
        runs_once = _is_drill(item) or item.config.getoption("findings")
        if runs_once and any(map(manager.has_plugin, RERUN_PLUGINS)):
            return manager.getplugin("runner").pytest_runtest_protocol(item, nextitem)
        return None

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Raise the error of an earlier attempt."""
        if FIRST_ERROR in item.stash:
            raise item.stash[FIRST_ERROR]

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """Raise that error here too, because pytest-retry ignores a failed setup."""
        if FIRST_ERROR in item.stash:
            raise item.stash[FIRST_ERROR]

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Store a drill's first error before another plugin can react to it."""
        report = yield
        if report.failed and call.excinfo is not None and _is_drill(item):
            item.stash.setdefault(FIRST_ERROR, call.excinfo.value)
            setattr(report, _IS_FINAL, True)
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record the exit code of a failed drill, unless ``xfail`` expects the failure."""
        if hasattr(report, _IS_FINAL) and not report.skipped:
            self._exit_codes.add(getattr(report, EXIT_CODE, BlackstartError.exit_code))

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> Generator[None]:
        """Fail a run in which another plugin has relabelled every failure."""
        yield
        is_worker = hasattr(session.config, "workeroutput")  # of pytest-xdist
        if exitstatus == pytest.ExitCode.OK and self._exit_codes and not is_worker:
            session.exitstatus = min(self._exit_codes)


def _is_drill(item: pytest.Item) -> bool:
    return item.get_closest_marker("drill") is not None
