"""``drill.host``, and the warning about testinfra's own ``host`` fixture."""

from dataclasses import replace

import pytest

from blackstart.cli.drill import QUIETLY
from blackstart.drills.engine import Drill
from blackstart.drills.faults.boot_state import LOOK as READ_BOOT_ID
from blackstart.errors import ScenarioError
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.plugin_runner import run
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

SCENARIO = """
import pytest
from blackstart import guests_boot, reboot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_own(drill, {fixture}):
    machine = drill.host("a1")
    before = machine.check_output({command!r})
    with drill.fault(reboot("a1")):
        if not before:
            drill.host("never-evaluated").run("false")
        assert machine.check_output({command!r}) != before
        drill.recovers(guests_boot("a1"))
"""


def run_scenario(pytester, *options, command=READ_BOOT_ID, fixture=""):
    pytester.makepyfile(test_own=SCENARIO.format(command=command, fixture=fixture))
    return run(pytester, "test_own.py", "--simulated", *options)


def test_host_from_before_a_reboot_works_after_it(pytester):
    result = run_scenario(pytester)
    assert result.ret == 0
    result.stdout.no_fnmatch_line("*this computer in*")


@pytest.mark.extended
def test_command_that_is_not_simulated_is_unproven_and_runs_nowhere(pytester):
    result = run_scenario(pytester, command="touch touched")
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*simulation does not support*touch touched*"])
    assert not (pytester.path / "touched").exists()


def test_each_command_uses_the_current_runner():
    first, second = (SimulatedSiteState(small_site()) for _ in range(2))
    drill = Drill(site_of(first), None, None)
    host = drill.host("a1")
    drill.site = replace(drill.site, runner=site_of(second).runner)
    host.run(READ_BOOT_ID)
    assert (first.commands, second.commands) == ([], [("a1", READ_BOOT_ID)])


def test_unknown_name_lists_the_machines():
    drill = Drill(site_of(SimulatedSiteState(small_site())), None, None)
    with pytest.raises(ScenarioError, match=r"'a9' is not a node or guest.*a1, a2"):
        drill.host("a9")


@pytest.mark.extended
@pytest.mark.parametrize(("options", "warns"), [((), True), (("--hosts=local://",), False)])
def test_local_host_fixture_warns_unless_it_was_requested(pytester, options, warns):
    result = run_scenario(pytester, *QUIETLY, "--drill-log=log", *options, fixture="host")
    assert result.ret == 0
    assert ("drill.host(NAME)" in result.stdout.str()) is warns
