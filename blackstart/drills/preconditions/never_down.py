"""The precondition ``never-down``: every ``never_down`` group keeps a working member."""

from collections.abc import Mapping

from blackstart.model.outages.impact import OperationImpact
from blackstart.model.snapshots.cluster import ClusterMember, ClusterMemberHealth
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.clusters.kinds.declared_group import observe_members
from blackstart.observe.clusters.rules import join_names
lazy from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity


def never_down_problems(
    impact: OperationImpact, facts: SiteFacts, answers: Mapping[str, bool] | None = None
) -> list[PreconditionProblem]:
    """Return a problem for each group that loses a member, and is not known to keep another.

    ``answers`` says, by subject, whether the services that were probed answer.
    """
    problems = []
    for name, group in impact.inventory.never_down.items():
        if not any(map(impact.includes, group.any_of)):
            continue
        members = observe_members(impact.inventory, facts, group.any_of)
        for subject in members.keys() & (answers or {}).keys():
            health = (
                ClusterMemberHealth.HEALTHY
                if answers and answers[subject]
                else ClusterMemberHealth.UNHEALTHY
            )
            update = {"health": health, "problem": "does not answer"}
            members[subject] = members[subject].model_copy(update=update)
        lost = {subject: member for subject, member in members.items() if impact.includes(subject)}
        left = {subject: member for subject, member in members.items() if subject not in lost}
        if not any(member.health is ClusterMemberHealth.HEALTHY for member in left.values()):
            problems.append(_problem(name, lost, left))
    return problems


def _problem(
    name: str, lost: Mapping[str, ClusterMember], left: Mapping[str, ClusterMember]
) -> PreconditionProblem:
    unknown = [
        subject for subject, member in left.items() if member.health is ClusterMemberHealth.UNKNOWN
    ]
    others = "; ".join(f"{subject} {member.problem}" for subject, member in left.items())
    text = f"the never_down group {name} would lose {join_names(lost) or 'its members'}"
    if unknown:
        # Only a guest's status is expected to be readable; see ``observe_members``.
        is_expected = any(subject.startswith("guest/") for subject in unknown)
        effect = PreconditionSeverity.UNPROVEN if is_expected else PreconditionSeverity.GAP
        fix = f"confirm that {join_names(unknown)} works before you begin"
        return PreconditionProblem(effect=effect, key=name, text=text, reason=others, fix=fix)
    is_running = any(member.health is not ClusterMemberHealth.UNHEALTHY for member in lost.values())
    return PreconditionProblem(
        effect=PreconditionSeverity.BLOCKS if is_running else PreconditionSeverity.NONE,
        key=name,
        text=text,
        reason=others or "it has no other member",
        fix=f"repair {next(iter(left))} first"
        if left
        else "move a member to another host, or add another member",
    )
