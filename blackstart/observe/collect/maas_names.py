"""Query MAAS's DNS server for a sample of the names in its API, which nobody has to declare."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.names import is_refusal
from blackstart.model.network.maas_facts import MaasNameLookups
from blackstart.model.network.maas_names import (
    lookups_of,
    lost_maas_names,
    maas_dns_server,
    may_query_maas_names,
    sample_maas_names,
)
from blackstart.model.snapshots.facts import Observed, SiteFacts
from blackstart.observe.collect.dns_queries import PAUSE_S, SILENT_AFTER, Answer


def with_maas_names(site: SiteDrivers, facts: SiteFacts) -> SiteFacts:
    """Return the facts with the answers of MAAS's DNS server for a sample of its names."""
    if facts.maas is None or not may_query_maas_names(site.inventory):
        return facts
    server = maas_dns_server(site.inventory)
    assert server is not None
    answers = _query(site, server.address, sample_maas_names(facts.maas))
    return _with_lookups(facts, MaasNameLookups(server=server.name, answers=answers))


@dataclass
class MaasNamePoller:
    """Queries the names that resolved ``before`` a fault, until each resolves again."""

    site: SiteDrivers
    before: SiteFacts
    is_pending: bool = True
    _answers: dict[str, Answer] = field(default_factory=dict)

    def poll(self, after: SiteFacts) -> SiteFacts:
        """Query the names that are still lost, and return ``after`` with all answers so far."""
        earlier = lookups_of(self.before.maas)
        server = maas_dns_server(self.site.inventory)
        if earlier is None or server is None or after.maas is None:
            self.is_pending = False
            return after
        names = self._names_to_retry(after, server.name) if self._answers else earlier.resolved
        self._answers = self._answers | _query(self.site, server.address, names)
        self.is_pending = bool(self._names_to_retry(after, server.name))
        return self._with_answers(after, server.name)

    def _names_to_retry(self, after: SiteFacts, server: str) -> list[str]:
        if any(map(is_refusal, self._answers.values())):
            return []
        return lost_maas_names(self.before, self._with_answers(after, server))

    def _with_answers(self, after: SiteFacts, server: str) -> SiteFacts:
        return _with_lookups(after, MaasNameLookups(server=server, answers=self._answers))


def _query(site: SiteDrivers, address: str, names: Iterable[str]) -> dict[str, Answer]:
    """Query the names until the server is silent, or refuses one, which fail2ban would count."""
    answers: dict[str, Answer] = {}
    silent = 0
    for name in names:
        if answers and not (silent or site.inventory.rack):  # the rack has no other clients
            site.clock.sleep(PAUSE_S)
        answer = site.names.ask(address, name)
        if is_refusal(answer):
            return answers | {name: Observed(source=answer.source, error="the query was refused")}
        answers[name] = answer
        silent = 0 if answer.known else silent + 1
        if silent >= SILENT_AFTER:
            break
    return answers


def _with_lookups(facts: SiteFacts, lookups: MaasNameLookups) -> SiteFacts:
    assert facts.maas is not None
    fact = Observed(source=f"dns {lookups.server}", value=lookups)
    return facts.model_copy(update={"maas": facts.maas.model_copy(update={"name_lookups": fact})})
