"""A vmid that belongs to another guest by now, shown red; and what is no other guest."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.safety.guard import SafetyGuardContext, check_waivers
from blackstart.errors import Refusal, UsageError
from blackstart.model.site.placement import with_placement
from blackstart.model.snapshots.facts import Observed
from blackstart.practice.simulation.world import OTHERS_CARD, SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.guard_inputs import answer, refusal, request_for
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state

BOX = "bc:24:11:00:00:02"
GUARD = "guest-identity"


def seen(value: Any) -> Observed[Any]:
    return Observed[Any](value=value, source="api")


LOST: Observed[Any] = Observed[Any](source="api", error="403 VM.Audit")


def of_box(drills: Path, **facts: Observed[Any]) -> SafetyGuardContext:
    """A reboot of box (vmid 102), of which the API says so."""
    request = request_for(drills, fault=reboot_guest("box"))
    box = request.facts.guests["box"].model_copy(update=facts)
    guests = {**request.facts.guests, "box": box}
    return replace(request, facts=request.facts.model_copy(update={"guests": guests}))


def card(mac: str, name: str = "box") -> Observed[Any]:
    return seen({"name": name, "net0": f"virtio={mac.upper()},bridge=vmbr0"})


@pytest.mark.parametrize(
    "facts",
    [
        {"config": card(BOX)},
        {"config": card(BOX, "a-name-of-its-owner")},
        {"config": card(OTHERS_CARD), "interfaces": seen({BOX: ("10.0.0.102",)})},
        {"config": LOST, "interfaces": seen({BOX: ()})},
        {"config": seen({"name": "box"}), "interfaces": LOST},
        {"config": seen({"hostname": "box.lab.test"}), "interfaces": LOST},
    ],
)
def test_guest_identity_check_passes_when_the_guest_matches_the_inventory(
    tmp_path: Path, facts: dict[str, Observed[Any]]
) -> None:
    assert answer(GUARD, of_box(tmp_path, **facts)).refusal is None


@pytest.mark.parametrize(
    ("facts", "said"),
    [
        (
            {"config": card(OTHERS_CARD, "nextcloud"), "interfaces": LOST},
            f"qemu 102 is not box ({BOX}) but nextcloud ({OTHERS_CARD})",
        ),
        ({"config": card(OTHERS_CARD), "interfaces": LOST}, "is not box"),
        ({"config": seen({}), "interfaces": LOST}, "a guest without a name (no NIC)"),
        (
            {"config": LOST, "interfaces": LOST},
            "could not confirm that vmid 102 is the guest box (403",
        ),
        ({"node": seen("a2")}, "box is on a2, but the inventory declares it on a1"),
    ],
)
def test_drill_is_refused_when_the_declared_vmid_belongs_to_another_guest(
    tmp_path: Path, facts: dict[str, Observed[Any]], said: str
) -> None:
    assert said in refusal(GUARD, of_box(tmp_path, **facts))


@pytest.mark.parametrize(
    ("changes", "is_refused"),
    [
        ({}, False),
        ({"fault": "guest-stop", "undo_host": "a2"}, False),
        ({"fault": "image-sync", "undo_host": "a2"}, True),
        ({"blast_radius": ("box", "k1")}, True),
    ],
)
def test_consent_of_a_moved_guest_does_not_extend_to_its_new_node(
    tmp_path: Path, changes: dict[str, Any], is_refused: bool
) -> None:
    request = of_box(tmp_path, node=seen("a2"))
    site = replace(request.site, inventory=with_placement(request.site.inventory, {"box": "a2"}))
    request = replace(request, site=site, plan=replace(request.plan, **changes))
    assert ("would also affect a2" in (answer(GUARD, request).refusal or "")) is is_refused
    assert answer(GUARD, request).blocks_drill is is_refused


def test_guest_identity_check_ignores_a_replaced_guest_on_an_unaffected_node(
    tmp_path: Path,
) -> None:
    taken = request_for(tmp_path / "1", lies=SimulatedFailures(replaced={"dns1": 0.0}))
    assert "is not dns1" in refusal(GUARD, taken)
    elsewhere = request_for(tmp_path / "2", lies=SimulatedFailures(replaced={"k1": 0.0}))
    assert (
        answer(GUARD, elsewhere).because == "every affected guest matches the inventory (2 checked)"
    )


@pytest.mark.parametrize("family", ["guest-stop", "guest-reboot", "guest-wipe"])
def test_guest_fault_is_refused_when_the_vmid_was_reassigned(tmp_path: Path, family: str) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(replaced={"box": 0.0}))
    with pytest.raises(Refusal, match="is not box"):
        Harness(tmp_path, world).run(fault_of(family))
    assert world.bitten == []


def test_undo_does_not_start_a_guest_that_took_the_vmid_during_the_drill(tmp_path: Path) -> None:
    world = SimulatedSiteState(shared_site(), SimulatedFailures(replaced={"box": 10.0}))
    harness = Harness(tmp_path, world)
    harness.run(fault_of("guest-stop"), hold_s=30.0)
    assert harness.verdict() == "fail"
    (tried, *_) = harness.journal().of("fault.revert-tried")
    assert not tried.data["holds"]
    assert world.guests["box"].up_at is None, "whoever has the number now was started"
    assert len(harness.open()) == 1
    world.lies.replaced.clear()
    assert [item.proof.holds for item in harness.recover()] == [True]
    world.clock.pass_without_harness(60.0)
    assert not differences_from_initial_state(world)


def test_waiving_the_guest_identity_check_is_a_usage_error() -> None:
    with pytest.raises(UsageError, match="cannot be waived"):
        check_waivers({GUARD: "the inventory is old"})
