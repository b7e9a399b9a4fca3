"""The same drills on hypervisors of libvirt: only the inventory differs."""

import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Refusal
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.practice.simulation.snapshot import snapshot
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import CASES, fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import drill_leftovers
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended

FAMILIES = ("reboot", "power-cut", "cold-start", "guest-stop", "guest-wipe", "guest-reboot")


@cache
def libvirt_site() -> Inventory:
    """The site of the cases, whose guests are domains of their own names."""
    text = (CASES / "inventory.yaml").read_text()
    text = re.sub(r"^ +(vmid|kind): .*\n|^(proxmox|backups): .*\n", "", text, flags=re.MULTILINE)
    return parse(text.replace("api: proxmox", "api: libvirt"), "libvirt.yaml")


@pytest.mark.parametrize("family", [*FAMILIES, "memory"])
def test_drill_verdicts_on_libvirt_match_those_on_proxmox(tmp_path: Path, family: str) -> None:
    verdicts = {}
    for name, site in (("pve", shared_site()), ("kvm", libvirt_site())):
        world = SimulatedSiteState(site)
        harness = Harness(tmp_path / name, world)
        verdicts[name] = harness.run(fault_of(family))
        assert drill_leftovers(world) == ()
        assert world.bitten
    assert verdicts["kvm"] == verdicts["pve"]


@pytest.mark.parametrize("family", ["reboot", "guest-reboot"])
def test_drill_fails_when_a_libvirt_guest_stays_off(tmp_path: Path, family: str) -> None:
    world = SimulatedSiteState(libvirt_site(), SimulatedFailures(never_returns=frozenset({"box"})))
    assert Harness(tmp_path, world).run(fault_of(family)) == "fail"


def test_drill_is_refused_when_another_libvirt_domain_has_the_guest_name(tmp_path: Path) -> None:
    world = SimulatedSiteState(libvirt_site(), SimulatedFailures(replaced={"box": 0.0}))
    with pytest.raises(Refusal, match=r"qemu box is not box"):
        Harness(tmp_path, world).run(fault_of("guest-stop"))
    assert world.bitten == []


def without_k1(world: SimulatedSiteState) -> SiteDrivers:
    """Its owner has not written down one of the domains."""
    whole = libvirt_site()
    assert whole.dns is not None
    names = {name: it for name, it in whole.dns.names.items() if "k1" not in name}
    guests = {name: guest for name, guest in whole.guests.items() if name != "k1"}
    dns = whole.dns.model_copy(update={"names": names})
    inventory = whole.model_copy(update={"guests": guests, "dns": dns})

    def facts() -> SiteFacts:
        seen = snapshot(world)
        known = {name: it for name, it in seen.guests.items() if name != "k1"}
        asked = {name: it for name, it in seen.dns_answers.items() if "k1" not in name}
        return seen.model_copy(update={"guests": known, "dns_answers": asked})

    world.lies.blind |= {"guest/k1"}
    return replace(site_of(world), inventory=inventory, facts=facts)


@pytest.mark.parametrize("returns", [True, False])
def test_drill_fails_when_an_undeclared_libvirt_domain_does_not_restart(
    tmp_path: Path, *, returns: bool
) -> None:
    world = SimulatedSiteState(
        libvirt_site(), SimulatedFailures(never_returns=frozenset() if returns else {"k1"})
    )
    harness = Harness(tmp_path, world, without_k1(world))
    assert harness.run(fault_of("reboot", "a2")) == ("pass" if returns else "fail")
    (planned,) = harness.journal().of("fault.planned")
    assert "undeclared guest k1" in planned.data["plan"]["blast_radius"]
    said = [it.data["reason"] for it in harness.journal().of("judgement")]
    assert any("undeclared/a2/k1: runs -> does not run" in it for it in said) is not returns
