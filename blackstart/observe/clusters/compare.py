"""Decide whether a cluster is as redundant as it was. This is pure, and names no vendor."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    FailoverResource,
)
from blackstart.observe.clusters.rules import (
    ClusterProblem,
    MemberLossOutcome,
    can_lose,
    find_cluster_problems,
    join_names,
    label_fix_with_machine,
    lost_redundancy,
    may_be_held_unseen,
    member_key,
)

_MIN_ENTRIES = 100
"""A smaller data set may be a queue or a set of locks, which empties in normal use."""


@dataclass(frozen=True, slots=True)
class ClusterResourceMove:
    """A resource that has other holders than before. A move is not a loss."""

    resource: FailoverResource
    sources: tuple[ClusterMember, ...]
    targets: tuple[ClusterMember, ...]

    @property
    def text(self) -> str:
        """The move as a clause."""
        targets = join_names(member.machine for member in self.targets)
        return f"{self.resource.title} moved to {targets or 'a host that is not read'}"

    @property
    def host_items(self) -> tuple[str, ...]:
        """The patterns of the services that the resource has taken along."""
        ran = {unit for member in self.sources for unit in member.running}
        return tuple(
            pattern
            for unit in sorted(ran.intersection(it for own in self.targets for it in own.running))
            for pattern in (f"units/{unit}", f"*/of/{unit}")
        )


@dataclass(frozen=True, slots=True)
class ClusterChanges:
    """What has become of a cluster.

    Attributes:
        damage: What is wrong now, and was not before.
        unread: What was seen before, and cannot be seen now.
        gaps: What was not compared, each with the reason.
    """

    damage: tuple[ClusterProblem, ...] = ()
    moves: tuple[ClusterResourceMove, ...] = ()
    unread: tuple[ClusterProblem, ...] = ()
    gaps: tuple[str, ...] = ()


def compare_cluster(before: Cluster, present: Sequence[Cluster]) -> ClusterChanges:
    """Compare a cluster with its match among the ``present`` ones, if it still has one."""
    if before.error and all(
        member.health is ClusterMemberHealth.UNKNOWN for member in before.members
    ):
        return ClusterChanges(gaps=(f"{before.title}: it could not be read: {before.error}",))
    after = next((it for it in present if it.is_same_as(before)), None)
    errors = [it.error for it in present if it.error and _may_hide(it, before)]
    if after is None and before.is_within_host and not errors:
        fix = next((member.fix for member in before.members), "")
        return ClusterChanges((ClusterProblem("missing", f"{before.title} is missing", fix),))
    after = after or before.model_copy(update={"members": (), "resources": (), "defects": ()})
    old = {damage.key: damage for damage in find_cluster_problems(before)}
    damage = [
        item
        for item in find_cluster_problems(after)
        if item.key not in old or _is_worse(item, old[item.key])
        if item.member is None or before.find(item.member)
    ]
    damage += _lost_data(before, after)
    if not (errors or after.blindspots) and _is_cut_off(after, damage):
        gap = f"the other members of {before.title}: no host that was read can see them"
        return ClusterChanges(tuple(damage), gaps=(gap,))
    missing, unread = [], []
    for member in before.members:
        now = after.find(member)
        if member.is_impaired or member.is_unread or (now and not now.is_unread):
            continue
        reasons = errors or [spot.text for spot in after.blindspots if now]
        name, key = f"{before.noun} {before.label(member)}", member_key(before, member)
        if reasons:
            unread.append(
                ClusterProblem(key, f"{name} could not be read: {reasons[0]}", host=member.host)
            )
        else:
            text = f"{name} is no longer part of {before.title}"
            fix = label_fix_with_machine(member.machine, member.fix)
            missing.append(ClusterProblem(key, text, fix, member.host, member=member))
    gaps = [f"{before.title}: {spot.text}" for spot in before.blindspots if _has_gap(before)]
    unconfirmed = (member for member in after.members if member.is_unconfirmed)
    gaps += (f"{before.title}: {after.describe(member)}" for member in unconfirmed)
    return ClusterChanges((*missing, *damage), (*_moves(before, after),), (*unread,), (*gaps,))


def describe_redundancy(cluster: Cluster, nodes: Mapping[str, str]) -> str:
    """Say whether a cluster could lose a member again. ``nodes`` has the node of each guest."""
    if ruling := lost_redundancy(cluster):
        is_degraded = ruling.outcome is MemberLossOutcome.DEGRADED
        return f"{cluster.title} {'is still degraded' if is_degraded else 'was only partly read'}"
    outcomes = {}
    for machine in dict.fromkeys(member.machine for member in cluster.members):
        lost = [own for own in cluster.members if machine in (own.machine, nodes.get(own.host))]
        outcomes[machine] = can_lose(cluster, lost).outcome
    if {*outcomes.values()} == {MemberLossOutcome.SAFE}:
        return f"{cluster.title} is redundant again"
    unsafe = (MemberLossOutcome.NOT_REDUNDANT, MemberLossOutcome.DEGRADED)
    if needed := [machine for machine, outcome in outcomes.items() if outcome in unsafe]:
        return f"{cluster.title} is back, but cannot lose {' or '.join(needed)}"
    return f"{cluster.title} was only partly read"


def _is_worse(now: ClusterProblem, before: ClusterProblem) -> bool:
    has_stalled = before.is_recovering and not now.is_recovering
    return has_stalled or now.missing_copies > before.missing_copies


def _lost_data(before: Cluster, after: Cluster) -> Iterator[ClusterProblem]:
    """Yield the loss if no member has even a tenth of the entries that the cluster had."""
    old, new = (
        [member.entries for member in cluster.members if member.entries is not None]
        for cluster in (before, after)
    )
    if old and new and max(old) >= _MIN_ENTRIES and 10 * max(new) < max(old):
        yield ClusterProblem(
            "data",
            f"{before.title} has lost its data: {max(new)} of {max(old)} entries are left",
            "restore the data from a backup, and let the primary save it to disk",
        )


def _is_cut_off(cluster: Cluster, damage: Sequence[ClusterProblem]) -> bool:
    """Return whether only members that have dropped out report, which cannot see their peers."""
    dropped = {item.host for item in damage if item.member and not item.is_recovering}
    viewers = {viewer.name for viewer in cluster.viewers}
    has_unseen = any(member.health is ClusterMemberHealth.UNKNOWN for member in cluster.members)
    return cluster.needs_quorum and has_unseen and bool(viewers) and viewers <= dropped


def _may_hide(report: Cluster, before: Cluster) -> bool:
    """Return whether a report with an error is about this cluster, whose name it may lack."""
    return report.kind == before.kind and not {*report.hosts}.isdisjoint(before.hosts)


def _has_gap(cluster: Cluster) -> bool:
    is_alone = not cluster.lists_all_members and len(cluster.members) == 1
    return is_alone or any(member.is_unread for member in cluster.members)


def _moves(before: Cluster, after: Cluster) -> Iterator[ClusterResourceMove]:
    for resource in after.resources:
        old, new = before.holders(resource), after.holders(resource)
        sources = [member for member in old if not any(map(member.is_same_as, new))]
        new = tuple(member for member in new if not any(map(member.is_same_as, old)))
        if not sources or not (new or may_be_held_unseen(after, resource)):
            continue
        targets = []
        for member in new:
            earlier = before.find(member)
            started = (unit for unit in member.running if earlier and unit not in earlier.running)
            targets.append(member.model_copy(update={"running": tuple(started)}))
        yield ClusterResourceMove(resource, tuple(sources), tuple(targets))
