"""MAAS or a part of it is down for a while: what works without it, and do its clients recover?"""

import pytest

from blackstart import (
    MAAS_UNITS,
    Drill,
    default_invariants,
    dns_stays_available,
    other_name_servers,
    stop_dhcp_until_leases_expire,
    stop_server,
)


@pytest.mark.drill(fault="service-stop", serving="dhcp", budget="10m")
def test_dhcp_away_for_longer_than_a_lease(drill: Drill, target_host: str) -> None:
    """DHCP is down until every lease has expired; afterwards each client gets its old address."""
    with drill.fault(stop_server(target_host, "dhcp")):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-stop", serving="maas", budget="10m", needs_max_duration=True)
def test_maas_away_for_longer_than_a_lease(drill: Drill, target_host: str) -> None:
    """All of MAAS is down until every lease has expired; each client gets its old address back."""
    if drill.inventory.maas is None or drill.inventory.maas.host != target_host:
        pytest.skip(f"{target_host} is not the rack controller that serves DHCP (`host:` in maas)")
    with drill.fault(stop_dhcp_until_leases_expire(target_host, *MAAS_UNITS)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="service-stop", serving="dns", budget="8m", duration="60s")
def test_name_server_away(drill: Drill, target_host: str) -> None:
    """While one name server is down, any others resolve every name; afterwards it does, too."""
    failover = [dns_stays_available()] if other_name_servers(drill.inventory, target_host) else []
    with drill.fault(stop_server(target_host, "dns")):
        drill.recovers(*default_invariants(drill.inventory), *failover)
