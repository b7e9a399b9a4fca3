"""Set up the comparison for a host of an inventory."""

from __future__ import annotations

from collections.abc import Collection

from blackstart.drivers.base import CommandRunner
from blackstart.hoststate.agent.protocols import Direct
from blackstart.hoststate.outside import Outside
from blackstart.hoststate.read import RUNNING, StateReader, load_custom_scripts
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import behind_jump_hosts


def reader_for(
    inventory: Inventory, runner: CommandRunner, host: str, parts: Collection[str] = RUNNING
) -> StateReader:
    """Return a host's reader. Raises ``UsageError`` if a script of ``compare:`` is missing."""
    load_custom_scripts(inventory.compare)
    address = str((inventory.nodes.get(host) or inventory.guests[host]).address)
    is_direct = address not in behind_jump_hosts(inventory)
    outside = Outside(Direct(), address) if is_direct else None
    return StateReader(runner, host, inventory.compare, parts, outside)
