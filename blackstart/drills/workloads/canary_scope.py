"""Decide which canaries a drill runs."""

from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import PurePosixPath

from blackstart.drills.faults.base import FaultPlan
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.client_mounts import READ_TABLE, MountTable
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.impact import impact
from blackstart.model.site.canaries import Canary
from blackstart.pace import paced

TIMEOUT_S = paced(15.0)


def affected_canaries(site: SiteDrivers, plans: Sequence[FaultPlan]) -> dict[str, Canary]:
    """Return the canaries whose host or storage the faults affect. Only reads."""
    inventory = site.inventory
    if all(kind_of(plan.fault).beside for plan in plans):  # a rehearsal breaks nothing
        return {}
    machines = {name for plan in plans for name in (plan.target, *impact(plan, inventory).hosts)}

    def is_affected(canary: Canary) -> bool:
        guest = inventory.guests.get(canary.host)
        if guest is not None and not guest.running:
            return False
        if canary.host in machines or (guest is not None and guest.node in machines):
            return True
        shares = _shares_from(site, canary.host, machines)
        if any(map(PurePosixPath(canary.path).is_relative_to, shares)):
            return True
        # A guest's disk may be on any share of its node.
        return guest is not None and any(_shares_from(site, guest.node, machines))

    return {name: canary for name, canary in inventory.canaries.items() if is_affected(canary)}


def _shares_from(site: SiteDrivers, host: str, servers: Collection[str]) -> Iterator[str]:
    """Yield the mount points at which a host has shares of these servers, declared ones first."""
    for mount in site.inventory.mounts.values():
        if mount.host == host and mount.server in servers:
            yield mount.path
    if not site.simulated:
        addresses = address_map(site.inventory)
        with suppress(DriverError):  # the guards refuse a drill while a host is down
            table = MountTable.parse(site.runner.run(host, READ_TABLE, timeout_s=TIMEOUT_S).stdout)
            for entry in table.entries:
                if any(name in servers for name in addresses.owners(entry.options.get("addr", ""))):
                    yield entry.path
