"""Converts the outcomes of pytest into blackstart's exit codes."""

import re
import sys
from collections.abc import Generator
from dataclasses import asdict, dataclass
from typing import Any
from uuid import uuid4

import pytest

from blackstart.errors import BlackstartError, Refusal, Unproven, UsageError
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.values.printable import printable
from blackstart.runtime.redaction import mask

EXIT_CODE, REASONS, REFUSED = "blackstart_exit_code", "blackstart_reasons", "blackstart_refused"
"""Attributes of a failed report: the exit code of its error, the reasons that the drill's own
result has not shown, and whether the drill was refused."""
RESULT_CODE, SHOWN = "blackstart_result_code", "blackstart_shown"
"""Attributes of the teardown's report of a scenario: the exit code of its verdict, and
whether its printed result has all reasons."""
HAS_RESULT = pytest.StashKey[bool]()
"""Marks a scenario, whose exit code and JUnit properties come from its result after teardown."""
IS_IDLE = pytest.StashKey[bool]()
"""Marks a run that has rightly selected no drill, because no update awaits a reboot."""
EXIT_CODES: pytest.StashKey[ExitCodePlugin] = pytest.StashKey()
_RUN_ID = pytest.StashKey[str]()
_WORKER_COUNTS = "blackstart_counts"
COLOUR = re.compile(r"\x1b\[[\d;]*m")


class FailureText:
    """An edited traceback. Unlike a string, it keeps the message that pytest's summaries show."""

    def __init__(self, text: str, crash: object) -> None:
        self._text = text
        self.reprcrash = crash

    def __str__(self) -> str:
        return self._text


@dataclass(eq=False)
class ExitCodePlugin:
    """A pytest plugin that counts failed, unproven and misused tests, and sets the exit code."""

    failed: int = 0
    usage: int = 0
    unproven: int = 0
    skipped: int = 0
    passed: int = 0
    uncollected: int = 0

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Count a test's outcome by the exit code of its error, and shorten its report."""
        error = call.excinfo.value if call.excinfo else None
        # For a check with a plain assert, the text of the assertion is the finding.
        asserted = isinstance(error, AssertionError) and item.get_closest_marker("check")
        ours = asserted or isinstance(error, BlackstartError) or _is_drill_failure(error)
        if call.excinfo is not None and error is not None and ours:
            _drop_traceback(call.excinfo, error)
        report = yield
        self.passed += report.passed and report.when == "call"
        self.skipped += report.skipped
        on_site = item.config.getoption("inventory") is not None
        if on_site:
            report.sections = [(name, printable(text)) for name, text in report.sections]
        if on_site and isinstance(report.longrepr, tuple):
            report.longrepr = (*report.longrepr[:2], printable(report.longrepr[2]))
        if report.failed:
            shown = mask(str(error)) if ours else report.longreprtext
            crash = None if ours else getattr(report.longrepr, "reprcrash", None)
            if on_site and printable(message := f"{error}") != message:
                shown = _plain_text(shown)
                if crash is not None:
                    crash.message = _plain_text(crash.message)
            if shown != report.longreprtext:  # show the reason, not the traceback
                report.longrepr = FailureText(shown, crash) if crash else shown  # type: ignore[assignment]
            exit_code = error.exit_code if isinstance(error, BlackstartError) else 1
            setattr(report, EXIT_CODE, exit_code)
            setattr(report, REASONS, _unshown_reasons(report, error))
            setattr(report, REFUSED, isinstance(error, Refusal))
            if HAS_RESULT not in item.stash:
                self.count_failure(exit_code)
        is_decisive = report.when == "call" or (report.when == "setup" and report.failed)
        if is_decisive and HAS_RESULT not in item.stash:
            item.user_properties += _junit_properties(item, report, error)
        return report

    def count_failure(self, exit_code: int) -> None:
        """Count a test that did not pass."""
        self.unproven += exit_code == Unproven.exit_code
        self.usage += exit_code == UsageError.exit_code
        self.failed += exit_code == BlackstartError.exit_code

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        """Add the counts of a pytest-xdist worker. One that crashed counts as a failure."""
        counts = getattr(node, "workeroutput", {}).get(_WORKER_COUNTS, {"failed": 1})
        for name, number in counts.items():
            setattr(self, name, getattr(self, name) + number)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        """Count the files that cannot be collected; pytest-xdist runs the others regardless."""
        self.uncollected += report.failed

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        """Set the exit code: 0 passed, 1 failed, 2 usage error, 3 unproven or no test was run."""
        config = session.config
        if hasattr(config, "workeroutput"):  # pytest-xdist's controller decides
            config.workeroutput[_WORKER_COUNTS] = asdict(self)
            return
        if config.pluginmanager.has_plugin("dsession"):
            self.usage += self.uncollected
            has_reached_maxfail = 0 < (config.option.maxfail or 0) <= session.testsfailed
            if exitstatus == pytest.ExitCode.INTERRUPTED and has_reached_maxfail:
                exitstatus = session.exitstatus = pytest.ExitCode.TESTS_FAILED
        if exitstatus == pytest.ExitCode.TESTS_FAILED and not self.failed:
            if self.usage:
                session.exitstatus = UsageError.exit_code
            elif self.unproven:
                session.exitstatus = Unproven.exit_code
        elif exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and config.stash.get(IS_IDLE, False):
            session.exitstatus = pytest.ExitCode.OK
        elif exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED or (
            exitstatus == pytest.ExitCode.OK and self.skipped and not self.passed
        ):
            session.exitstatus = Unproven.exit_code
        elif exitstatus == pytest.ExitCode.USAGE_ERROR:
            session.exitstatus = 2


