"""Check that MAAS's DNS server and MAAS's API agree about the site's names."""

from collections.abc import Mapping

import pytest

from blackstart.checking import Unproven, expect, maas_facts, value_of
from blackstart.facts import HostState, Inventory, MaasFacts, SiteFacts
from blackstart.helpers.maas_names import (
    is_in_maas_zone,
    maas_dns_answers,
    maas_hosts,
    may_query_maas_names,
    records_unknown_to_maas,
    sample_maas_names,
    unresolved_maas_domains,
)

pytestmark = pytest.mark.check

MAX_NAMES = 8


@pytest.fixture
def maas(facts: SiteFacts, inventory: Inventory) -> MaasFacts:
    """Return the facts from MAAS. Skips the check if the inventory does not declare MAAS."""
    if inventory.maas is None:
        pytest.skip("the inventory does not declare MAAS")
    return maas_facts(facts)


@pytest.mark.claim(severity="critical", breaks="address")
def test_maas_resolves_its_domains(maas: MaasFacts, inventory: Inventory) -> None:
    """MAAS's DNS server resolves names in each domain for which its API has records.

    named keeps running if it cannot load a zone, and MAAS then reports it as healthy.

    Notes: A sample of the names is queried from this computer, and one of each domain must resolve.
    If that server refuses or ignores this computer, the result is unproven without blocking.
    """
    value_of(maas.dns_records)
    value_of(maas.is_authoritative_by_domain)
    if not sample_maas_names(maas):
        pytest.skip("MAAS has no name to query")
    if not may_query_maas_names(inventory):
        problem = "MAAS's DNS server was not queried: it is undeclared, or `compare:` forbids that"
        raise Unproven(problem, blocks=False)
    if maas.name_lookups is None:
        raise Unproven("MAAS's DNS server was not queried")
    lookups = value_of(maas.name_lookups)
    if not any(answer.known for answer in lookups.answers.values()):
        raise Unproven(
            f"the DNS server {lookups.server} ignores or refuses this computer", blocks=False
        )
    domains = unresolved_maas_domains(maas)
    if domains and any(rack.just_started for rack in maas.racks.value or ()):
        raise Unproven("MAAS has just started, and may not have written its zones yet; try again")
    expect(
        not domains,
        f"the DNS server {lookups.server} resolves no name of MAAS in {', '.join(domains)}",
        evidence=tuple(lookups.answers[name].source for own in domains.values() for name in own),
        fix="look in named's log for why the zone is not loaded",
    )


@pytest.mark.claim(severity="warning", breaks="address")
def test_served_names_are_in_maas(
    maas: MaasFacts, facts: SiteFacts, inventory: Inventory, host_states: Mapping[str, HostState]
) -> None:
    """MAAS has a record for each name in the zones that its DNS server serves.

    MAAS rewrites its zones when it starts, which removes records that were added with ``nsupdate``.

    Notes: The zones are read from named's files and journals on a region controller, which needs
    root and Python there. PTR and NS records, and addresses in dynamic ranges, are not compared.
    """
    domains = value_of(maas.is_authoritative_by_domain)
    records, ranges = value_of(maas.dns_records), value_of(maas.dynamic_ranges)
    hosts = [host for host in maas_hosts(inventory) if host in host_states]
    served = [record for host in hosts for record in host_states[host].maas_records]
    if not served:
        if any(host_states[host].programs.known for host in hosts):
            pytest.skip(f"no DNS server on {', '.join(hosts)} has a zone of MAAS with records")
        raise Unproven("the zones of MAAS's DNS server were not read on any host")
    declared = dict(maas_dns_answers(inventory, facts))  # declared_names_are_in_maas reports these
    unknown = [
        " ".join(filter(None, (name, kind, address)))
        for name, kind, address in records_unknown_to_maas(served, records, ranges)
        if name not in declared and is_in_maas_zone(name, domains)
    ]
    more = f" and {len(unknown) - MAX_NAMES} more" * (len(unknown) > MAX_NAMES)
    expect(
        not unknown,
        f"MAAS has no record for {', '.join(unknown[:MAX_NAMES])}{more}, which its DNS server "
        "will lose when MAAS restarts",
        evidence=(maas.dns_records.source, f"ssh {', '.join(hosts)}: named's zones and journals"),
        fix="add the records in MAAS, instead of with nsupdate",
    )
