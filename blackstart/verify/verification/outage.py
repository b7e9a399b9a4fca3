"""Explain an outage that is still going on: guests that wait for quorum, and unresolved names."""

import shlex
from collections.abc import Collection, Iterable, Iterator, Mapping
from concurrent.futures import wait
from dataclasses import dataclass
from functools import partial

from blackstart.drivers.known_addresses import look_up
from blackstart.drivers.timeouts import in_background
from blackstart.model.network.address_map import ServerRole
from blackstart.model.results.cause import NO_QUORUM, FindingRootCause
from blackstart.model.results.finding import (
    CAME_BACK,
    SERVICE_ANSWERS,
    Finding,
    FindingImpact,
    Severity,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import Cluster
from blackstart.observe.clusters.quorum import QuorumWaitStatus, find_quorum_wait
from blackstart.observe.hoststate.behaviour.site_addresses import site_map
from blackstart.observe.hoststate.clients.site import site_resolvers
from blackstart.observe.hoststate.model import HostState
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.stored_states import StoredHostRecord

NAME_RESOLVES = "host_name_resolves"
LOOKUP_S = 7.0
"""Long enough for a second resolver to answer after the first one's default timeout of 5 s."""
_NEED_QUORUM = frozenset(
    {
        NAME_RESOLVES,
        "clusters_are_healthy",
        "clusters_can_lose_the_host",
        "guest_is_running",
        "node_is_online",
        "quorum_survives_without_it",
    }
)
"""The checks that cannot pass on a cluster's nodes and guests until it has quorum."""


@dataclass(frozen=True, slots=True)
class QuorumOutage:
    """A wait for quorum, with the nodes, guests and services that are ``down`` until it ends."""

    wait: QuorumWaitStatus
    cause: FindingRootCause
    down: frozenset[str]

    def attribute(self, finding: Finding) -> Finding:
        """Return a finding with this outage as its cause and remedy, if it follows from it."""
        if finding.verdict is Verdict.PASS or not self._explains(finding):
            return finding
        update = {"because": self.cause, "fix": self.cause.fix, "notes": (self.wait.last_resort,)}
        return finding.model_copy(update=update)

    def _explains(self, finding: Finding) -> bool:
        if finding.because is not None and finding.because.name in self.down:
            return True
        if finding.target in self.down:
            is_unread = finding.verdict is Verdict.UNPROVEN
            return is_unread or finding.check in {CAME_BACK, SERVICE_ANSWERS, *_NEED_QUORUM}
        if finding.target not in self.wait.cluster.hosts:
            return False
        if finding.check == "replication_is_fresh":  # its API needs a cluster-wide lock
            return finding.verdict is Verdict.UNPROVEN
        if finding.items:
            return all(item.startswith(f"{self.wait.cluster.key}/") for item in finding.items)
        return finding.check in _NEED_QUORUM


def find_outages(
    clusters: Iterable[Cluster],
    inventory: Inventory,
    memories: Mapping[str, StoredHostRecord],
    named: AdHocInventory | None = None,
) -> list[QuorumOutage]:
    """Return an outage for each cluster whose guests wait for machines that are off."""
    waits = (find_quorum_wait(cluster, named.unreachable if named else ()) for cluster in clusters)
    return [_build_outage(waiting, inventory, memories) for waiting in waits if waiting]


def _build_outage(
    waiting: QuorumWaitStatus, inventory: Inventory, memories: Mapping[str, StoredHostRecord]
) -> QuorumOutage:
    absent = {member.machine for member in waiting.absent}
    nodes = {*absent, *(member.machine for member in waiting.waiting)}
    down = {*absent, *(name for name, guest in inventory.guests.items() if guest.node in nodes)}
    down |= {name for name, service in inventory.services.items() if service.host in down}
    # Only an earlier state has the address of a stopped guest that is not declared.
    states = {
        host: snapshot.state
        for host, memory in memories.items()
        for snapshot in (memory.latest, *(good.snapshot for good in memory.good))
        if snapshot
    }
    problem = waiting.describe(with_dns=_is_dns_in_guests(inventory, states, nodes))
    return QuorumOutage(
        waiting, FindingRootCause("quorum", problem, waiting.fix, NO_QUORUM), frozenset(down)
    )


def _is_dns_in_guests(
    inventory: Inventory, states: Mapping[str, HostState], nodes: Collection[str]
) -> bool:
    """Return whether the site has resolvers of its own, and all are guests of these nodes."""
    machines = site_map(inventory, states)
    servers = inventory.dns.servers.values() if inventory.dns else ()
    addresses = [str(server.address) for server in servers]
    addresses += (address for state in states.values() for address in site_resolvers(state))
    resolvers = {
        *machines.providers(ServerRole.RESOLVER),
        *filter(None, map(machines.machine_at, addresses)),
    }
    return bool(resolvers) and all(
        name not in nodes and machines.node_of(name) in nodes for name in resolvers
    )


def unresolved_name_findings(named: AdHocInventory, *, is_after: bool) -> Iterator[Finding]:
    """Report the hosts whose names still do not resolve at the end of a run.

    This computer may be at fault, so the finding is unproven; after a reboot it prevents a GO.
    """
    lookups = {
        node: in_background(partial(look_up, name)) for node, name in named.unresolved.items()
    }
    wait(lookups.values(), LOOKUP_S)
    failed = [node for node, lookup in lookups.items() if not lookup.done() or lookup.exception()]
    names = [named.unresolved[node] for node in failed]
    problem = f"this computer cannot resolve {', '.join(names)}, and used the last known address"
    for node in failed:
        yield Finding(
            check=NAME_RESOLVES,
            target=node,
            verdict=Verdict.UNPROVEN,
            severity=Severity.CRITICAL if is_after else Severity.WARNING,
            breaks=FindingImpact.ADDRESS,
            claim="The name of every host on the command line resolves.",
            problem=problem,
            because=FindingRootCause(
                "host names", problem, shlex.join(["getent", "hosts", *names])
            ),
        )
