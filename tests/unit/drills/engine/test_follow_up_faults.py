"""Faults that follow another: asked for leave with it, struck when they may, proven ended."""

from pathlib import Path

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.faults.guest_reboot import GuestRebootFault, reboot_guest
from blackstart.drills.faults.lease_renewal import renew_lease
from blackstart.drills.faults.nas import block_ports_on_nas
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.faults.service import restart_service
from blackstart.drills.faults.service_stop import stop_service
from blackstart.errors import Refusal, UsageError
from blackstart.loader.inventory import load
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import CASES, fault_of, shared_site
from tests.support.drills.harness import Harness

FIRST = restart_service("dns2", "isc-dhcp-server.service")


def harness(tmp_path: Path, lies: SimulatedFailures | None = None) -> Harness:
    return Harness(tmp_path, SimulatedSiteState(load(CASES / "with-dhcp.yaml"), lies))


def test_chained_faults_are_injected_in_order_and_reverted_in_reverse_order(tmp_path: Path) -> None:
    one = harness(tmp_path)
    assert one.run(FIRST, then=[renew_lease("box"), reboot_guest("k1")]) == "pass"
    order = ["dns2", "box", "k1"]
    assert [it.data["plan"]["target"] for it in one.journal().of("fault.planned")] == order
    assert [it.data["target"] for it in one.journal().of("fault.active")] == order
    assert [it.data["target"] for it in one.journal().of("fault.closed")] == order[::-1]
    assert one.journal().entries[0].data["targets"] == order
    assert one.journal().entries[0].data["fault"] == "service-restart"


def test_second_fault_that_needs_an_undo_command_is_rejected_before_any_injection(
    tmp_path: Path,
) -> None:
    one = harness(tmp_path)
    for then in (block_ports_on_nas("nas1"), stop_service("dns1", "named.service")):
        with pytest.raises(UsageError, match="cannot be a follow-up fault"):
            one.run(FIRST, name=then.name, then=[then])
        assert one.verdict(then.name) == "unproven"
    assert not one.world.bitten


def test_chained_guest_reboot_is_refused_when_the_guest_has_not_opted_in_to_reboots(
    tmp_path: Path,
) -> None:
    declared = load(CASES / "with-dhcp.yaml")
    unwilling = declared.guests["k1"].model_copy(update={"may_break": {}})
    guests = {**declared.guests, "k1": unwilling}
    one = Harness(tmp_path, SimulatedSiteState(declared.model_copy(update={"guests": guests})))
    with pytest.raises(Refusal, match="k1 has not opted in to guest-reboot"):
        one.run(FIRST, then=[reboot_guest("k1")])
    assert not one.world.bitten
    assert not one.open()


def test_drill_is_unproven_when_its_second_fault_had_no_effect(tmp_path: Path) -> None:
    one = harness(tmp_path, SimulatedFailures(guest_reboot_swallowed=True))
    assert one.run(FIRST, then=[reboot_guest("k1")]) == "unproven"
    (said,) = (it for it in one.journal().of("judgement") if it.data["verdict"] != "pass")
    assert (said.data["name"], said.data["target"]) == ("fault-bit", "k1")
    assert not one.open()


@pytest.mark.extended
def test_second_fault_is_not_injected_when_the_first_had_no_effect(tmp_path: Path) -> None:
    one = harness(tmp_path, SimulatedFailures(swallowed=frozenset({"restart-unit"})))
    assert one.run(FIRST, then=[reboot_guest("k1")]) == "unproven"
    assert one.world.bitten == []
    assert len(one.journal().of("fault.planned")) == 1


def test_drill_is_unproven_and_leaves_no_fault_active_when_a_chained_guest_reboot_errors(
    tmp_path: Path,
) -> None:
    one = harness(tmp_path, SimulatedFailures(guest_reboot_fails=True))
    assert one.run(FIRST, then=[reboot_guest("k1"), renew_lease("box")]) == "unproven"
    assert [it.data["target"] for it in one.journal().of("fault.closed")] == ["k1", "dns2"]
    assert not one.open()


def test_exception_while_confirming_one_revert_leaves_only_that_fault_marked_as_unreverted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def broken(self: object, site: object, plan: object) -> object:
        raise RuntimeError("a defect")

    monkeypatch.setattr(GuestRebootFault, "prove_reverted", broken)
    one = harness(tmp_path)
    assert one.run(FIRST, then=[reboot_guest("k1")]) == "fail"
    assert [it.data["target"] for it in one.journal().of("fault.closed")] == ["dns2"]
    (still_open,) = one.open()
    assert still_open.plan.target == "k1"
    said = [it.data["reason"] for it in one.journal().of("judgement")]
    assert said == [
        "the revert could not be confirmed, so the fault stays open in the drill "
        "journal: RuntimeError: a defect"
    ]


