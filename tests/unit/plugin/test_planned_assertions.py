"""A scenario does not need to know whether it is only being planned."""

from __future__ import annotations

import pytest

from tests.support.drills.plugin_runner import run

SCENARIO = """
import pytest
from blackstart import guests_boot, reboot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_mine(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node))
        {statement}
"""


@pytest.mark.parametrize("statement", ["assert not drill.before", "pytest.fail('still up')"])
def test_failed_assertion_does_not_fail_a_plan(pytester: pytest.Pytester, statement: str) -> None:
    pytester.makepyfile(test_mine=SCENARIO.format(statement=statement))
    result = run(pytester, "test_mine.py::test_mine[a1]", "--plan")
    assert result.ret == 0
    result.stdout.fnmatch_lines(["*block ended at a failed assertion*"])


@pytest.mark.parametrize(
    ("statement", "option"), [("assert not drill.before", "--arm=lab"), ("1 / 0", "--plan")]
)
def test_real_assertion_and_planned_crash_still_fail(
    pytester: pytest.Pytester, statement: str, option: str
) -> None:
    pytester.makepyfile(test_mine=SCENARIO.format(statement=statement))
    run(pytester, "test_mine.py::test_mine[a1]", option).assert_outcomes(failed=1)
