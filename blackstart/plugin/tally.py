"""Print the summary after a run of drills: each skip or error reason once, and result counts."""

from collections import Counter
from collections.abc import Generator, Iterable
from dataclasses import dataclass, field
from typing import Any

import pytest

from blackstart.errors import BlackstartError, Unproven, UsageError
from blackstart.model.values.text import count, join_first
from blackstart.plugin.consent_hints import consent_hints
from blackstart.plugin.display import TerminalOutputPlugin, is_quiet, replaces_progress
from blackstart.plugin.outcome import EXIT_CODE, IS_IDLE, REASONS, REFUSED, RESULT_CODE, SHOWN
from blackstart.plugin.user_code import has_user_code_run
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.reports.drill.summary import describe_no_change
lazy from blackstart.reports.drill.terminal import label_style, step_after_plan

RESULTS = ("passed", "ready", "skipped", "refused", "unproven", "error", "failed")
"""The possible results of a test, from best to worst. ``ready`` is a plan without objections."""
_BY_EXIT_CODE = {
    0: "passed",
    BlackstartError.exit_code: "failed",
    UsageError.exit_code: "error",
    Unproven.exit_code: "unproven",
}
MOST_NAMES = 6
_HIDDEN = "shown by blackstart"
"""The category of pytest's statistics for failures that pytest need not print."""


@dataclass
class _TestResult:
    """The worst result of a test's phases, and the reasons for it."""

    name: str
    result: str = RESULTS[0]
    reasons: list[str] = field(default_factory=list)


class DrillSummaryPlugin:
    """A pytest plugin that summarises a run of drills.

    ``site_to_arm`` is ``None`` for the rack. ``offline`` means that only the inventory is planned,
    so every drill is skipped.
    """

    def __init__(
        self,
        config: pytest.Config,
        inventory: Inventory,
        display: TerminalOutputPlugin,
        site_to_arm: str | None,
        *,
        offline: bool,
    ) -> None:
        self._config = config
        self._inventory = inventory
        self._display = display
        self._site_to_arm = site_to_arm
        self._offline = offline
        self._tests: dict[str, _TestResult] = {}

    @pytest.hookimpl(wrapper=True)
    def pytest_report_teststatus(self, report: pytest.TestReport) -> Generator[None, Any, Any]:
        """Suppress pytest's progress letters, and in ``blackstart drill`` its failure lines too."""
        status = yield
        is_drill = "drill" in getattr(report, "keywords", ())
        if not replaces_progress(self._config, is_drill=is_drill):
            return status
        if not is_quiet(self._config) or (report.passed and report.when != "call"):
            category, _, word = status
            return category, "", word
        return _HIDDEN if report.failed else report.outcome, "", report.outcome.upper()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Record the result of one phase of a test."""
        if "drill" not in report.keywords and not is_quiet(self._config):
            return
        if report.passed and report.when != "call" and not hasattr(report, RESULT_CODE):
            return
        name = report.nodeid.partition("::")[2].removesuffix("[None]")
        test = self._tests.setdefault(report.nodeid, _TestResult(name))
        test.result = max(test.result, self._result_of(report), key=RESULTS.index)
        if report.skipped and isinstance(report.longrepr, tuple):
            test.reasons.append(report.longrepr[2].removeprefix("Skipped: "))
        test.reasons += getattr(report, REASONS, ())
        if not hasattr(report, RESULT_CODE):
            return
        result = _BY_EXIT_CODE[getattr(report, RESULT_CODE)]
        if (test.result, result) != ("refused", "unproven"):
            test.result = result
        if getattr(report, SHOWN, False):
            test.reasons.clear()

    def _result_of(self, report: pytest.TestReport) -> str:
        if report.passed or report.skipped:  # other plugins relabel failures, for example "rerun"
            return "ready" if report.passed and self._config.getoption("plan") else report.outcome
        if getattr(report, REFUSED, False):
            return "refused"
        exit_code = getattr(report, EXIT_CODE, BlackstartError.exit_code)
        return _BY_EXIT_CODE.get(exit_code, "unproven")

    def pytest_terminal_summary(self, exitstatus: int) -> None:
        """Print the reasons that pytest does not show, the count and the next step."""
        if self._config.stash.get(IS_IDLE, False):
            return
        self._display.print_omissions()
        quiet = is_quiet(self._config)
        shown = [it for it in RESULTS if quiet or it == "skipped"]
        for result in shown:
            if not (self._offline and result == "skipped"):
                self._print_reasons(result)
        for hint in consent_hints(self._config, self._inventory, self._tests):
            self._display.print("consent", hint)
        if quiet and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            self._display.print("result", "no scenario matches the selection, so no drill ran")
            if not (self._offline or self._config.getoption("plan")):
                self._display.print("", "if a consent is missing, --plan prints the command for it")
        elif replaces_progress(self._config, is_drill=True) and self._tests and not self._offline:
            self._print_count()

    def _print_reasons(self, result: str) -> None:
        """Print each reason for a result once, with the tests that it applies to."""
        names: dict[str, list[str]] = {}
        for test in self._tests.values():
            for reason in test.reasons if test.result == result else ():
                if reason not in self._display.reported:
                    names.setdefault(reason, []).append(test.name)
        for reason, tests in names.items():
            self._display.print(result, f"{_join_names(tests)}: {reason}")

    def _print_count(self) -> None:
        counts = Counter(test.result for test in self._tests.values())
        planned = self._config.getoption("plan")
        if len(self._tests) == 1 and not planned and "skipped" not in counts:
            return
        order = [it for it in (*RESULTS[:2], *reversed(RESULTS[2:])) if it in counts]
        parts = []
        for result in order:
            number = count(counts[result], result) if result == "error" else ""
            named = [it.name for it in self._tests.values() if it.result == result]
            which = f" ({_join_names(named)})" * (result in RESULTS[3:] and len(counts) > 1)
            parts.append((number or f"{counts[result]} {result}") + which)
        ran = [it for it in counts if it != "skipped"] or ["skipped"]
        worst = max(ran, key=RESULTS.index).replace("passed", "pass")
        text = ", ".join(parts)
        if planned:
            unchanged = describe_no_change(has_user_code=has_user_code_run(self._config))
            text += f"; this is only a plan, and {unchanged}"
        self._display.print("result", text, label_style(worst))
        if worst == "ready" and not self._config.getoption("simulated"):
            self._display.print("next", step_after_plan(self._site_to_arm))


def _join_names(names: Iterable[str]) -> str:
    return join_first(dict.fromkeys(names), MOST_NAMES)
