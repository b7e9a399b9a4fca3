"""A node goes down and comes back: do its guests and services, by themselves, in time?"""

import pytest

from blackstart import Drill, default_invariants, power_cut, reboot, renew_leases_from


@pytest.mark.drill(fault="reboot", budget="8m")
def test_node_reboot(drill: Drill, node: str) -> None:
    """A rebooted node is back in time with its services, and each guest at its old address."""
    with drill.fault(reboot(node), *renew_leases_from(drill.inventory, node)):
        drill.recovers(*default_invariants(drill.inventory))


@pytest.mark.drill(fault="power-cut", budget="8m")
def test_power_cut(drill: Drill, node: str) -> None:
    """After a power cut, a node is back in time with its services, and each guest as before."""
    with drill.fault(power_cut(node), *renew_leases_from(drill.inventory, node)):
        drill.recovers(*default_invariants(drill.inventory))
