"""Builds the address book from facts: a row for each machine, and records without an owner."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime

from blackstart.model.hypervisors.guest_ids import has_queryable_hypervisor, missing_agent_hint
from blackstart.model.hypervisors.guest_network import (
    NicAddressConfig,
    address_setting_takes_effect,
    nic_address_config,
)
from blackstart.model.network.address_book import (
    AddressTableCell,
    Column,
    DhcpRangeWithSource,
    DhcpServedNetwork,
    GuestAddressRow,
    IpAddressTable,
    SingleDhcpWaiver,
    Topic,
    UndeclaredAddressHolder,
)
from blackstart.model.network.address_cells import (
    NO_HOME,
    NOT_READ,
    dhcp_server_cells,
    non_maas_dhcp_servers,
    reported_addresses,
    reservation_cells,
    unread_cell,
)
from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpFacts
from blackstart.model.network.maas_facts import DnsRecord, MaasFacts, MaasIpReservation
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.ip_addresses import same_family_addresses
from blackstart.model.values.observed import (
    Observed,
    cache_last_call,
    propagate_unknown,
    unknown_record,
)
lazy from blackstart.model.network.address_reservations import reservation_fix
lazy from blackstart.model.network.node_address_rows import node_address_book_row

__all__ = [
    "NOT_READ",
    "NO_HOME",
    "ONE_SERVER",
    "address_book",
    "dhcp_server_cells",
    "guest_address_book_row",
    "non_maas_dhcp_servers",
    "reported_addresses",
    "reservation_cells",
    "unread_cell",
]

# --- A guest's row: the value in each source, and whether it matches the inventory.


def guest_address_book_row(inventory: Inventory, facts: SiteFacts, name: str) -> GuestAddressRow:
    """Build the address book's row for one guest."""
    guest = inventory.guests[name]
    settings = _configured_nic_settings(facts, name, guest)
    cells = [
        *_hypervisor_config_cells(inventory, settings, name, guest),
        *reservation_cells(inventory, facts, guest),
        *dhcp_server_cells(inventory, facts, name, guest, settings.value),
        *_reported_address_cells(inventory, facts, name, guest),
        *_forward_dns_cells(inventory, facts, guest),
        *_reverse_dns_cells(inventory, facts, name, guest),
        *_certificate_cells(inventory, facts, name, guest),
    ]
    return GuestAddressRow(
        guest=name,
        mac=guest.mac,
        declared=str(guest.address),
        configured=settings.value,
        cells=tuple(cells),
        reservation_fix=reservation_fix(inventory, facts, name, guest.mac),
    )


def _configured_nic_settings(
    facts: SiteFacts, name: str, guest: Guest
) -> Observed[NicAddressConfig]:
    seen = facts.guests.get(name)
    if seen is None:
        return Observed(source="api", error=NOT_READ)
    if seen.config.value is None:
        return propagate_unknown(seen.config)
    found = nic_address_config(guest.kind, seen.config.value, guest.mac, guest.address.version)
    other = found.address not in (None, str(guest.address))
    if other and not address_setting_takes_effect(seen.config.value, found):
        found = NicAddressConfig(mode="inside", key=found.key)
    return Observed(source=seen.config.source, value=found)


def _hypervisor_config_cells(
    inventory: Inventory, settings: Observed[NicAddressConfig], name: str, guest: Guest
) -> Iterator[AddressTableCell]:
    """Yield the cell for the hypervisor's configuration, if the inventory declares a hypervisor."""
    found = settings.value
    if found is None:
        if has_queryable_hypervisor(inventory, name):
            yield unread_cell("configured", settings, "api")
        return
    source = f"{settings.source}, {found.key}" if found.key else settings.source
    if found.mode == "static":
        says = (str(found.address),)
        agrees: bool | None = found.address == str(guest.address)
    else:
        says, agrees = (found.mode,), (False if found.mode == "no such card" else None)
    yield AddressTableCell(column="configured", says=says, agrees=agrees, source=source)


