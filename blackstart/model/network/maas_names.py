"""Compare the names that MAAS's DNS server resolves with the records in MAAS's API."""

from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address
from itertools import zip_longest
from typing import NamedTuple
from urllib.parse import urlsplit

from blackstart.model.network.maas_facts import (
    DnsRecord,
    MaasDynamicRange,
    MaasFacts,
    MaasNameLookups,
)
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed

MAX_LASTING_NAMES, MAX_LEASED_NAMES = 9, 3
ServedRecord = tuple[str, str, str]
"""A record's name and type, and its address if it has one."""


class MaasDnsServer(NamedTuple):
    """MAAS's DNS server, under its name in ``dns.servers`` or that of its host."""

    name: str
    address: str


def _declared_servers(inventory: Inventory) -> Iterator[MaasDnsServer]:
    if inventory.maas is None or inventory.dns is None:
        return
    hosts, address = maas_hosts(inventory), urlsplit(inventory.maas.url).hostname
    for name, declared in inventory.dns.servers.items():
        if declared.host in hosts or str(declared.address) == address:
            yield MaasDnsServer(name, str(declared.address))


def maas_dns_server(inventory: Inventory) -> MaasDnsServer | None:
    """Return MAAS's first declared DNS server, or else the one on MAAS's host."""
    host = inventory.maas.host if inventory.maas else None
    machine = inventory.guests.get(host or "") or inventory.nodes.get(host or "")
    on_host = MaasDnsServer(host, str(machine.address)) if host and machine else None
    return next(_declared_servers(inventory), on_host)


def may_query_maas_names(inventory: Inventory) -> bool:
    """Return whether MAAS has a known DNS server, and ``compare:`` allows queries to it."""
    options = inventory.compare
    return options.requests and 53 not in options.exclude_ports and bool(maas_dns_server(inventory))


def maas_dns_answers(
    inventory: Inventory, facts: SiteFacts
) -> Iterator[tuple[str, Observed[tuple[str, ...]]]]:
    """Yield each declared name with the answer of each of MAAS's own DNS servers."""
    for server, _ in _declared_servers(inventory):
        missing = Observed[tuple[str, ...]](source=f"dns {server}", error="not queried")
        for name in inventory.dns.names if inventory.dns else ():
            yield name, facts.dns_answers.get(f"{server}/{name}", missing)


def _name_of(record: DnsRecord) -> str:
    return record.fqdn.rstrip(".").lower().removeprefix("@.")


def _parents(name: str) -> Iterator[str]:
    while name := name.partition(".")[2]:
        yield name


def is_generated_by_maas(name: str, addresses: Iterable[str], records: Iterable[DnsRecord]) -> bool:
    """Return whether MAAS's records account for a name's addresses when it rewrites its zones.

    That includes aliases, wildcards, delegated subdomains, ``INTERFACE.MACHINE`` names, and the
    names like ``192-0-2-200`` that MAAS gives the addresses of a dynamic range.
    """
    parents = [*_parents(name)]
    owners = {name, *(f"*.{it}" for it in parents)}
    label = name.partition(".")[0]
    missing = {it for it in addresses if it.replace(".", "-").replace(":", "-") != label}
    for record in records:
        owner = _name_of(record)
        is_delegation = record.rrtype == "NS" and not record.fqdn.startswith("@.")
        if owner in (name, *parents) and is_delegation:
            return True
        if (owner in owners and record.rrtype == "CNAME") or (owner in parents and record.node):
            return True
        if owner in owners:
            missing.discard(record.value)
    return not missing


def is_in_maas_zone(name: str, domains: dict[str, bool]) -> bool:
    """Return whether the closest of MAAS's domains above a name is one that MAAS answers for."""
    return name not in domains and next(
        (domains[it] for it in _parents(name) if it in domains), False
    )


def _is_in_range(address: str, ranges: Iterable[MaasDynamicRange]) -> bool:
    number = int(ip_address(address))
    return any(int(ip_address(own.first)) <= number <= int(ip_address(own.last)) for own in ranges)


