"""A drill is killed while DNS is stopped. ``test_kill_sweep.py`` covers every fault and step."""

import pytest

from tests.support.rack import kill_sweep
from tests.support.rack.command import on
from tests.support.rack.small_sites import quick_inventory

pytestmark = [pytest.mark.topology("quick"), pytest.mark.release]

SCENARIO = "test_maas_outage.py::test_name_server_away[maas]"
POINT = "service-stop@fault.active"


def test_dead_man_timer_starts_the_service_and_recover_closes_the_fault(tmp_path):
    consent = {"guests/maas/may_break": {"service-stop": {"until": "2099-12-31"}}}
    room = kill_sweep.Room(tmp_path, quick_inventory(tmp_path, consent))

    harness = room.harness(SCENARIO, POINT, "fault.active")

    assert kill_sweep.died(harness), (tmp_path / f"{POINT}.log").read_text()
    plan = room.plan(POINT)
    assert len(kill_sweep.unrecovered(plan, broken=True)) > 1, "more than the timer is left"
    _, unrecovered = kill_sweep.healed_after(plan, room.inventory, broken=True)
    assert unrecovered == []
    assert on("pve1", "getent hosts web.rack.test").split()[0] == "10.77.0.60"
    assert kill_sweep.survivors(harness.pid) == []
    recovered = room.recover(POINT)
    assert recovered.returncode == 0, recovered.stdout + recovered.stderr
    assert kill_sweep.traces(room.inventory) == []
