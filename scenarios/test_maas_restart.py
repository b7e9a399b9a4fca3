"""MAAS restarts in four ways: does every guest get its old address when it renews?

Whenever its DHCP server starts, MAAS discards the host entries that were added at run time. These
drills compare the address that each client would get, and make every guest that consents to
``lease-renewal`` renew. ``blackstart addresses`` predicts which guests would change address.
"""

import pytest

from blackstart import (
    MAAS_UNITS,
    Drill,
    default_invariants,
    reboot_guest,
    renew_all_leases,
    renew_lease,
    restart_server,
    restart_service,
)


@pytest.mark.drill(fault="service-restart", serving="maas", budget="10m")
def test_maas_restart(drill: Drill, target_host: str) -> None:
    """Clients keep their addresses when all of MAAS on a host restarts: region, rack, DHCP, DNS."""
    renewals = renew_all_leases(drill.inventory)
    with drill.fault(restart_service(target_host, *MAAS_UNITS), *renewals):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="guest-reboot", serving="maas", budget="12m")
def test_maas_guest_reboot(drill: Drill, target_guest: str) -> None:
    """Guests keep their addresses when the guest that runs MAAS is rebooted."""
    renewals = renew_all_leases(drill.inventory)
    with drill.fault(reboot_guest(target_guest), *renewals):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-restart", serving="dhcp", budget="10m")
def test_dhcp_restart(drill: Drill, target_host: str) -> None:
    """Guests keep their addresses when the DHCP server restarts and rereads its configuration."""
    renewals = renew_all_leases(drill.inventory)
    with drill.fault(restart_server(target_host, "dhcp"), *renewals):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-restart", serving="dns", budget="10m")
def test_dns_restart(drill: Drill, target_host: str) -> None:
    """After a DNS server restarts, every name resolves again and leases are still renewed."""
    renewals = renew_all_leases(drill.inventory)
    with drill.fault(restart_server(target_host, "dns"), *renewals):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="lease-renewal", budget="6m")
def test_lease_renewal(drill: Drill, target_host: str) -> None:
    """A host that renews its DHCP lease keeps its address; a DHCP offer cannot prove this."""
    with drill.fault(renew_lease(target_host)):
        drill.recovers(*default_invariants(drill.inventory))
