"""Read the inputs of the boot graph from a site."""

from blackstart.drivers.base import SiteDrivers
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.snapshots import FACTS, HOSTS, READINESS, require_snapshots
from blackstart.predict.graph.builder import BootGraphInputs, boot_inputs


def boot_inputs_of(site: SiteDrivers) -> BootGraphInputs:
    """Collect everything that the boot graph is built from.

    Raises ``Unproven`` if a whole snapshot fails; any other gap is recorded in the result.
    """
    return boot_inputs_and_readiness(site)[0]


def boot_inputs_and_readiness(site: SiteDrivers) -> tuple[BootGraphInputs, HypervisorAndBmcFacts]:
    """Read a site, and return the boot graph's inputs along with the ``HypervisorAndBmcFacts``."""
    found = require_snapshots(site)
    readiness = found.get(READINESS, HypervisorAndBmcFacts())
    return boot_inputs(site.inventory, found[FACTS], found[HOSTS], readiness.proxmox), readiness
