"""Recognise the causes that last until a person, a job or a manager acts.

A loss with such a cause is awaited only while ``waiting.early_stop`` finds something that may act.
"""

import re
from collections.abc import Iterable, Iterator

from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.kubernetes.model import ENGINE
from blackstart.observe.hoststate.model import HostState
lazy from blackstart.observe.hoststate.behaviour.blame import upstream_servers
lazy from blackstart.observe.hoststate.losses.grouping import owner_of

IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")


def has_lasting_cause(problem: StateRegression, before: HostState, after: HostState) -> bool:
    """Return whether the states show a cause that the lost service cannot overcome by retrying."""
    return any(rule(problem, before, after) for rule in (_has_dead_mount, _names_moved_address))


def moved_addresses(
    texts: Iterable[str], before: HostState, after: HostState
) -> Iterator[tuple[str, str]]:
    """Yield each running container that has lost an address in these texts, and that address."""
    named = {*IPV4.findall(" ".join(texts))}
    old, new = (state.engines.value or {} for state in (before, after))
    for key in sorted(old.keys() & new.keys()):
        former = named & {*old[key].addresses} - {*new[key].addresses}
        if former and new[key].engine != ENGINE:  # a pod cannot be given a fixed address
            yield key, min(former)


def _names_moved_address(problem: StateRegression, before: HostState, after: HostState) -> bool:
    """Return whether a proxy's settings name only addresses that their containers have lost.

    A former address in a log is not enough, because its client may resolve a name again.
    """
    servers = upstream_servers(problem, before)
    return bool(servers) and all(any(moved_addresses([name], before, after)) for name in servers)


def _has_dead_mount(problem: StateRegression, before: HostState, after: HostState) -> bool:
    """Return whether a container keeps a mount, directory or socket that the host has replaced."""
    key = owner_of(problem).removeprefix("container ")
    if problem.part != "directories" or not _runs_until_restarted(key, after):
        return False
    was_detached, is_detached = (
        any(
            directory.detached and f"{directory.owner}{directory.path}" == problem.subject
            for directory in (state.directories.value or {}).values()
        )
        for state in (before, after)
    )
    return is_detached and not was_detached


def _runs_until_restarted(key: str, state: HostState) -> bool:
    """Return whether a container keeps running even if it fails a health check.

    Kubernetes and Podman may replace it then. So may Swarm, whose tasks have no restart policy.
    """
    container = (state.engines.value or {}).get(key)
    if container is None or container.engine == ENGINE or container.health:
        return False
    docker = (state.containers.value or {}).get(key)
    return docker is None or not (docker.health and docker.restart == "no")