def _plain_text(text: str) -> str:
    """Remove pytest's highlighting, and escape all other control characters."""
    return printable(COLOUR.sub("", text))


def _junit_properties(
    item: pytest.Item, report: pytest.TestReport, error: BaseException | None
) -> list[tuple[str, object]]:
    """Return the JUnit XML properties of a check or a planned drill; JUnit has no "unproven"."""
    marked = item.get_closest_marker("drill") or item.get_closest_marker("check")
    if marked is None or report.skipped:
        return []
    unproven = isinstance(error, BlackstartError) and error.exit_code != BlackstartError.exit_code
    verdict = "pass" if report.passed else "unproven" if unproven else "fail"
    is_plan = item.config.getoption("plan") and marked.name == "drill"
    if is_plan and report.passed:
        verdict = "unproven"
    found: list[tuple[str, object]] = [("verdict", verdict)]
    if is_plan:
        found.append(("plan", "true"))
    drill = sys.modules.get("blackstart.drills.engine")
    used = getattr(item, "funcargs", {}).get("drill")
    if drill is not None and isinstance(used, drill.Drill) and used.begun:
        found.append(("drill", used.options.directory.name))
        if used.site.kind is not SiteKind.REAL:
            found.append((used.site.kind.value, "true"))
    return found


def _unshown_reasons(report: pytest.TestReport, error: BaseException | None) -> list[str]:
    """Return the reasons for a failure, unless the drill's result has already listed them."""
    if getattr(error, "in_summary", False):
        return []
    if isinstance(error, Refusal):
        return [*map(mask, error.reasons)]
    return [str(getattr(report.longrepr, "reprcrash", None) or report.longreprtext)]


def _is_drill_failure(error: BaseException | None) -> bool:
    """Return whether the error is a ``DrillFailed``, without importing the slow drill package."""
    drill = sys.modules.get("blackstart.drills.engine")
    return drill is not None and isinstance(error, drill.DrillFailed)


def _drop_traceback(excinfo: pytest.ExceptionInfo[BaseException], error: BaseException) -> None:
    """Drop a trace that is not shown, because pytest would parse the source of each line."""
    excinfo.traceback = excinfo.traceback[:0]
    error.__cause__, error.__suppress_context__ = None, True


def run_id_of(config: pytest.Config) -> str:
    """Return the ID of this pytest run, which all workers of pytest-xdist share."""
    shared_id = getattr(config, "workerinput", {}).get("testrunuid")
    chosen_id = config.getoption("run_id", None) or shared_id or uuid4().hex
    return config.stash.setdefault(_RUN_ID, chosen_id)
