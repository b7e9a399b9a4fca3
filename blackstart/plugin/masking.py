"""Mask the secrets in what pytest and its plugins report: failures, logs, JUnit XML and Allure."""

import logging
import os
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path
from warnings import WarningMessage
from xml.etree import ElementTree

import pytest

from blackstart.plugin.outcome import FailureText
from blackstart.plugin.pytest_private import convert_before_shortening, log_file_handler
from blackstart.runtime.redaction import REDACTED, mask, mask_element, without_secrets
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.reports.drill.allure_logger import replace_file_logger
lazy from blackstart.secrets import register_secrets

MAX_OPERAND_LENGTH = 240
"""The characters that a failed comparison shows of each side, if one has a secret."""


class MaskingPlugin:
    """A pytest plugin that masks each text before another plugin shortens, prints or stores it."""

    def __init__(self, inventory: Inventory | None) -> None:
        self._inventory = inventory
        self._has_started = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_sessionstart(self, session: pytest.Session) -> None:
        """Mask the values in tracebacks, the log file and Allure's results."""
        self._has_started = True
        config = session.config
        config.add_cleanup(convert_before_shortening(mask))
        if (handler := log_file_handler(config)) is not None:
            handler.setFormatter(_MaskingFormatter(handler.formatter or logging.Formatter()))
        if results := config.getoption("allure_report_dir", None):
            config.add_cleanup(replace_file_logger(config.invocation_params.dir / results))

    def pytest_make_parametrize_id(self, val: object, argname: str) -> str | None:
        """Keep a secret out of a test's name, from which the names of files are derived."""
        is_secret = isinstance(val, str) and without_secrets({argname: val})[argname] != val
        return argname if is_secret else None

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Register all secrets of the inventory if the user's code runs, which may use any."""
        if not self._has_started:  # a test file has activated blackstart
            self.pytest_sessionstart(session)
        has_user_code = any(shipped_module_name(item.path) is None for item in session.items)
        if self._inventory is not None and has_user_code:
            register_secrets(self._inventory.model_dump())

    @pytest.hookimpl(tryfirst=True)
    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> list[str] | None:
        """Replace the diff of values with a secret, which would show it without its context."""
        with suppress(Exception):  # pytest reports a broken __repr__
            operands = [repr(left), repr(right)]
            masked = [*map(mask, operands)]
            if masked != operands:
                # A secret of one side may stand alone on the other, as in `token not in url`.
                for side, value in enumerate((left, right)):
                    other = 1 - side
                    text = value if isinstance(value, str) else operands[side]
                    if text in operands[other] and text not in masked[other]:
                        masked[side] = REDACTED
                return [f" {op} ".join(map(_shorten, masked))]
        return None

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(self) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Mask a new report before other plugins see it."""
        report = yield
        _mask_report(report)
        return report

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> Generator[None]:
        """Mask what other plugins have added to a report since it was made."""
        _mask_report(report)
        return (yield)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_make_collect_report(self) -> Generator[None, pytest.CollectReport, object]:
        """Mask the error or the output of a file's import."""
        report = yield
        _mask_report(report)
        return report

    @pytest.hookimpl(tryfirst=True)
    def pytest_warning_recorded(self, warning_message: WarningMessage) -> None:
        """Mask a warning."""
        text = str(warning_message.message)
        if mask(text) != text:
            warning_message.message = mask(text)

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Mask the parts of JUnit XML that come from no report, such as the suite's properties."""
        config = session.config
        if not (name := config.getoption("xmlpath", None)) or hasattr(config, "workerinput"):
            return
        file = config.invocation_params.dir / Path(os.path.expandvars(name)).expanduser()
        with suppress(OSError, ElementTree.ParseError):
            if file.is_file():
                _mask_junit_file(file)


def _mask_report(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Mask a report's failure, reason, captured output and properties, in place."""
    report.sections = [(name, mask(text)) for name, text in report.sections]
    if isinstance(report.longrepr, tuple):
        report.longrepr = (*report.longrepr[:2], mask(report.longrepr[2]))
    elif report.longrepr is not None:
        # With --tb=no or --tb=line, the message is in the summary but not in the traceback.
        crash = getattr(report.longrepr, "reprcrash", None)
        if crash is not None:
            crash.message = mask(crash.message)
        text = report.longreprtext
        if (masked := mask(text)) != text:
            report.longrepr = FailureText(masked, crash)  # type: ignore[assignment]
    if isinstance(report, pytest.TestReport):
        if reason := getattr(report, "wasxfail", ""):
            report.wasxfail = mask(reason)
        report.user_properties = [_mask_property(*pair) for pair in report.user_properties]


class _MaskingFormatter(logging.Formatter):
    def __init__(self, formatter: logging.Formatter) -> None:
        super().__init__()
        self._formatter = formatter

    def format(self, record: logging.LogRecord) -> str:
        return mask(self._formatter.format(record))


def _mask_property(name: str, value: object) -> tuple[str, object]:
    masked = without_secrets({name: str(value)})[name]
    return name, value if masked == str(value) else masked


def _mask_junit_file(file: Path) -> None:
    tree = ElementTree.parse(file)  # noqa: S314 - pytest has just written it
    before = ElementTree.tostring(tree.getroot())
    mask_element(tree.getroot())
    for element in tree.iter("property"):
        _, value = _mask_property(element.get("name", ""), element.get("value", ""))
        element.set("value", str(value))
    if ElementTree.tostring(tree.getroot()) != before:
        tree.write(file, "utf-8", xml_declaration=True)


def _shorten(text: str) -> str:
    return text if len(text) <= MAX_OPERAND_LENGTH else f"{text[:MAX_OPERAND_LENGTH]}..."
