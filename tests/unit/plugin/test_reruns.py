"""No plugin can rerun a failed drill or hide its failure."""

import pytest

from tests.support.drills.plugin_runner import run

FAILS_ONCE = """
import pytest
from blackstart import guests_boot, reboot
attempts = []

@pytest.fixture
def attempt():
    attempts.append(1)
    print("attempt", len(attempts))
    yield
    assert len(attempts) > 1 or {phase!r} != "teardown", "lost"

@pytest.mark.drill(fault="reboot", budget="5m")
def test_own(drill, attempt):
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
    assert len(attempts) > 1 or {phase!r} != "call", "lost"
"""
PROTOCOL = """
from _pytest.runner import runtestprotocol
def pytest_runtest_protocol(item, nextitem):
    print("rerunning")
    runtestprotocol(item, log=False)
    return runtestprotocol(item, nextitem=nextitem)
"""
PLUGINS = {
    "flaky": PROTOCOL,
    "unknown": PROTOCOL,
    "calls_again": """
import pytest
@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.failed:
        pytest.CallInfo.from_call(lambda: item.ihook.pytest_runtest_setup(item=item), "setup")
        pytest.CallInfo.from_call(lambda: item.ihook.pytest_runtest_call(item=item), "call")
    return report
""",
    "relabels": """
import pytest
@pytest.hookimpl(tryfirst=True)
def pytest_runtest_logreport(report):
    if report.failed:
        report.outcome = "rerun"
""",
}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("plugin", "phase"), [*((name, "call") for name in PLUGINS), ("unknown", "teardown")]
)
def test_first_failure_is_final(pytester, plugin, phase):
    pytester.makepyfile(test_own=FAILS_ONCE.format(phase=phase), **{plugin: PLUGINS[plugin]})
    pytester.syspathinsert()
    result = run(pytester, "test_own.py", "--arm=lab", "-s", "-p", plugin)
    assert result.ret == 1
    result.stdout.fnmatch_lines(["FAIL *test_own*"])
    result.stdout.no_fnmatch_line("*attempt 2*")
    assert len(list(pytester.path.glob("reports/drills/*/summary.json"))) == 1
    assert ("rerunning" in result.stdout.str()) is (plugin == "unknown")
