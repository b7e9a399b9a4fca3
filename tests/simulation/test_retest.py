"""The retest that a failed drill prints repeats the options that it needs."""

import shlex
from dataclasses import replace

import pytest

from blackstart import reboot
from blackstart.drills.engine import DrillFailed
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import lines
from tests.support.drills.fault_families import shared_site
from tests.support.drills.harness import Harness, promises


def test_retest_has_the_waivers_of_its_run(tmp_path):
    failures = SimulatedFailures(never_returns={"box"})
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), failures))
    drill, fault = harness.drill(), reboot("a1")
    drill.options = replace(drill.options, waive={"healthy": "it's a spare; rm x"})
    with pytest.raises(DrillFailed), drill.fault(fault):
        drill.recovers(*promises(harness.site, fault))

    directory = harness.drills / "one"
    words = shlex.split(lines(summarise(directory), directory)[-1].text, comments=True)

    assert words[words.index("--waive") + 1] == "healthy=it's a spare; rm x"
