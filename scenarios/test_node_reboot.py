"""A hypervisor goes down and comes back: do its guests, by themselves, in time?"""

from __future__ import annotations

import pytest

from blackstart import Drill, everything_well, power_cut, reboot


@pytest.mark.drill(fault="reboot", budget="8m")
def test_node_reboot(drill: Drill, node: str) -> None:
    """Every guest of a rebooted hypervisor is back, in time, at its old address."""
    with drill.fault(reboot(node)):
        drill.recovers(*everything_well(drill.inventory))


@pytest.mark.drill(fault="power-cut", budget="8m")
def test_power_cut(drill: Drill, node: str) -> None:
    """After a hypervisor's power is cut, every guest is back, in time, at its old address."""
    with drill.fault(power_cut(node)):
        drill.recovers(*everything_well(drill.inventory))