def test_follow_up_lease_renewal_fault_is_skipped_when_the_dhcp_server_cannot_be_probed(
    tmp_path: Path,
) -> None:
    one = harness(tmp_path, SimulatedFailures(blind=frozenset({"dhcp/lan"})))
    assert one.run(FIRST, then=[renew_lease("box")]) == "unproven"
    reasons = [it.data["reason"] for it in one.journal().of("judgement")]
    assert (
        "the follow-up fault lease-renewal was not injected, because dhcp/lan did not recover"
        in reasons
    )


def ended_by_others(world: SimulatedSiteState) -> None:
    """What a reload of nftables, an ``exportfs -ra``, a person or HA may do meanwhile."""
    nas = world.hosts["nas1"]
    nas.pending.clear()
    nas.start("nfs-server.service")
    nas.exported = set(nas.declared_exports)
    world.start_guest("box")
    world.hosts["box"].pending.clear()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("family", ["nas-block", "nas-stop", "nas-stale", "guest-stop"])
def test_drill_is_unproven_when_someone_else_reverts_the_fault_early(
    tmp_path: Path, family: str
) -> None:
    one = Harness(tmp_path, SimulatedSiteState(shared_site()))

    def body(drill: Drill) -> None:
        drill.hold(2.0)
        ended_by_others(one.world)
        drill.hold(60.0)

    assert one.run(fault_of(family), body=body) == "unproven"
    (said,) = one.journal().of("judgement")
    assert said.data["name"] == "fault-lasted"
    assert one.journal().of("fault.lasted")[0].data["holds"] is False
    assert not one.open()


@pytest.mark.extended
@pytest.mark.parametrize("family", ["nas-block", "nas-stop", "nas-stale", "guest-stop", "memory"])
def test_fault_is_confirmed_to_be_still_active_at_the_end_of_its_planned_duration(
    tmp_path: Path, family: str
) -> None:
    one = Harness(tmp_path, SimulatedSiteState(shared_site()))
    assert one.run(fault_of(family), hold_s=20.0) == "pass"
    (asked,) = one.journal().of("fault.lasted")
    assert asked.data["holds"]
    assert asked.at >= one.journal().of("fault.active")[0].at + 20.0


@pytest.mark.extended
def test_outage_outside_the_blast_radius_makes_the_drill_unproven(
    tmp_path: Path,
) -> None:
    """It is back long before the hold is over, from which its budget would count."""
    one = Harness(
        tmp_path,
        SimulatedSiteState(shared_site(), SimulatedFailures(partitions={"box": (20.0, 75.0)})),
    )
    assert one.run(fault_of("nas-block"), hold_s=70.0) == "unproven"
    wrong = {it.data["name"]: it.data for it in one.journal().of("judgement")}
    assert wrong["blast-radius"]["target"] == "guest/box"
    assert "did not respond for 54s" in wrong["blast-radius"]["reason"]
    (box,) = [
        it.data
        for it in one.journal().of("judgement")
        if (it.data["name"], it.data["target"]) == ("guests-boot", "box")
    ]
    assert "recovered after 54s to 56s" in box["reason"]


def test_fault_that_ends_before_its_planned_duration_is_unproven_and_still_cleaned_up(
    tmp_path: Path,
) -> None:
    lies = SimulatedFailures(
        watched=frozenset({"snap.maas.pebble.service"}), swallowed=frozenset({"hold-unit"})
    )
    one = Harness(tmp_path, SimulatedSiteState(shared_site(), lies))
    assert one.run(fault_of("service-stop"), hold_s=20.0) == "unproven"
    (said,) = one.journal().of("judgement")
    assert said.data["name"] == "fault-lasted"
    assert not one.open()


@pytest.mark.extended
def test_drill_passes_when_a_node_reboot_is_chained_after_a_service_restart(tmp_path: Path) -> None:
    """Its new boot is the second fault's, and no undeclared change."""
    one = harness(tmp_path)
    assert one.run(FIRST, then=[reboot("a1")]) == "pass"
    assert "boot a1" in one.world.bitten


@pytest.mark.extended
def test_lease_renewal_is_not_injected_when_the_dhcp_server_stays_down(tmp_path: Path) -> None:
    one = harness(tmp_path, SimulatedFailures(stays_down=frozenset(FIRST.units)))
    assert one.run(FIRST, then=[renew_lease("box")]) == "fail"
    assert "renew-lease box" not in one.world.bitten


@pytest.mark.extended
def test_drill_reports_both_an_unanswered_dhcp_renewal_and_a_lost_reservation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.practice.simulation.leases.LEASE_S", 3600.0)
    one = harness(
        tmp_path, SimulatedFailures(purged={"k1": "10.0.0.222"}, no_lease=frozenset({"k1"}))
    )
    assert one.run(FIRST, then=[renew_lease("k1")]) == "fail"
    reasons = "\n".join(it.data["reason"] for it in one.journal().of("judgement"))
    assert "k1 got no new DHCP lease" in reasons
    assert "loses the address 10.0.0.104" in reasons
