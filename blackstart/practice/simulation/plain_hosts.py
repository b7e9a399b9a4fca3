"""Simulate the commands that only faults on a node without guests send."""

from blackstart.drivers.base import CommandResult
from blackstart.practice.simulation.world import SimulatedSiteState
lazy from blackstart.drills.faults.address_restore import ROUTE_AND_BOOT, RestoreAddressStep
lazy from blackstart.drills.faults.containers_lost import BOOT_JOBS


def run_plain_host_command(world: SimulatedSiteState, name: str, line: str) -> CommandResult | None:
    """Run a command of the lost-container or lease fault on a node; ``None`` for others."""
    if name not in world.nodes:
        return None
    node = world.nodes[name]
    outputs = {BOOT_JOBS: "", ROUTE_AND_BOOT: f"{node.boot_id}\n"}
    if line in outputs:
        return CommandResult(0, outputs[line], "")
    if "ip -4 -o address show" in line and name in world.leases.ends:
        address = f"{world.declared_address(name)}/32"
        undo = RestoreAddressStep(device="eth0", address=address, gateway="", boot_id=node.boot_id)
        commands = (undo.command(), undo.proof(), undo.leftover_check().command)
        return CommandResult(0, "", "") if line in commands else None
    return None
