"""Decide whether a former primary may start again where a standby can replace it. This is pure.

Floating addresses and quorum stores need no such decision, because their members settle it.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping

from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    ClusterPrimaryRole,
    MachineClusterReport,
)
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.replication import FAILOVER
from blackstart.observe.clusters.rules import members_on_machines


def exclusive_roles(
    clusters: Iterable[Cluster],
    views: Mapping[str, MachineClusterReport],
    host: str,
    services: Collection[str],
) -> list[ClusterPrimaryRole]:
    """Return the roles of a host's services to which a standby can be promoted automatically.

    A failover manager on any machine counts for all clusters of the kinds that it supports.
    """
    roles: list[ClusterPrimaryRole] = []
    for cluster in clusters:
        supported = all_kinds()[cluster.kind].failover_managers
        running = [
            (machine, name)
            for machine, view in views.items()
            for name in _software_of(view)
            if name in supported
        ]
        managers = {*cluster.failover_managers, *(name for _, name in running)}
        if not (services and managers and cluster.resources) or cluster.needs_quorum:
            continue
        machines = {*cluster.hosts, *(machine for machine, _ in running)}
        roles += (
            ClusterPrimaryRole(
                holder=member,
                cluster=cluster,
                managers=tuple(sorted(managers)),
                machines=tuple(sorted(machines)),
            )
            for member in members_on_machines(cluster, {host}, services)
            if _may_be_primary(cluster, member)
        )
    return roles


def _software_of(view: MachineClusterReport) -> Iterator[str]:
    """Yield a machine's cluster software, including managers that form a cluster of their own."""
    yield from view.software
    for report in view.clusters:
        if not report.resources:
            yield from report.failover_managers


def _may_be_primary(cluster: Cluster, member: ClusterMember) -> bool:
    holders = [cluster.holders(resource) for resource in cluster.resources]
    return (member,) in holders or (member.is_unread and not any(holders))


def reason_not_to_start(
    role: ClusterPrimaryRole, views: Mapping[str, MachineClusterReport]
) -> str | None:
    """Return why the former holder of a role must stay stopped, or ``None`` if it may start.

    ``views`` are the present result of ``reader.read(role.machines, [role.cluster])``.
    """
    return next(_objections(role, views), None)


def _objections(
    role: ClusterPrimaryRole, views: Mapping[str, MachineClusterReport]
) -> Iterator[str]:
    cluster = role.cluster
    others = (member for member in cluster.members if member != role.holder)
    unread = []
    for member in others:
        name = f"{cluster.noun} {cluster.label(member)}"
        now = _present_state(cluster, member, views.get(member.host))
        if now is None or (now.is_unread and not now.holds):
            unread.append(f"{name} could not be read, and may have become the primary")
        elif not {*now.holds} <= {*member.holds}:
            yield f"{name} has become the primary"
    for view in views.values():
        reports = (report for report in view.clusters if report.kind == cluster.kind)
        defects = (defect for report in reports for defect in report.defects)
        yield from (defect.text for defect in defects if defect.key == FAILOVER)
    yield from unread


def _present_state(
    cluster: Cluster, member: ClusterMember, view: MachineClusterReport | None
) -> ClusterMember | None:
    """Return a member's own report, or ``None`` if its machine gave none that can be trusted."""
    if view is None or view.error:
        return None
    reports = [report for report in view.clusters if report.kind == cluster.kind]
    local = [(report.name, own) for report in reports for own in report.members if own.is_local]
    servers = [own for name, own in local if name == cluster.name]
    matches = [own for own in servers if own.stops_with(member.units)]
    # A failover manager may have restarted the server outside its unit.
    if len(matches) > 1 or not (matches or member.runs_in("docker", "podman")):
        matches = [own for own in matches or servers if own.instance == member.instance]
    if matches:
        return max(matches, key=lambda own: (bool(own.holds), own.is_unread))
    if not member.units or any(own.is_unread and not own.units for _, own in local):
        return None
    return ClusterMember(
        health=ClusterMemberHealth.UNHEALTHY
    )  # a stopped container does not report
