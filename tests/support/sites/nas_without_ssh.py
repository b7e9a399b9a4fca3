"""A simulated site whose NAS has no ssh login."""

from dataclasses import replace

from blackstart.drivers.base import SiteDrivers
from blackstart.practice.simulation.snapshot import SimulatedGuardFacts, unavailable
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.sites.simulated import site_of


def site(world: SimulatedSiteState) -> SiteDrivers:
    """What asks the NAS itself gets no answer."""
    silent = {"nas1": unavailable("`ssh: none` in the inventory")}
    return replace(site_of(world), circumstances=SimulatedGuardFacts(at_work=silent, arrays=silent))
