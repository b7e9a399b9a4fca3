"""Map addresses and names to a site's machines, for discovery, checks, guards and comparisons.

The owner of an address is taken from the inventory, the hosts and guest agents, the guests'
configurations or the neighbour tables, in that order.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from enum import IntEnum, StrEnum
from functools import lru_cache
from typing import NamedTuple

from blackstart.model.hypervisors.guest_network import nic_address_config, nic_macs
from blackstart.model.hypervisors.guest_tools import Kind
from blackstart.model.network.site_network import GuestNics, HostNetwork, SiteNetwork
from blackstart.model.site.census import is_undeclared
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import GuestFacts, SiteFacts
from blackstart.model.values.ip_addresses import Ip, address_or_none
from blackstart.model.values.observed import cache_last_call
from blackstart.model.values.text import join_first

_INTERNAL_INTERFACE = re.compile(r"docker|br-[0-9a-f]{12}$|veth|cni|kube|virbr|lx[cd]br|podman")
_PROXMOX_PORT = re.compile(r"(?:tap|veth|fwpr|fwln)(\d+)[ip]\d+")
_VRRP_MACS = ("00:00:5e:00:01:", "00:00:5e:00:02:")
"""The MAC addresses that move between routers with a VRRP or CARP address (RFC 9568)."""
_MAX_CLIENTS = 3


class AddressEvidenceKind(IntEnum):
    """The evidence that a machine has an address. The lowest value takes precedence."""

    DECLARED = 1
    REPORTED = 2
    CONFIGURED = 3
    NEIGHBOUR = 4
    INTERNAL = 5
    """The address is on a private bridge, so it means that machine only on the machine itself."""


class ServerRole(StrEnum):
    """What a machine provides to the hosts that are configured with its address."""

    RESOLVER = "DNS resolver"
    GATEWAY = "gateway"


class MachineAddressEntry(NamedTuple):
    """An address or name of a machine."""

    alias: str
    machine: str
    source: AddressEvidenceKind


def parse_ip_address(text: str) -> Ip | None:
    """Parse an IP address, ignoring a prefix length, zone or brackets; ``None`` for a name."""
    address = address_or_none(text.partition("/")[0].strip("[]").partition("%")[0])
    return getattr(address, "ipv4_mapped", None) or address


@lru_cache(maxsize=4096)
def _normalise(alias: str) -> str:
    return str(parse_ip_address(alias) or alias.rstrip(".").lower())


class MachineAddressIndex:
    """Finds the node or guest that has an address or name.

    ``nodes`` has the node of each guest, and ``networks`` the resolvers and gateways of each host.
    """

    def __init__(
        self,
        entries: Iterable[MachineAddressEntry],
        nodes: Mapping[str, str] | None = None,
        networks: Mapping[str, HostNetwork] | None = None,
    ) -> None:
        self._entries = sorted(entries, key=lambda entry: entry.source)
        self.nodes, self._networks = nodes or {}, networks or {}
        self._owners: dict[str, dict[str, None]] = {}
        self._sources: dict[str, AddressEvidenceKind] = {}
        self._aliases: dict[str, set[str]] = {}
        for alias, machine, source in self._entries:
            key, address = _normalise(alias), parse_ip_address(alias)
            is_own_loopback = (
                address and address.is_loopback and source is not AddressEvidenceKind.DECLARED
            )
            if is_own_loopback or (address and address.is_unspecified):
                continue
            if self._sources.setdefault(key, source) is source:
                self._owners.setdefault(key, {})[machine] = None
                self._aliases.setdefault(machine, set()).add(key)

    def extended(
        self, entries: Iterable[MachineAddressEntry], nodes: Mapping[str, str] | None = None
    ) -> MachineAddressIndex:
        """Return a map with further entries and guests."""
        nodes = {**(nodes or {}), **self.nodes}
        return MachineAddressIndex((*self._entries, *entries), nodes, self._networks)

    def owners(self, alias: str) -> tuple[str, ...]:
        """Return all machines that may have an address, such as the holders of a floating one."""
        return tuple(self._owners.get(_normalise(alias), ()))

    def machine_at(self, alias: str, client: str = "") -> str | None:
        """Return the one machine that an address or name means, if there is one.

        The address of a private bridge is known only for a ``client`` on the same node.
        """
        owners = self.owners(alias)
        if self.source_of(alias) is AddressEvidenceKind.INTERNAL:
            return next((name for name in (client, self.node_of(client)) if name in owners), None)
        return owners[0] if len(owners) == 1 else None

    def source_of(self, alias: str) -> AddressEvidenceKind | None:
        """Return the best evidence for the owner of an address or name."""
        return self._sources.get(_normalise(alias))

    def node_of(self, machine: str) -> str:
        """Return the node that a machine is, or runs on."""
        return self.nodes.get(machine, machine)

    def aliases_of(self, machine: str) -> frozenset[str]:
        """Return the addresses and names that a machine has, including shared ones."""
        return frozenset(self._aliases.get(machine, ()))

    def addresses_of(self, machine: str) -> frozenset[str]:
        """Return the addresses that mean only this machine."""
        addresses = filter(parse_ip_address, self.aliases_of(machine))
        return frozenset(filter(self.machine_at, addresses))

    @property
    def addresses(self) -> tuple[Ip, ...]:
        """All addresses that have an owner."""
        return tuple(filter(None, map(parse_ip_address, self._owners)))

    def machines_by_address(self) -> dict[str, str]:
        """Return the machine at each address that means only one."""
        return {address: name for name in self._aliases for address in self.addresses_of(name)}

    def is_foreign_neighbour(self, address: str) -> bool:
        """Return whether a host has seen an address on a NIC that no machine of the site has."""
        is_seen = any(_normalise(address) in own.neighbours for own in self._networks.values())
        return is_seen and not self.owners(address)

    def providers(self, role: ServerRole) -> dict[str, list[str]]:
        """Return the machines that have a role, each with the other hosts that use it."""
        clients: dict[str, list[str]] = {}
        for host, network in sorted(self._networks.items()):
            addresses = network.resolvers if role is ServerRole.RESOLVER else network.gateways
            for machine in dict.fromkeys(self.machine_at(address, host) for address in addresses):
                if machine and machine != host:
                    clients.setdefault(machine, []).append(host)
        return clients

    def describe_roles(self, down: Collection[str]) -> Iterator[str]:
        """Yield a clause for each resolver and gateway among these machines and their guests."""
        for role in ServerRole:
            for machine, clients in self.providers(role).items():
                if machine in down or self.node_of(machine) in down:
                    yield f"{machine} is a {role} of {join_first(clients, _MAX_CLIENTS)}"


def address_map(inventory: Inventory, facts: SiteFacts | None = None) -> MachineAddressIndex:
    """Return the map from the inventory, its census and, if given, a snapshot.

    Example: ``address_map(inventory, facts).machine_at("192.0.2.53")`` returns ``"pihole"``.
    """
    return _build_map(inventory, inventory.observed_network, facts)


@cache_last_call
def _build_map(
    inventory: Inventory, network: SiteNetwork, facts: SiteFacts | None
) -> MachineAddressIndex:
    guests = dict(network.guests)
    for name, guest in inventory.guests.items():
        nics = guests.get(name, GuestNics())
        if facts is not None and name in facts.guests and facts.guests[name].config.known:
            nics = guest_nics(guest.kind, facts.guests[name]).model_copy(
                update={"answered": nics.answered}
            )
        identity = {"node": guest.node, "vmid": guest.vmid, "macs": (*nics.macs, guest.mac)}
        guests[name] = nics.model_copy(update=identity)
    entries = [*_declared_entries(inventory), *observed_entries(network.hosts, guests)]
    for name, host in facts.hosts.items() if facts is not None else ():
        for interface, addresses in (host.addresses.value or {}).items():
            entries += interface_entries(name, dict.fromkeys(addresses, interface))
    machines = MachineAddressIndex(
        entries, {name: own.node for name, own in guests.items()}, network.hosts
    )
    return machines.extended(
        MachineAddressEntry(name, owner, AddressEvidenceKind.CONFIGURED)
        for name, record in (inventory.dns.names if inventory.dns else {}).items()
        for address in record.addresses
        for owner in machines.owners(str(address))
    )


def _declared_entries(inventory: Inventory) -> Iterator[MachineAddressEntry]:
    for name, machine in (inventory.nodes | inventory.guests).items():
        guest = inventory.guests.get(name)
        is_declared = guest is None or (guest.running and not is_undeclared(guest))
        source = AddressEvidenceKind.DECLARED if is_declared else AddressEvidenceKind.CONFIGURED
        names = (name, f"{name}.{inventory.domain}", *(guest.names if guest else ()))
        yield from (
            MachineAddressEntry(alias, name, source) for alias in (str(machine.address), *names)
        )
    for virtual in inventory.virtual_addresses.values():
        for name in virtual.held_by:
            yield MachineAddressEntry(str(virtual.address), name, AddressEvidenceKind.DECLARED)
    for server in inventory.dns.servers.values() if inventory.dns else ():
        if server.host:
            yield MachineAddressEntry(
                str(server.address), server.host, AddressEvidenceKind.CONFIGURED
            )


def interface_entries(machine: str, interfaces: Mapping[str, str]) -> Iterator[MachineAddressEntry]:
    """Yield the entries for a machine's own addresses, given the interface of each."""
    for address, interface in interfaces.items():
        source = (
            AddressEvidenceKind.INTERNAL
            if _INTERNAL_INTERFACE.match(interface)
            else AddressEvidenceKind.REPORTED
        )
        yield MachineAddressEntry(address, machine, source)


