"""Build the address book's cells for reservations, host entries and leases.

A DHCP host entry that matches by host name or client identifier is not judged.
"""

from collections.abc import Collection, Iterator
from itertools import chain
from typing import Any

from blackstart.model.hypervisors.guest_network import NicAddressConfig
from blackstart.model.network.address_book import AddressAssignmentMode, AddressTableCell, Column
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpHostEntry
from blackstart.model.network.node_nics import NodeNic
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import addresses_of_mac, family
from blackstart.model.values.observed import Observed

MachineNic = Guest | NodeNic
"""A guest or a node, with the ``mac``, ``address`` and ``names`` of its declared NIC."""

NOT_READ = "not read"
NO_HOME = "the inventory does not say where MAAS runs; set maas.guest to its guest or node"


def reported_addresses(facts: SiteFacts, name: str, mac: str) -> tuple[str, ...] | None:
    """Return a node's addresses, or those of a guest's NIC; ``None`` if they are unknown."""
    if name in facts.hosts:
        by_interface = facts.hosts[name].addresses.value
        return None if by_interface is None else tuple(chain.from_iterable(by_interface.values()))
    guest = facts.guests.get(name)
    if guest is None or guest.interfaces.value is None:
        return None
    return addresses_of_mac(guest.interfaces.value, mac)


def unread_cell(
    column: Column, seen: Observed[Any] | None, source: str, note: str = ""
) -> AddressTableCell:
    """Return the cell for an unreadable source; ``source`` is used if ``seen`` is None."""
    if seen is None:
        return AddressTableCell(column=column, source=source, error=NOT_READ, note=note)
    error, because = seen.error or NOT_READ, seen.because
    return AddressTableCell(
        column=column, source=seen.source, error=error, note=note, because=because
    )


def reservation_cells(
    inventory: Inventory, facts: SiteFacts, machine: MachineNic
) -> Iterator[AddressTableCell]:
    """Yield cells for MAAS's reservations that have the machine's MAC address or its IP address."""
    if inventory.maas is None:
        return
    if facts.maas is None:
        yield unread_cell("reserved", None, "MAAS")
        return
    seen = facts.maas.reservations
    if seen.value is None:
        yield unread_cell("reserved", seen, "MAAS")
        return
    kept = {item.ip for item in seen.value if item.mac == machine.mac}
    for item in seen.value:
        ours = item.mac == machine.mac
        if not ours and item.ip != str(machine.address):
            continue
        agrees = None if item.mac is None else ours and item.ip == str(machine.address)
        if ours and _is_additional_address(item.ip, machine, kept):
            agrees = None
        note = item.kind if ours or item.mac is None else f"{item.kind} for {item.mac}"
        yield AddressTableCell(
            column="reserved",
            says=(item.ip,),
            agrees=agrees,
            note=note,
            binding=AddressAssignmentMode.RESERVED_IP
            if ours and item.kind == "reservedip"
            else None,
            source=item.source,
        )


def _is_additional_address(address: str, machine: MachineNic, kept: Collection[str]) -> bool:
    """Return whether an address is an extra one: of the other IP family, or on a VLAN or bond."""
    other = family(address) not in (None, machine.address.version)
    return other or (address != str(machine.address) and str(machine.address) in kept)


def non_maas_dhcp_servers(inventory: Inventory) -> tuple[str, ...]:
    """Return the machines that run declared DHCP servers, except the one that runs MAAS."""
    maas = inventory.maas.host if inventory.maas is not None else None
    found = dict.fromkeys(server.host for server in inventory.dhcp.values())
    return tuple(name for name in found if name is not None and name != maas)


def dhcp_server_cells(
    inventory: Inventory,
    facts: SiteFacts,
    name: str,
    machine: MachineNic,
    settings: NicAddressConfig | None,
) -> Iterator[AddressTableCell]:
    """Yield cells for the DHCP servers' host entries and leases that concern a machine."""
    for other in non_maas_dhcp_servers(inventory):
        if other in facts.dhcp:
            yield from _host_entry_cells(
                facts.dhcp[other], machine, f"on {other}", AddressAssignmentMode.OTHER_SERVER
            )
            yield from _lease_cells(facts.dhcp[other], facts, name, machine, f"on {other}")
    if inventory.maas is None:
        return
    if inventory.maas.host is None or inventory.maas.host not in facts.dhcp:
        why = NOT_READ if inventory.maas.host else NO_HOME
        unasked = Observed[Any](source="dhcpd", error=why)
        yield unread_cell("host entry", unasked, "dhcpd")
        yield unread_cell("leased", unasked, "dhcpd")
        return
    server = facts.dhcp[inventory.maas.host]
    dhcp = settings is not None and settings.mode == "dhcp"
    linked = () if dhcp else _maas_addresses_of_nic(facts, machine)
    yield from _host_entry_cells(
        server, machine, "dhcpd.conf", AddressAssignmentMode.MAAS_HOST_ENTRY, linked
    )
    yield from _lease_cells(server, facts, name, machine)


