"""Choose the nodes that get a twin."""

from collections.abc import Iterator, Sequence

from blackstart.errors import UsageError
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.site.document import did_you_mean
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory


def select_nodes(inventory: Inventory, named: Sequence[str]) -> tuple[str, ...]:
    """Return the nodes of the named machines and all nodes that those need; without names, all.

    Raises ``UsageError`` for a name that the inventory lacks.
    """
    known = [*inventory.nodes, *inventory.guests]
    if unknown := next((name for name in named if name not in known), None):
        hint = did_you_mean(unknown, known)
        raise UsageError(f"--twin-of {unknown}: the inventory has no such node or guest; {hint}")
    chosen: set[str] = set()
    waiting = list(named or inventory.nodes)
    while waiting:
        node = node_of(inventory, waiting.pop())
        if node in inventory.nodes and node not in chosen:
            chosen.add(node)
            waiting += _needs(inventory, node)
    return tuple(name for name in inventory.nodes if name in chosen)


def _needs(inventory: Inventory, node: str) -> Iterator[str]:
    """Yield the machines that a node or its guests depend on."""
    for mount in inventory.mounts.values():
        if node_of(inventory, mount.host) == node:
            yield mount.server
    machines = inventory.nodes | inventory.guests
    by_address = {machine.address: name for name, machine in machines.items()}
    name_servers = inventory.dns.servers.values() if inventory.dns else ()
    for server in (*name_servers, *inventory.dhcp.values()):
        yield server.host or by_address.get(server.address, "")
    if inventory.maas is not None:
        yield inventory.maas.host or ""
    k3s = [node_of(inventory, server) for server in inventory.k3s.servers] if inventory.k3s else []
    for cluster in (proxmox_cluster_members(inventory), k3s):
        if node in cluster:
            yield from cluster
