"""A host that gave no answer is asked once more before a drill is refused for it."""

from dataclasses import replace

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.faults.reboot import power_cut
from blackstart.drills.invariants import guests_boot
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Watcher
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

LOST = Observed(source="ssh a2: who", error="no answer within 8 s")


def _no_host(facts: SiteFacts) -> SiteFacts:
    host = facts.hosts["a2"].model_copy(update={"boot_id": LOST})
    return facts.model_copy(update={"hosts": {**facts.hosts, "a2": host}})


def _no_guest(facts: SiteFacts) -> SiteFacts:
    guest = facts.guests["box"].model_copy(update={"booted": LOST})
    return facts.model_copy(update={"guests": {**facts.guests, "box": guest}})


@pytest.mark.parametrize("hides", [_no_host, _no_guest])
@pytest.mark.parametrize("busy_looks", [1, 2])
def test_drill_retries_an_unresponsive_host_once_before_refusing_to_start(
    tmp_path, hides, busy_looks
) -> None:
    site, looks = site_of(SimulatedSiteState(small_site())), []

    def facts() -> SiteFacts:
        looks.append("look")
        return hides(site.facts()) if len(looks) <= busy_looks else site.facts()

    terms = DrillOptions(
        "test", 300.0, "lab", tmp_path / "one", tmp_path, tmp_path / "leases", True
    )
    drill = Drill(replace(site, facts=facts), terms, watcher := Watcher())
    drill.recovers(guests_boot())
    if busy_looks == 1:
        with drill.fault(power_cut("a1")):
            pass
    else:
        with pytest.raises(Refusal, match="no answer within 8 s"), drill.fault(power_cut("a1")):
            pass
    assert len(looks) == 2
    assert any("trying once more" in note for note in watcher.notes)
