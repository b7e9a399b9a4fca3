"""Finds declared names that MAAS's DNS server resolves although MAAS has no record of them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from urllib.parse import urlsplit

from blackstart.model.network.maas_facts import DnsRecord
from blackstart.model.site.hosting import maas_hosts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed


def maas_dns_answers(
    inventory: Inventory, facts: SiteFacts
) -> Iterator[tuple[str, Observed[tuple[str, ...]]]]:
    """Yield each declared name with the answer of each of MAAS's own DNS servers."""
    if inventory.maas is None or inventory.dns is None:
        return
    hosts, address = maas_hosts(inventory), urlsplit(inventory.maas.url).hostname
    for server, declared in inventory.dns.servers.items():
        if declared.host in hosts or str(declared.address) == address:
            missing = Observed[tuple[str, ...]](source=f"dns {server}", error="not queried")
            for name in inventory.dns.names:
                yield name, facts.dns_answers.get(f"{server}/{name}", missing)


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
    missing = {it for it in addresses if it.replace(".", "-") != name.partition(".")[0]}
    for record in records:
        owner = record.fqdn.rstrip(".").lower().removeprefix("@.")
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
