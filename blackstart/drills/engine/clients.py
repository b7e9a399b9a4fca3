"""Name the services on other hosts that use the target of a planned drill."""

from collections.abc import Iterator

from blackstart.drills.engine.fault_windows import failing_shares
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.safety.guards.open_writes import twin_advice
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.table import kind_of
from blackstart.model.network.address_map import address_map
from blackstart.model.site.hosting import running_hosts
from blackstart.model.values.printable import printable
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.reading.dependency_survey import survey_states
from blackstart.observe.hoststate.startup.clients import clients_of
from blackstart.observe.hoststate.storage.readers import readers_of


def describe_clients(site: SiteDrivers, plan: FaultPlan) -> Iterator[str]:
    """Yield the lines for a plan. Nothing is read if the fault leaves no other host up."""
    machines = {*site.inventory.nodes, *site.inventory.guests}
    targets = {*plan.blast_radius, *plan.nodes_down} & machines
    if roles := [*address_map(site.inventory).describe_roles(targets)]:
        yield f"also affected: {'; '.join(roles)}"
    if not targets or targets.issuperset(site.state_readers or ()):
        return
    states, errors = survey_states(site)
    if clients := clients_of(targets, site.inventory, states):
        names = join_first_names([client.describe(plan.target) for client in clients])
        yield printable(f"also affected: {names}")
    if unread := sorted(errors.keys() - targets):
        yield f"could not read which services on {join_first_names(unread)} use {plan.target}"


def describe_share_readers(
    site: SiteDrivers, options: DrillOptions, plan: FaultPlan
) -> Iterator[str]:
    """Yield the lines for a plan that makes reads of a share fail: its readers, and their risk."""
    inventory = site.inventory
    down = hosts_shut_down(plan, inventory)
    serves_shares = any(mount.server in down for mount in inventory.mounts.values())
    if site.twin or not (kind_of(plan.fault).interrupts_shares or serves_shares):
        return
    states, _ = survey_states(site)
    shares = [
        (host, point)
        for host in running_hosts(inventory)
        for point in failing_shares(plan, host, inventory, states)
    ]
    for host, point in shares:
        readers = readers_of(point, states[host]) if host in states else ()
        names = ", ".join(map(display_name, readers)) or "none, but a periodic scan is not visible"
        yield printable(f"reads of {point} on {host} will fail; services known to use it: {names}")
    if shares:
        yield (
            "a service may take an unreadable share for an empty one, and delete its own data "
            f"about the files, such as playlists{twin_advice(inventory, options, plan)}"
        )
