"""Add to a drill's plans what their faults do to the clients of a DHCP or file server."""

from collections.abc import Sequence
from dataclasses import replace

from blackstart.drills.engine.measurements.leases import stops_dhcp
from blackstart.drills.faults.base import COMBINED, FaultPlan
from blackstart.drills.faults.nas_connections import other_shares
from blackstart.drills.safety.guards.rest import hosts_shut_down
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.parameters import PROTOCOLS
from blackstart.model.faults.stalls import client_stall_s
from blackstart.model.faults.table import kind_of
from blackstart.model.network.dhcp_clients import LEASE_CLIENTS, hosts_losing_leases
from blackstart.model.outages.subjects import mounts_to_probe, subject
from blackstart.model.site.hosting import nas_hosts
from blackstart.model.values.durations import format_duration
from blackstart.observe.collect.dhcp_clients import read_addresses


def with_client_effects(
    site: SiteDrivers, options: DrillOptions, plans: Sequence[FaultPlan]
) -> list[FaultPlan]:
    """Return the plans with their clients. The first plan must have its strength."""
    strength, is_combined = plans[0].strength, len(plans) > 1
    # Only the drill's budget limits a wait for a condition, or for another fault.
    held_s = strength.duration_s + (options.budget_s if strength.open_ended or is_combined else 0.0)

    def complete(plan: FaultPlan) -> FaultPlan:
        stall_s = client_stall_s(plan.fault, held_s)
        if stops_dhcp(site.inventory, plan):
            return _with_lease_clients(site, plan, stall_s)
        if kind_of(plan.fault).interrupts_shares is None:
            return plan
        if is_combined:
            return plan.with_parameters({COMBINED: True})
        if strength.open_ended or not options.plan_only:
            return plan
        length = format_duration(stall_s)
        return plan.with_notice(f"with confirmations and retries, clients stall for about {length}")

    return [complete(_with_nas_clients(site, plan)) for plan in plans]


def _with_nas_clients(site: SiteDrivers, plan: FaultPlan) -> FaultPlan:
    """Add the clients of each NAS that goes down to the blast radius."""
    inventory = site.inventory
    down = hosts_shut_down(plan, inventory)
    servers = [name for name in nas_hosts(inventory) if name in down]
    guests = inventory.guests.keys() & servers  # a node's mounts follow from ``nodes_down``
    mounts = mounts_to_probe(inventory).items()
    clients = [subject("mount", name) for name, mount in mounts if mount.server in guests]
    if not kind_of(plan.fault).takes_all_down:
        for server in filter(inventory.ssh_of, servers):
            clients += other_shares(site, server, PROTOCOLS.choices)
    return replace(plan, blast_radius=tuple(dict.fromkeys((*plan.blast_radius, *clients))))


def _with_lease_clients(site: SiteDrivers, plan: FaultPlan, outage_s: float) -> FaultPlan:
    server = site.facts().dhcp.get(plan.target)
    readings = read_addresses(site)
    if server_host := readings.get(
        plan.target
    ):  # a lease of the server's own host is usually a router's
        served = (nic for nic in server_host.addresses if server and server.assigns(nic.address))
        readings[plan.target] = replace(server_host, addresses=tuple(served))
    clients = hosts_losing_leases(site.inventory, server, readings, outage_s)
    if clients is None:
        return plan
    plan = replace(plan, blast_radius=tuple(dict.fromkeys((*plan.blast_radius, *clients))))
    plan = plan.with_parameters({LEASE_CLIENTS: clients})
    notice = f"DHCP clients that may lose their addresses until the undo: {', '.join(clients)}"
    return plan.with_notice(notice) if clients else plan