def _reported_address_cells(
    inventory: Inventory, facts: SiteFacts, name: str, guest: Guest
) -> Iterator[AddressTableCell]:
    """Yield cells for the addresses that a guest reports, and for others that use its address."""
    shown = facts.guests[name].interfaces if name in facts.guests else None
    own = reported_addresses(facts, name, guest.mac)
    if shown is None or own is None:
        if has_queryable_hypervisor(inventory, name):
            cell, state = unread_cell("seen", shown, "api"), facts.guests.get(name)
            silent = state and state.status.value == "running" and state.booted.value is False
            hint = missing_agent_hint(inventory, name) if silent else ""
            yield cell.model_copy(update={"error": f"{cell.error}{hint}"})
    else:
        agrees = str(guest.address) in own
        says = same_family_addresses(own, guest.address)
        yield AddressTableCell(column="seen", says=says, agrees=agrees, source=shown.source)
    address = str(guest.address)
    for other, mac in _nics_by_address(facts).get(address, ()):
        if other != name:
            note, source = f"on {other}, {mac}", facts.guests[other].interfaces.source
            yield AddressTableCell(
                column="seen", says=(address,), agrees=False, note=note, source=source
            )


@cache_last_call
def _nics_by_address(facts: SiteFacts) -> dict[str, list[tuple[str, str]]]:
    """Map each reported IP address to the guests and MAC addresses that have it."""
    found: dict[str, list[tuple[str, str]]] = {}
    for name, seen in facts.guests.items():
        for mac in seen.interfaces.value or ():
            for address in set(reported_addresses(facts, name, mac.lower()) or ()):
                found.setdefault(address, []).append((name, mac))
    return found


def _forward_dns_cells(
    inventory: Inventory, facts: SiteFacts, guest: Guest
) -> Iterator[AddressTableCell]:
    """Yield cells for each DNS server's answers for the guest's names, and for MAAS's records."""
    dns = inventory.dns
    asked = {name: dns.names[name] for name in guest.names if dns is not None and name in dns.names}
    for server in dns.servers if dns is not None else ():
        for name, declared in asked.items():
            seen = facts.dns_answers.get(f"{server}/{name}")
            given = [str(address) for address in declared.addresses]
            # A name with addresses of the other family only cannot be compared.
            wanted = {str(guest.address)} if same_family_addresses(given, guest.address) else None
            yield _dns_answer_cell("DNS", seen, f"{name} at {server}", wanted)
    records = facts.maas.dns_records.value if facts.maas is not None else None
    for record in records or ():
        name = record.fqdn.rstrip(".").lower()
        if record.rrtype in ("A", "AAAA") and name in guest.names:
            several = asked[name].addresses if name in asked else ()
            right = same_family_addresses({str(guest.address), *map(str, several)}, record.value)
            yield AddressTableCell(
                column="DNS",
                says=(record.value,),
                agrees=record.value in right if right else None,
                note=f"{record.fqdn} in MAAS",
                source=facts.maas.dns_records.source if facts.maas is not None else "",
            )


def _reverse_dns_cells(
    inventory: Inventory, facts: SiteFacts, name: str, guest: Guest
) -> Iterator[AddressTableCell]:
    if inventory.dns is None or not guest.names:
        return
    wanted = _valid_reverse_names(inventory, facts, name, guest)
    for server in inventory.dns.servers:
        seen = facts.reverse_dns_answers.get(f"{server}/{guest.address}")
        yield _dns_answer_cell("reverse", seen, f"at {server}", wanted)


def _valid_reverse_names(
    inventory: Inventory, facts: SiteFacts, name: str, guest: Guest
) -> set[str]:
    """Return every name that a reverse DNS record of the guest's address may have.

    There is usually one such record, with the machine's own name, while ``names`` may list only
    aliases. MAAS uses the name of its machine or device.
    """
    found = {*guest.names, f"{name}.{inventory.domain}".lower()}
    declared = inventory.dns.names if inventory.dns is not None else {}
    found |= {other for other, known in declared.items() if guest.address in known.addresses}
    nodes = (facts.maas.nodes.value if facts.maas is not None else None) or ()
    own = [node for node in nodes if any(card.mac == guest.mac for card in node.interfaces)]
    return found | {node.fqdn.rstrip(".").lower() for node in own}


