"""Choose the pairs of consumers and providers to test, and pack many of them into one boot.

A pair is tested in a boot that holds its provider, and nothing that its consumer waits for.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from blackstart.copies.twin.races.model import (
    DelayedBootPlan,
    DependencyProviderKind,
    Pair,
    ServiceDependencyGraph,
)

_USED_BY_ALL = (DependencyProviderKind.NETWORK, DependencyProviderKind.DNS)
"""These get boots of their own, because no observation could attribute a loss to them."""
_INFRASTRUCTURE = (
    DependencyProviderKind.DNS,
    DependencyProviderKind.ADDRESS,
    DependencyProviderKind.DATABASE,
)


@dataclass(frozen=True, slots=True)
class BootDelayRequest:
    """What a boot must hold, and leave ``free``, to answer one question about a consumer."""

    consumer: str
    held: frozenset[str]
    free: frozenset[str]
    is_timed: bool = False


def pairs_to_test(topology: ServiceDependencyGraph) -> Iterator[Pair]:
    """Yield the known dependencies, and those that could exist without leaving a trace."""
    providers = topology.providers
    for name in sorted(providers, key=lambda name: (providers[name].kind.value, name)):
        if precedes_all_services(topology, name):
            continue
        for consumer in topology.consumers:
            is_possible = _may_use(topology, consumer, providers[name].kind)
            # What a provider itself waits for comes first in every boot.
            is_possible &= consumer not in topology.predecessors(name)
            if is_possible or (consumer, name) in topology.uses:
                yield consumer, name


def precedes_all_services(topology: ServiceDependencyGraph, provider: str) -> bool:
    """Return whether the whole boot waits for a provider, as for a mount without ``nofail``."""
    is_network = topology.providers[provider].kind is DependencyProviderKind.NETWORK
    return not is_network and provider in topology.predecessors("basic.target")


def _may_use(
    topology: ServiceDependencyGraph, consumer: str, provider: DependencyProviderKind
) -> bool:
    own = topology.providers[consumer].kind if consumer in topology.providers else None
    if provider in _USED_BY_ALL:
        return own is not provider
    if provider is DependencyProviderKind.SETUP:
        return True
    is_application = own not in _INFRASTRUCTURE and consumer not in topology.helpers
    return is_application and provider is not DependencyProviderKind.SERVICE


def is_required(topology: ServiceDependencyGraph, pair: Pair) -> bool:
    """Return whether a pair is tested however many boots that takes."""
    return pair in topology.uses or topology.providers[pair[1]].kind in _USED_BY_ALL


def request_pair(
    topology: ServiceDependencyGraph, pair: Pair, *, alone: bool = False
) -> BootDelayRequest:
    """Return the request that tests a pair."""
    consumer, name = pair
    blockers, kind = topology.blockers(consumer), topology.providers[name].kind
    free = set() if name in blockers else set(blockers)
    if alone:
        free.update(topology.providers)
    elif kind in _USED_BY_ALL:
        free.update(key for key, other in topology.providers.items() if other.kind is not kind)
    return BootDelayRequest(consumer, frozenset({name}), frozenset(free - {name}))


def split(
    topology: ServiceDependencyGraph, suspects: frozenset[str], likely: Collection[str]
) -> frozenset[str]:
    """Return the suspects to hold next: a part of them that leaves the others on time."""
    # A provider has more blockers than any that it waits for.
    ordered = sorted(suspects, key=lambda name: (-len(topology.blockers(name)), name))
    if preferred := [name for name in ordered if name in likely]:
        half = preferred[: max(len(preferred) // 2, 1)]
        part = topology.delayed_by(half) & suspects
        return part if part != suspects else frozenset(ordered[:-1] or ordered)
    return frozenset(ordered[: max(len(ordered) // 2, 1)])


def pack(
    topology: ServiceDependencyGraph, requests: Iterable[BootDelayRequest]
) -> tuple[DelayedBootPlan, set[BootDelayRequest]]:
    """Return a boot that grants the first request and each later one that fits, and those."""
    held: set[str] = set()
    free: set[str] = set()
    granted = set()
    for request in requests:
        if request.held.isdisjoint(free) and request.free.isdisjoint(held):
            held |= request.held
            free |= request.free
            granted.add(request)
    consumers = {request.consumer for request in granted}
    awaited = frozenset(name for name in consumers if held.isdisjoint(topology.blockers(name)))
    timed = frozenset(request.consumer for request in granted if request.is_timed)
    return DelayedBootPlan(frozenset(held), awaited, timed), granted