def _maas_addresses_of_nic(facts: SiteFacts, machine: MachineNic) -> set[str]:
    """Return all addresses that MAAS has reserved for the machine's MAC address.

    DHCP hands out only the first of them, because MAAS writes one host entry for each NIC.
    """
    held = (facts.maas.reservations.value if facts.maas is not None else None) or ()
    return {item.ip for item in held if item.mac == machine.mac}


def _host_entry_cells(
    server: DhcpFacts,
    machine: MachineNic,
    where: str,
    configured: AddressAssignmentMode,
    linked: Collection[str] = (),
) -> Iterator[AddressTableCell]:
    recorded = {entry.name: entry for entry in server.lease_file_host_entries.value or ()}
    for seen, usual, binding in (
        (server.configured_host_entries, where, configured),
        (server.lease_file_host_entries, "dynamic", AddressAssignmentMode.DYNAMIC_HOST_ENTRY),
    ):
        kept = {
            address
            for entry in seen.value or ()
            if entry.mac == machine.mac and not entry.deleted
            for address in entry.addresses
        } | {*linked}
        if seen.value is None:
            yield unread_cell("host entry", seen, "dhcpd", usual)
        for entry in seen.value or ():
            if entry.deleted or not _entry_concerns_machine(entry, machine):
                continue
            note = usual if entry.mac == machine.mac else f"{usual}, for {entry.mac or entry.name}"
            agrees: bool | None = entry.mac == machine.mac and _entry_points_to_machine(
                entry, machine
            )
            if entry.mac is None:
                agrees = None  # it matches by name or client identifier, which may be the machine's
            if entry.mac == machine.mac and not agrees:
                others = [
                    _is_additional_address(address, machine, kept) for address in entry.addresses
                ]
                agrees = None if others and all(others) else False
            # dhcpd reads its lease file last: a deletion there removes the entry.
            is_overridden = seen is server.configured_host_entries and entry.name in recorded
            is_deleted = is_overridden and recorded[entry.name].deleted
            if is_deleted:
                note, agrees = f"{usual}, deleted in the lease file", False
            yield AddressTableCell(
                column="host entry",
                says=entry.addresses,
                agrees=agrees,
                note=note,
                binding=binding if entry.mac == machine.mac and not is_deleted else None,
                source=entry.where(seen.source),
            )


def _entry_concerns_machine(entry: DhcpHostEntry, machine: MachineNic) -> bool:
    return bool(entry.addresses) and (
        entry.mac == machine.mac or str(machine.address) in entry.addresses
    )


def _entry_points_to_machine(entry: DhcpHostEntry, machine: MachineNic) -> bool:
    """Return whether a host entry has the machine's address, or a name that resolves to it."""
    return bool({*entry.addresses} & {str(machine.address), *machine.names})


def _would_get_declared_address(server: DhcpFacts, machine: MachineNic) -> bool:
    """Return whether the server would give the machine its declared address at the next request."""
    recorded = {entry.name: entry for entry in server.lease_file_host_entries.value or ()}
    entries = [*recorded.values()]
    entries += [
        item for item in server.configured_host_entries.value or () if item.name not in recorded
    ]
    own = [item for item in entries if item.mac == machine.mac and not item.deleted]
    return bool(own) and all(_entry_points_to_machine(item, machine) for item in own)


def _lease_cells(
    server: DhcpFacts, facts: SiteFacts, name: str, machine: MachineNic, where: str = ""
) -> Iterator[AddressTableCell]:
    seen = server.leases
    if seen.value is None:
        yield unread_cell("leased", seen, "dhcpd")
        return
    own = reported_addresses(facts, name, machine.mac)
    for lease in seen.value:
        ours = lease.mac == machine.mac
        if not lease.held_at(facts.taken_at) or not (ours or lease.address == str(machine.address)):
            continue
        agrees: bool | None = ours and lease.address == str(machine.address)
        note = where if ours else f"{where} for {lease.mac}".lstrip()
        if ours and family(lease.address) != machine.address.version:
            agrees = None
        # Clients do not release leases on a restart: an unused one expires.
        if ours and own is not None and str(machine.address) in own and lease.address not in own:
            agrees, note = None, "left over"
        elif ours and own is None and where and not agrees:
            agrees = None  # it may be from before the machine had its own address
        elif (
            ours
            and own is None
            and agrees is False
            and _would_get_declared_address(server, machine)
        ):
            agrees, note = (
                None,
                "this lease will expire; a DHCP host entry has the declared address",
            )
        yield AddressTableCell(
            column="leased",
            says=(lease.address,),
            agrees=agrees,
            note=note,
            binding=AddressAssignmentMode.OTHER_SERVER if where and ours else None,
            source=seen.source,
        )