def _dns_answer_cell(
    column: Column, seen: Observed[tuple[str, ...]] | None, note: str, wanted: set[str] | None
) -> AddressTableCell:
    """Return the cell for a DNS answer, which must contain one of ``wanted``, if given."""
    if seen is None or seen.value is None:
        return unread_cell(column, seen, "dns", note)
    agrees = bool(wanted & {*seen.value}) if wanted is not None else None
    return AddressTableCell(
        column=column, says=seen.value, agrees=agrees, note=note, source=seen.source
    )


def _certificate_cells(
    inventory: Inventory, facts: SiteFacts, name: str, guest: Guest
) -> Iterator[AddressTableCell]:
    for key, declared in inventory.certificates.items():
        if declared.guest != name:
            continue
        seen = facts.certificates.get(key)
        if seen is None or seen.addresses.value is None:
            yield unread_cell("certificate", seen.addresses if seen else None, "tls", key)
            continue
        verifies = seen.verified.value is not False
        yield AddressTableCell(
            column="certificate",
            says=seen.addresses.value,
            agrees=str(guest.address) in seen.addresses.value and verifies,
            note=key if verifies else f"{key}, which fails verification",
            source=seen.addresses.source,
        )


# --- The whole address book: all rows, and the records that belong to no declared machine.


_LINKS = ("static-link", "auto-link")
"""Kinds of reservation that only MAAS's machines, devices, controllers and their BMCs have."""
ONE_SERVER = "dhcp_has_a_second_server"
"""The name of the check that a user with a single DHCP server accepts in the inventory."""


def address_book(inventory: Inventory, facts: SiteFacts) -> IpAddressTable:
    """Build the address book of a site. Without MAAS in the inventory, it has only rows."""
    rows = tuple(
        guest_address_book_row(inventory, facts, name)
        for name, guest in inventory.guests.items()
        if guest.running
    )
    rows += tuple(node_address_book_row(inventory, facts, name) for name in inventory.nodes)
    others = dict(_non_guest_addresses(inventory))
    sources = _gather_dhcp_sources(inventory, facts)
    ranges = tuple(_dynamic_ranges(sources)) if sources else ()
    holders = tuple(_orphaned_records(sources, rows, others, ranges)) if sources else ()
    served = tuple(_dhcp_servers_by_network(sources)) if sources else ()
    serving = [server.host for server in inventory.dhcp.values()]
    serving += [inventory.maas.host] if inventory.maas is not None else []
    return IpAddressTable(
        site=inventory.site,
        maas=sources is not None,
        rows=rows,
        others=others,
        ranges=ranges,
        holders=holders,
        served=served,
        unread={topic: tuple(why) for topic, why in (sources.unread if sources else {}).items()},
        causes=sources.causes if sources else {},
        one_server=_single_server_acceptance(inventory, facts.taken_at),
        networks=_dhcp_enabled_by_network(sources) if sources else None,
        servers=tuple(filter(None, serving)),
        asked=tuple(
            name
            for name in non_maas_dhcp_servers(inventory)
            if name in facts.dhcp and facts.dhcp[name].configured_host_entries.known
        ),
    )


def _dhcp_enabled_by_network(sources: _DhcpAndMaasFacts) -> dict[str, bool] | None:
    seen = sources.maas.subnets.value
    return {item.cidr: item.dhcp_on for item in seen} if seen is not None else None


def _single_server_acceptance(inventory: Inventory, taken_at: float) -> SingleDhcpWaiver | None:
    """Return the inventory's acceptance of a single DHCP server, as of the time of the facts."""
    today = datetime.fromtimestamp(taken_at, UTC).date()
    for item in (it for it in inventory.accept if it.item is None):
        if (item.check, item.target) == (ONE_SERVER, inventory.site):
            return SingleDhcpWaiver(reason=item.reason, until=item.until, over=today > item.until)
    return None


