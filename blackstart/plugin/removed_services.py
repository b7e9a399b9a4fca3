"""Leave the services that the owner has removed out of a run of real drills."""

from collections.abc import Callable
from contextlib import AbstractContextManager, suppress

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.errors import BlackstartError
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.removed_services import RemovedServices
from blackstart.model.values.text import join_with_and
from blackstart.runtime.invocation import inventory_file, merge_command
from blackstart.verify.verification.removed_services import (
    find_removed_services,
    hosts_with_declared_services,
)

REMOVED = pytest.StashKey[RemovedServices]()


def without_removed_services(
    config: pytest.Config,
    declared: Inventory,
    connect: Callable[[], AbstractContextManager[SiteDrivers]],
) -> Inventory:
    """Return the inventory without those services. The hosts are read once in a run."""
    if REMOVED not in config.stash:
        config.stash[REMOVED] = RemovedServices()
        drills = config.rootpath / config.getoption("drills")
        if hosts_with_declared_services(declared):
            # The guards report a site that cannot be read.
            with suppress(BlackstartError), connect() as site:
                config.stash[REMOVED] = find_removed_services(declared, site.runner, drills)
    return config.stash[REMOVED].subtract_from(declared)


def removed_services(config: pytest.Config) -> RemovedServices:
    """Return what this run leaves out."""
    return config.stash.get(REMOVED, None) or RemovedServices()


def describe_removals(config: pytest.Config) -> str:
    """Name the removed services and the command that updates the inventory; empty if none."""
    if not (names := removed_services(config).names):
        return ""
    verb = "was" if len(names) == 1 else "were"
    return (
        f"{join_with_and(names)} {verb} removed, and {verb} not checked; "
        f"to update the inventory, run: {merge_command(inventory_file() or '')}"
    )
