"""The units that a consent allows because of what the inventory says that their host provides."""

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from blackstart.model.hosts.service_units import (
    COROSYNC_UNITS,
    DOCKER_UNITS,
    LIBVIRT_UNITS,
    MAAS_DEB_UNITS,
    MAAS_UNITS,
    SERVER_UNITS,
)
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.site.hosting import dhcp_hosts, dns_hosts, docker_hosts, maas_hosts
from blackstart.model.site.inventory import Inventory


def corosync_nodes(inventory: Inventory) -> list[str]:
    """List the nodes that run corosync, which a standalone Proxmox VE node does not."""
    members = proxmox_cluster_members(inventory)
    return list(members) if len(members) > 1 else []


def standalone_hypervisors(inventory: Inventory) -> list[str]:
    """List the hypervisors that may run libvirt."""
    members = proxmox_cluster_members(inventory)
    return [
        name
        for name, node in inventory.nodes.items()
        if node.role == "hypervisor" and node.api in (None, "libvirt") and name not in members
    ]


class _Role(NamedTuple):
    hosts: Callable[[Inventory], list[str]]
    units: tuple[str, ...]


_DOCKER = _Role(docker_hosts, DOCKER_UNITS)
_NETWORK_SERVERS = (
    _Role(maas_hosts, MAAS_UNITS),
    _Role(dhcp_hosts, SERVER_UNITS["dhcp"]),
    _Role(dns_hosts, SERVER_UNITS["dns"]),
)
_ROLES_BY_FAULT: Mapping[str, tuple[_Role, ...]] = {
    "service-restart": (
        *_NETWORK_SERVERS,
        _DOCKER,
        _Role(corosync_nodes, COROSYNC_UNITS),
        _Role(standalone_hypervisors, LIBVIRT_UNITS),
    ),
    "service-stop": _NETWORK_SERVERS,
    "service-kill": (_DOCKER,),
}
"""The roles for which blackstart ships a drill with each fault."""


def units_allowed_by_role(
    inventory: Inventory, host: str, fault: str, targeted: Collection[str]
) -> set[str]:
    """Return those of a plan's ``targeted`` units that ``units:`` does not have to list."""
    roles = (role for role in _ROLES_BY_FAULT.get(fault, ()) if host in role.hosts(inventory))
    allowed = {unit for role in roles for unit in role.units}.intersection(targeted)
    if not allowed.isdisjoint(MAAS_UNITS):
        allowed |= {*MAAS_DEB_UNITS}.intersection(targeted)
    return allowed
