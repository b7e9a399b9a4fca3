"""Records the guests and mounts that the inventory omits, and adds them to the inventory.

Leaving something out of the inventory must not improve a verdict, so checks and drills begin with a
census (``blackstart.observe.collect.census``). Nothing that it adds has a consent or a login.
"""

import posixpath
import re
from collections.abc import Collection, Iterator
from ipaddress import ip_address
from itertools import chain, count
from typing import Any

from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.hypervisors.guest_tools import Api, Kind
from blackstart.model.hypervisors.libvirt_guests import LibvirtUri
from blackstart.model.network.site_network import GuestNics, HostNetwork, SiteNetwork
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Guest, Inventory, NfsMount, Node, ProxmoxAccess
from blackstart.model.site.placement import with_placement
from blackstart.model.site.without_ssh import node_names_and_address
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.model.values.observed import Record, cache_last_call
lazy from blackstart.linux.mounts import PROTOCOL_OF_TYPE

NO_ADDRESS = ip_address(0)
NO_MAC = "00:00:00:00:00:00"


class UndeclaredGuest(Guest):
    """A guest that runs but is not in the inventory. An unknown address is ``NO_ADDRESS``."""


class ActiveUndeclaredGuest(Record):
    """An undeclared guest that runs, or that its hypervisor is set to start."""

    id: int | str
    name: str
    kind: Kind
    address: str | None = None
    mac: str | None = None
    nics: GuestNics | None = None


class UndeclaredMount(Record):
    """An undeclared network mount. ``required``: it is mounted now, or fstab mounts it at boot."""

    path: str
    source: str
    fstype: str
    server: str
    required: bool


class UndeclaredHostWorkloads(Record):
    """The undeclared guests, mounts and containers of one host; ``gaps`` could not be listed."""

    api: Api | None = None
    libvirt_uri: LibvirtUri | None = None
    guests: tuple[ActiveUndeclaredGuest, ...] = ()
    mounts: tuple[UndeclaredMount, ...] = ()
    has_containers: bool = False
    gaps: tuple[FindingRootCause, ...] = ()
    network: HostNetwork | None = None


class UndeclaredSiteWorkloads(Record):
    """What each host runs that the inventory omits.

    ``nodes_of`` maps the guests among the ``hosts`` to their nodes. ``moved`` has the present node
    of each declared guest that is not on its declared one.
    """

    hosts: dict[str, UndeclaredHostWorkloads] = {}  # noqa: RUF012 - pydantic copies it
    nodes_of: dict[str, str] = {}  # noqa: RUF012 - pydantic copies it
    moved: dict[str, str] = {}  # noqa: RUF012 - pydantic copies it

    def gaps_on(self, node: str) -> tuple[FindingRootCause, ...]:
        """Return the reasons why the census of a node and its guests is incomplete."""
        return self.gaps_of(node, *(guest for guest, it in self.nodes_of.items() if it == node))

    def gaps_of(self, *hosts: str) -> tuple[FindingRootCause, ...]:
        """Return the reasons why the census of these hosts is incomplete, without duplicates."""
        found = (gap for host in hosts if host in self.hosts for gap in self.hosts[host].gaps)
        return tuple(dict.fromkeys(found))


def with_hypervisors(inventory: Inventory, census: UndeclaredSiteWorkloads) -> Inventory:
    """Return the inventory with ``api:`` on every node that runs a hypervisor."""
    nodes = {
        name: _with_discovered_hypervisor(it, census.hosts.get(name))
        for name, it in inventory.nodes.items()
    }
    if nodes == inventory.nodes:
        return inventory
    has_proxmox = any(node.api == "proxmox" for node in nodes.values())
    proxmox = inventory.proxmox or (ProxmoxAccess() if has_proxmox else None)
    return inventory.model_copy(update={"nodes": nodes, "proxmox": proxmox})