@dataclass(frozen=True, slots=True)
class _DhcpAndMaasFacts:
    """The DHCP and MAAS facts for an address book; ``unread`` collects those that are missing."""

    inventory: Inventory
    server: DhcpFacts
    maas: MaasFacts
    taken_at: float
    unread: dict[Topic, dict[str, None]] = field(default_factory=dict)
    causes: dict[str, FindingRootCause] = field(default_factory=dict)

    def items[T](self, topic: Topic, seen: Observed[tuple[T, ...]]) -> tuple[T, ...]:
        """Return an observed list; if it could not be read, record why and return an empty one."""
        if seen.value is None:
            why = f"{seen.source}: {seen.error or NOT_READ}"
            self.record_unreadable(topic, why)
            if seen.because is not None:
                self.causes[why] = seen.because
            return ()
        return seen.value

    def record_unreadable(self, topic: Topic, why: str) -> None:
        """Record why a topic could not be read, ignoring duplicates."""
        self.unread.setdefault(topic, {})[why] = None


def _gather_dhcp_sources(inventory: Inventory, facts: SiteFacts) -> _DhcpAndMaasFacts | None:
    """Gather the DHCP and MAAS facts; return ``None`` if the inventory declares no MAAS."""
    if inventory.maas is None:
        return None
    unseen = unknown_record(DhcpFacts, "dhcpd", NOT_READ if inventory.maas.host else NO_HOME)
    server = facts.dhcp.get(inventory.maas.host, unseen) if inventory.maas.host else unseen
    maas = facts.maas or unknown_record(MaasFacts, "MAAS", NOT_READ)
    return _DhcpAndMaasFacts(inventory, server, maas, facts.taken_at)


def _non_guest_addresses(inventory: Inventory) -> Iterator[tuple[str, str]]:
    """Yield each declared address that belongs to no guest, with a description of its owner."""
    dns = inventory.dns
    for name, known in (dns.names if dns else {}).items():
        yield from ((str(address), name) for address in known.addresses)
    for name, server in (dns.servers if dns else {}).items():
        yield str(server.address), f"name server {name}"
    for name, virtual in inventory.virtual_addresses.items():
        yield str(virtual.address), f"virtual address {name}"
    for name, node in inventory.nodes.items():
        hosts = {access.host for access in node.controllers.values()}
        yield from ((host, f"BMC of {name}") for host in sorted(hosts))
        yield str(node.address), f"node {name}"


def _dynamic_ranges(sources: _DhcpAndMaasFacts) -> Iterator[DhcpRangeWithSource]:
    """Yield the dynamic ranges in the DHCP server's files, and then those defined in MAAS."""
    for item in sources.items("ranges", sources.server.ranges):
        yield DhcpRangeWithSource(range=item, source=sources.server.ranges.source)
    for each in sources.items("ranges", sources.maas.dynamic_ranges):
        meant = DhcpAddressRange(first=each.first, last=each.last)
        yield DhcpRangeWithSource(range=meant, source=sources.maas.dynamic_ranges.source)


def _all_address_records(sources: _DhcpAndMaasFacts) -> Iterator[UndeclaredAddressHolder]:
    """Yield every reservation, host entry and active lease, whoever owns it."""
    server, maas = sources.server, sources.maas
    for item in sources.items("holders", maas.reservations):
        who = item.mac or item.hostname or "an unknown machine"
        yield UndeclaredAddressHolder(
            kind="reservation", address=item.ip, who=who, source=item.source
        )
    for seen in (server.configured_host_entries, server.lease_file_host_entries):
        for entry in sources.items("holders", seen):
            if entry.deleted:
                continue
            source, who = entry.where(seen.source), entry.mac or entry.name
            for address in entry.addresses:
                yield UndeclaredAddressHolder(
                    kind="host entry", address=address, who=who, source=source
                )
    for lease in sources.items("holders", server.leases):
        if lease.held_at(sources.taken_at):
            who, source = lease.mac or "an unknown machine", server.leases.source
            yield UndeclaredAddressHolder(
                kind="lease", address=lease.address, who=who, source=source
            )


