"""Helpers for the checks of clusters."""

from collections.abc import Iterable, Mapping, Sequence

import pytest

from blackstart.checking import expect, value_of
from blackstart.checking.accepted_failures import omit_accepted_unless_all
from blackstart.model.hypervisors.guest_ids import proxmox_cluster_members
from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.redundancy import GROUP, NEVER_DOWN, declared_guest_clusters
from blackstart.model.snapshots.cluster import Cluster, MachineClusterReport
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.kinds import proxmox
from blackstart.observe.clusters.rules import (
    ClusterProblem,
    MemberLossOutcome,
    MemberLossVerdict,
    join_names,
    rulings_for,
)
from blackstart.observe.clusters.software import describe_unjudged

ClusterViewsByHost = Mapping[str, Observed[MachineClusterReport]]
"""The type of the ``cluster_views`` fixture."""


def require_cluster_views(
    nodes: Iterable[str], views: ClusterViewsByHost, facts: SiteFacts
) -> None:
    """Raise ``Unproven`` if one of these nodes could not report on its clusters."""
    for node in nodes:
        if node in views and not views[node].known:
            if node in facts.hosts:
                value_of(facts.hosts[node].boot_id)  # it names the cause, if the node is down
            value_of(views[node])


def judge_clusters_for_reboot(
    node: str,
    clusters: Sequence[Cluster],
    inventory: Inventory,
    facts: SiteFacts,
    *,
    skip_if_none: bool = True,
) -> list[MemberLossVerdict]:
    """Return what a node's reboot would do to each cluster; skip the check if it affects none."""
    rulings = rulings_for(
        clusters, impact(PlannedOperation(kind=REBOOT, node=node), inventory, facts).hosts
    )
    if skip_if_none and not rulings:
        pytest.skip(f"neither {node} nor a guest on it belongs to a cluster")
    if node in proxmox_cluster_members(inventory):
        rulings = [ruling for ruling in rulings if not _has_quorum_checks(ruling)]
    if skip_if_none and not rulings:
        pytest.skip(f"the quorum checks cover {node}, and it belongs to no other cluster")
    return rulings


def unjudged_cluster_software(
    node: str, views: ClusterViewsByHost, inventory: Inventory, facts: SiteFacts
) -> list[str]:
    """Return a sentence for each cluster software of a node or its guests that is not judged."""
    known = {name: view.value for name, view in views.items() if view.value}
    return describe_unjudged(
        known, impact(PlannedOperation(kind=REBOOT, node=node), inventory, facts).hosts
    )


def _has_quorum_checks(ruling: MemberLossVerdict) -> bool:
    """Return whether the checks of Proxmox VE decide; they need the cluster's API."""
    return ruling.cluster.kind == proxmox.NAME


def is_reported_by_proxmox_check(
    cluster: Cluster, damage: ClusterProblem, inventory: Inventory
) -> bool:
    """Return whether one of the checks of Proxmox VE reports this damage."""
    if cluster.kind != proxmox.NAME or not proxmox_cluster_members(inventory):
        return False
    if damage.member and not damage.member.instance:
        return damage.host in proxmox_cluster_members(inventory)
    return damage.key.startswith(("members/", "maintenance/", "lrm/", "guests/", "replication/"))


def is_reported_by_redundancy_check(ruling: MemberLossVerdict, inventory: Inventory) -> bool:
    """Return whether another check reports that a declared group lacks redundancy.

    ``group_survives_any_one_loss`` covers groups of guests, and a precondition ``never_down``.
    """
    name = ruling.cluster.name
    if ruling.cluster.kind != GROUP:
        return False
    is_covered = (
        ruling.outcome is MemberLossOutcome.NOT_REDUNDANT
        and name in declared_guest_clusters(inventory)
    )
    return is_covered or name.startswith(NEVER_DOWN)


def expect_redundancy(rulings: Iterable[MemberLossVerdict]) -> None:
    """Fail the check if a cluster would stop, or depend on a member without evidence of health."""
    _expect_none(
        ruling
        for ruling in rulings
        if ruling.is_unconfirmed or ruling.outcome is MemberLossOutcome.NOT_REDUNDANT
    )


def expect_no_ruling_with_outcome(
    rulings: Iterable[MemberLossVerdict],
    outcome: MemberLossOutcome,
    *,
    harms: tuple[str, ...] | None = None,
) -> None:
    """Fail the check if a ruling has this outcome. Each cluster can be accepted by itself."""
    _expect_none((ruling for ruling in rulings if ruling.outcome is outcome), harms)


def _expect_none(
    rulings: Iterable[MemberLossVerdict], harms: tuple[str, ...] | None = None
) -> None:
    failed = omit_accepted_unless_all(rulings, lambda ruling: ruling.cluster.key)
    expect(
        not failed,
        "; ".join(ruling.text for ruling in failed),
        evidence=cluster_evidence(ruling.cluster for ruling in failed),
        fix="; ".join(dict.fromkeys(step for ruling in failed for step in ruling.fix_steps)),
        harms=harms,
        items=(ruling.cluster.key for ruling in failed),
    )


def cluster_evidence(clusters: Iterable[Cluster]) -> tuple[str, ...]:
    """Return the evidence for these clusters: which machines have reported on each."""
    sources = (
        f"{cluster.title}, as reported by "
        + (join_names(viewer.name for viewer in cluster.viewers) or "the site's API")
        for cluster in clusters
    )
    return tuple(dict.fromkeys(sources))
