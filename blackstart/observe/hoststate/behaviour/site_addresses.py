"""Add the addresses in hosts' states to the site's address map.

An earlier state still has the address of a guest that is down now.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.hypervisors.guest_ids import find_declared_guest
from blackstart.model.network.address_map import (
    AddressEvidenceKind,
    MachineAddressEntry,
    MachineAddressIndex,
    address_map,
    interface_entries,
)
from blackstart.model.network.site_network import GuestNics, SiteNetwork
from blackstart.model.site.census import to_label
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.observe.hoststate.model import HostState


def site_map(inventory: Inventory, states: Mapping[str, HostState]) -> MachineAddressIndex:
    """Return the address map with the addresses of these hosts and their guests."""
    entries: list[MachineAddressEntry] = []
    nodes = {}
    for host, state in states.items():
        entries += _own_entries(host, state)
        for key, guest in state.hypervisor.value.guests.items() if state.hypervisor.value else ():
            if guest.is_temporary or guest.has_login:
                continue
            name = guest_name(inventory, host, guest)
            nodes[name] = guest.node or host
            addresses = guest.activity.addresses or ()
            entries += (
                MachineAddressEntry(address, name, AddressEvidenceKind.NEIGHBOUR)
                for address in addresses
            )
            if key in state.guest_states:
                entries += _own_entries(name, state.guest_states[key])
    return address_map(inventory).extended(entries, nodes)


def completed_network(inventory: Inventory, states: Mapping[str, HostState]) -> SiteNetwork:
    """Add to the census the guests' addresses that it missed, as it does while a guest is down."""
    known, network = address_map(inventory), inventory.observed_network
    guests = dict(network.guests)
    for address, name in site_map(inventory, states).machines_by_address().items():
        is_known = known.owners(address) or known.is_foreign_neighbour(address)
        if name in inventory.guests and not is_known:
            nics = guests.get(name, GuestNics())
            guests[name] = nics.model_copy(update={"answered": (*nics.answered, address)})
    return network.model_copy(update={"guests": guests})


def site_peers(inventory: Inventory, states: Mapping[str, HostState]) -> dict[str, str]:
    """Return ``StateComparisonOptions.peers``: the site's machines and services by address."""
    return site_map(inventory, states).machines_by_address() | observed_peers(states)


def guest_name(inventory: Inventory, host: str, guest: GuestState) -> str:
    """Return the name that a host's guest has in the address map."""
    ids = (int(guest.id),) if guest.manager == "proxmox" else (guest.id, guest.uuid)
    declared = find_declared_guest(inventory, host, *ids) if host in inventory.nodes else None
    undeclared = (
        name for name, nics in inventory.observed_network.guests.items() if nics.vmid in ids
    )
    return declared or next(undeclared, to_label(guest.name or guest.id))


def _own_entries(machine: str, state: HostState) -> Iterator[MachineAddressEntry]:
    addresses = state.addresses.value or {}
    return interface_entries(machine, {address: nic.name for address, nic in addresses.items()})


def observed_peers(states: Mapping[str, HostState]) -> dict[str, str]:
    """Return a name such as "mosquitto on nas" for each ``ADDRESS:PORT`` of these hosts."""
    peers: dict[str, str] = {}
    for host, state in states.items():
        listeners = state.ports.value.listeners if state.ports.value else {}
        names = {
            key[:-4]: listener.unit.removesuffix(".service")
            for key, listener in listeners.items()
            if key.endswith("/tcp") and listener.unit.endswith(".service") and not listener.loopback
        }
        for key, container in (state.engines.value or {}).items():
            ports = (port for bindings in container.published.values() for _, port in bindings)
            names |= {str(port): f"container {key}" for port in ports}
        for address in state.uplink_addresses:
            peers |= {f"{address}:{port}": f"{name} on {host}" for port, name in names.items()}
    return peers
