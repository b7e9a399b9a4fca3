"""Which guest of a hypervisor is which of the inventory."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.model.guest_tools import Api, GuestId, GuestTool, Hypervisor, hypervisor
from blackstart.model.inventory import Guest, Inventory
from blackstart.model.libvirt_guests import CONNECTIONS, QEMU, Connection


@dataclass(frozen=True, slots=True)
class Identity:
    """A declared guest as its hypervisor knows it."""

    tool: GuestTool
    id: GuestId

    def __str__(self) -> str:
        return f"{self.tool.name} {self.id}"


def hypervisor_of(inventory: Inventory, node: str) -> Hypervisor:
    """The row of the table for a node."""
    declared = inventory.nodes.get(node)
    return hypervisor(declared.api, declared.libvirt_uri) if declared else hypervisor(None)


def connection_of(inventory: Inventory, node: str) -> Connection:
    """The connection of libvirt on a node."""
    declared = inventory.nodes.get(node)
    return CONNECTIONS[declared.libvirt_uri] if declared and declared.libvirt_uri else QEMU


def identity(inventory: Inventory, name: str) -> Identity:
    """How a declared guest is named to its hypervisor, and with which tool."""
    guest = inventory.guests[name]
    row = hypervisor_of(inventory, guest.node)
    tool = next((tool for tool in row.tools if tool.kind == guest.kind), row.tools[0])
    return Identity(tool, getattr(guest, row.id_key) or name)


def if_without_agent(inventory: Inventory, guest: str) -> str:
    """The end of a sentence about a silent agent: how to say that there is none."""
    if identity(inventory, guest).tool.kind != "qemu":
        return ""
    return f"; if no guest agent is installed there, write `agent: false` at guests.{guest}"


def is_asked_about(inventory: Inventory, name: str) -> bool:
    """Whether the inventory declares what can tell something of a guest from outside."""
    row = hypervisor_of(inventory, inventory.guests[name].node)
    return row.over_ssh or inventory.proxmox is not None


def with_guest_lists(inventory: Inventory, nodes: Iterable[str]) -> tuple[str, ...]:
    """Those of these nodes that can list their guests."""
    return tuple(name for name in nodes if inventory.nodes[name].api is not None)


def cluster_members(inventory: Inventory, nodes: Iterable[str] | None = None) -> tuple[str, ...]:
    """The nodes (of these) that vote, and between which guests may move."""
    return tuple(
        name
        for name in with_guest_lists(inventory, inventory.nodes if nodes is None else nodes)
        if hypervisor_of(inventory, name).clustered
    )


def nodes_with(inventory: Inventory, api: Api) -> tuple[str, ...]:
    """The nodes that are declared with this ``api:``."""
    return tuple(name for name, node in inventory.nodes.items() if node.api == api)


def guests_under(inventory: Inventory, api: Api) -> dict[str, Guest]:
    """The declared guests of this hypervisor, on all its nodes."""
    return {
        name: guest
        for name, guest in inventory.guests.items()
        if hypervisor_of(inventory, guest.node).api == api
    }


def asked_over_ssh(inventory: Inventory) -> tuple[str, ...]:
    """Hypervisors without an API: a login on them controls their guests."""
    return tuple(name for name in inventory.nodes if hypervisor_of(inventory, name).over_ssh)


def realm(inventory: Inventory, node: str) -> str:
    """Where an id is of one guest only: the whole cluster (empty), or the node alone."""
    return "" if hypervisor_of(inventory, node).clustered else node


def declared_guest(inventory: Inventory, node: str, *ids: GuestId) -> str | None:
    """The name of the declared guest that has one of these ids on a node."""
    return next((name for name, own in _around(inventory, node) if own in ids), None)


def name_of_killed(inventory: Inventory, node: str, killed: GuestId) -> str:
    """What to call a guest that the kernel of a node killed, by its id in the kernel's log."""
    for name, own in _around(inventory, node):
        if is_same(killed, own):
            return name
    return f"guest {killed}"


def is_same(killed: GuestId, own: GuestId) -> bool:
    """Whether an id in the kernel's log is this one.

    libvirt names a domain's control group after it, without what no host name may have.
    """
    if isinstance(own, int):
        return killed == own
    plain = re.sub(r"([.-])[.-]+", r"\1", re.sub(r"[^A-Za-z0-9.-]", "", own))
    return killed == plain.strip(".-")


def _around(inventory: Inventory, node: str) -> Iterable[tuple[str, GuestId]]:
    """Declared guests that may be on a node, with their ids."""
    there = realm(inventory, node)
    for name, guest in inventory.guests.items():
        if realm(inventory, guest.node) == there:
            yield name, identity(inventory, name).id
