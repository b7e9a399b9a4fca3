"""The internet is down, as after a storm: do local names resolve, and local services answer?

Each drill compares the site with its baseline during the cut (docs/how-to/internet.md).
"""

import pytest

from blackstart import (
    Drill,
    ServiceTarget,
    cut_off_internet,
    default_invariants,
    reboot_guest,
    restart_unit,
)


@pytest.mark.drill(fault="internet-cut-off", budget="6m", duration="2m", optional=True)
def test_internet_outage(drill: Drill, target_host: str) -> None:
    """A host keeps serving the site without the internet, and reconnects afterwards."""
    with drill.fault(cut_off_internet(target_host)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="internet-cut-off", then="service-restart", budget="6m", optional=True)
def test_restart_without_internet(drill: Drill, target_unit_or_container: ServiceTarget) -> None:
    """A service starts without the internet."""
    service = target_unit_or_container
    with drill.fault(cut_off_internet(service.host), restart_unit(service)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(
    fault="internet-cut-off", then="guest-reboot", at_hypervisor=True, budget="12m", optional=True
)
def test_guest_boots_without_internet(drill: Drill, target_guest: str) -> None:
    """A guest boots without the internet, and all its services start."""
    with drill.fault(
        cut_off_internet(target_guest, at_hypervisor=True), reboot_guest(target_guest)
    ):
        drill.recovers(*default_invariants(drill.inventory))
