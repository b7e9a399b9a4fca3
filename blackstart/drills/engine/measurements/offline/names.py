"""Check the names that clients and proxies use, before and during a cut.

A record of the site has the same TTL in every reply. Any other answer may come from a cache, or
from a resolver that has kept the internet, and so makes the drill unproven.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from ipaddress import ip_address
from typing import NamedTuple
from urllib.parse import urlsplit

from blackstart.drills.engine.measurements.offline.lookups import Lookup, look_up
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.linux.dns_zones import is_stock_name
from blackstart.linux.networks import is_address
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.clients.model import ClientConnectivity
from blackstart.observe.hoststate.model import HostState, ServiceProbeExchange
lazy from blackstart.observe.hoststate.agent.client_names import NAME
lazy from blackstart.observe.hoststate.agent.client_targets import is_site_name
lazy from blackstart.observe.hoststate.behaviour.blame import upstream_hosts

PART = "names"
MAX_NAMES = 3
"""The number of names that a message lists."""
ADD_RECORD = "add a record for each name to the site's own DNS server"
_CACHED = "the answer may have come from a cache, or from a resolver that kept the internet"
_EMPTY_CACHE = "empty the resolver's cache, and repeat the drill"


def linked_hosts(exchange: ServiceProbeExchange) -> list[str]:
    """Return the other hosts that a browser must reach to show a page."""
    reply = exchange.answer
    target = urlsplit(reply.redirect).hostname if "://" in reply.redirect else None
    hosts = filter(None, (*reply.resource_hosts, target))
    return [host for host in hosts if host != exchange.question.name.lower()]


def _dns_names(names: Iterable[str]) -> set[str]:
    """Keep the full names that unicast DNS may have, which excludes patterns and addresses."""
    valid = filter(NAME.fullmatch, map(str.lower, names))
    return {
        name
        for name in valid
        if "." in name and not (is_stock_name(name) or name.endswith(".local"))
    }


class NameDoubt(NamedTuple):
    """Names that may need the internet, the sign of that, and what would settle it."""

    problems: list[StateRegression]
    sign: str
    advice: str


@dataclass
class HostNames:
    """The names that one host's services are known by, or pass requests to.

    Attributes:
        baselines: The states of all hosts of the site.
        error: Why the lookups could not be repeated during the cut.
    """

    runner: CommandRunner
    host: str
    baselines: Mapping[str, HostState]
    cut: InternetCut
    error: str = ""
    before: dict[str, Lookup] = field(default_factory=dict)
    during: dict[str, Lookup] = field(default_factory=dict)
    _owners: dict[str, str] = field(default_factory=dict)
    _upstreams: dict[str, str] = field(default_factory=dict)
    _unchecked: dict[str, str] = field(default_factory=dict)
    _cached_upstreams: list[str] = field(default_factory=list)

    @property
    def baseline(self) -> HostState:
        """The host's state before the cut."""
        return self.baselines[self.host]

    @cached_property
    def _served(self) -> set[str]:
        """The names that the site's DNS servers answer from their own configuration."""
        answers = (state.answers.value or {} for state in self.baselines.values())
        return {
            exchange.question.name.lower()
            for exchanges in answers
            for exchange in exchanges.values()
            if exchange.question.protocol == "dns"
            and exchange.answer.digest
            and not exchange.question.upstreams
        }

    def _has_own_record(self, name: str) -> bool:
        """Return whether a name needs no public DNS. An alias may lead there."""
        is_alias = self.before.get(name, Lookup()).is_alias
        return not is_alias and (name in self._served or is_site_name(name, ()))

    @property
    def _client(self) -> ClientConnectivity:
        survey = self.baseline.clients.value
        return survey.host if survey else ClientConnectivity()

    def read_before(self, *, has_restart: bool) -> None:
        """Look up the names of virtual hosts, certificates, links, aliases and upstreams.

        Before a restart, upstreams are omitted: a proxy could start with the cached answers.
        """
        in_file = {name for name, lookup in self._client.lookups.items() if lookup.is_from_file}
        for exchange in (self.baseline.answers.value or {}).values():
            question, reply = exchange.question, exchange.answer
            if question.protocol != "dns" or question.path == "CNAME":
                certified = reply.certificate.names if reply.certificate else ()
                typed = _dns_names((question.name, *certified, *linked_hosts(exchange)))
                upstreams = _dns_names(upstream_hosts(question)) - in_file
                self._upstreams |= dict.fromkeys(upstreams, question.owner)
                self._owners = dict.fromkeys(typed | upstreams, question.owner) | self._owners
        omitted = self._upstreams if has_restart else ()
        self.before = self._look_up_before(self._owners.keys() - omitted)

    def read_before_restart(self, owners: Collection[str]) -> None:
        """Note the upstreams of these services that still resolve, without a record of the site."""
        names = [name for name, owner in self._upstreams.items() if owner in owners]
        self._cached_upstreams = [
            name
            for name, lookup in self._look_up_before(names).items()
            if len({*lookup.ttls}) > 1 or not all(map(self.cut.allows, lookup.addresses))
            if lookup.is_alias or not self._has_own_record(name)
        ]

    def read_during(self, names: Collection[str]) -> None:
        """Repeat the lookups of these names."""
        try:
            self.during |= look_up(self.runner, self.host, self.baseline, names)
        except DriverError as error:
            self.error = str(error)

    def _look_up_before(self, names: Collection[str]) -> dict[str, Lookup]:
        try:
            return look_up(self.runner, self.host, self.baseline, names)
        except DriverError as error:
            self._unchecked |= dict.fromkeys(names, str(error))
            return {}

    @property
    def local(self) -> list[str]:
        """The names that pointed into the site before the cut. A blocked name points nowhere."""
        return [
            name
            for name, lookup in self.before.items()
            if lookup.addresses and all(map(self.cut.allows, lookup.addresses))
            if not ip_address(lookup.addresses[0]).is_unspecified
        ]

    def is_public(self, server: str) -> bool:
        """Return whether a linked name or address is outside the site."""
        if is_address(server):
            return not self.cut.allows(server)
        if lookup := self.before.get(server):
            return not all(map(self.cut.allows, lookup.addresses))
        return server in self._owners.keys() - self._upstreams and not self._has_own_record(server)

    def _is_lost(self, name: str) -> bool:
        """Return whether a lookup failed, at a resolver that the name's users depend on too."""
        settings = self._client.settings
        uses_public_dns = not any(map(self.cut.allows, settings.upstreams or settings.servers))
        is_bypassed = uses_public_dns and bool(self._served) and name not in self._upstreams
        return bool(self.during[name].error) and not is_bypassed

    @property
    def lost(self) -> list[str]:
        """The names that did not resolve during the cut."""
        return [*filter(self._is_lost, self.during)]

    def problem(self, name: str) -> StateRegression:
        """Return the failed lookup of a name, as ``tolerate:`` entries are matched against it."""
        error = self.during.get(name, Lookup()).error
        return StateRegression(part=PART, subject=name, owner=self._owners[name], text=error)

    @property
    def doubtful(self) -> list[str]:
        """The names that may exist only in public DNS, although they were not seen to be lost."""
        return [
            name
            for name, lookup in self.during.items()
            if not (self._is_lost(name) or self._has_own_record(name))
            if lookup.error or len({*self.before[name].ttls, *lookup.ttls}) > 1
        ]

    def doubts(self) -> Iterator[NameDoubt]:
        """Yield the names whose lookups show a sign of a loss, grouped by that sign."""
        failed = [name for name in self.doubtful if self.during[name].error]
        cached = [name for name in self.doubtful if name not in failed]
        for names, sign, advice in (
            (failed, "may need the internet: the host uses a public resolver", ADD_RECORD),
            (cached, f"resolved during the cut, but {_CACHED}", ADD_RECORD),
            (
                self._cached_upstreams,
                f"still resolved for the restart, but {_CACHED}",
                _EMPTY_CACHE,
            ),
        ):
            yield NameDoubt([*map(self.problem, sorted(names))], sign, advice)

    @property
    def gap(self) -> str:
        """The names that could not be looked up before the cut, with the reason."""
        names = join_first_names(sorted(self._unchecked), MAX_NAMES)
        return names and f"{names} on {self.host}: {next(iter(self._unchecked.values()))}"
