"""Run scenarios with the pytest plugin on a simulated site."""

import json
from collections.abc import Callable

import pytest

from tests.support.common import inline_pytest
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site

CONFTEST = """
import pytest
from tests.support.sites.simulated import site_of
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState

@pytest.fixture(scope="session")
def site(inventory):
    return site_of(SimulatedSiteState(inventory, SimulatedFailures({lies})))

@pytest.fixture(scope="session", autouse=True)
def no_pictures():  # they have tests of their own, and take seconds
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("blackstart.reports.drill.files._draw_charts", lambda *_: None)
        yield
"""

SCENARIO = """
import pytest
from blackstart.drills.faults.reboot import power_cut, reboot
from blackstart.drills.invariants import guests_boot

@pytest.mark.drill(fault="reboot", budget="5m")
def test_reboot(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node))

@pytest.mark.drill(fault="power-cut", budget="5m")
def test_cut(drill, node):
    with drill.fault(power_cut(node)):
        drill.recovers(guests_boot(node))
"""


def inventory_text() -> str:
    """The small site as a file: durations with their units."""
    document = small_site().model_dump(mode="json", exclude_none=True, exclude_defaults=True)
    text = json.dumps(document).replace('"boot_budget": 90.0', '"boot_budget": "90s"')
    text = text.replace('"budget": 120.0', '"budget": "120s"')
    return text.replace('"hold": 5.0', '"hold": "5s"').replace('"settle": 5.0', '"settle": "5s"')


def run(
    pytester: pytest.Pytester,
    *args: str,
    lies: str = "",
    inventory: str | None = None,
    start: Callable[..., pytest.RunResult] = inline_pytest.run,
) -> pytest.RunResult:
    pytester.makefile(".yaml", lab=inventory or inventory_text())
    pytester.makeconftest(CONFTEST.format(lies=lies))
    pytester.makepyfile(test_scenarios=SCENARIO)
    pytester.syspathinsert(ROOT)
    return start(pytester, "--inventory", "lab.yaml", "--no-report", *args)
