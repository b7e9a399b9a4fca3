"""A drill is killed while a guest is down. ``test_kill_sweep.py`` covers every fault and step."""

import pytest

from tests.support.rack import kill_sweep
from tests.support.rack.command import on
from tests.support.rack.small_sites import quick_inventory

pytestmark = [pytest.mark.topology("quick"), pytest.mark.release]

SCENARIO = "test_guest_stop.py::test_guest_stop[docker1]"
POINT = "guest-stop@fault.active"


def test_dead_man_timer_starts_the_guest_and_recover_closes_the_fault(tmp_path):
    consent = {"guests/docker1/may_break": {"guest-stop": {"until": "2099-12-31"}}}
    room = kill_sweep.Room(tmp_path, quick_inventory(tmp_path, consent))

    harness = room.harness(SCENARIO, POINT, "fault.active")

    assert kill_sweep.died(harness), (tmp_path / f"{POINT}.log").read_text()
    assert on("pve1", "qm status 110") == "status: stopped"
    _, unrecovered = kill_sweep.healed_after(room.plan(POINT), room.inventory, broken=True)
    assert unrecovered == []
    assert on("pve1", "qm status 110") == "status: running"
    assert kill_sweep.survivors(harness.pid) == []
    recovered = room.recover(POINT)
    assert recovered.returncode == 0, recovered.stdout + recovered.stderr
    assert kill_sweep.traces(room.inventory) == []
