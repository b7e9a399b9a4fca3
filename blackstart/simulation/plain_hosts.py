"""Simulate the commands that only faults on a node without guests send."""

from __future__ import annotations

from blackstart.drivers.base import CommandResult
from blackstart.faults.address_restore import ROUTE_AND_BOOT, RestoreAddress
from blackstart.faults.containers_lost import BOOT_JOBS
from blackstart.faults.oom_victims import RUNNING, StartKilled, find_down_command
from blackstart.simulation.world import World


def run_plain_host_command(world: World, name: str, line: str) -> CommandResult | None:
    """Run a command of the OOM, lost-container or lease fault on a node; ``None`` for others."""
    if name not in world.nodes:
        return None
    host, node = world.hosts[name], world.nodes[name]
    outputs = {
        BOOT_JOBS: "",
        ROUTE_AND_BOOT: f"{node.boot_id}\n",
        RUNNING: "".join(f"\nId={it}\nType=simple\nUnitFileState=enabled\n" for it in host.units),
    }
    if line in outputs:
        return CommandResult(0, outputs[line], "")
    if "ip -4 -o address show" in line and name in world.leases.ends:
        address = f"{world.declared_address(name)}/32"
        undo = RestoreAddress(device="eth0", address=address, gateway="", boot_id=node.boot_id)
        return CommandResult(0, "", "") if line in (undo.command(), undo.proof()) else None
    if "systemctl" in line and host.units:
        return _run_oom_command(world, name, line)
    return None


def _run_oom_command(world: World, name: str, line: str) -> CommandResult | None:
    host = world.hosts[name]
    undo = StartKilled(units=tuple(sorted(host.units)))
    if line == undo.command():
        for unit in host.units:
            host.start(unit)
        return CommandResult(0, "", "")
    if line == undo.proof():
        return CommandResult(1 if host.failed_units else 0, "", "")
    if line == undo.list_crashed_command():
        return CommandResult(0, "".join(f"{it}\n" for it in host.failed_units), "")
    for unit in host.units:
        if line == find_down_command([unit], ()):
            return CommandResult(0, "" if host.active(unit) else f"{unit}\n", "")
    return None
