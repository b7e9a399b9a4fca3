"""The same drills on hosts of Incus: only the inventory differs."""

import re
from functools import cache
from pathlib import Path

import pytest

from blackstart.errors import Refusal
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import CASES, fault_of
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import drill_leftovers

pytestmark = pytest.mark.extended


@cache
def incus_site() -> Inventory:
    """The site of the cases; ``box`` is in a project."""
    text = (CASES / "inventory.yaml").read_text()
    text = re.sub(r"^ +vmid: .*\n|^(proxmox|backups): .*\n", "", text, flags=re.MULTILINE)
    text = text.replace("\n  box:\n", "\n  box:\n    instance: media_box\n", 1)
    site = parse(text.replace("api: proxmox", "api: incus"), "incus.yaml")
    assert site.guests["box"].instance == "media_box"
    return site


@pytest.mark.parametrize("family", ["reboot", "cold-start", "guest-stop", "guest-reboot"])
def test_drills_pass_on_a_healthy_incus_site(tmp_path: Path, family: str) -> None:
    world = SimulatedSiteState(incus_site())
    assert Harness(tmp_path, world).run(fault_of(family)) == "pass"
    assert world.bitten
    assert drill_leftovers(world) == ()


@pytest.mark.parametrize("family", ["reboot", "guest-reboot"])
def test_drill_fails_when_an_incus_instance_stays_off(tmp_path: Path, family: str) -> None:
    world = SimulatedSiteState(incus_site(), SimulatedFailures(never_returns=frozenset({"box"})))
    assert Harness(tmp_path, world).run(fault_of(family)) == "fail"


def test_drill_is_refused_when_another_incus_instance_has_the_guest_name(tmp_path: Path) -> None:
    world = SimulatedSiteState(incus_site(), SimulatedFailures(replaced={"box": 0.0}))
    with pytest.raises(Refusal, match="media_box is not box"):
        Harness(tmp_path, world).run(fault_of("guest-stop"))
    assert world.bitten == []
