"""A power cut through a BMC passes, and one that did not happen proves nothing."""

import pytest

from blackstart.drills.safety.open_faults import open_faults
from blackstart.practice.rack.topology import DEMO
from tests.support.rack.power_failures import swallow_next_power_command

pytestmark = pytest.mark.topology("demo")


def test_drill_is_unproven_when_the_power_cut_did_not_happen(demo_room):
    swallow_next_power_command("pve1")

    result = demo_room.run("test_power_cut", "pve1")

    assert result.exit_code == 3
    assert (result.summary["verdict"], result.allure["status"]) == ("unproven", "broken")
    views = result.in_terminal("unproven"), result.in_summary("unproven")
    for view in (*views, result.in_allure("broken")):
        assert list(view) == [("fault-bit", "pve1")]
    assert result.summary["open_faults"] == []
    assert open_faults(demo_room.drills, DEMO.site) == ()

    repeated = demo_room.run("test_power_cut", "pve1")

    assert repeated.exit_code == 0
    assert (repeated.summary["verdict"], repeated.allure["status"]) == ("pass", "passed")
