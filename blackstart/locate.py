"""Finds where the commands of a site run.

The rack is an application of the product. It is imported here alone, and only for an inventory that
names it.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from blackstart.invocation import module_command
from blackstart.location import HERE, Location

if TYPE_CHECKING:
    from blackstart.model.inventory import Inventory

MAIN_RACK = "pve"
"""The rack that is meant where none is named."""


def location_of(inventory: Inventory) -> Location:
    """Where the commands of this site run."""
    if inventory.rack is None:
        return HERE
    from blackstart.rack.location import RackLocation

    return RackLocation(inventory.rack)


def entered(inventory: Inventory) -> Location:
    """The same, once the present ``blackstart`` command runs there."""
    found = location_of(inventory)
    found.enter(module_command("blackstart", *sys.argv[1:]))
    return found
