"""Guests under high availability are started after all others, so a drill goes on waiting."""

from dataclasses import replace
from typing import Any

import pytest

from blackstart.drills.engine.steady_state import find_guests_left_stopped
from blackstart.drills.engine.undeclared import BOUND_S, wait_for_undeclared
from blackstart.drivers.base import SiteDrivers
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.precondition_facts import HaManagedGuest, HaManagerState
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.drivers import SimulatedClusterReader
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import shared_site
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.simulated import site_of

K1 = 104


class Managing(SimulatedClusterReader):
    """A cluster whose high availability says this."""

    said: Observed[HaManagerState]

    def high_availability(self) -> Observed[HaManagerState]:
        return self.said


def booted(said: Observed[HaManagerState]) -> SiteDrivers:
    """Its node a2 has started all guests, and k1 is off."""
    world = SimulatedSiteState(shared_site(), SimulatedFailures(never_returns=frozenset({"k1"})))
    world.schedule_boot("a2", world.clock.now)
    world.clock.sleep(300)
    cluster = Managing(world)
    cluster.said = said
    return replace(site_of(world), cluster=cluster)


def managing(**changes: Any) -> Observed[HaManagerState]:
    item = {"sid": f"vm:{K1}", "node": "a2", "state": "started", **changes}
    managed = (HaManagedGuest.model_validate(item),)
    return seen(HaManagerState(managed=managed, maintenance=(), disarmed=False))


SAID = [
    (managing(), True),
    (managing(state="recovery", node="a1"), True),
    (lost("api GET ha"), True),
    (managing(sid="vm:999"), False),
    (managing(requested="stopped"), False),
    (managing(state="error"), False),
]


@pytest.mark.parametrize(("said", "may_come"), SAID)
def test_drill_stops_waiting_for_a_stopped_guest_only_if_ha_will_not_start_it(
    said: Observed[HaManagerState], may_come: bool
) -> None:
    assert ("k1" in find_guests_left_stopped(booted(said), ("a2",), 0.0)) is not may_come


@pytest.mark.parametrize(("said", "may_come"), SAID)
def test_drill_waits_for_a_guest_missing_from_the_inventory_only_if_ha_may_start_it(
    said: Observed[HaManagerState], may_come: bool
) -> None:
    site = booted(said)
    runs = seen("runs", "qm list")
    before = SiteFacts(taken_at=site.clock.wall() - 400, undeclared_guest_states={f"a2/{K1}": runs})
    began = site.clock.monotonic()
    wait_for_undeclared(site, before)
    assert (site.clock.monotonic() - began >= BOUND_S) is may_come
