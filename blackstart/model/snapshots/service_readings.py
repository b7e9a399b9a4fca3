"""Flattens the facts about MAAS, DHCP and DNS, so that two snapshots can be compared."""

from collections.abc import Iterable, Iterator

from blackstart.model.network.dhcp_facts import DhcpAddressRange, DhcpFacts, DhcpHostEntry
from blackstart.model.network.maas_facts import (
    DnsRecord,
    MaasBootImage,
    MaasDynamicRange,
    MaasEvent,
    MaasFacts,
    MaasIpReservation,
    MaasNode,
    MaasRackController,
    MaasSubnet,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.readings import (
    ComparableFact,
    Members,
    prefix_paths,
    presence_members,
    single_member,
    sorted_single_member,
    to_reading,
)
lazy from blackstart.model.network.dhcp_assignments import Assignments, fixed_addresses


def maas_readings(maas: MaasFacts) -> Iterator[tuple[str, ComparableFact]]:
    """Yield each MAAS fact with its name, in the form in which snapshots are compared.

    MAAS reports DNS names and services with a delay, so these are ``converging``: they get time to
    return to their old value. Two things are not compared: names that come and go with DHCP leases,
    and image versions, which MAAS updates every hour.
    """
    yield (
        "version",
        to_reading(maas.version, "identity", lambda version: single_member(version.text)),
    )
    yield "administrator", to_reading(maas.is_admin_key, "identity", single_member)
    yield "reservations", to_reading(maas.reservations, "identity", _reservation_members)
    yield "nodes", to_reading(maas.nodes, "set", _maas_node_members)
    yield "subnets", to_reading(maas.subnets, "identity", _subnet_members)
    yield "dynamic_ranges", to_reading(maas.dynamic_ranges, "identity", _range_members)
    yield "dns_records", _dns_records_reading(maas)
    yield "racks", to_reading(maas.racks, "converging", _rack_service_members)
    yield "images", to_reading(maas.images, "converging", _boot_image_members)
    yield "importing", to_reading(maas.is_importing_images, "volatile", single_member)
    yield "syncs_by_itself", to_reading(maas.auto_imports_images, "identity", single_member)
    yield "events", to_reading(maas.events, "volatile", _newest_event_members)
    yield "domains", to_reading(maas.is_authoritative_by_domain, "volatile", presence_members)


def _reservation_members(reservations: Iterable[MaasIpReservation]) -> Members:
    return _join_values_by_name(
        (f"{held.ip} {held.kind}", held.mac or "no interface") for held in reservations
    )


def _maas_node_members(nodes: Iterable[MaasNode]) -> Members:
    """List the fixed addresses of each MAAS node; DHCP addresses are covered by the leases."""
    return {
        f"{node.kind} {node.hostname}": ", ".join(
            sorted(
                f"{card.mac} {link.mode} {link.address}"
                for card in node.interfaces
                for link in card.links
                if link.address and link.mode != "dhcp"
            )
        )
        or "no fixed address"
        for node in nodes
    }


def _subnet_members(subnets: Iterable[MaasSubnet]) -> Members:
    return {
        subnet.cidr: ", ".join(
            (
                f"DHCP from {' and '.join(subnet.racks)}" if subnet.dhcp_on else "no DHCP",
                "managed" if subnet.managed else "not managed",
                f"gateway {subnet.gateway or 'none'}",
                f"DNS {' '.join(subnet.dns_servers) or 'none'}",
            )
        )
        for subnet in subnets
    }


def _range_members(ranges: Iterable[MaasDynamicRange]) -> Members:
    return presence_members(f"{found.first}-{found.last}" for found in ranges)


def _dns_records_reading(maas: MaasFacts) -> ComparableFact:
    """Return MAAS's DNS records for comparison, omitting those of leases and dynamic ranges."""
    pools = maas.dynamic_ranges
    if maas.dns_records.known and not pools.known:
        return to_reading(pools, "converging", single_member)
    ranges = [DhcpAddressRange(first=pool.first, last=pool.last) for pool in pools.value or ()]

    def records_by_name(records: Iterable[DnsRecord]) -> Members:
        return _join_values_by_name(
            (f"{record.fqdn} {record.rrtype}", record.value)
            for record in records
            if not record.leased and not any(record.value in pool for pool in ranges)
        )

    return to_reading(maas.dns_records, "converging", records_by_name)


def _rack_service_members(racks: Iterable[MaasRackController]) -> Members:
    return {
        f"{rack.hostname}/{name}": service.status
        for rack in racks
        for name, service in rack.services.items()
    }


def _boot_image_members(images: Iterable[MaasBootImage]) -> Members:
    return {
        f"{image.name} {image.architecture}": "complete" if image.complete else "incomplete"
        for image in images
    }


def _newest_event_members(events: tuple[MaasEvent, ...]) -> Members:
    return single_member(events[0].id if events else "none")


def _join_values_by_name(pairs: Iterable[tuple[str, str]]) -> Members:
    """Group (name, value) pairs into one member per name, with its values sorted and joined."""
    found: dict[str, set[str]] = {}
    for name, value in pairs:
        found.setdefault(name, set()).add(value)
    return {name: ", ".join(sorted(values)) for name, values in found.items()}


def dns_and_dhcp_readings(facts: SiteFacts) -> dict[str, ComparableFact]:
    """Return the DNS answers, the DHCP offers and the DHCP servers' state by path."""
    found: dict[str, ComparableFact] = {}
    told = {
        "names": facts.dns_answers,
        "reverse": facts.reverse_dns_answers,
        "offers": facts.dhcp_offers,
    }
    for section, answers in told.items():
        for name, answer in answers.items():
            found[f"{section}/{name}"] = to_reading(answer, "converging", sorted_single_member)
    for name, server in facts.dhcp.items():
        found |= prefix_paths(f"dhcp/{name}", _dhcp_readings(server))
    return found


def _dhcp_readings(server: DhcpFacts) -> Iterator[tuple[str, ComparableFact]]:
    yield "addresses", to_reading(fixed_addresses(server), "set", _assignment_members)
    yield "declared", to_reading(server.configured_host_entries, "volatile", _host_entry_members)
    yield "recorded", to_reading(server.lease_file_host_entries, "volatile", _host_entry_members)
    yield "leases", to_reading(server.leases, "volatile", single_member)
    yield (
        "ranges",
        to_reading(server.ranges, "set", lambda ranges: presence_members(map(str, ranges))),
    )
    yield "partners", to_reading(server.failover_partners, "set", presence_members)
    yield "lease_s", to_reading(server.lease_s, "volatile", single_member)


def _assignment_members(assignments: Assignments) -> Members:
    return {client: ", ".join(addresses) for client, addresses in assignments.items()}


def _host_entry_members(hosts: Iterable[DhcpHostEntry]) -> Members:
    """List the DHCP host entries by name, omitting deleted ones."""
    return {
        host.name: f"{host.mac} has {', '.join(host.addresses) or 'no address'}"
        for host in hosts
        if not host.deleted
    }