def observed_entries(
    hosts: Mapping[str, HostNetwork], guests: Mapping[str, GuestNics]
) -> Iterator[MachineAddressEntry]:
    """Yield the addresses that hosts and hypervisors report. This needs no inventory."""
    for name, nics in guests.items():
        yield from (
            MachineAddressEntry(address, name, AddressEvidenceKind.REPORTED)
            for address in nics.reported
        )
        yield from (
            MachineAddressEntry(address, name, AddressEvidenceKind.CONFIGURED)
            for address in nics.configured
        )
        yield from (
            MachineAddressEntry(address, name, AddressEvidenceKind.INTERNAL)
            for address in nics.internal
        )
        yield from (
            MachineAddressEntry(address, name, AddressEvidenceKind.NEIGHBOUR)
            for address in nics.answered
        )
    by_mac = {mac: name for name, nics in guests.items() for mac in nics.macs}
    for host, network in hosts.items():
        by_mac = dict(_macs_behind_ports(host, network, guests)) | by_mac
    for host, network in hosts.items():
        yield from interface_entries(host, network.addresses)
        for address, mac in network.neighbours.items():
            if mac in by_mac and not mac.startswith(_VRRP_MACS):
                yield MachineAddressEntry(address, by_mac[mac], AddressEvidenceKind.NEIGHBOUR)


