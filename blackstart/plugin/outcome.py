"""Converts the outcomes of pytest into blackstart's exit codes."""

from __future__ import annotations

import re
import sys
from collections.abc import Generator
from dataclasses import dataclass

import pytest

from blackstart.errors import BlackstartError, Refusal, Unproven, UsageError
from blackstart.model.printable import printable
from blackstart.redaction import redact

EXIT_CODE, REASONS, REFUSED = "blackstart_exit_code", "blackstart_reasons", "blackstart_refused"
"""Attributes of a failed report: the exit code of its error, the reasons that the drill's own
result has not shown, and whether the drill was refused."""
COLOUR = re.compile(r"\x1b\[[\d;]*m")


@dataclass(eq=False)
class Outcomes:
    """Distinguishes failed, wrong usage and unproven, and sets the exit code."""

    failed: int = 0
    usage: int = 0
    unproven: int = 0
    skipped: int = 0
    passed: int = 0

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Count the outcome of a test: exit code 3 in its error is unproven, 2 is wrong usage.

        This is the innermost hook, so that all others get the report without secrets.
        """
        error = call.excinfo.value if call.excinfo else None
        # In a check in plain pytest, the text of the assertion is the finding.
        asserted = isinstance(error, AssertionError) and item.get_closest_marker("check")
        ours = asserted or isinstance(error, BlackstartError) or _failed_drill(error)
        if call.excinfo is not None and error is not None and ours:
            _forget_trace(call.excinfo, error)
        report = yield
        self.passed += report.passed and report.when == "call"
        self.skipped += report.skipped
        report.sections = [(name, redact(text)) for name, text in report.sections]
        on_site = item.config.getoption("inventory") is not None
        if on_site:
            report.sections = [(name, printable(text)) for name, text in report.sections]
        if on_site and isinstance(report.longrepr, tuple):
            report.longrepr = (*report.longrepr[:2], printable(report.longrepr[2]))
        if report.failed:
            shown = redact(str(error) if ours else report.longreprtext)
            if on_site and printable(message := f"{error}") != message:
                shown = printable(COLOUR.sub("", shown))  # pytest may have highlighted it
            if shown != report.longreprtext:  # people need the reason, not the trace
                report.longrepr = shown
            exit_code = error.exit_code if isinstance(error, BlackstartError) else 1
            setattr(report, EXIT_CODE, exit_code)
            setattr(report, REASONS, _unshown_reasons(report, error))
            setattr(report, REFUSED, isinstance(error, Refusal))
            self._count(exit_code)
        if report.when == "call" or (report.when == "setup" and report.failed):
            item.user_properties += _properties(item, report, error)
        return report

    def _count(self, exit_code: int) -> None:
        self.unproven += exit_code == Unproven.exit_code
        self.usage += exit_code == UsageError.exit_code
        self.failed += exit_code == BlackstartError.exit_code

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session, exitstatus: int) -> None:
        """0 good, 1 fail, 2 usage, 3 unproven; a run without a test, or only with skips, is 3."""
        if exitstatus == pytest.ExitCode.TESTS_FAILED and not self.failed:
            if self.usage:
                session.exitstatus = UsageError.exit_code
            elif self.unproven:
                session.exitstatus = Unproven.exit_code
        elif exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED or (
            exitstatus == pytest.ExitCode.OK and self.skipped and not self.passed
        ):
            session.exitstatus = Unproven.exit_code
        elif exitstatus == pytest.ExitCode.USAGE_ERROR:
            session.exitstatus = 2


def _properties(
    item: pytest.Item, report: pytest.TestReport, error: BaseException | None
) -> list[tuple[str, object]]:
    """For ``--junitxml``, which knows no unproven: the verdict of a drill or check, and the name of
    the drill's directory, and whether it was simulated."""
    marked = item.get_closest_marker("drill") or item.get_closest_marker("check")
    if marked is None or report.skipped:
        return []
    unproven = isinstance(error, BlackstartError) and error.exit_code != BlackstartError.exit_code
    verdict = "pass" if report.passed else "unproven" if unproven else "fail"
    found: list[tuple[str, object]] = [("verdict", verdict)]
    drill = sys.modules.get("blackstart.drill")
    used = getattr(item, "funcargs", {}).get("drill")
    if drill is not None and isinstance(used, drill.Drill) and used.begun:
        found.append(("drill", used.terms.directory.name))
        if used.site.simulated:
            found.append(("simulated", "true"))
    return found


def _unshown_reasons(report: pytest.TestReport, error: BaseException | None) -> list[str]:
    """Return the reasons for a failure, unless the drill's result has already listed them."""
    if getattr(error, "in_summary", False):
        return []
    if isinstance(error, Refusal):
        return [redact(reason) for reason in error.reasons]
    return [redact(str(getattr(report.longrepr, "reprcrash", None) or report.longreprtext))]


def _failed_drill(error: BaseException | None) -> bool:
    """Whether a drill failed. Imports nothing: a failed drill has loaded its module."""
    drill = sys.modules.get("blackstart.drill")
    return drill is not None and isinstance(error, drill.DrillFailed)


def _forget_trace(seen: pytest.ExceptionInfo[BaseException], error: BaseException) -> None:
    """Drop a trace that is not shown, because pytest would parse the source of each of its lines.

    In CPython 3.11 that ends the whole run when another thread formats a traceback at the same
    time, as paramiko's threads do ("AST constructor recursion depth mismatch").
    """
    seen.traceback = seen.traceback[:0]
    error.__cause__, error.__suppress_context__ = None, True
