"""Inventories for the rack's small topologies, whose drills are much faster than the full rack's.

Each function takes further changes, by paths such as ``guests/maas/budget``.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from blackstart.practice.rack.demo.drills import INVENTORY, QUICK_INVENTORY
from blackstart.practice.rack.topology import DEMO
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.paths import ROOT

QUICK_BUDGET = "40s"
"""About twice the time of a container's reboot."""
BUDGETED = ("guests/maas", "guests/docker1", "dns/servers/maas", "dhcp/maas", "services/web")
DEMO_FAULTS = {
    "pve1": ("reboot", "power-cut", "cold-start"),
    "nas1": ("nas-stop", "nas-block", "nas-stale", "cold-start"),
}


def quick_inventory(
    directory: Path, changes: Mapping[str, object] | None = None, budget: str = QUICK_BUDGET
) -> Path:
    """Write the inventory of the ``quick`` topology, with one budget for everything."""
    values = {"hold": "3s", "settle": "10s", "dead_man": "20s", "nodes/pve1/boot_budget": budget}
    values |= {f"{path}/budget": budget for path in BUDGETED}
    return inventory_with_changes(ROOT / QUICK_INVENTORY, values | dict(changes or {}), directory)


def demo_inventory(directory: Path, changes: Mapping[str, object] | None = None) -> Path:
    """Write the inventory of the ``demo`` topology, with serial consoles and more consents."""
    values = {"settle": "15s"}
    for machine in DEMO.machines:
        login = {"user": "blackstart", "password": "rack:bmc-password"}
        values[f"nodes/{machine.name}/ipmi"] = {"address": str(machine.bmc_address), **login}
        consents = {fault: {"until": "2099-12-31"} for fault in DEMO_FAULTS[machine.name]}
        values[f"nodes/{machine.name}/may_break"] = consents
    return inventory_with_changes(ROOT / INVENTORY, values | dict(changes or {}), directory)
