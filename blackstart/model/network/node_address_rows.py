"""Build a node's row of the address book.

Most nodes have a static address, or get it from a router that blackstart cannot read. Their rows
only inform. A row decides a verdict if a DHCP server that was read assigns the node's address.
"""

from collections.abc import Iterator, Sequence
from ipaddress import ip_address, ip_network

from blackstart.model.hypervisors.guest_network import NicAddressConfig
from blackstart.model.network.address_book import AddressTableCell, GuestAddressRow
from blackstart.model.network.address_cells import (
    dhcp_server_cells,
    non_maas_dhcp_servers,
    reported_addresses,
    reservation_cells,
    unread_cell,
)
from blackstart.model.network.address_reservations import reservation_fix
from blackstart.model.network.node_nics import NodeAddressMode, NodeNic, node_nic
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import family, same_family_addresses


def node_address_book_row(inventory: Inventory, facts: SiteFacts, name: str) -> GuestAddressRow:
    """Build the address book's row for one node."""
    nic = node_nic(inventory, name, facts)
    settings = {
        NodeAddressMode.DHCP: NicAddressConfig(mode="dhcp"),
        NodeAddressMode.STATIC: NicAddressConfig(mode="static", address=str(nic.address)),
    }.get(nic.mode)
    dhcp_cells: list[AddressTableCell] = []
    if nic.mac:
        dhcp_cells += reservation_cells(inventory, facts, nic)
        dhcp_cells += dhcp_server_cells(inventory, facts, name, nic, settings)
    is_compared = _is_assigned_by_known_server(inventory, facts, name, nic, dhcp_cells)
    # A bond has a host entry for each of its ports, so one entry that agrees is enough.
    confirmed = {cell.column for cell in dhcp_cells if cell.agrees}
    cells = [
        *_configured_cells(inventory, name, nic, settings),
        *(
            cell
            if is_compared and (cell.binding or cell.column not in confirmed)
            else _without_disagreement(cell)
            for cell in dhcp_cells
        ),
        *_reported_address_cells(inventory, facts, name, nic),
        *_dns_cells(inventory, facts, nic),
    ]
    is_reservable = is_compared or bool(nic.other_leases)
    return GuestAddressRow(
        guest=name,
        kind="node",
        mac=nic.mac,
        declared=str(nic.address),
        configured=settings,
        cells=tuple(cells),
        is_compared=is_compared,
        other_leases=nic.other_leases,
        reservation_fix=reservation_fix(inventory, facts, name, nic.mac) if is_reservable else "",
    )


def _is_assigned_by_known_server(
    inventory: Inventory,
    facts: SiteFacts,
    name: str,
    nic: NodeNic,
    cells: Sequence[AddressTableCell],
) -> bool:
    """Return whether a DHCP server that was read assigns the node's address by its MAC address."""
    is_client = nic.mode in (NodeAddressMode.DHCP, NodeAddressMode.UNKNOWN)
    if not is_client or not nic.mac or nic.address.version != 4:
        return False
    address = str(nic.address)
    for cell in cells:
        if cell.column != "host entry" or cell.agrees:
            continue
        matches_otherwise = cell.agrees is None and address in cell.says
        if matches_otherwise or not all(map(family, cell.says)):
            return False  # the entry uses a host name or a client identifier
    if nic.mode is NodeAddressMode.UNKNOWN:
        is_reserved = any(cell.agrees for cell in cells if cell.column == "reserved")
        is_served = any(cell.agrees for cell in cells if cell.column in ("host entry", "leased"))
        return is_served and not is_reserved  # MAAS also reserves its machines' static addresses
    is_assigned = any(server.assigns(address, nic.mac) for server in facts.dhcp.values())
    return is_assigned or _is_served_only_by_maas(inventory, facts, name, address)


def _is_served_only_by_maas(
    inventory: Inventory, facts: SiteFacts, name: str, address: str
) -> bool:
    """Return whether MAAS's DHCP server, and no other known one, serves the address's subnet."""
    host = inventory.maas.host if inventory.maas is not None else None
    if host is None or host == name or host not in facts.dhcp or facts.maas is None:
        return False
    ranges = facts.dhcp[host].ranges.value or ()
    networks = (ip_network(subnet.cidr) for subnet in facts.maas.subnets.value or ())
    return not non_maas_dhcp_servers(inventory) and any(
        ip_address(address) in network and ip_address(pool.first) in network
        for network in networks
        for pool in ranges
    )


def _without_disagreement(cell: AddressTableCell) -> AddressTableCell:
    return cell.model_copy(update={"agrees": cell.agrees or None})


def _configured_cells(
    inventory: Inventory, name: str, nic: NodeNic, settings: NicAddressConfig | None
) -> Iterator[AddressTableCell]:
    if settings is not None:
        yield AddressTableCell(
            column="configured", says=(settings.mode,), source=f"ssh {name}: ip addr"
        )
    elif nic.mode is NodeAddressMode.UNCONFIRMED:
        is_saved = inventory.observed_network.hosts[name].is_address_saved
        assert is_saved is not None
        if not nic.other_leases:
            yield AddressTableCell(column="configured", says=("unknown",), source=is_saved.source)
        elif not is_saved.known:
            yield unread_cell("configured", is_saved, "ssh")
        else:
            yield AddressTableCell(
                column="configured", says=("temporary",), agrees=False, source=is_saved.source
            )


def _reported_address_cells(
    inventory: Inventory, facts: SiteFacts, name: str, nic: NodeNic
) -> Iterator[AddressTableCell]:
    """Yield the cell for a node's own addresses, which behind NAT lack the declared one."""
    if name not in facts.hosts or inventory.ssh_of(name) is None:
        return
    observed = facts.hosts[name].addresses
    addresses = reported_addresses(facts, name, nic.mac)
    if addresses is None:
        yield unread_cell("seen", observed, "ssh")
        return
    yield AddressTableCell(
        column="seen",
        says=same_family_addresses(addresses, nic.address),
        agrees=str(nic.address) in addresses or None,
        source=observed.source,
    )


def _dns_cells(inventory: Inventory, facts: SiteFacts, nic: NodeNic) -> Iterator[AddressTableCell]:
    """Yield the answers for a node's declared names. The checks of DNS servers judge those."""
    for server in inventory.dns.servers if inventory.dns is not None else ():
        for fqdn in nic.names:
            answer = facts.dns_answers.get(f"{server}/{fqdn}")
            if answer is not None and answer.value is not None:
                yield AddressTableCell(
                    column="DNS",
                    says=answer.value,
                    agrees=str(nic.address) in answer.value or None,
                    note=f"{fqdn} at {server}",
                    source=answer.source,
                )
