"""Read the AAAA records of names that the inventory declares only with IPv4 addresses.

Dual-stack clients prefer these records, so they must survive a fault although nobody listed them.
"""

from __future__ import annotations

from blackstart.drivers.base import SiteDrivers
from blackstart.model.network.ipv6_records import compare_records
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.collect.dns_queries import PAUSE_S, SILENT_AFTER

RETRY_S = 2.0
Answers = dict[str, Observed[tuple[str, ...]]]


def with_ipv6_records_before(site: SiteDrivers, facts: SiteFacts) -> SiteFacts:
    """Return the facts with each DNS server's AAAA records for those names."""
    dns = site.inventory.dns
    if dns is None:
        return facts
    names = [name for name, it in dns.names.items() if all(a.version == 4 for a in it.addresses)]
    found: Answers = {}
    for server in dns.servers:
        silent = 0
        for name in names:
            answer = _query(site, f"{server}/{name}")
            if answer.value:
                found[f"{server}/{name}"] = answer
            # A forwarder without its upstream answers only for the record types that it has.
            silent = 0 if answer.known else silent + 1
            if silent >= SILENT_AFTER:
                break
    return facts.model_copy(update={"ipv6_records": found})


def with_ipv6_records_after(site: SiteDrivers, before: SiteFacts, after: SiteFacts) -> SiteFacts:
    """Return ``after`` with the same records, giving lost ones the ``settle`` time to return."""
    deadline = site.clock.monotonic() + site.inventory.settle
    was, found = before.ipv6_records, Answers()
    pending = [key for key in was if key in after.dns_answers and after.dns_answers[key].known]
    while True:
        found |= {key: _query(site, key) for key in pending}
        pending = [
            key
            for key in pending
            if compare_records(was[key].value or (), found[key].value or ()).lost
        ]
        if not pending or site.clock.monotonic() >= deadline:
            return after.model_copy(update={"ipv6_records": found})
        site.clock.sleep(RETRY_S)


def _query(site: SiteDrivers, key: str) -> Observed[tuple[str, ...]]:
    dns = site.inventory.dns
    assert dns is not None
    server, _, name = key.partition("/")
    answer = site.names.ask(str(dns.servers[server].address), name, "AAAA")
    if answer.known and not site.inventory.rack:  # the rack's servers have no other clients
        site.clock.sleep(PAUSE_S)
    return answer