def records_unknown_to_maas(
    served: Iterable[ServedRecord], records: Sequence[DnsRecord], ranges: Sequence[MaasDynamicRange]
) -> list[ServedRecord]:
    """Return the served records that MAAS would not write again.

    An address in a dynamic range is left out, because its lease may be newer than ``records``.
    """
    listed = {(_name_of(record), record.rrtype, record.value) for record in records}
    kinds = {(name, kind) for name, kind, _ in listed}

    def is_known(name: str, kind: str, address: str) -> bool:
        if not address:
            return (name, kind) in kinds
        return _is_in_range(address, ranges) or is_generated_by_maas(name, [address], records)

    return [record for record in sorted({*served} - listed) if not is_known(*record)]


def _address_records(maas: MaasFacts) -> Iterator[DnsRecord]:
    """Yield the A records that MAAS's own server answers for, under the names that it serves.

    The API also lists ``eth1.nuc1.maas`` and ``a.b.maas`` by their first label, as ``eth1.maas``.
    """
    records, domains = maas.dns_records.value or (), maas.is_authoritative_by_domain.value or {}
    hostnames = {node.system_id: node.hostname.lower() for node in maas.nodes.value or ()}
    hostnames |= {rack.system_id: rack.hostname.lower() for rack in maas.racks.value or ()}
    by_length = sorted(records, key=lambda record: len(record.fqdn))
    resources = {record.resource: record.fqdn for record in by_length}
    for record in records:
        name, label = _name_of(record), _name_of(record).partition(".")[0]
        if record.resource is not None:
            is_complete = resources[record.resource] == record.fqdn
        else:
            is_complete = hostnames.get(record.node or "", label) == label
        if record.rrtype == "A" and is_complete and label != "*" and is_in_maas_zone(name, domains):
            yield record


def _leased_names(maas: MaasFacts) -> set[str]:
    ranges = maas.dynamic_ranges.value or ()
    return {
        _name_of(record)
        for record in maas.dns_records.value or ()
        if record.leased or (record.rrtype == "A" and _is_in_range(record.value, ranges))
    }


def _by_domain(names: Iterable[str], maas: MaasFacts) -> dict[str, list[str]]:
    domains = maas.is_authoritative_by_domain.value or {}
    groups: dict[str, list[str]] = {}
    for name in names:
        domain = next((parent for parent in _parents(name) if parent in domains), "")
        groups.setdefault(domain, []).append(name)
    return groups


def sample_maas_names(maas: MaasFacts) -> list[str]:
    """Return lasting names from each domain in turn, those of machines first, and leased names."""
    records = sorted(_address_records(maas), key=lambda record: (not record.node, record.fqdn))
    names, leased = dict.fromkeys(map(_name_of, records)), _leased_names(maas)
    groups = _by_domain((name for name in names if name not in leased), maas)
    lasting = [name for turn in zip_longest(*groups.values()) for name in turn if name]
    return [*lasting[:MAX_LASTING_NAMES], *sorted(leased & {*names})[:MAX_LEASED_NAMES]]


def lookups_of(maas: MaasFacts | None) -> MaasNameLookups | None:
    """Return the answers for the sample of MAAS's names, if it was queried."""
    return maas.name_lookups.value if maas and maas.name_lookups else None


def unresolved_maas_domains(maas: MaasFacts) -> dict[str, list[str]]:
    """Return the queried names of each domain in which no name resolves, unless all are leased."""
    lookups = lookups_of(maas)
    answers = lookups.answers if lookups else {}
    answered = (name for name, answer in answers.items() if answer.known)
    leased = _leased_names(maas)
    return {
        domain: names
        for domain, names in _by_domain(answered, maas).items()
        if {*names} - leased and not any(answers[name].value for name in names)
    }


def lost_maas_names(before: SiteFacts, after: SiteFacts) -> list[str]:
    """Return the sampled names that resolved and no longer do, except those of ended leases."""
    old, new = lookups_of(before.maas), lookups_of(after.maas)
    if before.maas is None or old is None or new is None:
        return []
    leased = _leased_names(before.maas)
    return [
        name
        for name in old.resolved
        if name not in new.resolved
        if name not in leased or _is_still_leased(name, old.answers[name].value or (), after)
    ]


def _is_still_leased(name: str, addresses: Sequence[str], facts: SiteFacts) -> bool:
    """Return whether a lease lasts, by the DHCP server's file, or else by MAAS's records."""
    leases = [
        lease
        for server in facts.dhcp.values()
        for lease in server.leases.value or ()
        if lease.address in addresses
    ]
    if leases:
        return any(lease.held_at(facts.taken_at) for lease in leases)
    return facts.maas is not None and name in _leased_names(facts.maas)
