"""One reboot of a virtual machine fails the assertions on guests, DNS, containers and addresses."""

import pytest

from blackstart.practice.rack.topology import PVE
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.rack import drifts
from tests.support.rack.drills import INVENTORY, DrillRoom
from tests.support.rack.small_sites import VM_BUDGET, budget_changes

pytestmark = pytest.mark.usefixtures("reset_afterwards")


def test_reboot_fails_the_assertions_on_guests_dns_containers_and_addresses(tmp_path):
    moved = drifts.find_guest("k3s1")
    drifts.remove_reservation(moved)
    drifts.remove_restart_policy()
    drifts.corrupt_zone_file()
    inventory = inventory_with_changes(INVENTORY, budget_changes(INVENTORY, VM_BUDGET), tmp_path)

    result = DrillRoom(tmp_path, inventory).run("test_node_reboot", "pve1")

    result.assert_failures(
        ("names-resolve", "maas"),
        ("guests-boot", "k3s1"),
        ("containers-run", "web"),
        *(("addresses-stable", guest.name) for guest in PVE.guests),
        ("reservations-kept", "maas"),
        ("services-answer", "k3s1-api"),
        ("services-answer", "web"),
        ("nodes-ready", "k3s"),
        may_fail={("reboot-time", "pve1")},  # The budget is short for the full rack.
    )
    assert result.judgement("guests-boot", "k3s1")["caused_by"] == "addresses-stable"
    evidence = result.judgement("addresses-stable", "k3s1")["evidence"]
    new_address = [line for line in evidence if "10.77.0.2" in line]
    assert any(moved.mac in line for line in new_address)
    assert any("certificate" in line for line in new_address)
