"""A plan for a rack that is not running comes from its inventory."""

import pytest

from blackstart.practice.rack import enter
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import SCENARIO


def test_plan_lists_the_drills_and_is_unproven(pytester):
    if enter.rack_home() is not None:
        pytest.skip("a rack is up, and would be asked")
    pytester.makepyfile(test_mine=SCENARIO)
    result = inline_pytest.run(pytester, "--plan", "--inventory", "inventory/rack.yaml")
    assert result.ret == 3
    result.stdout.fnmatch_lines(
        ["*blackstart rack up*", "*test_reboot?pve1?: reboot on pve1 (consent until 2099-12-31)"]
    )
    assert not (pytester.path / "reports/drills").exists()
