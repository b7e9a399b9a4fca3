"""A test that supplies the value of a built-in fixture runs once, with that value."""

from tests.support.drills.plugin_runner import run

SOURCE = """
import pytest
from blackstart import guests_boot, reboot

@pytest.fixture
def target_host(): return "a1"
@pytest.fixture
def pending_upgrades(): return "mine"

@pytest.mark.drill(fault="reboot", budget="5m")
@pytest.mark.parametrize("target_guest, restore_batch", [("mine", "mine")], ids=["own"])
def test_drill(drill, target_host, target_guest, restore_batch):
    assert (target_host, target_guest, restore_batch) == ("a1", "mine", "mine")
    with drill.fault(reboot(target_host)):
        drill.recovers(guests_boot())

@pytest.mark.check
def test_check(facts, pending_upgrades):
    assert facts.hosts and pending_upgrades == "mine"
"""


def test_fixtures_and_parameters_of_the_project_replace_the_built_in_ones(pytester):
    pytester.makepyfile(test_mine=SOURCE)
    run(pytester, "test_mine.py", "--plan").assert_outcomes(passed=2)
