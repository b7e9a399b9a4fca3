"""What ``verify`` reports about clusters, besides the findings of the checks."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.results.finding import CAME_BACK, Finding, GoNoGoDecision
from blackstart.model.results.fixes import join_fixes
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import ClusterStatus, NodeLossImpact
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import Cluster
from blackstart.observe.clusters.rules import (
    MemberLossOutcome,
    find_cluster_problems,
    join_names,
    members_on_machines,
    rulings_for,
)
from blackstart.observe.clusters.software import describe_unjudged
from blackstart.observe.hoststate.kubernetes.views import (
    describe_single_replicas,
    describe_unread_pods,
)
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.cluster_states import states_by_machine
lazy from blackstart.observe.hoststate.startup.clients import DependentService

_CHECKS = ("clusters_can_lose_the_host", "clusters_are_healthy")
_NODE = "proxmox/members/{target}"
_DAMAGE_OF_CHECK = {
    "node_is_online": (_NODE,),
    "services_start_with_the_node": (_NODE,),
    "high_availability_is_at_work": (_NODE, "proxmox/maintenance/{target}"),
    "replication_is_fresh": (_NODE, "proxmox/replication"),
}
"""For a check without items: the damage that it reports, or from which its finding follows."""


def cluster_statuses(clusters: Iterable[Cluster], inventory: Inventory) -> Iterator[ClusterStatus]:
    """Yield for each cluster which nodes it can lose now, for the JSON and the status page."""
    down = {
        node: impact(PlannedOperation(kind=REBOOT, node=node), inventory).hosts
        for node in inventory.nodes
    }
    for cluster in clusters:
        without = tuple(
            NodeLossImpact(host=node, outcome=ruling.outcome, reason=ruling.text)
            for node, hosts in down.items()
            for ruling in rulings_for([cluster], hosts)
        )
        if without:
            yield ClusterStatus(name=cluster.key, title=cluster.title, without=without)


def describe_surviving(clusters: Iterable[Cluster], down: Collection[str]) -> tuple[str, ...]:
    """Return a line for each cluster that can lose these machines; the others have findings."""
    return tuple(
        f"{ruling.text}; its members are "
        + join_names(member.machine for member in ruling.cluster.members)
        for ruling in rulings_for(clusters, down)
        if ruling.outcome is MemberLossOutcome.SAFE
    )


def describe_clusters(
    clusters: Sequence[Cluster],
    down: Collection[str],
    inventory: Inventory,
    states: Mapping[str, HostState],
) -> tuple[str, ...]:
    """Return the notes about the site's clusters before these machines go down."""
    views = {
        machine: view
        for host, state in states.items()
        for machine, own in states_by_machine(inventory, host, state).items()
        if (view := own.cluster_view.value)
    }
    return (
        *describe_surviving(clusters, down),
        *(
            ruling.text
            for ruling in rulings_for(clusters, down)
            if ruling.outcome is MemberLossOutcome.UNSEEN
        ),
        *describe_unjudged(views, down),
        *describe_single_replicas(states, down),
        *describe_unread_pods(inventory, states),
    )


def end_of_maintenance(clusters: Iterable[Cluster], hosts: Collection[str]) -> str:
    """Return the commands that undo what the owner has set on hosts for their reboot, if any."""
    damage = (item for cluster in clusters for item in find_cluster_problems(cluster))
    return join_fixes(item.fix for item in damage if item.is_deliberate and item.host in hosts)


def is_peer(client: DependentService, clusters: Iterable[Cluster]) -> bool:
    """Return whether a service uses another machine only as a member of the same cluster."""
    units = {client.dependency.consumer}
    return any(
        client.server in cluster.hosts and members_on_machines(cluster, {client.host}, units)
        for cluster in clusters
    )


def without_repeated_findings(
    findings: Sequence[Finding], decision: GoNoGoDecision
) -> list[Finding]:
    """Omit what the checks say about a cluster if the loss of a reboot already blocks for it."""
    lost = [
        f"{item}/"
        for blocker in decision.blockers
        if blocker.check == CAME_BACK and "/clusters/" in (blocker.path or "")
        for item in blocker.items
    ]

    def is_lost(item: str) -> bool:
        return any(key.startswith(f"{item}/") for key in lost)

    def is_repeated(finding: Finding) -> bool:
        if finding.own or finding.verdict is Verdict.PASS:
            return False
        if finding.check in _CHECKS:
            return bool(finding.items) and all(map(is_lost, finding.items))
        causes = _DAMAGE_OF_CHECK.get(finding.check, ())
        return any(is_lost(cause.format(target=finding.target)) for cause in causes)

    return [finding for finding in findings if not is_repeated(finding)]
