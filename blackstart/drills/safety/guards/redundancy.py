"""The guard against taking a member from a cluster that has none to spare."""

from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.guards.internet import refuse_remote_members
from blackstart.model.faults.parameters import ALL
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.faults.table import kind_of
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.observe.clusters.kind import REDUNDANCY_GUARD
from blackstart.observe.clusters.kinds import all_kinds
from blackstart.observe.clusters.rules import (
    MemberLossOutcome,
    MemberLossVerdict,
    lost_redundancy,
    rulings_for,
)
from blackstart.observe.clusters.software import describe_unjudged
from blackstart.observe.services.roles import units_allowed_by_role


class ClustersSurviveGuard:
    """Requires that no cluster is so degraded that the fault would stop it."""

    name = REDUNDANCY_GUARD

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a healthy cluster would survive the fault, and this one would not."""
        rulings = rulings_for_fault(request, self.name)
        gaps = describe_unjudged(request.views, {request.plan.target, *request.expected_down})
        texts = "; ".join(
            [*(ruling.text for ruling in rulings), *_left_to_other_guards(request), *gaps]
        )
        refusal = refuse_if_degraded(rulings) or _refuse_unsaved_data(request)
        return (
            refusal
            or refuse_remote_members(request)
            or SafetyGuardApproval(texts or "no cluster loses a member")
        )


def _left_to_other_guards(request: SafetyGuardContext) -> list[str]:
    """Name the clusters that lose a member, but have a guard of their own."""
    if kind_of(request.plan.fault).takes_all_down:
        return ["the whole site goes down"]
    guards = {kind.guard for kind in all_kinds().values()} - {REDUNDANCY_GUARD}
    return [
        f"{ruling.cluster.title} loses a member, which the {guard} guard judges"
        for guard in sorted(guards)
        for ruling in rulings_for_fault(request, guard)
    ]


def _refuse_unsaved_data(request: SafetyGuardContext) -> str | None:
    """Refuse to erase the data of a server without peers, unless the consent names the target."""
    plan = request.plan
    if not plan.stopped_services or request.site.kind is not SiteKind.REAL:
        return None
    inventory = request.site.inventory
    consent = inventory.may_break(plan.target).get(plan.fault)
    units, keys = consent.units if consent else (), plan.targeted_services
    if plan.named_service is not None:
        keys = (plan.named_service.key,)
    elif ALL not in units or units_allowed_by_role(inventory, plan.target, plan.fault, keys):
        return None
    names = [split_service_key(key)[0] for key in keys]
    short_names = [name.removesuffix(".service") for name in names]
    if not keys or {*names, *short_names} & {*units}:
        return None
    for report in request.views.get(plan.target, MachineClusterReport()).clusters:
        for member in () if report.needs_quorum else report.members:
            if member.hazard and member.stops_with(plan.stopped_services):
                return (
                    f"{member.units[0]} on {plan.target} saves nothing, so this drill would erase "
                    f"its entries that do not expire; add {short_names[-1]} to `exclude_units:`, "
                    "or name it in `units:` if they may be lost"
                )
    return None


def rulings_for_fault(request: SafetyGuardContext, guard: str) -> list[MemberLossVerdict]:
    """Return what a fault would do to the clusters for which one guard is responsible."""
    plan, kinds = request.plan, all_kinds()
    if kind_of(plan.fault).takes_all_down:
        return []
    clusters = [cluster for cluster in request.clusters if kinds[cluster.kind].guard == guard]
    if not plan.stopped_services:
        return rulings_for(clusters, request.expected_down)
    on_target = rulings_for(clusters, {plan.target}, plan.stopped_services)
    return [*on_target, *rulings_for(clusters, request.lease_clients)]


def refuse_unless_intact(request: SafetyGuardContext, guard: str) -> str | None:
    """Return a refusal if one of a guard's clusters is damaged, even if the fault spares it."""
    if reader := request.site.cluster_views:
        request.views.update(reader.read(request.site.inventory.nodes.keys() - request.views))
    kinds = all_kinds()
    shared = (cluster for cluster in request.clusters if not cluster.is_within_host)
    damaged = (lost_redundancy(cluster) for cluster in shared if kinds[cluster.kind].guard == guard)
    return refuse_if_degraded(rulings_for_fault(request, guard)) or refuse_if_degraded(
        [ruling for ruling in damaged if ruling]
    )


def refuse_if_degraded(rulings: list[MemberLossVerdict]) -> str | None:
    """Return a refusal for the clusters that are degraded, or whose status is unknown."""
    refused = (
        it
        for it in rulings
        if it.outcome in (MemberLossOutcome.DEGRADED, MemberLossOutcome.UNKNOWN)
    )
    return "; ".join(part for it in refused for part in (it.text, it.fix) if part) or None
