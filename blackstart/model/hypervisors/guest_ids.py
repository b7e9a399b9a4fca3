"""Maps between guests in the inventory and their ids and tools on a hypervisor."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.model.hypervisors.guest_tools import (
    Api,
    GuestCliTool,
    GuestId,
    HypervisorKind,
    hypervisor,
)
from blackstart.model.hypervisors.libvirt_guests import LibvirtConnection, connection_for
from blackstart.model.site.inventory import Guest, Inventory


@dataclass(frozen=True, slots=True)
class GuestIdentity:
    """A declared guest's id on its hypervisor, and the tool that controls it."""

    tool: GuestCliTool
    id: GuestId

    def __str__(self) -> str:
        return f"{self.tool.name} {self.id}"


def hypervisor_of(inventory: Inventory, node: str) -> HypervisorKind:
    """Return the description of a node's hypervisor."""
    declared = inventory.nodes.get(node)
    return hypervisor(declared.api, declared.libvirt_uri) if declared else hypervisor(None)


def libvirt_connection_of(inventory: Inventory, node: str) -> LibvirtConnection:
    """Return the libvirt connection that a node uses."""
    declared = inventory.nodes.get(node)
    return connection_for(declared.libvirt_uri if declared else None)


def guest_id_and_tool(inventory: Inventory, name: str) -> GuestIdentity:
    """Return a declared guest's id on its hypervisor, and the tool that controls it."""
    guest = inventory.guests[name]
    row = hypervisor_of(inventory, guest.node)
    tool = next((tool for tool in row.tools if tool.kind == guest.kind), row.tools[0])
    return GuestIdentity(tool, getattr(guest, row.id_key) or name)


def missing_agent_hint(inventory: Inventory, guest: str) -> str:
    """Return the hint to declare ``agent: false``, to append to a message; only for QEMU."""
    if guest_id_and_tool(inventory, guest).tool.kind != "qemu":
        return ""
    return f"; if no guest agent is installed there, write `agent: false` at guests.{guest}"


def has_queryable_hypervisor(inventory: Inventory, name: str) -> bool:
    """Return whether a guest's hypervisor can be queried, over ssh or the Proxmox VE API."""
    row = hypervisor_of(inventory, inventory.guests[name].node)
    return row.over_ssh or inventory.proxmox is not None


def nodes_with_hypervisor_api(inventory: Inventory, nodes: Iterable[str]) -> tuple[str, ...]:
    """Return those of the given nodes that have a hypervisor ``api``."""
    return tuple(name for name in nodes if inventory.nodes[name].api is not None)


def proxmox_cluster_members(
    inventory: Inventory, nodes: Iterable[str] | None = None
) -> tuple[str, ...]:
    """Return the nodes, optionally among ``nodes``, that belong to a Proxmox VE cluster."""
    return tuple(
        name
        for name in nodes_with_hypervisor_api(
            inventory, inventory.nodes if nodes is None else nodes
        )
        if hypervisor_of(inventory, name).clustered
    )


def nodes_with_api(inventory: Inventory, api: Api) -> tuple[str, ...]:
    """Return the nodes that are declared with the given ``api:``."""
    return tuple(name for name, node in inventory.nodes.items() if node.api == api)


def guests_on_hypervisor(inventory: Inventory, api: Api) -> dict[str, Guest]:
    """Return the declared guests on all nodes that have the given hypervisor."""
    return {
        name: guest
        for name, guest in inventory.guests.items()
        if hypervisor_of(inventory, guest.node).api == api
    }


def ssh_controlled_hypervisors(inventory: Inventory) -> tuple[str, ...]:
    """Return the nodes whose guests are controlled over ssh instead of through an API."""
    return tuple(name for name in inventory.nodes if hypervisor_of(inventory, name).over_ssh)


def guest_id_scope(inventory: Inventory, node: str) -> str:
    """Return the scope in which a guest id is unique: the node, or "" for the whole cluster."""
    return "" if hypervisor_of(inventory, node).clustered else node


def find_declared_guest(inventory: Inventory, node: str, *ids: GuestId) -> str | None:
    """Return the name of the declared guest that has one of these ids on a node."""
    return next(
        (name for name, own in _guests_in_same_id_scope(inventory, node) if own in ids), None
    )


def name_of_oom_killed_guest(inventory: Inventory, node: str, killed: GuestId) -> str:
    """Return the name of a guest that a node's OOM killer ended, given its id in the kernel log."""
    for name, own in _guests_in_same_id_scope(inventory, node):
        if matches_kernel_log_id(killed, own):
            return name
    return f"guest {killed}"


def matches_kernel_log_id(killed: GuestId, own: GuestId) -> bool:
    """Return whether a guest id from the kernel log matches a declared id.

    libvirt names a domain's control group after the domain, minus any characters that are invalid
    in a host name.
    """
    if isinstance(own, int):
        return killed == own
    plain = re.sub(r"([.-])[.-]+", r"\1", re.sub(r"[^A-Za-z0-9.-]", "", own))
    return killed == plain.strip(".-")


def _guests_in_same_id_scope(inventory: Inventory, node: str) -> Iterable[tuple[str, GuestId]]:
    """Yield the name and id of each declared guest that can run on a node."""
    there = guest_id_scope(inventory, node)
    for name, guest in inventory.guests.items():
        if guest_id_scope(inventory, guest.node) == there:
            yield name, guest_id_and_tool(inventory, name).id
