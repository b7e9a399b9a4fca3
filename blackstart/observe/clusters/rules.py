"""Decide whether a cluster can lose some of its members now. This is pure, and names no vendor."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from blackstart.model.results.fixes import Fix
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    FailoverResource,
    OkToStopResult,
)
from blackstart.model.values.text import join_with_and
from blackstart.observe.clusters.quorum import find_quorum_wait

_ADD_MEMBER = ("plan for that outage, or add a member on another host",)
_ADD_REPLICA = ("plan for that outage, or give each volume a replica on another host",)
_NAMED_VOLUMES = 3


class MemberLossOutcome(StrEnum):
    """What the loss of some members would do to a cluster."""

    SAFE = "safe"
    """The cluster would keep working, or these members are of no use to it anyway."""
    DEGRADED = "degraded"
    """A healthy cluster would keep working, but this one would not; or the restart does harm."""
    NOT_REDUNDANT = "not-redundant"
    """Not even a healthy cluster would keep working."""
    UNSEEN = "unseen"
    """It depends on members that cannot be seen. That is a gap, and blocks nothing."""
    UNKNOWN = "unknown"
    """The cluster's status was expected and did not arrive, so the result is unproven."""


@dataclass(frozen=True, slots=True)
class MemberLossVerdict:
    """The outcome for one cluster, with a sentence that explains it and the remedy.

    ``is_unconfirmed`` marks an ``UNSEEN`` one that depends on a member without evidence of health.
    """

    cluster: Cluster
    outcome: MemberLossOutcome
    text: str
    fix_steps: tuple[str, ...] = ()
    is_unconfirmed: bool = False

    @property
    def fix(self) -> str:
        """The steps of the fix as one text."""
        return "; ".join(self.fix_steps)


@dataclass(frozen=True, slots=True)
class ClusterProblem:
    """One thing that is wrong with a cluster.

    Attributes:
        key: Identifies it within its cluster, across reads.
        host: The node or guest that it concerns, if there is just one.
        fix: The remedy, with the machine on which to apply it.
    """

    key: str
    text: str
    fix: str = ""
    host: str = ""
    is_recovering: bool = False
    member: ClusterMember | None = None
    is_deliberate: bool = False
    missing_copies: int = 0


def join_names(names: Iterable[str]) -> str:
    """Join names as in "a, b and c", each only once."""
    return join_with_and(dict.fromkeys(names))


def label_fix_with_machine(machine: str, fix: str) -> str:
    """Return a fix together with the machine on which to apply it."""
    if isinstance(fix, Fix):
        return fix.on(machine)
    return f"on {machine}: {fix}" if machine and fix else fix


def find_cluster_problems(cluster: Cluster) -> Iterator[ClusterProblem]:
    """Yield what is wrong with a cluster: its members first, as they usually explain the rest."""
    wait = find_quorum_wait(cluster)
    for member in cluster.members:
        if wait and member in wait.waiting:
            key = member_key(cluster, member)
            yield ClusterProblem(key, wait.describe(), wait.fix, member.host, member=member)
        elif member.is_impaired:
            yield ClusterProblem(
                member_key(cluster, member),
                cluster.describe(member),
                label_fix_with_machine(member.machine, member.fix),
                member.host,
                member.health is ClusterMemberHealth.RECOVERING,
                member,
            )
    for resource in cluster.resources:
        if problem := _holder_problem(cluster, resource):
            yield ClusterProblem(f"holders/{resource.name}", problem, resource.fix)
    for defect in cluster.defects:
        fix = label_fix_with_machine(defect.machine, defect.fix)
        yield ClusterProblem(
            defect.key,
            defect.text,
            fix,
            defect.machine,
            defect.is_recovering,
            is_deliberate=defect.is_deliberate,
            missing_copies=defect.missing_copies,
        )


def member_key(cluster: Cluster, member: ClusterMember) -> str:
    """Return the key of the damage that an impaired member is."""
    machine = "" if cluster.is_within_host else member.machine
    return "/".join(filter(None, ("members", machine, member.instance)))


def is_damaged(cluster: Cluster) -> bool:
    """Return whether anything is known to be wrong with a cluster."""
    return any(find_cluster_problems(cluster))


def lost_redundancy(cluster: Cluster) -> MemberLossVerdict | None:
    """Return a ruling if a cluster has less redundancy than it should, whichever member stops."""
    harmless = {defect.key for defect in cluster.defects if not defect.reduces_redundancy}
    if damage := [item for item in find_cluster_problems(cluster) if item.key not in harmless]:
        return _degraded(cluster, damage, f"{cluster.title} is degraded")
    if cluster.error:
        text = f"could not determine the health of {cluster.title}: {cluster.error}"
        return MemberLossVerdict(cluster, MemberLossOutcome.UNKNOWN, text)
    return None


