"""Reboots and power cuts of hypervisors that boot a kernel."""

from __future__ import annotations

import pytest

from blackstart.drills.safety.open_faults import open_faults
from blackstart.practice.rack.topology import PVE
from tests.support.rack import drifts
from tests.support.rack.drills import DrillRoom
from tests.support.rack.power_failures import swallow_next_power_command

BUDGET = "150s"
"""Half as long again as a healthy boot on emulated processors."""

pytestmark = pytest.mark.usefixtures("reset_afterwards")


def test_reboot_fails_the_assertions_on_guests_dns_containers_and_addresses(tmp_path):
    moved = drifts.find_guest("k3s1")
    drifts.remove_reservation(moved)
    drifts.remove_restart_policy()
    drifts.corrupt_zone_file()
    paths = ("guests/k3s1", "services/k3s1-api", "services/web", "dns/servers/maas")

    result = DrillRoom(tmp_path).run("test_node_reboot", "pve1", dict.fromkeys(paths, BUDGET))

    result.assert_failures(
        ("guests-boot", "k3s1"),
        ("names-resolve", "maas"),
        ("containers-run", "web"),
        *(("addresses-stable", guest.name) for guest in PVE.guests),
        ("services-answer", "k3s1-api"),
        ("services-answer", "web"),
        ("nodes-ready", "k3s"),
    )
    reason = result.judgement("addresses-stable", "k3s1")["reason"]
    assert [text for text in (moved.mac, "10.77.0.2", "certificate") if text not in reason] == []


def test_drill_is_unproven_when_the_power_cut_did_not_happen(tmp_path):
    room = DrillRoom(tmp_path)
    swallow_next_power_command("pve2")

    result = room.run("test_power_cut", "pve2")

    assert result.exit_code == 3
    assert (result.summary["verdict"], result.allure["status"]) == ("unproven", "broken")
    views = result.in_terminal("unproven"), result.in_summary("unproven")
    for view in (*views, result.in_allure("broken")):
        assert list(view) == [("fault-bit", "pve2")]
    assert result.summary["open_faults"] == []
    assert open_faults(room.drills, PVE.site) == ()

    repeated = room.run("test_power_cut", "pve2")

    assert repeated.exit_code == 0
    assert (repeated.summary["verdict"], repeated.allure["status"]) == ("pass", "passed")
