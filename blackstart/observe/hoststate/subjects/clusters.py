"""A host's clusters: its own view of them, and what all their members report.

Every member's state has the same cluster, so each problem is reported by only one host.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from blackstart.model.results.fixes import Fix
from blackstart.model.snapshots.cluster import Cluster, ClusterMemberHealth, MachineClusterReport
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.rules import ClusterProblem
from blackstart.observe.clusters.script import cluster_sections, parse_view
from blackstart.observe.clusters.software import unjudged_software
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    UnreadableHostStateError,
)
lazy from blackstart.observe.clusters.compare import compare_cluster, describe_redundancy

PART = "clusters"
_HERE = "this host"


def _parse(output: HostScriptOutput) -> MachineClusterReport:
    errors = [output.sections[section.name].error for section in CLUSTER_VIEW.sections]
    if all(errors):
        raise UnreadableHostStateError(errors[0] or "")
    return parse_view(output.sections)


def _compare_within_host(
    comparison: HostStateChangesBuilder, old: MachineClusterReport, new: MachineClusterReport
) -> None:
    """Compare the mirrors and bonds, which need no other machine's view."""
    system = comparison.before.system.value
    if not comparison.rules.isolated:
        gaps = (f"{name}: its redundancy is not judged" for name in unjudged_software(old))
        comparison.uncompared += gaps
    # A container sees the arrays and pools of its host.
    if comparison.rules.isolated or (system and system.container):
        return
    present = [_on_this_host(cluster) for cluster in new.clusters]
    for cluster in (_on_this_host(it) for it in old.clusters if it.is_within_host):
        changes = compare_cluster(cluster, present)
        _record(comparison, cluster, changes.damage, changes.unread)
        comparison.uncompared += changes.gaps


def _on_this_host(cluster: Cluster) -> Cluster:
    members = (member.model_copy(update={"host": _HERE}) for member in cluster.members)
    return cluster.model_copy(update={"members": tuple(members)})


def compare_clusters(comparison: HostStateChangesBuilder) -> None:
    """Judge the clusters that span machines, and drop the host's losses that only moved.

    Call this after all other subjects have been compared.
    """
    moving = [pattern for kind in all_kinds().values() for pattern in kind.varying_items]
    before, after = comparison.before.clusters.value, comparison.after.clusters.value
    if before and after and not (comparison.rules.isolated or PART in comparison.rules.omit):
        for cluster in before.clusters:
            moving += _compare_shared(comparison, cluster, after.clusters, before.machines)
    for problems in (comparison.lost, comparison.pending, comparison.warnings):
        kept = [it for it in problems if it.part == PART or not (it.inner or it).matches(moving)]
        problems[:] = sorted(kept, key=lambda problem: problem.part != PART)


def _compare_shared(
    comparison: HostStateChangesBuilder,
    cluster: Cluster,
    present: Sequence[Cluster],
    machines: Sequence[str],
) -> list[str]:
    """Record this host's share of a cluster's problems, and return the items that may move."""
    changes = compare_cluster(cluster, present)
    viewers = [viewer.name for viewer in cluster.viewers]
    reporter = _rebooted_viewer(cluster, present) or next(iter(viewers), "")

    def own(items: Iterable[ClusterProblem]) -> list[ClusterProblem]:
        return [it for it in items if (it.host if it.host in viewers else reporter) in machines]

    _record(comparison, cluster, own(changes.damage), own(changes.unread), machines[0])
    if reporter in machines:
        comparison.uncompared += changes.gaps
        was_seen = any(
            member.health is not ClusterMemberHealth.UNKNOWN for member in cluster.members
        )
        comparison.counts["cluster"] += bool(was_seen or changes.damage)
        if was_seen or changes.damage:
            after = next(filter(cluster.is_same_as, present), None)
            is_back = not (changes.damage or changes.unread)
            text = describe_redundancy(after, comparison.rules.nodes) if after and is_back else ""
            comparison.fields.setdefault("redundancy", {})[cluster.title] = text
        comparison.moves += (move.text for move in changes.moves)
    return [
        *(item for resource in cluster.resources for item in resource.host_items),
        *(item for move in changes.moves for item in move.host_items),
    ]


def _rebooted_viewer(before: Cluster, present: Iterable[Cluster]) -> str:
    boots = {viewer.name: viewer.boot_id for cluster in present for viewer in cluster.viewers}
    return next(
        (it.name for it in before.viewers if boots.get(it.name, it.boot_id) != it.boot_id), ""
    )


def _record(
    comparison: HostStateChangesBuilder,
    cluster: Cluster,
    damage: Sequence[ClusterProblem],
    unread: Iterable[ClusterProblem],
    host: str = _HERE,
) -> None:
    """Record a cluster's problems. An impaired member is the cause of the other ones."""
    causes = tuple(f"{PART}/{cluster.key}/{it.key}" for it in damage if it.member)
    for item in damage:
        needs: tuple[str, ...] = causes
        explains: tuple[str, ...] = ()
        if item.member and item.host == host:
            needs, explains = item.member.units, cluster.consequences
        elif item.member:
            needs = ()
        fix = Fix.parse(item.fix)
        problem = StateRegression(
            part=PART,
            text=item.text,
            fix=Fix(replace(fix.data, host="")) if fix.data.host == host else fix,
            subject=f"{cluster.key}/{item.key}",
            kind=cluster.key,
            before="healthy",
            after="recovering" if item.is_recovering else "unhealthy",
            needs=needs,
            explains=explains,
            is_recovering=item.is_recovering,
            due_s=item.member.retry_s if item.member else 0.0,
            final=item.is_deliberate,
            external=not cluster.is_within_host,
        )
        is_pending = item.is_recovering or comparison.booting
        (comparison.pending if is_pending else comparison.lost).append(problem)
    comparison.unread += (
        StateRegression(
            part=PART, text=item.text, subject=f"{cluster.key}/{item.key}", kind=cluster.key
        )
        for item in unread
    )


def known_kinds(baseline: HostState) -> set[str]:
    """Return the kinds of clusters of which a host was a member."""
    return {
        cluster.kind for cluster in (baseline.cluster_view.value or MachineClusterReport()).clusters
    }


CLUSTER_VIEW = HostStateTopic(
    "cluster_view",
    "status of its clusters",
    _compare_within_host,
    _parse,
    cluster_sections(),
    category=HostStateTopicGroup.CLUSTERS,
    traits=HostStateTopicFlag.SECONDARY,
)