def _macs_behind_ports(
    node: str, network: HostNetwork, guests: Mapping[str, GuestNics]
) -> Iterator[tuple[str, str]]:
    """Yield each MAC address on a guest's bridge port, such as that of a macvlan container."""
    local = {name: nics for name, nics in guests.items() if nics.node == node}
    ports = {network.bridge_ports.get(mac): name for name in local for mac in local[name].macs}
    vmids = {str(nics.vmid): name for name, nics in local.items()}
    for mac, port in network.bridge_ports.items():
        numbered = _PROXMOX_PORT.fullmatch(port)
        if guest := vmids.get(numbered[1]) if numbered else ports.get(port):
            yield mac, guest


def guest_nics(kind: Kind | None, facts: GuestFacts) -> GuestNics:
    """Return a guest's NICs and addresses, from its configuration and its agent."""
    config, interfaces = facts.config.value or {}, facts.interfaces.value or {}
    macs = nic_macs(config)
    return GuestNics(
        macs=macs,
        reported=tuple(address for mac in macs for address in interfaces.get(mac, ())),
        configured=configured_addresses(kind, config),
        internal=tuple(
            address for mac in interfaces if mac not in macs for address in interfaces[mac]
        ),
    )


def configured_addresses(kind: Kind | None, config: Mapping[str, str]) -> tuple[str, ...]:
    """Return the static addresses in a guest's configuration."""
    return tuple(
        address
        for mac in nic_macs(config)
        for version in (4, 6)
        if (address := nic_address_config(kind, config, mac, version).address)
    )
