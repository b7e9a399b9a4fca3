"""A guest is rebooted through its hypervisor: does it come back by itself?"""

import pytest

from blackstart import Drill, default_invariants, reboot_guest, renew_leases_from


@pytest.mark.drill(fault="guest-reboot", budget="12m", optional=True)
def test_guest_reboot(drill: Drill, target_guest: str) -> None:
    """A rebooted guest comes back with its address and its services."""
    renewals = renew_leases_from(drill.inventory, target_guest)
    with drill.fault(reboot_guest(target_guest), *renewals):
        drill.recovers(*default_invariants(drill.inventory))
