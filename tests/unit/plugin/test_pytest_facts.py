"""The two looks at a site: side by side, and one that fails leaves the other."""

import threading
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import TimedOut, Unproven
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.plugin import fact_fixtures as pytest_facts
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.sites import proxmox_site as well
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

WITHOUT_PROXMOX = {"proxmox": None, "nodes": {}, "guests": {}}


def fixture(name: str, *given: Any) -> Any:
    """What a fixture of the plugin gives."""
    return getattr(pytest_facts, name)._get_wrapped_function()(*given)


def looked(site: SiteDrivers) -> Any:
    """The looks at a site, from this machine."""
    asked = SimpleNamespace(
        config=SimpleNamespace(getoption={"engine": None}.get, stash=pytest.Stash()),
        getfixturevalue={"site": site}.get,
    )
    return fixture("raw_facts", asked, site.inventory)


def simulated() -> SiteDrivers:
    return site_of(SimulatedSiteState(small_site(), SimulatedFailures()))


def test_both_are_looked_at_side_by_side() -> None:
    both = threading.Barrier(2, timeout=20)
    site = simulated()
    snapshot = site.facts()

    def facts() -> Any:
        both.wait()
        return snapshot

    def ready() -> HypervisorAndBmcFacts:
        both.wait()
        return well.readiness()

    looks = looked(replace(site, facts=facts, readiness=ready))
    assert fixture("facts", looks) == snapshot
    assert fixture("hypervisor_and_bmc_facts", looks) == well.readiness()


def test_one_that_fails_leaves_the_other() -> None:
    def late() -> HypervisorAndBmcFacts:
        raise TimedOut("no answer within 42 s")

    looks = looked(replace(simulated(), readiness=late))
    assert fixture("facts", looks).hosts
    with pytest.raises(Unproven, match="no answer within 42 s"):
        fixture("hypervisor_and_bmc_facts", looks)


def test_a_site_that_could_not_be_looked_at_is_unproven() -> None:
    with pytest.raises(Unproven, match="the site could not be read: no route"):
        fixture("facts", {"facts": TimedOut("no route")})


def test_a_site_that_nobody_asks_is_unproven_and_one_without_the_api_is_skipped() -> None:
    looks = looked(replace(simulated(), readiness=None))
    nothing = fixture("hypervisor_and_bmc_facts", looks)
    with pytest.raises(Unproven, match="the Proxmox VE API was not queried"):
        fixture("proxmox", nothing, well.inventory())
    with pytest.raises(pytest.skip.Exception, match="declares no Proxmox VE"):
        fixture("proxmox", nothing, well.inventory().model_copy(update=WITHOUT_PROXMOX))
    assert fixture("proxmox", well.readiness(), well.inventory()) == well.cluster()
