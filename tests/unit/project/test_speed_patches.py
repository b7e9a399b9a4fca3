"""The speed patches lose no outcome, can be switched off, and are the only private hooks."""

import re
import sys

import pytest

from tests import speed_patches
from tests.suites import ROOT
from tests.support.common.inline_pytest import UNUSED
from tests.support.common.private_names import private_uses
from tests.support.drills.command_line import run, start

CONFTEST = """
from tests.speed_patches import BriefReports

def pytest_configure(config):
    config.pluginmanager.register(BriefReports())

def pytest_runtestloop(session):
    session.config.workerinput = {}

def pytest_runtest_logreport(report):
    print(f"\\nreported {report.head_line} {report.when} {report.outcome}")
"""
TESTS = """
import pytest

@pytest.fixture
def broken_teardown():
    yield
    raise OSError

def test_pass(): pass
def test_fail(): assert False
def test_setup(missing_fixture): pass
def test_teardown(broken_teardown): pass
@pytest.mark.skip
def test_skip(): pass
"""


def test_worker_reports_every_failure_and_skip_but_only_the_call_of_a_passed_test(tmp_path):
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_some.py").write_text(TESTS)
    output = run(tmp_path, "pytest", *UNUSED).said
    assert "1 failed, 2 passed, 1 skipped, 2 errors" in output, output
    assert output.count("reported test_pass ") == 1
    assert output.count("reported test_fail ") == 3


UNPATCHED = """
import inspect, os, sys
from tests import preloaded

def test_unpatched(pytestconfig):
    assert inspect.isbuiltin(os.fsync)
    assert preloaded.executable() == sys.executable
    assert "BriefReports" not in repr(pytestconfig.pluginmanager.get_plugins())
"""


@pytest.mark.extended
def test_switch_turns_every_patch_off(tmp_path):
    (tmp_path / "test_some.py").write_text(UNPATCHED)
    command = [sys.executable, "-m", "pytest", "-pxdist.plugin", "-ptests.conftest"]
    environment = {speed_patches.SWITCH: "0", "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    output = start(command, tmp_path, environment).said
    assert "1 passed" in output, output


@pytest.mark.extended
def test_only_one_helper_uses_private_names_of_pytest_or_its_plugins():
    helpers = [*ROOT.glob("tests/*.py"), *ROOT.glob("tests/mutation/*.py")]
    internal = re.compile(r"hypothesis\.internal|xdist\.scheduler")
    users = {
        file.name
        for file in helpers
        if private_uses(source := file.read_text()) or internal.search(source)
    }
    assert users == {"speed_patches.py"}
