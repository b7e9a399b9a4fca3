"""The test suite's speed patches, and all of its uses of other projects' private names.

``BLACKSTART_SPEED_PATCHES=0`` switches them off; the tests must also pass that way. A patch belongs
here only if it saves 5% of the fast suite. The savings below are for 19,000 tests, which took 10
minutes on two cores without the patches. Each is the cost of one call on an AMD EPYC virtual
machine, times the number of calls:

- The fork server of ``tests/preloaded.py`` saves at least 2 s of imports for each of more than 100
  commands, and 10 s in each further worker: over 30%.
- One report for each passed test saves 2.7 ms of processor time per test: 51 s, or 8%.
- Skipping fsync saves 2.8 ms on each of at least 23,000 calls: 16 s in each of four workers, or 5%.
"""

import atexit
import os
import sys
import threading
from typing import NoReturn

import pytest
lazy from _pytest.runner import runtestprotocol  # the switch must work without this name

SWITCH = "BLACKSTART_SPEED_PATCHES"
ENABLED = os.environ.get(SWITCH) != "0"


def skip_fsync() -> None:
    """Make ``os.fsync`` only validate its descriptor. ``test_journal.py`` checks the calls."""

    def fsync(descriptor: int) -> None:
        os.fstat(descriptor)

    os.fsync = fsync


class BriefReports:
    """A pytest plugin that makes a pytest-xdist worker report only the call of a passed test."""

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(
        self, item: pytest.Item, nextitem: pytest.Item | None
    ) -> bool | None:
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


def exit_fork(code: int) -> NoReturn:
    """Exit as Python does, but skip the slow teardown of the modules that the server imported."""
    threading._shutdown()
    atexit._run_exitfuncs()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(code & 0xFF)
