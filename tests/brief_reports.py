"""Make pytest-xdist workers report only the call phase of a passed test.

For a typical unit test, the messages to the controller cost more than the test itself.
"""

from __future__ import annotations

import pytest
from _pytest.runner import runtestprotocol


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
    """Run a test, and omit the reports of its setup and teardown if every phase passed."""
    option = item.config.option
    needs_all_reports = option.verbose > 0 or option.durations is not None or option.xmlpath
    if needs_all_reports or not hasattr(item.config, "workerinput"):
        return None
    reports = runtestprotocol(item, log=False, nextitem=nextitem)
    has_passed = all(report.passed for report in reports)
    for report in reports:
        if report.when == "call" or not has_passed:
            item.ihook.pytest_runtest_logreport(report=report)
    return True
