"""List the guests and cluster members that an inventory omits."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import (
    fetch_cluster_status,
    fetch_hidden_paths,
    require_privilege,
)
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.cluster import HA, RESOURCES, parse_ha_status
from blackstart.drivers.proxmox.survey import list_guests, read_guests
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.hypervisors.proxmox_survey import DiscoveredGuest
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced

LISTS_S = paced(40.0)


@dataclass(frozen=True, slots=True)
class UndeclaredResources:
    """What a Proxmox VE cluster has that the inventory does not declare.

    - ``guests``: the undeclared guests of declared nodes.
    - ``members``: the undeclared nodes.
    - ``managed``: the vmids of the guests that high availability keeps running.
    - ``hidden``: for each guest or pool path that the token may not see, the command that grants
      access.
    - ``nodes``: the present node of each declared guest.
    """

    guests: tuple[DiscoveredGuest, ...]
    managed: frozenset[str]
    members: tuple[str, ...]
    hidden: Mapping[str, str]
    nodes: Mapping[str, str]


def find_undeclared(api: ProxmoxClientProtocol, inventory: Inventory) -> UndeclaredResources:
    """Find the guests and nodes that the inventory omits. Raises ``DriverError``."""
    calls: dict[str, Callable[[], Any]] = {
        "status": partial(fetch_cluster_status, api),
        "allowed": partial(require_privilege, api, "/vms", "VM.Audit"),
        "resources": partial(api.get, RESOURCES),
        "ha": partial(api.get, HA),
        "hidden": partial(fetch_hidden_paths, api),
    }
    results: dict[str, Any] = gather(calls, workers=len(calls), timeout_s=LISTS_S)
    for name in ("status", "allowed", "resources", "hidden"):
        if isinstance(results[name], DriverError):
            raise results[name]
    declared = {(guest.kind, guest.vmid) for guest in inventory.guests.values()}
    known = {f"/vms/{vmid}" for _, vmid in declared}
    listed, _ = list_guests(responses.require_object_list(results["resources"], RESOURCES))
    wanted = [it for it in listed if it.node in api.nodes and (it.kind, it.vmid) not in declared]
    members = {str(it.get("name")) for it in results["status"] if it.get("type") == "node"}
    return UndeclaredResources(
        guests=read_guests(api, wanted),
        managed=_ha_started_vmids(results["ha"]) if wanted else frozenset(),
        members=tuple(sorted(members - {*api.nodes})),
        hidden={
            path: fix
            for path, fix in results["hidden"].items()
            if path.startswith(("/vms/", "/pool/")) and path not in known
        },
        nodes=_nodes_of_declared(results["resources"], inventory),
    )


def locate_guests(api: ProxmoxClientProtocol, inventory: Inventory) -> dict[str, str]:
    """Return the present node of each declared guest. Raises ``DriverError``."""
    return _nodes_of_declared(api.get(RESOURCES), inventory)


def _nodes_of_declared(answer: object, inventory: Inventory) -> dict[str, str]:
    resources = responses.require_object_list(answer, RESOURCES)
    with responses.reject_malformed(RESOURCES):
        nodes = responses.parse_guest_nodes(resources)
    members = proxmox_cluster_members(inventory)
    return {
        name: node
        for name, guest in inventory.guests.items()
        if guest.node in members
        if (node := nodes.get((guest.kind or "", guest.vmid or 0), "")) in members
    }


def _ha_started_vmids(answer: object) -> frozenset[str]:
    if isinstance(answer, DriverError):
        raise answer
    services = parse_ha_status(responses.require_object_list(answer, HA)).managed
    return frozenset(str(it.vmid) for it in services if it.requested == "started")
