"""Propose the commands that end a race, without creating an ordering cycle."""

from blackstart.copies.twin.races.model import (
    DependentServiceFailure,
    ServiceDependencyGraph,
    StartupRaceFix,
)
from blackstart.model.hosts.races import NETWORK
from blackstart.model.repairs import drop_ins
from blackstart.model.repairs.units import is_needed_for_login
from blackstart.model.results.fixes import is_repair

ONLINE = "network-online.target"
_POLICY = "always"
"""Some daemons exit with 0 when they give up, and this policy weakens no other."""


def propose_fixes(
    topology: ServiceDependencyGraph, consumer: str, provider: str, failure: DependentServiceFailure
) -> tuple[StartupRaceFix, ...]:
    """Return the fixes to try, the best first."""
    unit = topology.managers.get(consumer, consumer)
    if unit in topology.setup_units:
        return ()
    fixes = []
    if provider == NETWORK or not topology.providers[provider].is_silent:
        fixes.append(_order(topology, unit, provider))
    if unit == consumer and failure.gave_up_s is not None and unit not in topology.unsafe_to_retry:
        fixes.append(_retry(topology, unit))
    return tuple(fix for fix in fixes if is_repair(fix.command))


def _order(topology: ServiceDependencyGraph, unit: str, provider: str) -> StartupRaceFix:
    awaited = ONLINE if provider == NETWORK else topology.managers.get(provider, provider)
    protected = (awaited, "basic.target", *filter(is_needed_for_login, topology.after))
    earlier = {name for later in protected for name in topology.predecessors(later)}
    file = drop_ins.drop_in_path(drop_ins.START_AFTER, unit, *drop_ins.order_settings(awaited))
    fix = drop_ins.start_after(unit, awaited, predecessors=earlier)
    return StartupRaceFix(fix, (file,), ((unit, provider), (unit, awaited)))


def _retry(topology: ServiceDependencyGraph, unit: str) -> StartupRaceFix:
    is_daemon = unit in topology.consumers and unit not in topology.oneshots
    file = drop_ins.drop_in_path(
        drop_ins.RETRY_START, unit, *drop_ins.retry_settings(unit, _POLICY)
    )
    return StartupRaceFix(drop_ins.retry_start(unit, policy=_POLICY, is_daemon=is_daemon), (file,))