def _holder_problem(cluster: Cluster, resource: FailoverResource) -> str:
    holders = cluster.holders(resource)
    if len(holders) > resource.maximum:
        both = "both " if len(holders) == 2 else ""
        names = join_names(map(cluster.label, holders))
        return f"{resource.title} is held by {both}{names} at once (split brain)"
    if len(holders) < resource.minimum and not may_be_held_unseen(cluster, resource):
        if holders:
            return f"{resource.title} is held only by {join_names(map(cluster.label, holders))}"
        return f"no member holds {resource.title}"
    return ""


def may_be_held_unseen(cluster: Cluster, resource: FailoverResource) -> bool:
    """Return whether a resource may be with a member that could not be read."""
    is_alone = not cluster.lists_all_members and len(cluster.members) == 1
    has_unseen_peer = is_alone and not cluster.members[0].is_impaired
    return resource.has_remote_holder or has_unseen_peer or _has_unseen_member(cluster)


def members_on_machines(
    cluster: Cluster, machines: Collection[str], units: Collection[str] = ()
) -> list[ClusterMember]:
    """Return the members on these machines; with ``units``, only those of these services."""
    return [
        member
        for member in cluster.members
        if member.host in machines and (not units or member.stops_with(units))
    ]


def rulings_for(
    clusters: Iterable[Cluster], machines: Collection[str], units: Collection[str] = ()
) -> list[MemberLossVerdict]:
    """Return a ruling for each cluster of several machines that would lose a member."""
    return [
        can_lose(cluster, lost)
        for cluster in clusters
        if not cluster.is_within_host and (lost := members_on_machines(cluster, machines, units))
    ]


def can_lose(cluster: Cluster, lost: Sequence[ClusterMember]) -> MemberLossVerdict:
    """Decide whether a cluster keeps working without some of its members."""
    remaining = {member.machine for member in cluster.members if member not in lost}
    names = join_names(
        cluster.label(member) if member.machine in remaining else member.machine for member in lost
    )
    answers = [it for it in cluster.stop_answers if it.host in {member.host for member in lost}]
    unanswered = [answer.reason for answer in answers if answer.is_safe is None]
    if unanswered or (cluster.error and _has_unseen_member(cluster)):
        reason = "; ".join(unanswered) or cluster.error
        text = f"could not determine whether {cluster.title} can lose {names}: {reason}"
        return MemberLossVerdict(cluster, MemberLossOutcome.UNKNOWN, text)
    for text, fix in _hazards(cluster, lost):
        return MemberLossVerdict(cluster, MemberLossOutcome.DEGRADED, text, (fix,))
    if cluster.counts_copies:
        return _count_copies(cluster, lost, names)
    return _ask_or_count_members(cluster, lost, names, answers)


def _ask_or_count_members(
    cluster: Cluster, lost: Sequence[ClusterMember], names: str, answers: Sequence[OkToStopResult]
) -> MemberLossVerdict:
    """Decide by the vendor's answers if there are any, and otherwise by votes."""
    if all(member.health is ClusterMemberHealth.UNHEALTHY and not member.holds for member in lost):
        text = f"{cluster.title} loses nothing with {names}: {cluster.describe(lost[0])}"
        return MemberLossVerdict(cluster, MemberLossOutcome.SAFE, text)
    if refusals := [answer.reason for answer in answers if not answer.is_safe]:
        return _refused(cluster, lost, f"{cluster.title} cannot lose {names} ({refusals[0]})")
    # The vendor has answered for one machine at a time.
    if len({member.host for member in lost}) == 1 and answers:
        return MemberLossVerdict(
            cluster, MemberLossOutcome.SAFE, f"{cluster.title} can lose {names}, by its own check"
        )
    return _count_votes(cluster, lost, names)


def _hazards(cluster: Cluster, lost: Sequence[ClusterMember]) -> Iterator[tuple[str, str]]:
    """Yield what makes a restart unsafe however many members remain, each with its fix."""
    for resource in cluster.resources:
        if len(cluster.holders(resource)) > resource.maximum:
            yield _holder_problem(cluster, resource), resource.fix
    for member in lost:
        if member.hazard:
            text = f"{cluster.noun} {cluster.label(member)} {member.hazard}"
            yield text, label_fix_with_machine(member.machine, member.hazard_fix)


def _refused(cluster: Cluster, lost: Sequence[ClusterMember], text: str) -> MemberLossVerdict:
    """Explain a vendor's refusal. If nothing is damaged, the cluster never had the redundancy."""
    if damage := _damage_elsewhere(cluster, lost) or [*find_cluster_problems(cluster)]:
        return _degraded(cluster, damage, text)
    return MemberLossVerdict(cluster, MemberLossOutcome.NOT_REDUNDANT, text, _ADD_MEMBER)


def _has_unseen_member(cluster: Cluster) -> bool:
    return any(member.is_unread for member in cluster.members)


def _damage_elsewhere(cluster: Cluster, lost: Sequence[ClusterMember]) -> list[ClusterProblem]:
    return [damage for damage in find_cluster_problems(cluster) if damage.member not in lost]


