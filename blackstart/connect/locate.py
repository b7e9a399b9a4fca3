"""Selects the ``SiteAccessLocation`` of a site: this computer, or the rack's network.

This is the only library module that imports the rack, and it does so only for a rack's inventory.
"""

import sys

from blackstart.runtime.invocation import module_command
from blackstart.runtime.location import HERE, SiteAccessLocation
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.practice.rack.location import RackAccessLocation

MAIN_RACK = "pve"
"""The topology of the default rack."""


def location_of(inventory: Inventory) -> SiteAccessLocation:
    """Return the location from which the inventory's site is reached."""
    if inventory.rack is None:
        return HERE
    return RackAccessLocation(inventory.rack)


def enter_location(inventory: Inventory) -> SiteAccessLocation:
    """Return the site's location, after restarting the current command there if necessary."""
    found = location_of(inventory)
    found.enter(module_command("blackstart", *sys.argv[1:]))
    return found
