"""Workers that send fewer reports lose no outcome."""

from tests.simulation.running import run
from tests.unit.support.inner import UNUSED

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
    output = run(tmp_path, "pytest", "-ptests.brief_reports", *UNUSED).said
    assert "1 failed, 2 passed, 1 skipped, 2 errors" in output, output
    assert output.count("reported test_pass ") == 1
    assert output.count("reported test_fail ") == 3
