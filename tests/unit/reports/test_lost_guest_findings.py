"""A declared guest that does not return is one finding, although three invariants fail."""

import pytest

from blackstart.loader.inventory import load
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.snapshots.differences import FactDifference
from blackstart.reports.drill.summary import summarise
from blackstart.reports.findings.drill_runs import run_of_drill
from tests.support.paths import ROOT
from tests.support.reports.drill_directory import Story, make

LOSS = "hosts/pve1/guests/docker1"


@pytest.mark.parametrize(
    ("other_change", "is_separate"),
    [
        ("guests/docker1/booted", False),
        ("guests/docker1/onboot", True),
        ("guests/maas/status", True),
    ],
)
def test_state_of_a_lost_guest_is_no_further_finding(tmp_path, other_change, is_separate):
    failures = (
        Judgement(name="came-back", target="pve1", verdict=Verdict.FAIL, reason="off", path=LOSS),
        Judgement(name="nothing-else-changed", target="rack", verdict=Verdict.FAIL, reason="off"),
    )
    differences = tuple(
        FactDifference(path=path, before="1", after="0", klass="converging")
        for path in (LOSS, "guests/docker1/status", other_change)
    )
    directory = make(tmp_path, Story(extra=failures, differences=differences))

    run = run_of_drill(summarise(directory), directory, load(ROOT / "inventory/rack.yaml"))

    assert (("nothing-else-changed", "rack") in run.said) is is_separate
    assert len(run.said["came-back", "pve1"].causes[LOSS].aliases) == (not is_separate)
