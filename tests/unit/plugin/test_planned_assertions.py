"""A scenario does not need to know whether it is only being planned."""

import re

import pytest

from tests.support.drills.plugin_runner import run

SCENARIO = """
import contextlib, pytest
from blackstart import guests_boot, reboot, stop_service

@contextlib.contextmanager
def outage(drill, fault):
    with drill.fault(fault):
        drill.recovers(guests_boot("a1"))
        yield

@pytest.fixture
def cleanup():
    yield
    {teardown}

@pytest.mark.drill(fault="reboot", budget="5m")
def test_mine(drill, cleanup):
    with drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        {inside}
    {after}
"""
SECOND_FAULT = "with outage(drill, reboot('a2')): pass"
REFUSED_FAULT = "with outage(drill, stop_service('a2', 'nginx')): pass"


def run_scenario(pytester, *options, inside="pass", after="pass", teardown="pass"):
    after = after.replace("\n", "\n    ")
    pytester.makepyfile(test_mine=SCENARIO.format(inside=inside, after=after, teardown=teardown))
    return run(pytester, "test_mine.py", *options)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("code", "line"),
    [
        ({"inside": "assert not drill.before"}, 19),
        ({"inside": "pytest.fail('still up')"}, 19),
        ({"after": "assert not drill.before"}, 20),
        ({"after": "open('/nonexistent/marker')"}, 20),
        ({"teardown": "assert 1 == 2"}, 13),
    ],
)
def test_failure_after_a_planned_fault_is_one_line(pytester, code, line):
    result = run_scenario(pytester, "--plan", **code)
    output = result.stdout.str()
    assert result.ret == 0
    (note,) = re.findall(r"test_mine.py:\d+.*", output)
    assert re.match(rf"test_mine.py:{line}: .*a plan injects no fault.*drill\.is_real", note)
    assert not (pytester.path / "reports/drills").exists()


@pytest.mark.extended
@pytest.mark.parametrize(
    "after",
    [
        f"assert 1 == 2\n{SECOND_FAULT}",
        "assert 1 == 2\nwith drill.fault(reboot('a2')): drill.recovers(guests_boot('a2'))",
        f"for _ in range(2):\n    {SECOND_FAULT}\n    assert 1 == 2",
    ],
)
def test_plan_is_unproven_if_a_failure_hides_a_later_fault(pytester, after):
    result = run_scenario(pytester, "--plan", after=after)
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*test_mine.py:2?: the rest of the test was not planned*"])


@pytest.mark.extended
@pytest.mark.parametrize(
    ("code", "exit_code"),
    [
        ({"after": REFUSED_FAULT}, 3),
        ({"after": f"try:\n    {REFUSED_FAULT}\nfinally:\n    assert 1 == 2"}, 1),
        ({"after": "drill.host('nowhere')"}, 2),
        ({"after": "with contextlib.suppress(ValueError): drill.hold(1)\nassert 1 == 2"}, 2),
        ({"after": "with outage(drill, reboot('a2')): 1 / 0"}, 1),
        ({"inside": "1 / 0"}, 1),
    ],
)
def test_plan_hides_no_refusal_misuse_or_crash_in_a_block(pytester, code, exit_code):
    assert run_scenario(pytester, "--plan", **code).ret == exit_code


@pytest.mark.extended
def test_assertion_fails_a_real_drill(pytester):
    result = run_scenario(pytester, "--arm=lab", inside="assert not drill.before")
    result.assert_outcomes(failed=1)
