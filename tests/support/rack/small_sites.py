"""Inventories for the rack's small topologies, whose drills are much faster than the full rack's.

Each function takes further changes, by paths such as ``guests/maas/ssh``, and one budget for
everything. A failing drill waits for its budgets, so they are short.
"""

from collections.abc import Mapping
from pathlib import Path

from blackstart.loader.inventory import load
from blackstart.practice.rack.demo.drills import INVENTORY, QUICK_INVENTORY
from blackstart.practice.rack.topology import DEMO
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.paths import ROOT

QUICK_BUDGET = "40s"
"""About twice the time of a container's reboot."""
VM_BUDGET = "150s"
"""Half as long again as a hypervisor's reboot on emulated processors."""
DEMO_FAULTS = {
    "pve1": ("reboot", "power-cut", "cold-start", "internet-cut-off"),
    "nas1": ("nas-stop", "nas-block", "nas-stale", "cold-start"),
}


def budget_changes(inventory: Path, budget: str) -> dict[str, object]:
    """Return the changes that give everything in an inventory the same budget."""
    site = load(inventory)
    sections = {"guests": site.guests, "services": site.services, "mounts": site.mounts}
    sections |= {"dns/servers": site.dns.servers, "dhcp": site.dhcp}
    paths = [f"{section}/{name}/budget" for section, names in sections.items() for name in names]
    return dict.fromkeys([*paths, *(f"nodes/{name}/boot_budget" for name in site.nodes)], budget)


def quick_inventory(
    directory: Path, changes: Mapping[str, object] | None = None, budget: str = QUICK_BUDGET
) -> Path:
    """Write the inventory of the ``quick`` topology."""
    values = {"hold": "3s", "settle": "10s", "dead_man": "20s"}
    values |= budget_changes(ROOT / QUICK_INVENTORY, budget)
    return inventory_with_changes(ROOT / QUICK_INVENTORY, values | dict(changes or {}), directory)


def demo_inventory(
    directory: Path, changes: Mapping[str, object] | None = None, budget: str = VM_BUDGET
) -> Path:
    """Write the inventory of the ``demo`` topology, with serial consoles and more consents."""
    values = {"settle": "15s"} | budget_changes(ROOT / INVENTORY, budget)
    for machine in DEMO.machines:
        login = {"user": "blackstart", "password": "rack:bmc-password"}
        values[f"nodes/{machine.name}/ipmi"] = {"address": str(machine.bmc_address), **login}
        consents = {fault: {"until": "2099-12-31"} for fault in DEMO_FAULTS[machine.name]}
        values[f"nodes/{machine.name}/may_break"] = consents
    return inventory_with_changes(ROOT / INVENTORY, values | dict(changes or {}), directory)
