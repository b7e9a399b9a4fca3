"""Simulated sites whose drills count, for tests of all that is made of drills."""

from dataclasses import replace

from blackstart.drivers.base import SiteDrivers
from blackstart.practice.simulation.drivers import simulated_site
from blackstart.practice.simulation.snapshot import SimulatedGuardFacts
from blackstart.practice.simulation.ups import SimulatedUps
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.guest_copies import ShellWithCopies


def site_of(world: SimulatedSiteState) -> SiteDrivers:
    """As ``simulated_site``, and taken for a real one; rehearsals are known, too, and its UPS
    takes orders as the rack's does."""
    ups = SimulatedUps(world) if world.inventory.supplies else None
    site = replace(simulated_site(world), simulated=False, ups=ups, assume_unit=lambda *_: None)
    world.run = ShellWithCopies(world).run
    return site


def twins_of(world: SimulatedSiteState) -> SiteDrivers:
    """Return a simulated site that the engine takes for twins."""
    return replace(site_of(world), twin=True)


def circumstances_of(site: SiteDrivers, **answers: object) -> SiteDrivers:
    """The same site with other circumstances."""
    return replace(site, circumstances=SimulatedGuardFacts(**answers))  # type: ignore[arg-type]
