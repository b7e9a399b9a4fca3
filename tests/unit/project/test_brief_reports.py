"""Workers that send fewer reports lose no outcome."""

import subprocess

from tests import preloaded
from tests.suites import ROOT

CONFTEST = """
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
    command = [preloaded.executable(), "-m", "pytest", "-ptests.brief_reports", str(tmp_path)]
    command += ["-pno:cacheprovider", "-pno:hypothesispytest"]
    result = subprocess.run(
        command, cwd=ROOT, capture_output=True, text=True, timeout=240, check=False
    )
    assert "1 failed, 2 passed, 1 skipped, 2 errors" in result.stdout, result.stdout + result.stderr
    assert result.stdout.count("reported test_pass ") == 1
    assert result.stdout.count("reported test_fail ") == 3