def with_census_additions(inventory: Inventory, census: UndeclaredSiteWorkloads) -> Inventory:
    """Return the inventory with the hypervisors, guests and mounts that the census has found.

    Each declared guest is on the node where the census has found it. The result also carries
    the observed addresses.
    """
    inventory = with_placement(with_hypervisors(inventory, census), census.moved)
    guests, mounts = dict(inventory.guests), dict(inventory.mounts)
    nics: dict[str, GuestNics] = {}
    for host, found in census.hosts.items():
        for guest in found.guests:
            names = (guest.name, f"{guest.name or guest.kind}-{guest.id}", f"{guest.name}-{host}")
            name = _first_unused_name(
                names if guest.name else names[1:2], {*inventory.nodes, *guests}
            )
            guests[name] = _to_undeclared_guest(inventory, host, guest)
            if guest.nics is not None:
                nics[name] = guest.nics.model_copy(update={"node": host, "vmid": guests[name].vmid})
        for mount in found.mounts:
            if entry := _to_mount_entry(inventory, host, mount):
                mounts[_first_unused_name([f"{host}-{posixpath.basename(mount.path)}"], mounts)] = (
                    entry
                )
    networks = {host: found.network for host, found in census.hosts.items() if found.network}
    if networks or nics:
        inventory = inventory.with_observed_network(SiteNetwork(hosts=networks, guests=nics))
    if (guests.keys(), mounts.keys()) == (inventory.guests.keys(), inventory.mounts.keys()):
        return inventory
    return inventory.model_copy(update={"guests": guests, "mounts": mounts})


@cache_last_call
def without_undeclared_guests(inventory: Inventory) -> Inventory:
    """Return the inventory with only the declared guests; the others have no fixed address."""
    guests = {name: it for name, it in inventory.guests.items() if not is_undeclared(it)}
    return inventory.model_copy(update={"guests": guests})


def is_undeclared(guest: Guest) -> bool:
    """Return whether a guest was found on its hypervisor, rather than declared in the inventory."""
    return isinstance(guest, UndeclaredGuest)


def undeclared_keys(inventory: Inventory) -> dict[str, str]:
    """Map the name of each undeclared guest to ``NODE/ID``, its key in facts and ``tolerate:``."""
    return {
        name: f"{guest.node}/{guest_id_and_tool(inventory, name).id}"
        for name, guest in inventory.guests.items()
        if is_undeclared(guest)
    }


def _with_discovered_hypervisor(node: Node, found: UndeclaredHostWorkloads | None) -> Node:
    if found is None or found.api is None or node.api not in (None, found.api):
        return node
    role = "hypervisor" if node.role == "host" else node.role
    changes = {"api": found.api, "libvirt_uri": found.libvirt_uri, "role": role}
    return node.model_copy(update=changes)


def _to_undeclared_guest(
    inventory: Inventory, node: str, found: ActiveUndeclaredGuest
) -> UndeclaredGuest:
    own_id: dict[str, Any] = {hypervisor_of(inventory, node).id_key: found.id}
    return UndeclaredGuest.model_construct(
        node=node,
        kind=found.kind,
        address=ip_address(found.address) if found.address else NO_ADDRESS,
        mac=found.mac or NO_MAC,
        **own_id,
    )


def _to_mount_entry(inventory: Inventory, host: str, found: UndeclaredMount) -> NfsMount | None:
    """Return the entry for an NFS or SMB mount whose server is a declared node or guest."""
    called = canonical_address(found.server).lower()
    hosts = (*inventory.nodes, *without_undeclared_guests(inventory).guests)
    server = next(
        (host for host in hosts if called in node_names_and_address(inventory, host)), None
    )
    protocol: Any = PROTOCOL_OF_TYPE.get(found.fstype)
    if server is None or protocol is None:
        return None
    export = "/" + found.source.removeprefix("//").partition("/")[2]
    return NfsMount.model_construct(
        host=host, path=found.path, server=server, export=export, protocol=protocol
    )


def to_label(name: str) -> str:
    """Return the name that an undeclared guest or mount gets in the inventory."""
    return re.sub(r"[^a-z0-9-]+", "-", name.lower()).strip("-")[:58] or "guest"


def _first_unused_name(wanted: Collection[str], taken: Collection[str]) -> str:
    """Return the first of the wanted names that is not taken, or else add a number to it."""
    labels = [to_label(name) for name in wanted]
    numbered: Iterator[str] = (f"{labels[0]}-{number}" for number in count(2))
    return next(name for name in chain(labels, numbered) if name not in taken)
