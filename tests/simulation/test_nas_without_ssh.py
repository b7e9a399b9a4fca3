"""Drills on a site whose NAS has no login: it is judged by what its clients have mounted."""

import re
from functools import cache
from pathlib import Path

import pytest

from blackstart.errors import BlackstartError, Refusal
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import CASES, fault_of
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state
from tests.support.sites.nas_without_ssh import site

pytestmark = pytest.mark.extended


@cache
def closed_site() -> Inventory:
    """The site of the cases, whose NAS lets nobody in and consents to nothing."""
    text = (CASES / "inventory.yaml").read_text()
    text = re.sub(r"^    may_break:\n      nas-stop(.*\n)+?(?=guests:)", "", text, flags=re.M)
    return parse(text.replace("role: nas", "role: nas\n    ssh: none"), "closed.yaml")


def harness(root: Path, world: SimulatedSiteState) -> Harness:
    return Harness(root, world, site(world))


@pytest.mark.parametrize("family", ["reboot", "power-cut", "guest-stop"])
def test_drill_on_a_site_whose_nas_has_no_ssh_passes_and_lists_what_was_not_checked(
    tmp_path: Path, family: str
) -> None:
    world = SimulatedSiteState(closed_site())
    here = harness(tmp_path, world)
    assert here.run(fault_of(family)) == "pass"
    assert world.bitten
    assert differences_from_initial_state(world) == ()
    journal = here.journal()
    said = {it.data["guard"]: it.data["because"] for it in journal.of("guard.answer")}
    assert said["healthy"] == (
        "the mounts from nas1 respond: /mnt/media on a2; not checked: the internal state of nas1 "
        "(`ssh: none`)"
    )
    assert said["busy"].endswith("; not checked: maintenance on nas1 (`ssh: none`)")
    assert said["storage"].endswith("; not checked: arrays, pools and disks of nas1 (`ssh: none`)")
    (judged,) = (
        it.data for it in journal.of("judgement") if it.data["name"] == "nothing-else-changed"
    )
    assert "; not inspected: nas1 (`ssh: none`)" in judged["reason"]
    assert any("hosts/nas1/boot_id" in line for line in judged["evidence"])


def test_drill_is_refused_when_a_nas_without_ssh_does_not_serve_its_mounts(tmp_path: Path) -> None:
    world = SimulatedSiteState(closed_site())
    world.hosts["nas1"].exported = set()
    with pytest.raises(Refusal, match="these mounts from nas1 do not respond: /mnt/media on a2"):
        harness(tmp_path, world).run(fault_of("reboot"))
    assert world.bitten == []


@pytest.mark.parametrize("family", ["nas-stop", "nas-stale", "cold-start"])
def test_faults_are_never_injected_on_a_nas_without_ssh(tmp_path: Path, family: str) -> None:
    world = SimulatedSiteState(closed_site())
    with pytest.raises(BlackstartError, match="nas1"):
        harness(tmp_path, world).run(fault_of(family))
    assert world.bitten == []