def _count_votes(cluster: Cluster, lost: Sequence[ClusterMember], names: str) -> MemberLossVerdict:
    others = [member for member in cluster.members if member not in lost]
    healthy = sum(member.votes for member in others if member.health is ClusterMemberHealth.HEALTHY)
    unseen = [member for member in others if member.health is ClusterMemberHealth.UNKNOWN]
    total = sum(member.votes for member in cluster.members)
    unit = "members" if total == len(cluster.members) else "votes"
    text = (
        f"without {names}, {cluster.title} has {healthy} of {total} {unit} left and needs "
        f"{cluster.needed}"
    )
    if healthy + sum(member.votes for member in unseen) >= cluster.needed:
        if any(defect.reduces_redundancy for defect in cluster.defects):
            return _refused(cluster, lost, f"{cluster.title} may stop without {names}")
        if healthy < cluster.needed:
            return _depends_on(cluster, unseen, names)
        if unseen:
            text += f" (the health of {join_names(map(cluster.label, unseen))} is unknown)"
        return MemberLossVerdict(cluster, MemberLossOutcome.SAFE, text)
    if sum(member.votes for member in others) >= cluster.needed:
        impaired = [it for it in _damage_elsewhere(cluster, lost) if it.member]
        return _degraded(cluster, impaired, text)
    if not (cluster.lists_all_members or others):
        return _unseen(cluster, f"no other member of {cluster.title} was seen")
    return MemberLossVerdict(cluster, MemberLossOutcome.NOT_REDUNDANT, text, _ADD_MEMBER)


def _count_copies(cluster: Cluster, lost: Sequence[ClusterMember], names: str) -> MemberLossVerdict:
    """Decide whether every volume keeps a healthy replica on a healthy member."""
    if any(member.health is ClusterMemberHealth.UNKNOWN for member in lost):
        return _unseen(cluster, f"the replicas of {cluster.title} on {names} were not seen")
    others = (member for member in cluster.members if member not in lost)
    kept = {
        key
        for member in others
        if member.health is ClusterMemberHealth.HEALTHY
        for key in member.copies
    }
    last = {key: title for own in lost for key, title in own.copies.items() if key not in kept}
    if not last:
        text = f"no volume of {cluster.title} loses its last healthy replica with {names}"
        return MemberLossVerdict(cluster, MemberLossOutcome.SAFE, text)
    damage = [
        item
        for item in _damage_elsewhere(cluster, lost)
        if item.key in last or (item.member and not last.keys().isdisjoint(item.member.copies))
    ]
    if damage:
        return _degraded(cluster, damage, f"the last healthy replica would stop with {names}")
    titles = sorted(last.values())
    if len(titles) > _NAMED_VOLUMES + 1:
        titles[_NAMED_VOLUMES:] = [f"{len(titles) - _NAMED_VOLUMES} more volumes"]
    text = f"without {names}, {cluster.title} has no replica of {join_names(titles)}"
    return MemberLossVerdict(cluster, MemberLossOutcome.NOT_REDUNDANT, text, _ADD_REPLICA)


def _depends_on(cluster: Cluster, unseen: Sequence[ClusterMember], names: str) -> MemberLossVerdict:
    whom = f"{join_names(map(cluster.label, unseen))} {'is' if len(unseen) == 1 else 'are'}"
    text = f"{cluster.title} can lose {names} only if {whom} healthy"
    if not (unconfirmed := [member for member in unseen if member.is_unconfirmed]):
        return _unseen(cluster, text)
    text += f": {'; '.join(map(cluster.describe, unconfirmed))}"
    steps = tuple(label_fix_with_machine(member.machine, member.fix) for member in unconfirmed)
    return MemberLossVerdict(cluster, MemberLossOutcome.UNSEEN, text, steps, is_unconfirmed=True)


def _unseen(cluster: Cluster, text: str) -> MemberLossVerdict:
    spots = cluster.blindspots
    fixes = dict.fromkeys(spot.fix for spot in spots if spot.fix)
    steps = tuple(fixes) or ("add the cluster's other hosts to the inventory",)
    if spots:
        text += f": {spots[0].text}"
    return MemberLossVerdict(cluster, MemberLossOutcome.UNSEEN, text, steps)


def _degraded(
    cluster: Cluster, damage: Sequence[ClusterProblem], consequence: str
) -> MemberLossVerdict:
    first = min(damage, key=lambda item: item.is_recovering)
    more = f" (and {len(damage) - 1} more)" if len(damage) > 1 else ""
    subject = (first.member.machine or first.member.instance) if first.member else cluster.title
    steps = tuple(filter(None, (f"repair {subject} first", first.fix)))
    if first.is_recovering:
        steps = (f"wait until {subject} has caught up",)
    return MemberLossVerdict(
        cluster, MemberLossOutcome.DEGRADED, f"{first.text}{more}, so {consequence}", steps
    )
