"""A site whose resolver is an undeclared virtual machine without an agent."""

from blackstart.model.network.site_network import GuestNics
from blackstart.model.site.census import (
    ActiveUndeclaredGuest,
    UndeclaredHostWorkloads,
    UndeclaredSiteWorkloads,
    with_census_additions,
)
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.host.neighbours import parse_host_network

ADDRESS, MAC = "192.0.2.53", "bc:24:11:00:00:53"
NEIGHBOUR = f"neighbour {ADDRESS} dev vmbr0 lladdr {MAC} STALE"
RESOLVER = f"resolver 0 nameserver {ADDRESS}"


def two_nodes(api="proxmox", **keys):
    nodes = {"a1": {"address": "192.0.2.11", "api": api}, "a2": {"address": "192.0.2.12"}}
    return Inventory.model_validate({"site": "lab", "domain": "lab.test", "nodes": nodes, **keys})


def with_pihole(inventory, *lines):
    """Add the census of a site in which a1 runs pihole, and a1 and a2 print these lines."""
    network = parse_host_network(lines)
    guest_id = 153 if inventory.nodes["a1"].api == "proxmox" else "pihole"
    guest = ActiveUndeclaredGuest(
        id=guest_id, name="pihole", kind="qemu", mac=MAC, nics=GuestNics(macs=(MAC,))
    )
    hosts = {
        "a1": UndeclaredHostWorkloads(guests=(guest,), network=network),
        "a2": UndeclaredHostWorkloads(network=network),
    }
    return with_census_additions(inventory, UndeclaredSiteWorkloads(hosts=hosts))