def _orphaned_records(
    sources: _DhcpAndMaasFacts,
    rows: tuple[GuestAddressRow, ...],
    others: dict[str, str],
    ranges: tuple[DhcpRangeWithSource, ...],
) -> Iterator[UndeclaredAddressHolder]:
    """Yield the reservations, leases and DNS records that belong to nothing in the inventory.

    Each pair of address and owner is reported once. These are not reported:

    - leases within a dynamic range;
    - DNS records whose address is already covered by another record;
    - addresses that MAAS knows as those of machines, devices, controllers and their BMCs;
    - addresses in a DNS record that a user created.
    """
    inventory = sources.inventory
    macs = {guest.mac for guest in inventory.guests.values()} | {row.mac for row in rows}
    known = {str(guest.address) for guest in inventory.guests.values()} | others.keys()
    for host, network in inventory.observed_network.hosts.items():
        if host in inventory.nodes:
            macs |= {*network.macs.values()}
            known |= network.addresses.keys()
    reservations, records = sources.maas.reservations.value, sources.maas.dns_records.value
    known |= {
        it.ip
        for it in reservations or ()
        if it.kind in _LINKS or _may_belong_to_dns_record(it, records)
    }
    held = tuple(_all_address_records(sources))
    if reservations is None:
        # MAAS writes host entries for its own machines, which cannot be identified now.
        held = tuple(item for item in held if item.kind != "host entry")
    told: set[tuple[str, str]] = set()
    for item in held:
        pooled = item.kind == "lease" and _is_in_any_range(item.address, ranges)
        if item.who in macs or item.address in known or pooled:
            continue
        if (item.address, item.who) not in told:
            told.add((item.address, item.who))
            yield item
    names = {name for guest in inventory.guests.values() for name in guest.names}
    names |= set(inventory.dns.names) if inventory.dns else set()
    names |= {f"{node}.{inventory.domain}".lower() for node in inventory.nodes}
    kept = known | {item.address for item in held}
    for record in sources.items("holders", sources.maas.dns_records):
        name = record.fqdn.rstrip(".").lower()
        if record.rrtype not in ("A", "AAAA") or name in names or record.value in kept:
            continue
        if record.node is not None or record.leased:
            continue  # a machine that MAAS knows, or a client
        if not _is_in_any_range(record.value, ranges):
            source = sources.maas.dns_records.source
            yield UndeclaredAddressHolder(
                kind="DNS record", address=record.value, who=name, source=source
            )


def _may_belong_to_dns_record(
    held: MaasIpReservation, records: tuple[DnsRecord, ...] | None
) -> bool:
    """Return whether a reservation may belong to a user-created DNS record; those have no MAC."""
    if held.mac is not None:
        return False
    return records is None or any(
        record.resource is not None and record.value == held.ip for record in records
    )


def _is_in_any_range(address: str, ranges: tuple[DhcpRangeWithSource, ...]) -> bool:
    return any(address in item.range for item in ranges)


def _dhcp_servers_by_network(sources: _DhcpAndMaasFacts) -> Iterator[DhcpServedNetwork]:
    """Yield the DHCP servers of each network according to MAAS, then according to dhcpd's files."""
    hostnames = {rack.system_id: rack.hostname for rack in sources.maas.racks.value or ()}
    for subnet in sources.items("served", sources.maas.subnets):
        if subnet.dhcp_on:
            source = sources.maas.subnets.source
            racks = tuple(hostnames.get(rack, rack) for rack in subnet.racks)
            yield DhcpServedNetwork(network=subnet.cidr, servers=racks, source=source)
    seen = sources.server.failover_partners
    partners = sources.items("served", seen)
    guest = sources.inventory.maas.host if sources.inventory.maas else None
    if seen.value is None or guest is None:
        return
    states = sources.server.failover
    if partners and states.value is None:
        sources.record_unreadable("served", f"{states.source}: {states.error or NOT_READ}")
        return
    serving, away = [guest], []
    for partner in partners:
        state = (states.value or {}).get(partner)
        if state is None or state.partner_serves is None:
            why = state or "no failover state is recorded"
            sources.record_unreadable("served", f"{states.source}: failover with {partner}: {why}")
            return
        if state.partner_serves:
            serving.append(partner)
        else:
            away.append(f"{partner} is configured but unavailable: {state} ({states.source})")
    network = f"the network of {guest}"
    yield DhcpServedNetwork(
        network=network, servers=tuple(serving), source=seen.source, away=tuple(away)
    )
