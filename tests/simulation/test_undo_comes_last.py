"""No fault's undo repairs anything before the drill has seen whether it returns by itself."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.restore.steps import unwrap
from blackstart.model.faults.table import SHIPPED
from blackstart.model.snapshots.precondition_facts import HaManagedGuest, HaManagerState
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import DISRUPTIVE, fault_of, shared_site, site_for
from tests.support.drills.harness import Harness

pytestmark = pytest.mark.extended

END_OF_EVENT = {
    "nas-stop": {"start-unit"},
    "nas-block": {"drop-nft-table"},
    "nas-stale": {"reexport"},
    "nas-cut-off": {"drop-nft-table"},
    "internet-cut-off": {"drop-nft-table"},
    "memory": {"end-own-unit", "unmount"},
    "image-sync": {"end-own-unit", "unmount"},
    "service-stop": {"release-unit", "start-unit"},
    "guest-stop": {"start-guest"},
    "containers-lost": {"start-guest"},
    "disk-fill": {"remove-fill"},
    "clock-step": {"set-clock-right", "start-unit"},
    "cpu-load": {"end-own-unit"},
    "packet-loss": {"drop-nft-table"},
    "mark": {"undo-own"},
}
"""The undo steps that the real event also performs. All others are repairs."""


class RecordingRunner:
    """Records each command that runs before the drill has judged whether its target healed."""

    def __init__(self, harness):
        self.harness = harness
        self.inner = harness.site.runner
        self.forget = self.inner.forget
        self.early_commands = []

    def run(self, host, command, **options):
        if "fault.healed" not in self.harness.steps():
            self.early_commands.append(command)
        return self.inner.run(host, command, **options)


def test_every_shipped_fault_is_audited():
    names = {name for name, kind in SHIPPED.items() if kind.has_drill and not kind.beside}
    assert names <= {fault_of(family).name for family in DISRUPTIVE}


@pytest.mark.parametrize("family", DISRUPTIVE)
def test_only_the_end_of_the_event_precedes_the_judgement(tmp_path, family):
    harness = Harness(tmp_path, SimulatedSiteState(site_for(family)))
    runner = RecordingRunner(harness)
    replace(harness, given=replace(harness.site, runner=runner)).run(fault_of(family))
    plan = PLAN.validate_python(harness.journal().of("fault.planned")[0].data["plan"])
    early = {unwrap(step).kind for step in plan.undo if step.command() in runner.early_commands}
    assert "fault.active" in harness.steps()
    assert early <= END_OF_EVENT.get(plan.fault, set())


@pytest.mark.parametrize(("has_ha", "verdict"), [(True, "fail"), (False, "pass")])
def test_killed_guest_must_return_by_itself_if_it_has_high_availability(
    tmp_path, monkeypatch, has_ha, verdict
):
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    managed = [HaManagedGuest(sid="vm:101", node="a1", state="started")] if has_ha else []
    state = HaManagerState(managed=managed, maintenance=(), disarmed=True)
    monkeypatch.setattr(
        type(harness.site.cluster), "high_availability", lambda _: Observed(value=state, source="")
    )
    assert harness.run(fault_of("memory")) == verdict
    expected = "still down after 140 s: box" if has_ha else "the undo has restarted box"
    assert expected in "\n".join(harness.watcher.notes)
    assert harness.world.guests["box"].up_at is not None
