"""Choose the order in which to upgrade nodes, one at a time: those that others need come last."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.network.address_map import ServerRole, address_map
from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import DhcpServer, Inventory, NameServer
from blackstart.observe.hoststate.changes import join_first_names


@dataclass(frozen=True, slots=True)
class NodeUpgradeStep:
    """One node in the upgrade order; ``carries`` describes what its reboot takes down."""

    node: str
    carries: tuple[str, ...]


def upgrade_order(inventory: Inventory, here: Collection[str] = ()) -> tuple[NodeUpgradeStep, ...]:
    """Order the nodes so that a bad upgrade shows first where it does the least harm.

    The node that hosts the least goes first. A file server follows its clients, and the computer
    that runs blackstart (``here``) is last.
    """

    def risk_sort_key(node: str) -> tuple[bool, int, int, int, str]:
        shared = len([*_site_services(inventory, node)])
        return (
            node in here,
            _count_storage_dependents(inventory, node),
            shared,
            len(_running_guests(inventory, node)),
            node,
        )

    return tuple(
        NodeUpgradeStep(node, tuple(_describe_reboot_impact(inventory, node)))
        for node in sorted(inventory.nodes, key=risk_sort_key)
    )


def _running_guests(inventory: Inventory, node: str) -> tuple[str, ...]:
    return impact(PlannedOperation(kind=REBOOT, node=node), inventory).guests


def _mount_clients(inventory: Inventory, node: str) -> list[str]:
    """Return the other nodes that mount shares from this node, directly or in a guest."""
    down = impact(PlannedOperation(kind=REBOOT, node=node), inventory)
    mounts = (mount for name, mount in inventory.mounts.items() if down.includes(f"mount/{name}"))
    return sorted({node_of(inventory, mount.host) for mount in mounts} - {node})


def _count_storage_dependents(inventory: Inventory, node: str) -> int:
    """Return a weight for how many nodes need this node's shares, directly or indirectly.

    A NAS counts as being needed by all nodes.
    """
    reached, todo = {node}, [node]
    while todo:
        new = {*_mount_clients(inventory, todo.pop())} - reached
        reached |= new
        todo += new
    has_nas = any(_has_nas(inventory, name) for name in reached)
    return len(reached) + (len(inventory.nodes) if has_nas else 0)


def _has_nas(inventory: Inventory, node: str) -> bool:
    """Return whether a node, or one of its running guests, has ``role: nas``."""
    machines = inventory.nodes | inventory.guests
    return any(machines[name].role == "nas" for name in (node, *_running_guests(inventory, node)))


def _site_services(inventory: Inventory, node: str) -> Iterator[str]:
    """Yield the site-wide services that this node provides: DNS, DHCP and the UPS server."""
    machines = address_map(inventory)
    servers: dict[str, list[NameServer | DhcpServer]] = {
        "DNS": [*inventory.dns.servers.values()] if inventory.dns else [],
        "DHCP": [*inventory.dhcp.values()],
    }
    for service, declared in servers.items():
        hosts = [server.host or machines.machine_at(str(server.address)) for server in declared]
        places = [host and machines.node_of(host) for host in hosts]
        if node in places:
            yield f"the only {service}" if {*places} == {node} else f"a {service} server"
    for role in (ServerRole.GATEWAY,) if servers["DNS"] else ServerRole:
        if node in map(machines.node_of, machines.providers(role)):
            yield f"a {role}"
    if any(node_of(inventory, it.host) == node for it in inventory.supplies.values()):
        yield "the UPS server"


def _describe_reboot_impact(inventory: Inventory, node: str) -> Iterator[str]:
    if guests := _running_guests(inventory, node):
        yield f"guests {join_first_names(guests, 4)}"
    yield from _site_services(inventory, node)
    if clients := _mount_clients(inventory, node):
        yield f"the mounts of {join_first_names(clients, 4)}"
    elif _has_nas(inventory, node):
        yield "its file shares"
    members = proxmox_cluster_members(inventory)
    if node in members and len(members) > 1:
        yield "its vote in the cluster"
