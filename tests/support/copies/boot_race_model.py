"""A model of a host whose consumers fail if they start before certain providers."""

from dataclasses import dataclass, field

from blackstart.copies.twin.races.model import (
    DelayableDependency,
    DelayedBootResult,
    DependencyProviderKind,
    DependentServiceFailure,
    ServiceDependencyGraph,
)
from blackstart.copies.twin.races.search import StartupRaceSearch
from blackstart.model.hosts.races import NETWORK

DNS, VPN, DISK = "unbound.service", "wg-quick@wg0.service", "mnt-data.mount"
REDIS, POSTGRES, APP = "redis.service", "postgres.service", "app.service"
KINDS = {
    NETWORK: DependencyProviderKind.NETWORK,
    DNS: DependencyProviderKind.DNS,
    VPN: DependencyProviderKind.ADDRESS,
    DISK: DependencyProviderKind.MOUNT,
    REDIS: DependencyProviderKind.DATABASE,
    POSTGRES: DependencyProviderKind.DATABASE,
}
AFTER = {
    DNS: (NETWORK,),
    VPN: (DNS,),
    REDIS: (NETWORK,),
    POSTGRES: (NETWORK,),
    "nginx.service": (DNS,),
    "notes.service": (REDIS,),
    APP: (NETWORK,),
}


def home(after=None, uses=(), **fields):
    """Return the topology of a home server, with further services and dependencies."""
    after = AFTER | (after or {})
    kinds = {provider: DependencyProviderKind.SERVICE for _, provider in uses} | KINDS
    providers = {name: DelayableDependency(kind) for name, kind in kinds.items()}
    consumers = tuple(name for name in after if not name.endswith(".target"))
    return ServiceDependencyGraph(providers, consumers, frozenset(uses), after, **fields)


@dataclass
class World:
    """``needs`` are the harmful pairs. With ``gave_up_s=None``, a loser keeps running."""

    topology: ServiceDependencyGraph
    needs: set = field(default_factory=set)
    gave_up_s: float | None = 1

    def boot(self, plan):
        topology = self.topology.with_orderings(p for fix in plan.fixes for p in fix.orderings)
        late = topology.delayed_by(plan.held)
        early = {name for name in topology.consumers if not topology.blockers(name) & plan.held}
        restarts = "".join(fix.command for fix in plan.fixes if not fix.orderings)
        failures = {
            consumer: DependentServiceFailure(f"{consumer} has failed", gave_up_s=self.gave_up_s)
            for consumer, provider in self.needs
            if consumer in early and provider in late and consumer not in restarts
        }
        return DelayedBootResult(late, frozenset(early), failures=failures)

    def search(self, alter=lambda _plan, boot: boot):
        search = StartupRaceSearch(self.topology)
        while (plan := search.next_round()) is not None:
            search.record(alter(plan, self.boot(plan)))
        return search


def pairs(search):
    return {(race.consumer, race.provider) for race in search.confirmed}
