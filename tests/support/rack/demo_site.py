"""The rack's ``demo`` topology: a hypervisor and a NAS, whose drills take half the usual time."""

from __future__ import annotations

from pathlib import Path

from blackstart.practice.rack.demo.drills import INVENTORY
from blackstart.practice.rack.topology import DEMO
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.paths import ROOT

FAULTS = {
    "pve1": ("reboot", "power-cut", "cold-start"),
    "nas1": ("nas-stop", "nas-block", "nas-stale", "cold-start"),
}


def write_inventory(directory: Path) -> Path:
    """Write the topology's inventory, with serial consoles and consents to ``FAULTS``."""
    changes = {"settle": "15s"}
    for machine in DEMO.machines:
        login = {"user": "blackstart", "password": "rack:bmc-password"}
        changes[f"nodes/{machine.name}/ipmi"] = {"address": str(machine.bmc_address), **login}
        consents = {fault: {"until": "2099-12-31"} for fault in FAULTS[machine.name]}
        changes[f"nodes/{machine.name}/may_break"] = consents
    return inventory_with_changes(ROOT / INVENTORY, changes, directory / "site")
