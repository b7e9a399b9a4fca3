"""Read the AAAA records of names that the inventory declares only with IPv4 addresses.

Dual-stack clients prefer these records, so they must survive a fault although nobody listed them.

Nothing is compared for a name whose query got no answer before the fault.
"""

from dataclasses import dataclass, field

from blackstart.drivers.base import SiteDrivers
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.collect.dns_queries import PAUSE_S, SILENT_AFTER
lazy from blackstart.model.network.ipv6_records import compare_records

Answers = dict[str, Observed[tuple[str, ...]]]


def with_ipv6_records_before(site: SiteDrivers, facts: SiteFacts) -> SiteFacts:
    """Return the facts with each DNS server's AAAA records for those names."""
    dns = site.inventory.dns
    if dns is None:
        return facts
    names = [
        name
        for name, entry in dns.names.items()
        if all(address.version == 4 for address in entry.addresses)
    ]
    records: Answers = {}
    for server in dns.servers:
        silent = 0
        for name in names:
            answer = _query(site, f"{server}/{name}")
            if answer.value:
                records[f"{server}/{name}"] = answer
            # A forwarder without its upstream answers only for the record types that it has.
            silent = 0 if answer.known else silent + 1
            if silent >= SILENT_AFTER:
                break
    return facts.model_copy(update={"ipv6_records": records})


@dataclass
class Ipv6RecordPoller:
    """Queries the AAAA records from ``before`` a fault, until each has returned."""

    site: SiteDrivers
    before: SiteFacts
    is_pending: bool = True
    _answers: Answers = field(default_factory=dict)

    def poll(self, after: SiteFacts) -> SiteFacts:
        """Query the records that are still lost, and return ``after`` with all answers so far."""
        responding = {key for key, answer in after.dns_answers.items() if answer.known}
        keys = [key for key in self.before.ipv6_records if key in responding]
        self._answers |= {key: _query(self.site, key) for key in keys if self._is_lost(key)}
        self.is_pending = any(map(self._is_lost, keys))
        return after.model_copy(update={"ipv6_records": {key: self._answers[key] for key in keys}})

    def _is_lost(self, key: str) -> bool:
        addresses = self._answers[key].value if key in self._answers else None
        return bool(
            compare_records(self.before.ipv6_records[key].value or (), addresses or ()).lost
        )


def _query(site: SiteDrivers, key: str) -> Observed[tuple[str, ...]]:
    dns = site.inventory.dns
    assert dns is not None
    server, _, name = key.partition("/")
    answer = site.names.ask(str(dns.servers[server].address), name, "AAAA")
    if answer.known and not site.inventory.rack:  # the rack's servers have no other clients
        site.clock.sleep(PAUSE_S)
    return answer
